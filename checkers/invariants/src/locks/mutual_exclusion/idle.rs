//! Detects locks that stay free despite requests.

use std::time::Duration;

use duress_checker_api::{Run, text};
use duress_core::history::{Function, Operation, Phase, Time};

use super::holdings::LeaseHold;

/// Statistics on the periods in which a lock was free.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct IdleStats {
    /// The longest time from a request for a free lock to the next grant or the end of the run.
    pub(super) longest: Duration,
    /// The number of requests after both recovery and the last hold. These suggest a deadlock.
    pub(super) ungranted: usize,
}

/// Measures the periods in which a lock was free. O(n log n).
pub(super) fn idle(run: &Run<'_>, operations: &[usize], holdings: &[LeaseHold]) -> IdleStats {
    let requests: Vec<Time> = operations
        .iter()
        .map(|at| &run.operations[*at])
        .filter(|operation| operation.op.f == Function::Acquire)
        .map(Operation::invoked_at)
        .collect();
    let mut held: Vec<(Time, Time)> = holdings.iter().map(|holding| (holding.from, holding.to)).collect();
    held.sort();
    let mut longest = Duration::ZERO;
    let mut free = Time(0);
    for (from, to) in held.into_iter().chain([(run.end, run.end)]) {
        let first = requests.get(requests.partition_point(|at| *at < free)).filter(|at| **at < from);
        longest = first.map_or(longest, |first| longest.max(text::between(*first, from)));
        if from < run.end {
            free = free.max(to);
        }
    }
    let ungranted = match run.phase_start(Phase::Recovery) {
        Some(healed) => requests.len() - requests.partition_point(|at| *at < healed.max(free)),
        None => 0,
    };
    IdleStats { longest, ungranted }
}
