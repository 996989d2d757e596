//! Finds reads that return nil as an account's balance.
//!
//! As in Jepsen, whose tests create their accounts first, that is a violation in an imported history. Duress's workload
//! creates no accounts, so in a run it is one only if an earlier read or transfer shows that the account exists.

use std::collections::{HashMap, HashSet};

use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::{Function, Operation, Value};

use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::operations::end;

/// The accounts in a successful read, each with its balance.
fn balances(operation: &Operation) -> Vec<(Value, &Value)> {
    match operation.result.as_ref().filter(|_| operation.op.f == Function::Read) {
        Some(Value::Map(entries)) => entries.iter().map(|(account, balance)| (account.clone(), balance)).collect(),
        Some(Value::Vector(balances)) => (0i64..).map(Value::Int).zip(balances).collect(),
        _ => Vec::new(),
    }
}

/// Adds a violation for each such read, and returns the indices of those reads.
pub(super) fn check(history: &Run<'_>, findings: &mut Findings) -> HashSet<usize> {
    let has_nil = |operation: &Operation| match &operation.result {
        Some(Value::Map(entries)) => entries.iter().any(|(_, balance)| balance.is_nil()),
        Some(Value::Vector(balances)) => balances.iter().any(Value::is_nil),
        _ => false,
    };
    let mut violating = HashSet::new();
    if !history.operations.iter().any(has_nil) {
        return violating;
    }
    // For each account, the earliest completion of an operation that shows that it exists, and that operation.
    let mut created: HashMap<(Option<&Value>, Value), (u64, usize)> = HashMap::new();
    for (at, operation) in history.confirmed() {
        let is_applied = operation.op.f == Function::Transfer && operation.result != Some(Value::Bool(false));
        let moved = ["from", "to"].into_iter().filter_map(|name| operation.op.value.get(name).filter(|_| is_applied));
        let shown = balances(operation).into_iter().filter(|(_, balance)| !balance.is_nil());
        for account in moved.cloned().chain(shown.map(|(account, _)| account)) {
            let earliest = created.entry((operation.op.key.as_ref(), account)).or_insert((u64::MAX, at));
            *earliest = (end(operation), at).min(*earliest);
        }
    }
    for (at, read) in history.confirmed() {
        for (account, _) in balances(read).into_iter().filter(|(_, balance)| balance.is_nil()) {
            let key = read.op.key.as_ref();
            let witness = created.get(&(key, account.clone())).filter(|(ended, _)| *ended < read.invoked.index);
            if (history.foreign || witness.is_some()) && violating.insert(at) {
                let message = format!("Account {account}{} has no balance in {}.", of_key(key), describe_op(read));
                findings.add_violation(
                    AnomalyKind::named("wrong_accounts"),
                    message,
                    witness.map(|(_, witness)| *witness).into_iter().chain([at]).collect(),
                );
            }
        }
    }
    violating
}
