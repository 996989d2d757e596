//! Decides a request for isolation, confirms the result, and reports it.

use duress_checker_api::AnomalyRecord;
use duress_checker_api::isolation::{Level, Levels};
use duress_checker_api::operation::location;
use duress_checker_api::{AnomalyKind, Class, Deadline, Drawing, Limit, Report, Settings, Table, text};
use duress_core::history::Operation;
use duress_core::text::shorten;

use super::{OperationLookup, anomalies};
use crate::decide::{Decision, Effort, Undecided, Verdict, decide};
use crate::explain::AnomalyExplainer;
use crate::read::Read;
use crate::verify::{Refuted, in_time, replay, verify_within};

/// How many anomalies are explained in full. The others get one line each.
const MAX_EXPLAINED: usize = 8;

/// Checks a history that was read. `operation` is only called for the transactions of counterexamples.
pub(super) fn check(
    name: &str,
    mut read: Read<'_>,
    operation: &OperationLookup<'_>,
    request: Levels,
    settings: &Settings,
    deadline: Deadline,
) -> Report {
    let has_reads = read.history.has_reads();
    let decision =
        decide(&mut read, request, Effort::new(deadline.at(), settings.budget.memory_bytes, settings.certify));
    let found = &decision.report;
    if found.committed == 0 {
        return Report::unknown(name, Class::Inconclusive, "No transaction was committed.");
    }
    let mut report = match decision.verdict {
        Verdict::Valid if !has_reads => Report::no_observations(name),
        _ => summarize(name, &decision),
    };
    if settings.certify && !matches!(decision.verdict, Verdict::Unknown(_)) {
        match confirm(&read, &decision, request, deadline) {
            Ok(true) => {}
            Ok(false) => report = unconfirmed(report, deadline),
            Err(refuted) => {
                let mut report = Report::unknown(
                    name,
                    Class::Infrastructure,
                    "The verifier rejected the checker's result. This is a bug in Duress.",
                );
                report.explanation.push(refuted);
                return report;
            }
        }
    }
    report.explanation.extend(decision.notes.iter().cloned());
    let names = |levels: Vec<Level>| text::list(&levels.iter().map(|level| level.name()).collect::<Vec<_>>(), 9);
    if !found.violated.is_empty() {
        let held = if found.holds.is_empty() { "none".to_string() } else { names(found.holds.strongest()) };
        let violated = names(found.violated.weakest());
        report.explanation.push(format!("Strongest level satisfied: {held}. Weakest level violated: {violated}."));
    }
    report.tables.push(table(found));
    explain(operation, &read, &decision, &mut report);
    report.cover_operations(found.committed);
    report.set_metric("transactions", found.committed as f64);
    report.set_metric("micro_operations", read.history.micro_operations() as f64);
    for anomaly in &found.anomalies {
        let name = anomaly.name().to_lowercase().replace('-', "_");
        report.count(AnomalyKind::Named(name.into()), anomaly.count);
    }
    report
}

/// A report with the verdict and its summary.
fn summarize(name: &str, decision: &Decision) -> Report {
    let committed = text::count(decision.report.committed, "transaction");
    let are = if decision.report.committed == 1 { "is" } else { "are" };
    let subjects = match &decision.subjects[..] {
        [] => "free of prohibited anomalies".to_string(),
        subjects => text::list(subjects, 9),
    };
    let reason = match decision.verdict {
        Verdict::Valid => return Report::valid(name, format!("{committed} {are} {subjects}.")),
        Verdict::Invalid => {
            let worst = decision.violations.first().map(|at| &decision.report.anomalies[*at]);
            let shown =
                worst.map_or(String::new(), |worst| format!(": {} ({})", worst.phenomenon.description(), worst.name()));
            return Report::invalid(name, format!("{committed} {are} not {subjects}{shown}."));
        }
        Verdict::Unknown(reason) => reason,
    };
    let cause = match reason {
        Undecided::Time if decision.ambiguous => {
            "values repeat, and the search for each read's writer reached the time budget (--time-limit)".into()
        }
        Undecided::Time => "the check reached the time budget (--time-limit)".into(),
        Undecided::Memory => "the search for an order of the writes reached the memory budget (--memory-limit)".into(),
        Undecided::NoTimes => "the history has no real-time order".into(),
        Undecided::StrongerViolated(level) => {
            format!("this level is checked only through the stronger level {level}, which is violated")
        }
        _ => "an allowed anomaly may hide a prohibited one".to_string(),
    };
    let summary = format!("Cannot decide whether {committed} {are} {subjects}: {cause}.");
    let mut report = Report::unknown(name, Class::Inconclusive, summary);
    match reason {
        Undecided::Time => report.give_up(Limit::Time),
        Undecided::Memory => report.give_up(Limit::Memory),
        _ => {}
    }
    report
}

/// Replaces a verdict that the verifier could neither confirm nor refute.
fn unconfirmed(report: Report, deadline: Deadline) -> Report {
    let limit =
        if deadline.passed() { "it reached the time budget (--time-limit)" } else { "the counterexample is too large" };
    let summary = format!("The verifier could not confirm the result: {limit}.");
    let mut unknown = Report::unknown(&report.checker, Class::Inconclusive, summary);
    unknown.explanation.push(format!("Without --certify: {}", report.summary));
    if deadline.passed() {
        unknown.give_up(Limit::Time);
    }
    unknown
}

