//! Selects the operations, faults and leader changes that explain a violation.

use duress_checker_api::{Report, RunView, Verdict};
use duress_core::history::{Event, EventKind, Host, Phase, Stage, Time};
use duress_fault::Kind;

use crate::RunResults;

/// The steps of a run's counterexample. Empty unless the run is invalid.
pub fn steps(checked: &RunResults) -> Vec<String> {
    let run = checked.view().filter(|_| checked.results.verdict == Verdict::Invalid);
    let steps = run.map(|run| steps_from_reports(&run, &checked.results.reports)).unwrap_or_default();
    steps.iter().map(|step| checked.mask.text(step).0).collect()
}

/// The first invalid report that names operations, or else the first invalid report.
fn primary_violation(reports: &[Report]) -> Option<&Report> {
    let invalid = || reports.iter().filter(|report| report.verdict == Verdict::Invalid);
    invalid().find(|report| !report.core.is_empty()).or_else(|| invalid().next())
}

/// The interval around the operations that show the violation, or the whole run if there are none.
pub fn window(run: &RunView<'_>, reports: &[Report]) -> (Time, Time) {
    let core = primary_violation(reports).map_or(&[][..], |report| &report.core);
    let operations: Vec<_> = core.iter().filter_map(|at| run.get(*at)).collect();
    let from = operations.iter().map(|operation| operation.invoked_at()).min();
    let to = operations.iter().map(|operation| operation.completed_at().unwrap_or(run.end)).max();
    // Start slightly earlier to include the cause.
    from.zip(to)
        .map_or((Time(0), run.end), |(from, to)| (Time(from.0.saturating_sub(300_000_000)), Time(to.0 + 50_000_000)))
}

/// Maximum number of lines taken from the explanation of a report that names no operations.
const MAX_EXPLANATION_LINES: usize = 12;

/// The steps of a counterexample: the violating operations, with the faults and leaders of that time.
pub fn steps_from_reports(run: &RunView<'_>, reports: &[Report]) -> Vec<String> {
    let Some(report) = primary_violation(reports) else { return Vec::new() };
    let spans: Vec<_> = report.core.iter().filter(|at| **at < run.operation_count()).map(|at| run.span(*at)).collect();
    let (Some(first), Some(last)) = (
        spans.iter().map(|span| span.invoked).min(),
        spans.iter().map(|span| span.completed.unwrap_or(span.invoked)).max(),
    ) else {
        return report.explanation.iter().take(MAX_EXPLANATION_LINES).map(|line| line.trim().to_owned()).collect();
    };
    let mut indices: Vec<usize> =
        spans.iter().flat_map(|span| [Some(span.invoked), span.completed]).flatten().collect();
    // Include the start of the main phase, because operations before it are not rendered.
    indices.extend(run.phases.iter().filter(|(phase, ..)| *phase == Phase::Main).map(|(.., at)| *at));
    let until_last = || run.positioned_events().take_while(|(at, _)| *at <= last);
    indices.extend(faults(until_last(), first));
    indices.extend(leaders(until_last(), first));
    indices.sort_unstable();
    indices.dedup();
    let chosen = run.all_events().enumerate().filter(|(at, _)| indices.binary_search(at).is_ok());
    let events: Vec<Event> = chosen.take(indices.len()).map(|(_, event)| event.into_owned()).collect();
    duress_hunt::counterexample::render(&events, &[])
}

/// The indices of the start and end events of the faults that are active at or after index `first`, or that
/// changed the cluster for good before it.
fn faults<'a>(events: impl Iterator<Item = (usize, &'a Event)>, first: usize) -> Vec<usize> {
    let mut open = std::collections::BTreeMap::new();
    let mut indices = Vec::new();
    for (at, event) in events {
        let EventKind::Fault(fault) = &event.kind else { continue };
        if fault.stage == Stage::Start {
            open.insert(fault.fault, at);
        } else if at >= first || Kind::named(&fault.kind).is_some_and(Kind::is_admin) {
            indices.extend(open.remove(&fault.fault).into_iter().chain([at]));
        } else {
            open.remove(&fault.fault);
        }
    }
    indices.extend(open.into_values());
    indices
}

/// The indices of leadership changes: all from `first` on, and each leader's last one before that.
fn leaders<'a>(events: impl Iterator<Item = (usize, &'a Event)>, first: usize) -> Vec<usize> {
    let mut known: std::collections::BTreeMap<&Host, (bool, Option<u64>, usize)> = Default::default();
    let mut indices = Vec::new();
    for (at, event) in events {
        let EventKind::Observation(report) = &event.kind else { continue };
        let before = known.get(&report.node);
        let changed =
            before.is_none_or(|(leads, term, _)| *leads != report.leads || (report.leads && *term != report.term));
        if report.role.is_none() || !changed {
            continue;
        }
        if at >= first && (report.leads || before.is_some_and(|(leads, ..)| *leads)) {
            indices.push(at);
        }
        if at < first || report.leads || before.is_some() {
            known.insert(&report.node, (report.leads, report.term, at));
        }
    }
    indices.extend(known.values().filter(|(leads, _, at)| *leads && *at < first).map(|(.., at)| *at));
    indices
}
