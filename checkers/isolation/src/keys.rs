//! Assumptions about the version order of registers: Elle's `wfr-keys?`, `sequential-keys?` and `linearizable-keys?`
//! (Kingsbury and Alvaro, *Elle*, VLDB 2020).
//!
//! Each assumption orders pairs of versions. A contradiction among them is a cycle of write dependencies (G0), or an
//! `incompatible-order` if it involves the initial state. Elle calls both `cyclic-versions`.

use std::collections::BTreeMap;

use duress_checker_api::isolation::{KeyOrder, Phenomenon};

use crate::anomaly::AnomalyEvidence;
use crate::facts::HistoryFacts;
use crate::history::{NONE, TransactionOutcome};

/// One transaction's use of one key.
#[derive(Clone, Copy)]
struct Access {
    transaction: u32,
    /// The first version read or, without a read, the version written. [`NONE`] is the initial state.
    first: u32,
    /// The version written or, without a write, the first version read.
    last: u32,
}

/// Fills `facts.assumed`. O(accesses × concurrent transactions).
pub(crate) fn assume(facts: &mut HistoryFacts<'_>) {
    let history = facts.history;
    if history.key_order == KeyOrder::Unknown {
        return;
    }
    let mut pairs = Vec::new();
    let by_key = accesses(facts, &mut pairs);
    for (accesses, key) in by_key.iter().zip(0..).filter(|_| history.key_order >= KeyOrder::Sequential) {
        let is_timed = history.key_order == KeyOrder::Linearizable && history.timed;
        // Per session, or once for real time: the accesses that no later one is known to follow.
        let mut frontiers: BTreeMap<u32, Vec<Access>> = BTreeMap::new();
        for access in accesses {
            let transaction = history.transactions[access.transaction as usize];
            let frontier = frontiers.entry(if is_timed { 0 } else { transaction.session }).or_default();
            let precedes = |a: &Access, b: &Access| match is_timed {
                true => history.precedes(a.transaction, b.transaction),
                false => a.transaction < b.transaction,
            };
            // An access is covered by any later one that also precedes this one.
            let latest = frontier.iter().rfind(|earlier| precedes(earlier, access)).copied();
            frontier.retain(|earlier| latest.is_none_or(|latest| !precedes(earlier, &latest)));
            for earlier in frontier.iter().filter(|earlier| precedes(earlier, access)) {
                match (earlier.last, access.first) {
                    (NONE, _) => {}
                    (_, NONE) => facts.record_anomaly(Phenomenon::IncompatibleOrder, || AnomalyEvidence::Pair {
                        first: earlier.transaction,
                        second: access.transaction,
                        key,
                    }),
                    pair => pairs.push(pair),
                }
            }
            if transaction.end == TransactionOutcome::Committed {
                frontier.push(*access);
            }
        }
    }
    pairs.retain(|(earlier, later)| earlier != later);
    pairs.sort_unstable();
    pairs.dedup();
    facts.assumed = pairs;
}

/// The accesses of each key in the order of invocation. Adds the pairs of "writes follow reads" to `pairs`.
fn accesses(facts: &HistoryFacts<'_>, pairs: &mut Vec<(u32, u32)>) -> Vec<Vec<Access>> {
    let mut by_key: Vec<Vec<Access>> = vec![Vec::new(); facts.history.keys as usize];
    for transaction in 0..facts.history.len() as u32 {
        let mut access = |key: u32, first: u32, last: u32| {
            let accesses = &mut by_key[key as usize];
            if accesses.last().is_none_or(|access| access.transaction != transaction) {
                accesses.push(Access { transaction, first, last });
            }
        };
        for (read, source) in facts.reads.row(transaction).iter().zip(facts.sources_of(transaction)) {
            // Aborted and intermediate writes have no place in the version order.
            let is_installed = *source != NONE && facts.final_write(*source, read.key) == Some(read.version);
            if is_installed || read.version == NONE {
                let written = facts.final_write(transaction, read.key);
                pairs.extend(written.filter(|_| is_installed).map(|written| (read.version, written)));
                access(read.key, read.version, written.unwrap_or(read.version));
            }
        }
        facts.writes.row(transaction).iter().for_each(|write| access(write.key, write.version, write.version));
    }
    by_key
}
