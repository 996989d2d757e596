//! Encodes a packed history from the fast-path reader, as [`read()`](crate::read()) does for operations.

mod versions;

use std::collections::HashMap;

use duress_core::history::Outcome;
use duress_core::history::transactions::{self, NIL, OPEN};

use self::versions::Versions;
use crate::history::{
    NONE, Reused, StepOp, Transaction, TransactionHistoryBuilder, TransactionKind, TransactionOutcome,
};
use crate::prefetch::BLOCK;
use crate::read::{OriginalValues, Read, SeededHashBuilder};

/// Encodes a packed list or register history. O(micro-operations + elements). If no commit has a completion entry, the
/// history is untimed and ordered only by sessions.
///
/// # Errors
/// Fails if a value is written to a key twice, which makes reads ambiguous.
pub fn read_numbers(history: &transactions::History, kind: TransactionKind) -> Result<Read<'_>, Reused> {
    let timed = history.transactions.iter().any(|it| it.outcome == Outcome::Ok && it.completed != OPEN);
    let mut builder = TransactionHistoryBuilder::new(kind, timed);
    for _ in &history.keys {
        builder.key();
    }
    builder.elements().resize(history.elements.len(), NONE);
    let mut versions = Versions::new(history);
    let mut values: Vec<u32> = Vec::with_capacity(history.steps.len() / 2);
    let mut sessions: HashMap<u32, u32, SeededHashBuilder> = HashMap::with_hasher(SeededHashBuilder::new());
    for (at, transactions::Transaction { process, invoked, completed, outcome, .. }) in
        history.transactions.iter().enumerate()
    {
        if at.is_multiple_of(BLOCK) {
            let first =
                |at: usize| history.transactions.get(at).map_or(history.steps.len(), |next| next.first as usize);
            versions.prefetch(&history.steps[first(at)..first(at + BLOCK)]);
        }
        for transactions::Step { key, what } in history.steps(at).iter().copied() {
            let mut version = |builder: &mut TransactionHistoryBuilder, value: u32| {
                versions.get_or_insert(key, value, || {
                    values.push(value);
                    builder.version(key)
                })
            };
            let seen = match what {
                transactions::StepAction::Write(value) | transactions::StepAction::Append(value) => {
                    StepOp::Write(version(&mut builder, value))
                }
                transactions::StepAction::Unseen => StepOp::Unseen,
                transactions::StepAction::Read(NIL) if kind == TransactionKind::ListAppend => {
                    StepOp::List { from: 0, length: 0 }
                }
                transactions::StepAction::Read(NIL) => StepOp::Read(NONE),
                transactions::StepAction::Read(value) => StepOp::Read(version(&mut builder, value)),
                transactions::StepAction::List { from, length } => {
                    // Lists share prefixes, so resolve only the elements after the last resolved one.
                    let known =
                        builder.elements()[from as usize..(from + length) as usize].iter().rposition(|e| *e != NONE);
                    for index in from as usize + known.map_or(0, |known| known + 1)..(from + length) as usize {
                        let element = version(&mut builder, history.elements[index]);
                        builder.elements()[index] = element;
                    }
                    StepOp::List { from, length }
                }
            };
            builder.step(key, seen);
        }
        let next = sessions.len() as u32;
        let session = *sessions.entry(*process).or_insert(next);
        let (end, completed) = match outcome {
            Outcome::Ok => (TransactionOutcome::Committed, if *completed == OPEN { NONE } else { *completed }),
            Outcome::Fail => (TransactionOutcome::Aborted, NONE),
            Outcome::Info => (TransactionOutcome::Unknown, NONE),
        };
        builder.end(Transaction { session, end, invoked: *invoked, completed });
    }
    Ok(Read::new(builder.finish()?, OriginalValues::Numbers { keys: &history.keys, values }))
}
