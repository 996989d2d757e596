//! Plays scripts in the simulator and on real processes, and compares each operation's result with the script's
//! expectation and across the two worlds.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use duress_checker_api::Verdict;
use duress_core::history::{Completion, Event, EventKind, Function, Phase, Process, Stage, Value, jsonl};
use duress_deploy_api::Backend;
use duress_engine::script::{Script, ScriptLine, describe_completion};
use duress_engine::{Engine, Failure, RunDir, RunResults, SIM, assemble, check, files, real, simulation};
use duress_hunt::Case;
use serde::Serialize;

/// The result of a script on one backend or in the simulator.
pub struct ScriptRun {
    /// The name of the backend or the simulator.
    pub backend: &'static str,
    pub directory: PathBuf,
    /// The last completion of each script line. `None` if its operation was never invoked or never completed.
    completions: Vec<Option<Completion>>,
    /// The checkers that found the run invalid.
    failed_checkers: Vec<String>,
    /// Descriptions of the faults that could not be verified.
    unverified: Vec<String>,
}

/// An expectation of a script that was not met.
#[derive(Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Mismatch {
    pub kind: MismatchKind,
    /// The backend or `sim`. Null for a difference between the two.
    pub backend: Option<&'static str>,
    #[serde(skip)]
    pub description: String,
}

/// The way in which a run deviated from its script.
#[derive(Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum MismatchKind {
    /// An operation timed out.
    Timeout,
    /// A node replied that an operation may or may not take effect, as it does after a timeout of its own.
    Indeterminate,
    /// An operation had another unexpected result, or none.
    Result,
    /// The two runs have different results for an operation.
    BackendsDiffer,
    /// The checkers that reported a violation are not the expected ones.
    Checkers,
    /// A fault could not be verified.
    UnverifiedFault,
}

fn directory(engine: &Engine, file: &Path, script: &Script, out: &Path, backend: &str) -> Result<RunDir, Failure> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let directory = RunDir::create(engine, out, &format!("{name}-{backend}"))?;
    directory.store_scenario(&script.scenario)?;
    Ok(directory)
}

/// Plays the script of `file` in the simulator, and stores the run under `out`.
pub fn run_simulated(engine: &Engine, file: &Path, script: &Script, out: &Path) -> Result<ScriptRun, Failure> {
    assemble::require_simulatable(engine, &script.scenario)?;
    let directory = directory(engine, file, script, out, SIM)?;
    let mut generator = script.generator();
    let run = simulation::scripted(engine, &Case::from_scenario(&script.scenario), generator.as_mut());
    simulation::store(&run, &directory)?;
    let checked = check::check_and_store(engine, &directory, &script.scenario)?;
    Ok(script_run(SIM, script, &directory, &run.events, &checked))
}

/// Plays the script of `file` on a backend, and stores the run under `out`.
pub fn run_on_backend(
    engine: &Engine,
    backend: &dyn Backend,
    file: &Path,
    script: &Script,
    out: &Path,
) -> Result<ScriptRun, Failure> {
    let directory = directory(engine, file, script, out, backend.name())?;
    // The controller inside the sandbox reads the script from this copy.
    files::write(&directory.script(), &files::read(file)?)?;
    let checked =
        real::execute(engine, backend, &directory, &script.scenario, real::LaunchOptions::QUIET, &mut |_| {})?;
    if checked.interrupted {
        return Err(Failure::Interrupted(format!("interrupted while running {}; no verdict", file.display())));
    }
    let failed = |e: &dyn std::fmt::Display| Failure::infrastructure("cannot read the history", e);
    let history = std::fs::File::open(directory.history()).map_err(|e| failed(&e))?;
    let stored = jsonl::read(std::io::BufReader::new(history)).map_err(|e| failed(&e))?;
    Ok(script_run(backend.name(), script, &directory, &stored.events, &checked))
}

fn script_run(
    backend: &'static str,
    script: &Script,
    directory: &RunDir,
    events: &[Event],
    checked: &RunResults,
) -> ScriptRun {
    let invalid = checked.results.reports.iter().filter(|report| report.verdict == Verdict::Invalid);
    ScriptRun {
        backend,
        directory: directory.path().to_path_buf(),
        completions: completions(script, events),
        failed_checkers: invalid.map(|report| report.checker.to_string()).collect(),
        unverified: unverified(events),
    }
}

