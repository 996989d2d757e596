//! Verifies a linearization in linear time, independently of the search.

use duress_core::history::registers::{Action, History, PENDING};

/// The reason why an order is not a linearization of a key's operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The operation belongs to another key or appears twice.
    Stray(usize),
    /// The operation returned before an earlier one in the order was invoked.
    Late(usize),
    /// The operation's recorded result is impossible at this position.
    Result(usize),
    /// This operation returned and isn't in the order.
    Missing(usize),
}

/// Verifies that `order` (operation indices) contains each completed operation of `key` once, reproduces every result
/// and respects real-time order.
pub fn verify(history: &History, key: u32, order: &[usize]) -> Result<(), Flaw> {
    let mut seen = vec![false; history.operations.len()];
    let mut latest_call = 0;
    let mut current = history.initial;
    for at in order {
        let Some(operation) = history.operations.get(*at).filter(|op| op.key == key && !seen[*at]) else {
            return Err(Flaw::Stray(*at));
        };
        seen[*at] = true;
        latest_call = latest_call.max(operation.invoked);
        if operation.returned != PENDING && operation.returned < latest_call {
            return Err(Flaw::Late(*at));
        }
        let is_legal = match operation.action {
            Action::Read(value) => value == current,
            Action::Differs(value) => value != current,
            Action::Write(value) => {
                current = value;
                true
            }
            Action::Cas { from, to } => {
                let is_legal = from == current;
                current = to;
                is_legal
            }
        };
        if !is_legal {
            return Err(Flaw::Result(*at));
        }
    }
    let missing = |(_, (op, seen)): &(usize, (&duress_core::history::registers::Operation, &bool))| {
        op.key == key && op.returned != PENDING && !**seen
    };
    match history.operations.iter().zip(&seen).enumerate().find(missing) {
        Some((at, _)) => Err(Flaw::Missing(at)),
        None => Ok(()),
    }
}
