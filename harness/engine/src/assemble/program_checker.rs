//! A checker that is a user's program. `docs/custom-checks.md` describes the protocol.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::process::ExitStatus;

use duress_checker_api::AnomalyKind;
use duress_checker_api::{Checker, Class, Deadline, Limit, Report, Run, Settings, Verdict, operation, text};
use duress_core::history::reply_fields::ReplyFields;
use duress_core::history::syntax::unescape_wide_integers;
use duress_core::history::{Function, Host, Operation, Outcome, Phase, Process, Value};
use duress_scenario::CheckerConfig;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::user_program::{MAX_REPLY_BYTES, PIPE_TIMEOUT, UserCommand, in_background, printable};

/// The most blamed operations that a report describes.
const MAX_DESCRIBED: usize = 20;
/// The most lines of a program's explanation that a report keeps.
const MAX_EXPLANATION: usize = 200;

/// Writes a history's operations to a program's standard input, and reads the verdict from its standard output.
pub struct ProgramChecker {
    name: &'static str,
    command: UserCommand,
    may_run: bool,
}

/// A line of the program's input.
#[derive(Serialize)]
struct OperationLine<'a> {
    index: usize,
    process: Process,
    #[serde(rename = "type")]
    outcome: Outcome,
    f: &'a Function,
    key: Option<&'a Value>,
    value: &'a Value,
    result: Option<&'a Value>,
    error: Option<String>,
    invoked: u64,
    completed: Option<u64>,
    invoked_ns: Option<i64>,
    completed_ns: Option<i64>,
    node: Option<&'a Host>,
    term: Option<u64>,
    fields: &'a Value,
    #[serde(rename = "final")]
    is_final: bool,
    faults: Vec<&'a str>,
}

/// The program's output.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProgramVerdict {
    verdict: Verdict,
    summary: Option<String>,
    #[serde(default)]
    operations: Vec<usize>,
    #[serde(default)]
    explanation: Vec<String>,
    #[serde(default)]
    metrics: BTreeMap<String, f64>,
}

/// The observable result of running the program.
struct Execution {
    /// `None` after a timeout.
    status: Option<ExitStatus>,
    stdout: Vec<u8>,
    stderr: Vec<String>,
    read_all_input: bool,
}

impl ProgramChecker {
    /// A checker that runs `command` in the current directory.
    pub fn new(name: &'static str, command: &[String]) -> ProgramChecker {
        let command: Vec<SmolStr> = command.iter().map(SmolStr::from).collect();
        ProgramChecker { name, command: UserCommand::new(&command, "."), may_run: true }
    }

    pub(super) fn from_config(config: &CheckerConfig, keep: &[PathBuf]) -> ProgramChecker {
        let mut command = UserCommand::new(config.options.words("command"), config.options.text("here"));
        command.keep = keep.into();
        command.surroundings = config.surroundings.clone();
        ProgramChecker { name: config.name(), command, may_run: config.may_run }
    }

    fn run_program(&self, run: &Run<'_>, settings: &Settings) -> Report {
        if !self.may_run {
            return self.failed("was not run, because a stored file names it; if you trust it, add --allow-programs");
        }
        let deadline = Deadline::after(settings.budget.time);
        let execution = match input(run).and_then(|input| self.execute(input, deadline)) {
            Ok(execution) => execution,
            Err(error) => return self.failed(&format!("could not be run: {error}")),
        };
        match execution.verdict(run) {
            Ok(verdict) => self.report(verdict, run),
            Err(reason) => {
                let mut report = self.failed(&reason);
                report.explanation.extend(execution.stderr);
                if execution.status.is_none() {
                    report.give_up(Limit::Time);
                }
                report
            }
        }
    }

    fn execute(&self, input: Vec<u8>, deadline: Deadline) -> io::Result<Execution> {
        // Keeping the read end open shows afterwards whether the program consumed its input.
        let (mut unread, mut stdin) = io::pipe()?;
        let mut process = self.command.spawn(unread.try_clone()?.into())?;
        in_background(move || stdin.write_all(&input))?;
        let pipe = process.child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let stdout = in_background(move || {
            let mut bytes = Vec::new();
            pipe.take(MAX_REPLY_BYTES).read_to_end(&mut bytes).map(|_| bytes)
        })?;
        let status = process.wait(deadline)?;
        let stdout = status.and_then(|_| stdout.recv_timeout(deadline.remaining().max(PIPE_TIMEOUT)).ok());
        let stderr = process.stop();
        let status = status.filter(|_| stdout.is_some());
        // A streaming JSON parser may stop before the last newline.
        let read_all_input = io::copy(&mut unread, &mut io::sink())? <= 1;
        Ok(Execution { status, stdout: stdout.transpose()?.unwrap_or_default(), stderr, read_all_input })
    }

    fn failed(&self, reason: &str) -> Report {
        let mut report = Report::unknown(self.name, Class::Inconclusive, format!("The checker program {reason}."));
        report.explanation.push(format!("Command: {}", self.command));
        report
    }

