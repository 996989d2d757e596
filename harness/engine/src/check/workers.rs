//! Reports the services that have exited with status 0 under faults, and keep running without them.

use std::time::Duration;

use duress_checker_api::{Report, RunView};
use duress_core::history::exits::{ExcusedExit, ExitReason};
use duress_core::history::{EventKind, Host, Time, TypedFact};
use duress_fault::Kind;

use crate::node_logs::FileCheck;
use crate::{RunDir, files};

/// The list of those services in a run directory. A control run has determined it.
pub(crate) const STOPPED_WORKERS: &str = "stopped-workers.json";
const NAME: &str = "workers";

/// The nodes that were taken for finished jobs, each with the time of its exit.
pub(crate) fn completions(run: &RunView<'_>) -> Vec<(Host, Time)> {
    let mut all = Vec::new();
    for event in run.events.iter().filter(|event| matches!(event.kind, EventKind::Fact(_))) {
        let exits = ExcusedExit::all(std::slice::from_ref(event)).into_iter();
        let completed = exits.filter(|(_, exit)| exit.reason == ExitReason::Completed);
        all.extend(completed.map(|(node, _)| (node.clone(), event.time)));
    }
    all
}

/// Those of the [`completions`] that have followed an injected fault, each with the time since the start of the run.
#[cfg_attr(not(feature = "run"), expect(dead_code, reason = "only runs of processes have control runs"))]
pub(crate) fn doubtful_completions(run: &RunView<'_>) -> Vec<(Host, Duration)> {
    let injected = run.faults.iter().filter(|fault| fault.is_injected() && Kind::named(&fault.kind).is_some());
    let Some(first_fault) = injected.filter_map(|fault| fault.start).min() else { return Vec::new() };
    let late = completions(run).into_iter().filter(|(_, time)| *time >= first_fault);
    late.map(|(node, time)| (node, Duration::from_nanos(time.0))).collect()
}

pub(super) fn examine(directory: &RunDir, run: &RunView<'_>) -> Option<FileCheck> {
    let stopped: Vec<Host> = files::read_json(&directory.path().join(STOPPED_WORKERS))?;
    let (node, time) = completions(run).into_iter().find(|(node, _)| stopped.contains(node))?;
    let summary = format!(
        "{node} exited with status 0 after a fault, and nothing started it again. Without faults it keeps running, so it is \
         no finished job."
    );
    let signature = format!("{} stops", node.trim_end_matches(|c: char| c.is_ascii_digit()));
    Some(FileCheck::new(NAME, Report::invalid(NAME, summary).with_signatures(vec![signature]).at(Some(time))))
}
