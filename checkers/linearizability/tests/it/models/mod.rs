//! Tests of the built-in models against naive searches, and of their reports.

mod excerpts;
mod fuzz;
mod generated;
mod metamorphic;
mod oracle;
mod peers;
mod reports;
mod tiny;

use duress_checker_api::Checker;

/// Looks up a model. Strict serializability is linearizability of transactions, so their checkers face the same oracle.
fn named(name: &str) -> Option<&'static dyn Checker> {
    let transactions = duress_isolation::checker::all().iter().copied().find(|checker| checker.name() == name);
    duress_linearizability::named(name).or(transactions)
}
