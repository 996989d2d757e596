//! Tells a node that still exits after every restart from one that has left such a loop.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_checker_api::{FaultSpan, Run, text};
use duress_core::history::exits::ExcusedExit;
use duress_core::history::{Host, Phase, Time, TypedFact};

/// The amount by which the start-up of a node in a crash loop may vary.
const RESTART_MARGIN: Duration = Duration::from_secs(2);

/// Whether the node exited by itself.
pub(crate) fn is_exit(fault: &FaultSpan) -> bool {
    matches!(fault.kind.as_str(), "exit" | "halt")
}

/// The error exits of nodes that their restart policies have excused, in order.
fn excused_errors<'r>(run: &Run<'r>) -> Vec<(&'r Host, Time)> {
    let mut errors = Vec::new();
    for event in run.events {
        for (node, exit) in ExcusedExit::all(std::slice::from_ref(event)) {
            if exit.log.is_some() && exit.sidecar.is_none() {
                errors.push((node, event.time));
            }
        }
    }
    errors
}

/// Whether a node has exited repeatedly, but has then stayed up. Its exits cannot explain an outage at the end of the run.
pub(crate) fn has_ended(run: &Run<'_>, node: &Host) -> bool {
    let mut times = BTreeSet::new();
    let mut restarted = Time::default();
    for fault in run.faults.iter().filter(|fault| is_exit(fault) && fault.hosts.contains(node)) {
        times.extend(fault.start);
        restarted = restarted.max(fault.end.unwrap_or(run.end));
    }
    times.extend(excused_errors(run).into_iter().filter(|(other, _)| *other == node).map(|(_, time)| time));
    let (Some(last), Some(previous)) = (times.pop_last(), times.pop_last()) else { return false };
    // The delay between restarts at most doubles.
    text::between(last.max(restarted), run.end) > text::between(previous, last) * 2 + RESTART_MARGIN
}

/// A node that its policy was still restarting after errors at the end of the run. The delay between restarts grows to a
/// minute, so a run can end before one of these exits has lost its excuse.
pub(crate) fn restarting_node<'r>(run: &Run<'r>) -> Option<&'r Host> {
    let healed = run.phase_start(Phase::Recovery)?;
    let errors = excused_errors(run);
    let mut examined = BTreeSet::new();
    for (node, time) in errors.iter().rev() {
        if *time < healed || !examined.insert(node) {
            continue;
        }
        let count = errors.iter().filter(|(other, _)| other == node).count();
        if count >= 2 && !has_ended(run, node) {
            return Some(node);
        }
    }
    None
}
