//! Decides one partition with its object's monitor or search. Each function also says whether a monitor decided.

use duress_checker_api::Limit;

use super::calls::{Calls, Interval};
use crate::pipeline::{PartitionLimits, PartitionVerdict};
use crate::search::entry::MonitorVerdict;

/// Checks calls of which some may have begun before the excerpt, from a default or `unknown` initial state.
pub(super) fn check_excerpt(calls: &dyn Calls, unknown: bool, limits: PartitionLimits) -> (PartitionVerdict, bool) {
    let check =
        |calls: &dyn Calls| if unknown { from_any_state(calls, limits) } else { from_default_state(calls, limits) };
    let is_valid = |answer: &_| matches!(answer, PartitionVerdict::Valid | PartitionVerdict::Uncertified);
    let (answer, monitored) = check(calls);
    let early = calls.early_count();
    if early == 0 || !matches!(answer, PartitionVerdict::Invalid { .. }) {
        return (answer, monitored);
    }
    // The early calls may all have taken effect before the excerpt.
    let mut intervals: Vec<Interval> = calls.intervals().collect();
    let without_early = check(&*calls.select(&intervals[early..]));
    if is_valid(&without_early.0) {
        return without_early;
    }
    // Or only some did. Models that unseen operations can always explain are downgraded later anyway.
    intervals[..early].iter_mut().for_each(|interval| interval.returned = None);
    match calls.is_open() || !is_valid(&check(&*calls.select(&intervals)).0) {
        true => (answer, monitored),
        false => (PartitionVerdict::NeedsInitialState, monitored),
    }
}

/// The calls are linearizable if they are after any candidate prefix.
fn from_any_state(calls: &dyn Calls, limits: PartitionLimits) -> (PartitionVerdict, bool) {
    let Some(candidates) = calls.prefixed(true) else {
        return match from_default_state(calls, limits) {
            (PartitionVerdict::Invalid { .. }, monitored) => (PartitionVerdict::NeedsInitialState, monitored),
            other => other,
        };
    };
    let mut worst = None;
    for (tried, prefixed) in candidates.enumerate() {
        if tried > 0 && limits.deadline.passed() {
            return (PartitionVerdict::Unknown { valid_up_to: 0, limit: Limit::Time }, false);
        }
        let (answer, monitored) = from_default_state(&*prefixed, limits);
        match answer {
            PartitionVerdict::Invalid { .. } => {
                worst = worst.or(Some((PartitionVerdict::Invalid { core: None, stuck: None }, monitored)));
            }
            PartitionVerdict::Valid | PartitionVerdict::Uncertified | PartitionVerdict::Conflict(_) => {
                return (answer, monitored);
            }
            _ => worst = Some((answer, monitored)),
        }
    }
    worst.unwrap_or((PartitionVerdict::Valid, false))
}

fn from_default_state(calls: &dyn Calls, limits: PartitionLimits) -> (PartitionVerdict, bool) {
    let monitored = match calls.monitor() {
        Some(MonitorVerdict::Contradiction { calls, rule }) => {
            return (PartitionVerdict::Invalid { core: Some((calls, rule)), stuck: None }, true);
        }
        Some(MonitorVerdict::Linearizable) if !limits.certify => return (PartitionVerdict::Valid, true),
        found => found.is_some(),
    };
    let outcome = calls.search(limits.deadline, limits.memory, limits.certify);
    let answer = match PartitionVerdict::from_outcome(outcome, limits.certify, |order| calls.flaw(order)) {
        PartitionVerdict::Invalid { .. } if monitored => {
            PartitionVerdict::Conflict("the monitor found a linearization, but the search did not".into())
        }
        PartitionVerdict::Unknown { .. } if monitored => PartitionVerdict::Uncertified,
        answer => answer,
    };
    (answer, monitored)
}
