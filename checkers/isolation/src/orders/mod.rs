//! Whether registers' writes can be put in an order that explains what was read.
//!
//! Registers don't tell the order of their writes, and whether there is one that makes a history
//! serializable, or explains it by snapshots, is NP-complete (Papadimitriou, *The serializability of
//! concurrent database updates*, JACM 1979; Biswas and Enea, OOPSLA 2019, §4). Three things are tried, the
//! cheap ones first:
//!
//! 1. [`greedy`]: run the transactions one by one, whoever can go on first; what doesn't get stuck is a
//!    proof.
//! 2. [`saturate`]: of two writes of a key one must be first; if a known order rules out the one way, it is
//!    the other. (Rules as in Tan et al., *Cobra*, OSDI 2020, §3.3, and Huang et al., *PolySI*, VLDB 2023.)
//! 3. [`search`]: a SAT solver decides about the pairs that are left, and hears of each cycle as it closes.
//!
//! Snapshots become an order, too: of the beginnings and commits of transactions. Who read a version began
//! before the next one was committed; of two that write a key one began after the other's commit.

mod constraints;
mod greedy;
mod saturate;
mod search;

use duress_checker_api::isolation::Order;

use self::constraints::Puzzle;
use crate::facts::Facts;
use crate::limits::Bounds;

/// What an order of transactions has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    /// One runs after the other.
    Serial,
    /// Each reads from one snapshot, and nobody writes its keys between that and its commit.
    Snapshot,
    /// Nobody misses anything of those whom he depends on. Who missed whom is no part of the order then, and
    /// only looked at in the end.
    Dependent,
}

/// What came out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// There is an order: the transactions, each where it runs; for snapshots twice, where it begins and
    /// where it is committed.
    Holds(Vec<u32>),
    /// There is none, not even of these transactions alone.
    Fails(Vec<u32>),
    /// The deadline passed.
    OutOfTime,
    /// The undecided pairs of writes exceed the memory budget.
    OutOfMemory,
}

/// Decides whether there is an order. O(n log n) where nothing gets stuck; beyond that it takes memory
/// quadratic in the transactions, if the budget has that much.
pub(crate) fn decide(facts: &Facts<'_>, rule: Rule, order: Order, bounds: Bounds) -> Answer {
    let (Ok(answer) | Err(answer)) = stages(Puzzle::new(facts, rule, order), bounds);
    answer
}

/// Runs the three stages. `Err` is an answer that came before the last stage.
fn stages(mut puzzle: Puzzle<'_, '_>, bounds: Bounds) -> Result<Answer, Answer> {
    let guess = |puzzle: &Puzzle<'_, '_>| match greedy::rehearse(puzzle, bounds.until)? {
        rehearsed if rehearsed.proven => Err(Answer::Holds(puzzle.transactions(&rehearsed.order))),
        rehearsed => Ok(rehearsed.order),
    };
    guess(&puzzle)?;
    let undecided = saturate::saturate(&mut puzzle, bounds)?;
    let order = guess(&puzzle)?;
    let count = undecided.as_ref().map_or(puzzle.open(), |pairs| pairs.len() as u64);
    if count.saturating_mul(search::BYTES_PER_PAIR) > bounds.memory as u64 {
        return Err(Answer::OutOfMemory);
    }
    let pairs = undecided.unwrap_or_else(|| puzzle.pairs().collect());
    Ok(search::search(&puzzle, &pairs, &order, bounds.until))
}
