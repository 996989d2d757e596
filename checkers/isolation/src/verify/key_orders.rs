//! The order of writes that follows from an assumed [`KeyOrder`] or from commit timestamps, derived from the raw steps.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::isolation::KeyOrder;

use super::{VerifyResult, require};
use crate::history::{NONE, StepOp, TransactionHistory, TransactionOutcome};

/// Pairs of an earlier and a later writer of one key. [`NONE`] stands for the initial state.
pub(super) type WriterPairs = BTreeSet<(u32, u32)>;

fn uses_real_time(history: &TransactionHistory) -> bool {
    history.key_order == KeyOrder::Linearizable && history.timed
}

/// Whether the assumption orders the accesses of one transaction before those of another.
pub(super) fn precedes(history: &TransactionHistory, earlier: u32, later: u32) -> bool {
    let [a, b] = [earlier, later].map(|transaction| history.transactions[transaction as usize]);
    let is_ordered = match uses_real_time(history) {
        true => history.precedes(earlier, later),
        false => earlier < later && a.session == b.session,
    };
    history.key_order >= KeyOrder::Sequential && a.end == TransactionOutcome::Committed && is_ordered
}

/// Whether the assumption directly orders two versions. O(micro-operations + product of their reader counts).
pub(super) fn orders_versions(history: &TransactionHistory, earlier: u32, later: u32) -> bool {
    if history.key_order == KeyOrder::Unknown || earlier == later {
        return false;
    }
    let users = |version: u32| -> Vec<u32> {
        let uses = [StepOp::Read(version), StepOp::Write(version)];
        (0..history.len() as u32).filter(|at| history.steps(*at).iter().any(|step| uses.contains(&step.what))).collect()
    };
    let before = users(earlier);
    let after = users(later);
    let overwrites = |transaction: u32| {
        let mut rest = history.steps(transaction).iter().skip_while(|step| step.what != StepOp::Read(earlier));
        rest.any(|step| step.what == StepOp::Write(later))
    };
    before.iter().any(|a| overwrites(*a) || after.iter().rev().any(|b| precedes(history, *a, *b)))
}

/// The writers of the first version of a key that a transaction used, and of the version that it left.
struct Access {
    transaction: u32,
    first: u32,
    last: u32,
}

/// The pairs whose transitive closure is the assumed order, using only the transactions that are `included`.
/// "Writes follow reads" adds none, because a reader commits after its writer in any case.
pub(super) fn assumed_pairs(history: &TransactionHistory, included: impl Fn(u32) -> bool) -> WriterPairs {
    let mut pairs = WriterPairs::new();
    if history.key_order < KeyOrder::Sequential {
        return pairs;
    }
    let info = |transaction: u32| history.transactions[transaction as usize];
    let counts = |at: u32| at != NONE && included(at) && info(at).end != TransactionOutcome::Aborted;
    // The accesses of each key, and of each session unless real time orders them all.
    let mut groups: BTreeMap<(u32, u32), Vec<Access>> = BTreeMap::new();
    for transaction in (0..history.len() as u32).filter(|at| counts(*at)) {
        let session = if uses_real_time(history) { 0 } else { info(transaction).session };
        for step in history.steps(transaction) {
            let writer = match step.what {
                StepOp::Write(_) => transaction,
                StepOp::Read(NONE) => NONE,
                StepOp::Read(version) if counts(history.writer[version as usize]) => history.writer[version as usize],
                _ => continue,
            };
            let group = groups.entry((step.key, session)).or_default();
            match group.last_mut().filter(|access| access.transaction == transaction) {
                Some(access) if writer == transaction => access.last = writer,
                Some(_) => {}
                None => group.push(Access { transaction, first: writer, last: writer }),
            }
        }
    }
    for group in groups.values() {
        let mut by_end: Vec<&Access> =
            group.iter().filter(|access| info(access.transaction).end == TransactionOutcome::Committed).collect();
        if uses_real_time(history) {
            by_end.sort_by_key(|access| info(access.transaction).completed);
        }
        let preceding =
            |later: &Access| by_end.partition_point(|a| precedes(history, a.transaction, later.transaction));
        for access in group {
            let earlier = &by_end[..preceding(access)];
            // Predecessors of the latest predecessor are ordered transitively.
            let direct = &earlier[earlier.last().map_or(0, |latest| preceding(latest))..];
            pairs.extend(direct.iter().map(|earlier| (earlier.last, access.first)));
        }
    }
    pairs.retain(|(earlier, later)| *earlier != NONE && earlier != later);
    pairs
}

/// The pairs among the transactions of a counterexample that the assumption or the commit timestamps order.
pub(super) fn required_pairs(history: &TransactionHistory, transactions: &[u32]) -> WriterPairs {
    let written = |transaction: u32| {
        let writes = history.steps(transaction).iter().filter(|step| matches!(step.what, StepOp::Write(_)));
        writes.map(|step| step.key).collect()
    };
    let keys: BTreeMap<u32, BTreeSet<u32>> = transactions.iter().map(|at| (*at, written(*at))).collect();
    let mut pairs = assumed_pairs(history, |transaction| keys.contains_key(&transaction));
    for (a, own) in &keys {
        let later = keys.iter().filter(|(b, other)| history.committed_before(*a, **b) && !own.is_disjoint(other));
        pairs.extend(later.map(|(b, _)| (*a, *b)));
    }
    pairs
}

/// Confirms that a serial order satisfies the assumption.
pub(super) fn verify_order(history: &TransactionHistory, order: &[u32]) -> VerifyResult {
    let mut positions = vec![None; history.len()];
    order.iter().enumerate().for_each(|(at, transaction)| positions[*transaction as usize] = Some(at));
    let position = |transaction: u32| positions.get(transaction as usize).copied().flatten();
    assumed_pairs(history, |transaction| position(transaction).is_some()).into_iter().try_for_each(
        |(earlier, later)| {
            require(position(earlier) < position(later), || {
                format!("the position of transaction {earlier} contradicts the assumed key order")
            })
        },
    )
}
