//! Checks excerpts of longer histories. An excerpt may omit operations that were in progress at its start and took
//! effect later. A violation that such operations could explain is reported as unknown.

use duress_checker_api::excerpt::withhold;
use duress_checker_api::operation::observed_value;
use duress_checker_api::{Report, RunView, text};
use duress_core::history::Value;

use super::calls::{Calls, Partition};
use crate::object::SYNTHETIC;
use crate::pipeline::PartitionLimits;
use crate::search::Outcome;

/// The maximum number of unseen operations to count.
const MAX_UNSEEN: usize = 12;

/// Downgrades the report on partitions that are not linearizable without unseen operations.
pub(super) fn downgrade<'p>(
    history: &RunView<'_>,
    report: Report,
    parts: impl Iterator<Item = &'p Partition<'p>>,
    unknown: bool,
    limits: PartitionLimits,
) -> Report {
    let mut found: Vec<Value> = Vec::new();
    let mut kind = "operation";
    for part in parts {
        let Some((name, calls)) = unseen(part.calls, unknown, limits, MAX_UNSEEN - found.len()) else {
            return withhold(report, "operations");
        };
        kind = name;
        let sources = calls.into_iter().map(|at| part.sources[at]).filter(|source| *source != SYNTHETIC);
        found.extend(sources.map(|source| observed_value(&history.expanded_operation(source as usize)).clone()));
        if found.len() > MAX_UNSEEN {
            return withhold(report, &format!("more than {}", text::count(MAX_UNSEEN, kind)));
        }
    }
    let values: Vec<String> = found.iter().map(ToString::to_string).collect();
    withhold(report, &format!("{} of {}", text::count(found.len(), kind), text::list(&values, MAX_UNSEEN)))
}

/// Returns the kind of unseen operation needed for a linearization, and the calls that each need one. Stops at
/// `max + 1` calls. Returns `None` if undecided.
fn unseen(calls: &dyn Calls, unknown: bool, limits: PartitionLimits, max: usize) -> Option<(&'static str, Vec<usize>)> {
    let mut blocking = Vec::new();
    let (mut extended, mut name) = calls.with_missing(&[])?;
    while blocking.len() <= max
        && let Some(stuck) = stuck(&*extended, unknown, limits)?
    {
        blocking.push(stuck - blocking.len());
        (extended, name) = calls.with_missing(&blocking)?;
    }
    blocking.sort_unstable();
    Some((name, blocking))
}

/// The furthest blocking call over all candidate prefixes. Returns `Some(None)` if the calls are linearizable and
/// `None` if undecided.
fn stuck(calls: &dyn Calls, unknown: bool, limits: PartitionLimits) -> Option<Option<usize>> {
    let first = calls.early_count();
    let mut best: Option<(u64, usize)> = None;
    for prefixed in calls.prefixed(unknown)? {
        if limits.deadline.passed() {
            return None;
        }
        match prefixed.search(limits.deadline, limits.memory, false) {
            Outcome::Linearizable { .. } => return Some(None),
            Outcome::NotLinearizable { stuck } => {
                let prefix = prefixed.count() - calls.count();
                let at = if stuck < first { stuck } else { stuck.checked_sub(prefix).filter(|at| *at >= first)? };
                best = best.max(Some((calls.returned_at(at)?, at)));
            }
            Outcome::Unknown { .. } => return None,
        }
    }
    best.map(|(_, at)| Some(at))
}
