//! The accounts of one node: what they hold, and which transactions have them.

use std::collections::BTreeMap;

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

/// A transaction's name: who coordinates it, in which of its lives, and its number there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Transaction {
    /// Who decides.
    pub by: NodeId,
    pub(crate) life: u32,
    pub(crate) number: u32,
}

/// What is done to an account; nothing is only to look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Step {
    /// Which one.
    pub account: u64,
    /// What is added.
    pub add: i64,
}

/// Whether a transaction can have its accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// It can.
    Free,
    /// Others have some of them, and it may wait.
    Wait,
    /// Others have some of them, and it may not wait.
    Never,
}

/// The accounts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Accounts {
    balances: BTreeMap<u64, i64>,
    locked: BTreeMap<u64, Transaction>,
}

impl Accounts {
    /// Whoever goes before all holders may wait for them; nobody else does, so nobody waits in a circle (wait-die:
    /// Rosenkrantz, Stearns and Lewis, 1978).
    pub(crate) fn way(&self, steps: &[Step], transaction: Transaction) -> Way {
        match steps.iter().filter_map(|step| self.locked.get(&step.account)).min() {
            None => Way::Free,
            Some(first) if transaction > *first => Way::Never,
            Some(_) => Way::Wait,
        }
    }

    /// Keeps the accounts for a transaction.
    pub(crate) fn lock(&mut self, steps: &[Step], transaction: Transaction) {
        self.locked.extend(steps.iter().map(|step| (step.account, transaction)));
    }

    /// Lets go of them, when the steps have been done if they are to be.
    pub(crate) fn unlock(&mut self, steps: &[Step], commit: bool) {
        for step in steps {
            self.locked.remove(&step.account);
            if commit && step.add != 0 {
                *self.balances.entry(step.account).or_default() += step.add;
            }
        }
    }

    /// What the accounts of some steps hold.
    pub(crate) fn held(&self, steps: &[Step]) -> Vec<(u64, i64)> {
        let held = |account| self.balances.get(&account).copied().unwrap_or(0);
        steps.iter().map(|step| (step.account, held(step.account))).collect()
    }

    /// What all accounts hold that ever held something.
    pub(crate) fn balances(&self) -> Vec<(u64, i64)> {
        self.balances.iter().map(|(account, held)| (*account, *held)).collect()
    }

    /// They hold this, and nobody has any of them.
    pub(crate) fn set(&mut self, balances: Vec<(u64, i64)>) {
        self.balances = balances.into_iter().collect();
    }
}
