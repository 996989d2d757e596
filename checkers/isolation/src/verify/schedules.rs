//! Exhaustive search for a schedule of a few transactions, to confirm that none exists.

use std::collections::HashMap;
use std::time::Instant;

use duress_checker_api::isolation::Order;

use super::key_orders::{WriterPairs, required_pairs};
use super::passed;
use crate::history::{StepOp, TransactionHistory, TransactionOutcome};

/// Tries every schedule of some transactions, ignoring reads from other transactions.
pub(super) struct ScheduleSearch<'h> {
    history: &'h TransactionHistory,
    transactions: &'h [u32],
    snapshots: bool,
    order: Order,
    /// Writers whose order is given.
    required: WriterPairs,
    /// Per transaction: 0 not begun, 1 begun, 2 committed.
    done: Vec<u8>,
    /// The writers of each key so far, in commit order.
    writers: HashMap<u32, Vec<u32>>,
    /// The remaining step budget.
    pub(super) budget: u32,
    until: Option<Instant>,
}

impl<'h> ScheduleSearch<'h> {
    pub(super) fn new(
        history: &'h TransactionHistory,
        transactions: &'h [u32],
        snapshots: bool,
        order: Order,
        until: Option<Instant>,
    ) -> ScheduleSearch<'h> {
        let done = vec![0; transactions.len()];
        ScheduleSearch {
            history,
            transactions,
            snapshots,
            order,
            required: required_pairs(history, transactions),
            done,
            writers: HashMap::new(),
            budget: 20_000_000,
            until,
        }
    }

    /// Whether the remaining transactions can be scheduled.
    pub(super) fn can_complete(&mut self, committed: usize) -> bool {
        self.budget = if passed(self.until) { 0 } else { self.budget.saturating_sub(1) };
        if committed == self.transactions.len() || self.budget == 0 {
            return committed == self.transactions.len();
        }
        for at in 0..self.transactions.len() {
            if self.budget == 0 {
                break;
            }
            let begins = self.done[at] == 0;
            let commits = self.done[at] == 1 || (begins && !self.snapshots);
            if self.done[at] == 2 || (begins && !self.may_begin(at)) {
                continue;
            }
            let before = self.done[at];
            self.done[at] = if commits { 2 } else { 1 };
            let keys = if commits { self.writes(at) } else { Vec::new() };
            for key in &keys {
                self.writers.entry(*key).or_default().push(self.transactions[at]);
            }
            let can_complete = self.can_complete(committed + usize::from(commits));
            for key in &keys {
                self.writers.entry(*key).or_default().pop();
            }
            self.done[at] = before;
            if can_complete {
                return true;
            }
        }
        false
    }

    /// Whether a list, restricted to the chosen transactions, matches the appends so far.
    pub(super) fn matches_list(&self, key: u32, list: &[u32]) -> bool {
        let writer = |version: &u32| self.history.writer[*version as usize];
        if list.last().is_some_and(|last| !self.transactions.contains(&writer(last))) {
            return true;
        }
        let known: Vec<u32> = list.iter().map(writer).filter(|writer| self.transactions.contains(writer)).collect();
        let mut known = known;
        known.dedup();
        known == self.writers.get(&key).cloned().unwrap_or_default()
    }

    fn writes(&self, at: usize) -> Vec<u32> {
        let steps = self.history.steps(self.transactions[at]).iter();
        let mut keys: Vec<u32> =
            steps.filter(|step| matches!(step.what, StepOp::Write(_))).map(|step| step.key).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    fn may_begin(&self, at: usize) -> bool {
        let transaction = self.transactions[at];
        let info = self.history.transactions[transaction as usize];
        let must_wait = |other: usize| {
            let earlier = self.transactions[other];
            let before = match self.order {
                Order::Free => false,
                Order::Session => {
                    let other = self.history.transactions[earlier as usize];
                    earlier < transaction && other.session == info.session && other.end == TransactionOutcome::Committed
                }
                Order::RealTime => self.history.precedes(earlier, transaction),
            };
            // Two writers of a key must not overlap.
            let own = self.writes(at);
            let conflicts = self.done[other] == 1 && self.writes(other).iter().any(|key| own.contains(key));
            self.done[other] != 2 && (before || conflicts || self.required.contains(&(earlier, transaction)))
        };
        if (0..self.transactions.len()).any(|other| other != at && must_wait(other)) {
            return false;
        }
        let mut written: Vec<u32> = Vec::new();
        self.history.steps(transaction).iter().all(|step| {
            let version = match step.what {
                StepOp::Write(_) => {
                    written.push(step.key);
                    return true;
                }
                StepOp::Unseen => return true,
                StepOp::Read(version) => version,
                StepOp::List { from, length } => {
                    // The transaction's own appends are at the end of the list.
                    let own = |version: &&u32| self.history.writer[**version as usize] == transaction;
                    let list = self.history.list(from, length);
                    let own = list.iter().rev().take_while(own).count();
                    return self.matches_list(step.key, &list[..list.len() - own]);
                }
            };
            let last = self.writers.get(&step.key).and_then(|writers| writers.last()).copied();
            match self.history.writer.get(version as usize) {
                _ if written.contains(&step.key) => true,
                None => last.is_none(),
                Some(writer) => !self.transactions.contains(writer) || last == Some(*writer),
            }
        })
    }
}
