//! Minimizes counterexamples. If a subhistory has no valid order, neither does the whole history.

use std::time::{Duration, Instant};

use duress_checker_api::isolation::Order;
use duress_core::ddmin;

use crate::facts::HistoryFacts;
use crate::history::{NONE, StepOp, TransactionHistory, TransactionHistoryBuilder};
use crate::limits::Bounds;
use crate::orders::{OrderResult, OrderRule, decide};

/// The verdict is known before its counterexample is minimized, which gets this long or half of the time left.
const MAX_SHRINK_TIME: Duration = Duration::from_secs(10);

/// The subhistory of `transactions` (ascending), omitting reads from other transactions.
fn part(history: &TransactionHistory, transactions: &[u32]) -> Option<TransactionHistory> {
    let mut builder = TransactionHistoryBuilder::new(history.kind, history.timed);
    let mut keys = vec![NONE; history.keys as usize];
    let mut versions = vec![NONE; history.writer.len()];
    let inside = |version: u32| transactions.binary_search(&history.writer[version as usize]).is_ok();
    for transaction in transactions {
        for step in history.steps(*transaction) {
            let key = &mut keys[step.key as usize];
            if *key == NONE {
                *key = builder.key();
            }
            let key = *key;
            let mut number = |builder: &mut TransactionHistoryBuilder, version: u32| {
                let number = &mut versions[version as usize];
                if *number == NONE {
                    *number = builder.version(key);
                }
                *number
            };
            match step.what {
                StepOp::Write(version) => {
                    let version = number(&mut builder, version);
                    builder.step(key, StepOp::Write(version));
                }
                StepOp::Read(NONE) => builder.step(key, StepOp::Read(NONE)),
                StepOp::Read(version) if inside(version) => {
                    let version = number(&mut builder, version);
                    builder.step(key, StepOp::Read(version));
                }
                StepOp::List { from, length } => {
                    let list = history.list(from, length);
                    if list.last().is_some_and(|last| !inside(*last)) {
                        continue;
                    }
                    let known: Vec<u32> = list.iter().copied().filter(|version| inside(*version)).collect();
                    let known: Vec<u32> = known.into_iter().map(|version| number(&mut builder, version)).collect();
                    builder.list(key, &known);
                }
                StepOp::Read(_) | StepOp::Unseen => {}
            }
        }
        if let Some(timestamp) = history.commits.get(*transaction as usize) {
            builder.committed(builder.len() as u32, *timestamp);
        }
        builder.end(history.transactions[*transaction as usize]);
    }
    let mut part = builder.finish().ok()?;
    part.key_order = history.key_order;
    Some(part)
}

/// Shrinks `among`, or all transactions if it is empty, to a small subset with no valid order, within the time limit.
pub(crate) fn smallest(
    history: &TransactionHistory,
    among: Vec<u32>,
    rule: OrderRule,
    order: Order,
    bounds: Bounds,
) -> Vec<u32> {
    let left = bounds.until.map_or(Duration::MAX, |until| until.saturating_duration_since(Instant::now()));
    let bounds = bounds.within(MAX_SHRINK_TIME.min(left / 2));
    let fails = |transactions: &[u32]| {
        let Some(part) = part(history, transactions) else { return false };
        let facts = HistoryFacts::new(&part);
        matches!(decide(&facts, rule, order, bounds), OrderResult::Fails(_))
    };
    let all = || (0..history.len() as u32).collect::<Vec<u32>>();
    let core = if among.is_empty() || bounds.passed() || !fails(&among) { all() } else { among };
    ddmin::minimize(core, |cuts| {
        let mut candidates = cuts.take_while(|_| !bounds.passed()).map(|cut| cut.rest());
        candidates.position(|rest| !rest.is_empty() && fails(&rest))
    })
}
