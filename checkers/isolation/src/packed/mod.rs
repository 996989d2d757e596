//! Encodes a packed history from the fast-path reader, as [`read()`](crate::read()) does for operations.

mod versions;

use std::collections::HashMap;

use duress_core::history::Outcome;
use duress_core::history::transactions::{self, NIL, OPEN};

use self::versions::Versions;
use crate::history::{Builder, End, Kind, NONE, Reused, Transaction, What};
use crate::prefetch::BLOCK;
use crate::read::{Names, Read, Secret};

/// Encodes a packed list or register history. O(micro-operations + elements). If no commit has a completion entry, the
/// history is untimed and ordered only by sessions.
///
/// # Errors
/// Fails if a value is written to a key twice, which makes reads ambiguous.
pub fn read_numbers(history: &transactions::History, kind: Kind) -> Result<Read<'_>, Reused> {
    let timed = history.transactions.iter().any(|it| it.outcome == Outcome::Ok && it.completed != OPEN);
    let mut builder = Builder::new(kind, timed);
    for _ in &history.keys {
        builder.key();
    }
    builder.elements().resize(history.elements.len(), NONE);
    let mut versions = Versions::new(history);
    let mut values: Vec<u32> = Vec::with_capacity(history.steps.len() / 2);
    let mut sessions: HashMap<u32, u32, Secret> = HashMap::with_hasher(Secret::new());
    for (at, transactions::Transaction { process, invoked, completed, outcome, .. }) in
        history.transactions.iter().enumerate()
    {
        if at.is_multiple_of(BLOCK) {
            let first =
                |at: usize| history.transactions.get(at).map_or(history.steps.len(), |next| next.first as usize);
            versions.prefetch(&history.steps[first(at)..first(at + BLOCK)]);
        }
        for transactions::Step { key, what } in history.steps(at).iter().copied() {
            let mut version = |builder: &mut Builder, value: u32| {
                versions.get_or_insert(key, value, || {
                    values.push(value);
                    builder.version(key)
                })
            };
            let seen = match what {
                transactions::What::Write(value) | transactions::What::Append(value) => {
                    What::Write(version(&mut builder, value))
                }
                transactions::What::Unseen => What::Unseen,
                transactions::What::Read(NIL) if kind == Kind::ListAppend => What::List { from: 0, length: 0 },
                transactions::What::Read(NIL) => What::Read(NONE),
                transactions::What::Read(value) => What::Read(version(&mut builder, value)),
                transactions::What::List { from, length } => {
                    // Lists share prefixes, so resolve only the elements after the last resolved one.
                    let known =
                        builder.elements()[from as usize..(from + length) as usize].iter().rposition(|e| *e != NONE);
                    for place in from as usize + known.map_or(0, |known| known + 1)..(from + length) as usize {
                        let element = version(&mut builder, history.elements[place]);
                        builder.elements()[place] = element;
                    }
                    What::List { from, length }
                }
            };
            builder.step(key, seen);
        }
        let next = sessions.len() as u32;
        let session = *sessions.entry(*process).or_insert(next);
        let (end, completed) = match outcome {
            Outcome::Ok => (End::Committed, if *completed == OPEN { NONE } else { *completed }),
            Outcome::Fail => (End::Aborted, NONE),
            Outcome::Info => (End::Unknown, NONE),
        };
        builder.end(Transaction { session, end, invoked: *invoked, completed });
    }
    Ok(Read::new(builder.finish()?, Names::Numbers { keys: &history.keys, values }))
}
