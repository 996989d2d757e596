//! Counts the exits and forced stops that were no violation, so that every summary can list them.

use std::collections::BTreeMap;

use duress_checker_api::text;
use duress_core::history::exits::ExcusedExit;
use duress_core::history::{Event, TypedFact};
use smol_str::SmolStr;

use crate::project_tests::excused_holds;
use crate::quoting::printable;

/// How often each process ended for each reason, by a clause such as "n1 exited with status 0 and was restarted".
pub fn count(events: &[Event]) -> BTreeMap<SmolStr, u64> {
    let mut counts = BTreeMap::new();
    for (node, ExcusedExit { reason, sidecar, .. }) in ExcusedExit::all(events) {
        let clause = match sidecar {
            Some(name) => format!("{node}/{name} {reason}"),
            None => format!("{node} {reason}"),
        };
        *counts.entry(printable(&clause).into()).or_default() += 1;
    }
    counts
}

/// Like [`count`], with the held executions of tests that have shown nothing. A run's own summary has a note for those.
pub fn count_for_hunt(events: &[Event]) -> BTreeMap<SmolStr, u64> {
    let mut counts = count(events);
    for clause in excused_holds(events) {
        *counts.entry(clause.into()).or_default() += 1;
    }
    counts
}

/// One sentence for each entry of [`count`].
pub fn sentences(events: &[Event]) -> Vec<String> {
    let counts = count(events).into_iter();
    counts.map(|(clause, times)| format!("{clause} ({}).", text::count(times as usize, "time"))).collect()
}
