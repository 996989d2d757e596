//! Counts the messages that the services of a simulated project receive before any fault.

use duress_core::history::commands::{CommandKind, CommandRecord, CommandStatus};
use duress_core::history::{Event, EventKind};
use duress_hunt::checklist::Traffic;

use super::clock::ScheduleClock;
use crate::program_sim::{TimelineEntry, TimelineEvent};

/// `None` if a fault has struck before the main phase.
pub(super) fn measure(history: &[Event], timeline: &[TimelineEntry], clock: &ScheduleClock) -> Option<Traffic> {
    let is_early_fault = |event: &Event| matches!(event.kind, EventKind::Fault(_)) && clock.is_startup(event.time.0);
    if clock.begun_rounds() == 0 || history.iter().any(is_early_fault) {
        return None;
    }
    let mut firsts = CommandRecord::all(history);
    firsts.retain(|(_, record)| record.kind == CommandKind::First && record.status == CommandStatus::Succeeded);
    let tests_begin = firsts.first().map_or(u64::MAX, |(_, record)| record.started.0);
    // The first execution also makes the services open their connections.
    let last_execution = firsts.last().map_or(0..0, |(ended, record)| record.started.0..ended.0);
    let mut traffic = Traffic::default();
    for entry in timeline.iter().filter(|entry| clock.is_startup(entry.at_ns)) {
        let TimelineEvent::Message { to, .. } = &entry.event else { continue };
        if entry.at_ns < tests_begin {
            *traffic.at_start.entry(to.into()).or_default() += 1;
        } else if last_execution.contains(&entry.at_ns) {
            *traffic.per_test.entry(to.into()).or_default() += 1;
        }
    }
    Some(traffic)
}
