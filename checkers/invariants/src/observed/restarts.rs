//! Decides which values a node may lose in a restart.

use std::time::Duration;

use duress_checker_api::{FaultSpan, Run};
use duress_core::history::{Host, Time};

use super::record::Record;

/// A node that runs for this long without a fault of its own has loaded its state and stored its term.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// Start-up lasts this long after readiness: a program may open its port first, and a remote log arrives late.
const STARTUP_GRACE: Duration = Duration::from_millis(200);

/// Faults that replace a node's data. A node always joins with an empty disk, also at the end of its removal.
const DATA_LOSS: [&str; 5] = ["wipe", "restore", "add-node", "remove-node", "replace-node"];
/// Faults that damage stored data, which any later start may read.
const DISK_DAMAGE: [&str; 2] = ["bit-flip", "damage"];
/// Faults that make a write or a sync fail.
const WRITE_ERRORS: [&str; 4] = ["full-disk", "read-only-disk", "sync-fails", "write-error"];

fn plus(time: Time, duration: Duration) -> Time {
    Time(time.0.saturating_add(duration.as_nanos() as u64))
}

/// The faults on a node itself, as opposed to those on its links.
fn own_faults<'a>(run: &'a Run<'_>, node: &'a Host) -> impl Iterator<Item = &'a FaultSpan> + Clone {
    run.faults.iter().filter(move |fault| fault.links.is_empty() && fault.hosts.contains(node))
}

/// Whether a fault may have destroyed durable data in a restart between two records of one node.
pub(super) fn loses_data(run: &Run<'_>, before: &Record<'_>, after: &Record<'_>) -> bool {
    let hit = |kinds: &[&str], from| {
        own_faults(run, after.node)
            .any(|fault| kinds.contains(&fault.kind.as_str()) && fault.overlaps(from, after.time))
    };
    let since_exit = before.incarnation.ended;
    let ever = Time(0);
    before.incarnation.number != after.incarnation.number
        && (hit(&DATA_LOSS, since_exit)
            || hit(&DISK_DAMAGE, ever)
            || hit(&["sync-lies"], ever) && hit(&["power-loss"], since_exit))
}

/// The end of an incarnation's start-up, if it lived that long.
pub(super) fn startup_end(record: &Record<'_>) -> Option<Time> {
    record.incarnation.ready.map(|ready| plus(ready, STARTUP_GRACE)).filter(|end| *end < record.incarnation.ended)
}

/// Whether the node may still have been loading or replaying its state.
pub(super) fn is_starting(record: &Record<'_>) -> bool {
    record.incarnation.ready.is_none_or(|ready| record.time <= plus(ready, STARTUP_GRACE))
}

/// The start of the last [`SETTLE_TIME`] before `until` in which a node had no fault of its own.
pub(super) fn last_settled(run: &Run<'_>, node: &Host, until: Time) -> Option<Time> {
    let faults = own_faults(run, node);
    let ends = faults.clone().filter_map(|fault| fault.start).filter(|start| *start < until).chain([until]);
    let windows = ends.filter_map(|end| Some((Time::from(end.duration().checked_sub(SETTLE_TIME)?), Time(end.0 - 1))));
    windows.filter(|(from, to)| !faults.clone().any(|fault| fault.overlaps(*from, *to))).map(|(from, _)| from).max()
}

/// Whether the node's disk may have refused to store the value of a record.
pub(super) fn may_fail_to_store(run: &Run<'_>, record: &Record<'_>) -> bool {
    let mut errors = own_faults(run, record.node).filter(|fault| WRITE_ERRORS.contains(&fault.kind.as_str()));
    errors.any(|fault| fault.overlaps(record.time, plus(record.time, SETTLE_TIME)))
}
