//! One node's account balances and locks.

use std::collections::BTreeMap;

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

/// A transaction id: the coordinator, its incarnation and a sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Transaction {
    pub(crate) coordinator: NodeId,
    pub(crate) incarnation: u32,
    pub(crate) number: u32,
}

/// An update to an account. Adding zero is a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Step {
    pub(crate) account: u64,
    pub(crate) add: i64,
}

/// The wait-die decision for a transaction's lock request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockDecision {
    /// All accounts are unlocked.
    Free,
    /// An account is locked, and the transaction may wait.
    Wait,
    /// An account is locked, and the transaction must abort.
    Die,
}

/// The accounts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Accounts {
    balances: BTreeMap<u64, i64>,
    locked: BTreeMap<u64, Transaction>,
}

impl Accounts {
    /// A transaction may wait only if it precedes all lock holders, which prevents deadlock (wait-die: Rosenkrantz,
    /// Stearns and Lewis, 1978).
    pub(crate) fn lock_decision(&self, steps: &[Step], transaction: Transaction) -> LockDecision {
        match steps.iter().filter_map(|step| self.locked.get(&step.account)).min() {
            None => LockDecision::Free,
            Some(first) if transaction > *first => LockDecision::Die,
            Some(_) => LockDecision::Wait,
        }
    }

    /// Locks the accounts for a transaction.
    pub(crate) fn lock(&mut self, steps: &[Step], transaction: Transaction) {
        self.locked.extend(steps.iter().map(|step| (step.account, transaction)));
    }

    /// Unlocks the accounts, applying the steps if `commit` is set.
    pub(crate) fn unlock(&mut self, steps: &[Step], commit: bool) {
        for step in steps {
            self.locked.remove(&step.account);
            if commit && step.add != 0 {
                *self.balances.entry(step.account).or_default() += step.add;
            }
        }
    }

    /// The balances of the accounts in `steps`.
    pub(crate) fn held(&self, steps: &[Step]) -> Vec<(u64, i64)> {
        let held = |account| self.balances.get(&account).copied().unwrap_or(0);
        steps.iter().map(|step| (step.account, held(step.account))).collect()
    }

    /// The balances of all accounts ever updated.
    pub(crate) fn balances(&self) -> Vec<(u64, i64)> {
        self.balances.iter().map(|(account, held)| (*account, *held)).collect()
    }

    /// Restores the balances during recovery, before any locks are taken.
    pub(crate) fn set(&mut self, balances: Vec<(u64, i64)>) {
        self.balances = balances.into_iter().collect();
    }
}