    fn report(&self, reply: ProgramVerdict, run: &Run<'_>) -> Report {
        let ProgramVerdict { verdict, summary, mut operations, explanation, metrics } = reply;
        let summary = printable(&summary.unwrap_or_else(|| format!("The checker program's verdict is {verdict}.")));
        let mut report = match verdict {
            Verdict::Valid if run.confirmed().next().is_none() => {
                Report::unknown(self.name, Class::Inconclusive, "Nothing to check: no operation succeeded.")
            }
            Verdict::Valid => Report::valid(self.name, summary),
            Verdict::Unknown => Report::unknown(self.name, Class::Inconclusive, summary),
            Verdict::Invalid => Report::invalid(self.name, summary),
        };
        operations.sort_unstable();
        operations.dedup();
        report.explanation = explanation.iter().take(MAX_EXPLANATION).map(|line| printable(line)).collect();
        report.explanation.extend(omitted(explanation.len(), MAX_EXPLANATION, "more line"));
        report.explanation.extend(describe(run, &operations));
        report.core = operations;
        for (name, value) in metrics {
            let name = printable(&name);
            match counted_kind(&name) {
                Some(kind) => report.count(kind, value as usize),
                None => report.set_metric(name, value),
            }
        }
        report
    }
}

/// The kind of anomaly that a metric of a program counts: `lost`, `stale`, `duplicated`, `unexpected` or `anomalies_KIND`.
fn counted_kind(metric: &str) -> Option<AnomalyKind> {
    match metric.strip_prefix("anomalies_") {
        Some(name) => Some(AnomalyKind::Named(name.into())),
        None => Some(AnomalyKind::from(metric.to_owned())).filter(|kind| !matches!(kind, AnomalyKind::Named(_))),
    }
}

impl Checker for ProgramChecker {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        "a user's checker program"
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let (own, indices) = run.filter(|operation| run.foreign || !operation.op.is_probe());
        let mut report = self.run_program(&own, settings);
        report.cover_operations(indices.len());
        report.renumber(&indices);
        report
    }
}

impl Execution {
    /// The program's verdict, or the reason why it cannot be believed.
    fn verdict(&self, run: &Run<'_>) -> Result<ProgramVerdict, String> {
        let status = self.status.ok_or("ran out of time; raise `limits.check_time` or --time-limit")?;
        if self.stdout.len() as u64 >= MAX_REPLY_BYTES {
            return Err(format!("printed more than {} MiB", MAX_REPLY_BYTES >> 20));
        }
        let reply: ProgramVerdict = serde_json::from_slice(&self.stdout).map_err(|error| match status.success() {
            true => format!("did not print a verdict as one JSON object: {}", printable(&error.to_string())),
            false => format!("failed ({status})"),
        })?;
        if let Some(index) = reply.operations.iter().find(|index| **index >= run.operations.len()) {
            return Err(format!("blamed the operation with index {index}, which does not exist"));
        }
        match (reply.verdict, status.code()) {
            (Verdict::Valid, _) if !reply.operations.is_empty() => Err("reported valid, but blamed operations".into()),
            (Verdict::Valid, _) if !self.read_all_input => {
                Err("reported valid without reading the whole history".into())
            }
            (_, Some(0)) | (Verdict::Invalid, Some(1)) | (Verdict::Unknown, Some(2)) => Ok(reply),
            (verdict, _) => Err(format!("reported {verdict}, but then failed ({status})")),
        }
    }
}

/// The operations as JSON Lines, in the order of their invocations.
fn input(run: &Run<'_>) -> io::Result<Vec<u8>> {
    let fields = ReplyFields::new(run.events);
    let no_fields = Value::Map(Vec::new());
    let mut lines = Vec::new();
    for (index, operation) in run.operations.iter().enumerate() {
        let Operation { op, invoked, completed, error, .. } = operation;
        let faults = run.faults_during(operation.invoked_at(), operation.completed_at().unwrap_or(run.end));
        let line = OperationLine {
            index,
            process: operation.process,
            outcome: operation.outcome,
            f: &op.f,
            key: op.key.as_ref(),
            value: &op.value,
            result: operation.result.as_ref().filter(|_| operation.outcome == Outcome::Ok),
            error: operation.error_name().map(str::to_owned).or_else(|| error.as_ref().map(Value::to_string)),
            invoked: invoked.index,
            completed: completed.map(|moment| moment.index),
            invoked_ns: invoked.time_ns,
            completed_ns: completed.and_then(|moment| moment.time_ns),
            node: operation.node.as_ref(),
            term: operation.term,
            fields: fields.of(operation).unwrap_or(&no_fields),
            is_final: run.phase_at(run.spans[index].invoked) == Phase::Final,
            faults: faults.map(|fault| fault.kind.as_str()).collect(),
        };
        lines.extend(unescape_wide_integers(serde_json::to_string(&line)?).bytes());
        lines.push(b'\n');
    }
    Ok(lines)
}

/// One line for each blamed operation, and the faults that were active meanwhile.
fn describe(run: &Run<'_>, blamed: &[usize]) -> Vec<String> {
    let fields = ReplyFields::new(run.events);
    let shown = || blamed.iter().take(MAX_DESCRIBED).map(|index| &run.operations[*index]);
    let line = |one: &Operation| {
        let reply = match (one.outcome, &one.result) {
            (Outcome::Ok, Some(result)) if !one.op.is_write_only() => one.op.render_result(result),
            (outcome, _) => outcome.to_string(),
        };
        let fields = fields.of(one).map(|fields| format!(" {fields}")).unwrap_or_default();
        printable(&format!("{} -> {reply}{fields} ({})", one.op, operation::location(one)))
    };
    let interval = shown().map(Operation::invoked_at).min().zip(shown().filter_map(Operation::completed_at).max());
    let faults = interval.and_then(|(from, to)| text::faults(run, from, to));
    shown().map(line).chain(omitted(blamed.len(), MAX_DESCRIBED, "more operation")).chain(faults).collect()
}

fn omitted(total: usize, shown: usize, unit: &str) -> Option<String> {
    (total > shown).then(|| format!("… and {}.", text::count(total - shown, unit)))
}
