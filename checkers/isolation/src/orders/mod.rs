//! Searches for a version order of registers that explains all reads.
//!
//! Without a known version order, deciding serializability or snapshot isolation is NP-complete (Papadimitriou, *The
//! serializability of concurrent database updates*, JACM 1979; Biswas and Enea, OOPSLA 2019, §4). Three stages run,
//! cheapest first:
//!
//! 1. [`greedy`] runs transactions one by one. A schedule that never deadlocks is a proof.
//! 2. [`saturate`] orders each pair of writes whose opposite order would close a cycle (Tan et al., *Cobra*, OSDI 2020,
//!    §3.3; Huang et al., *PolySI*, VLDB 2023).
//! 3. [`search`] decides the remaining pairs with a SAT solver and incremental cycle detection.
//!
//! Snapshot isolation is encoded as an order of begin and commit events. A version's reader begins before the next
//! version commits, and two writers of a key do not overlap.

mod constraints;
mod greedy;
mod saturate;
mod search;

use duress_checker_api::isolation::Order;

use self::constraints::OrderConstraints;
use crate::facts::HistoryFacts;
use crate::limits::Bounds;

/// The condition that an order must satisfy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrderRule {
    /// Transactions run serially.
    Serial,
    /// Each transaction reads from one snapshot and has no concurrent conflicting writer.
    Snapshot,
    /// Each transaction sees all writes of its dependencies. Anti-dependencies are not part of the order and are
    /// checked at the end.
    Dependent,
}

/// The result of the search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OrderResult {
    /// A valid order of the transactions. For snapshots each appears twice: at its begin and at its commit.
    Holds(Vec<u32>),
    /// No order exists, even for this subset of the transactions.
    Fails(Vec<u32>),
    /// The deadline passed.
    OutOfTime,
    /// The undecided pairs of writes exceed the memory budget.
    OutOfMemory,
}

/// Decides whether an order exists. O(n log n) if the greedy stage succeeds; later stages use quadratic memory, within
/// the budget.
pub(crate) fn decide(facts: &HistoryFacts<'_>, rule: OrderRule, order: Order, bounds: Bounds) -> OrderResult {
    let (Ok(answer) | Err(answer)) = stages(OrderConstraints::new(facts, rule, order), bounds);
    answer
}

/// Runs the three stages. `Err` is an answer that came before the last stage.
fn stages(mut constraints: OrderConstraints<'_, '_>, bounds: Bounds) -> Result<OrderResult, OrderResult> {
    let guess = |constraints: &OrderConstraints<'_, '_>| match greedy::schedule(constraints, bounds.until)? {
        candidate if candidate.is_valid => Err(OrderResult::Holds(constraints.transactions(&candidate.order))),
        candidate => Ok(candidate.order),
    };
    guess(&constraints)?;
    let undecided = saturate::saturate(&mut constraints, bounds)?;
    let order = guess(&constraints)?;
    let count = undecided.as_ref().map_or(constraints.pair_count(), |pairs| pairs.len() as u64);
    if count.saturating_mul(search::BYTES_PER_PAIR) > bounds.memory as u64 {
        return Err(OrderResult::OutOfMemory);
    }
    let pairs = undecided.unwrap_or_else(|| constraints.pairs().collect());
    Ok(search::search(&constraints, &pairs, &order, bounds.until))
}