/// Has the independent verifier examine a decision. `Ok(false)` if it gave up on something that the verdict rests on.
fn confirm(read: &Read<'_>, decision: &Decision, request: Levels, deadline: Deadline) -> Result<bool, String> {
    let history = &read.history;
    let found = &decision.report;
    let refuted = |subject: String| move |refuted: Refuted| format!("{subject}: {}", refuted.0);
    for level in request.iter().filter(|level| found.holds.contains(*level)) {
        if !history.verify_level(level, deadline.at()).map_err(refuted(level.to_string()))? && deadline.passed() {
            return Ok(false);
        }
    }
    if let Some(order) = &found.order {
        replay(history, order).map_err(refuted("the serial order".into()))?;
        if found.holds.contains(Level::StrictSerializable) {
            in_time(history, order).map_err(refuted("the serial order".into()))?;
        }
    }
    let mut is_confirmed = decision.violations.is_empty();
    for (at, anomaly) in found.anomalies.iter().enumerate() {
        let holds = verify_within(history, anomaly, deadline.at()).map_err(refuted(anomaly.name()))?;
        is_confirmed |= holds && decision.violations.contains(&at);
    }
    Ok(is_confirmed)
}

/// Explains and tabulates the anomalies, beginning with those that violate the request.
fn explain(operation: &OperationLookup<'_>, read: &Read<'_>, decision: &Decision, report: &mut Report) {
    let locate = |transaction: u32| location(&operation(transaction));
    let describe = |transaction: u32| describe_transaction(&operation(transaction));
    let explainer = AnomalyExplainer::new(read, &locate, &describe);
    let others = (0..decision.report.anomalies.len()).filter(|at| !decision.violations.contains(at));
    let mut records = Vec::new();
    for (number, at) in decision.violations.iter().copied().chain(others).enumerate() {
        let anomaly = &decision.report.anomalies[at];
        let is_violation = number < decision.violations.len();
        let explanation = explainer.explain(anomaly);
        let mut record = anomalies::record(&report.checker, anomaly, is_violation);
        record.lines = explanation.transactions.iter().map(|at| operation(*at).invoked.line as u64).collect();
        record.explanation = explanation.lines.iter().filter(|_| number < MAX_EXPLAINED).cloned().collect();
        records.push(record);
        if number >= MAX_EXPLAINED {
            report.explanation.push(explanation.headline);
            continue;
        }
        report.explanation.push(format!("{}; violates {}", explanation.headline, anomaly.level()));
        report.explanation.extend(explanation.lines.into_iter().map(|line| format!("  {line}")));
        if number == 0 && is_violation {
            report.drawing = explainer.draw(anomaly).map(|(nodes, edges)| Drawing { nodes, edges });
            report.core = explanation.transactions.iter().map(|transaction| *transaction as usize).collect();
        }
    }
    report.tables.extend(anomaly_table(&records));
    report.anomalies = records;
}

/// A transaction's process and micro-operations, from its completion if it has a result.
fn describe_transaction(operation: &Operation) -> String {
    const MAX_CHARS: usize = 100;
    let text = operation.result.as_ref().unwrap_or(&operation.op.value).to_string();
    format!("process {}, {}", operation.process.0, shorten(&text, MAX_CHARS))
}

fn table(found: &crate::IsolationReport) -> Table {
    let row = |level: Level| {
        let status = match (found.holds.contains(level), found.violated.contains(level)) {
            (true, _) => "holds",
            (_, true) => "violated",
            _ => "not known",
        };
        vec![level.name().to_string(), status.to_string(), level.description().to_string()]
    };
    Table {
        title: "Isolation levels".into(),
        columns: ["level", "status", "guarantee"].map(String::from).to_vec(),
        rows: Level::ALL.into_iter().map(row).collect(),
    }
}

/// The table of anomalies, if there are any.
fn anomaly_table(anomalies: &[AnomalyRecord]) -> Option<Table> {
    /// The most edges and lines in one row. A longer list ends in an ellipsis.
    const MAX_LISTED: usize = 32;
    fn listed(items: &[impl ToString]) -> String {
        let shown = items.iter().take(MAX_LISTED).map(ToString::to_string);
        shown.chain((items.len() > MAX_LISTED).then(|| "…".into())).collect::<Vec<_>>().join(" ")
    }
    let row = |AnomalyRecord { name, count, violates, prohibited, cycle, lines, .. }: &AnomalyRecord| {
        let prohibited = if *prohibited { "yes" } else { "no" };
        vec![name.clone(), count.to_string(), violates.clone(), prohibited.into(), listed(cycle), listed(lines)]
    };
    let columns = ["anomaly", "count", "violates", "prohibited", "cycle", "lines"].map(String::from).into();
    (!anomalies.is_empty()).then(|| Table {
        title: "Anomalies".into(),
        columns,
        rows: anomalies.iter().map(row).collect(),
    })
}