/// The last completion of each script line. Operations are matched to lines by client host, node and order.
fn completions(script: &Script, events: &[Event]) -> Vec<Option<Completion>> {
    let mut completions = vec![None; script.lines.len()];
    let hosts = (script.scenario.client_names(), script.scenario.node_names());
    let mut in_flight: BTreeMap<Process, usize> = BTreeMap::new();
    let mut finished = vec![false; script.lines.len()];
    let mut main = false;
    for event in events {
        match &event.kind {
            EventKind::Phase { phase } => main = *phase == Phase::Main,
            EventKind::Invoke(invocation) if main => {
                let Some(client) = &invocation.client else { continue };
                let matches_client =
                    |line: &ScriptLine| hosts.0[line.client] == client.host && hosts.1[line.node] == client.node;
                let current = (0..completions.len()).find(|at| !finished[*at] && matches_client(&script.lines[*at]));
                if let Some(current) = current.filter(|_| !invocation.op.is_probe()) {
                    in_flight.insert(invocation.process, current);
                }
            }
            EventKind::Complete(completion) => {
                if let Some(at) = in_flight.remove(&completion.process) {
                    finished[at] = script.lines[at].is_finished(completion);
                    completions[at] = Some(completion.clone());
                }
            }
            _ => {}
        }
    }
    completions
}

fn unverified(events: &[Event]) -> Vec<String> {
    let evidence = events.iter().filter_map(|event| match &event.kind {
        EventKind::Evidence(evidence) if !evidence.proven => Some(evidence),
        _ => None,
    });
    evidence
        .map(|evidence| {
            let stage = if evidence.stage == Stage::Start { "after injection" } else { "after healing" };
            format!("fault {} not verified {stage}: {}", evidence.fault, evidence.what)
        })
        .collect()
}

/// Each unmet expectation, and each line with a single expected result on which the two runs differ, in the order of
/// the script.
pub fn mismatches(script: &Script, runs: &[ScriptRun]) -> Vec<Mismatch> {
    let mut mismatches = Vec::new();
    for (at, line) in script.lines.iter().enumerate() {
        for run in runs {
            mismatches.extend(unexpected_result(line, run.completions[at].as_ref(), run.backend));
        }
        if let [one, other] = runs
            && let (Some(one), Some(other)) = (&one.completions[at], &other.completions[at])
            && line.is_certain()
            && !is_equivalent(one, other)
        {
            let one = describe_completion(one);
            let other = describe_completion(other);
            let description = format!("{}   backends differ: {one} versus {other}", line.text);
            mismatches.push(Mismatch { kind: MismatchKind::BackendsDiffer, backend: None, description });
        }
    }
    for run in runs {
        mismatches.extend(unexpected_violations(script, run));
        for fault in &run.unverified {
            let description = format!("{}: {fault}", run.backend);
            mismatches.push(Mismatch { kind: MismatchKind::UnverifiedFault, backend: Some(run.backend), description });
        }
    }
    mismatches
}

fn unexpected_result(line: &ScriptLine, completion: Option<&Completion>, backend: &'static str) -> Option<Mismatch> {
    let (kind, actual) = match completion {
        Some(completion) if line.expects(completion) => return None,
        Some(completion) if completion.error.as_deref() == Some("timeout") => {
            (MismatchKind::Timeout, describe_completion(completion))
        }
        Some(completion) if completion.error.as_deref() == Some("unknown") => {
            (MismatchKind::Indeterminate, describe_completion(completion))
        }
        Some(completion) => (MismatchKind::Result, describe_completion(completion)),
        None => (MismatchKind::Result, "never completed".to_owned()),
    };
    let description = format!("{}   actual result on {backend}: {actual}", line.text);
    Some(Mismatch { kind, backend: Some(backend), description })
}

fn unexpected_violations(script: &Script, run: &ScriptRun) -> Option<Mismatch> {
    let mut failed = run.failed_checkers.clone();
    let mut expected = Vec::new();
    for name in &script.expected_violations {
        // A trailing `?`, as in `split-brain?`, marks a violation as optional.
        match name.strip_suffix('?') {
            Some(optional) => failed.retain(|checker| checker != optional),
            None => expected.push(name.clone()),
        }
    }
    expected.sort();
    failed.sort();
    if expected == failed {
        return None;
    }
    let listed = |names: &[String]| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    let description = format!("{}: failed checkers: {}; expected: {}", run.backend, listed(&failed), listed(&expected));
    Some(Mismatch { kind: MismatchKind::Checkers, backend: Some(run.backend), description })
}

/// Whether two completions have the same outcome and result. The replying node and the error are ignored: they come
/// from the last attempt, which can depend on microseconds of timing. Fencing tokens are ignored too, since they only
/// need to increase.
fn is_equivalent(one: &Completion, other: &Completion) -> bool {
    let comparable_result = |completion: &Completion| match &completion.op.f {
        Function::Acquire => Value::Nil,
        _ => completion.result.clone(),
    };
    (one.outcome, comparable_result(one)) == (other.outcome, comparable_result(other))
}
