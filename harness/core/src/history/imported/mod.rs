//! What an import gives: operations of any model, with values as they were written.

mod events;

use smol_str::SmolStr;

pub use self::events::Converted;
use crate::history::{Conventions, Event, EventKind, Format, Moment, Operation, Phase, Process, Value};

/// Something that was done by no client: Jepsen's nemesis, and whoever only ever has `info`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NemesisEntry {
    /// The process's name, such as `:nemesis`.
    pub process: Value,
    /// What was done.
    pub function: SmolStr,
    /// Its value.
    pub value: Value,
    /// When.
    pub at: Moment,
}

/// A process that has a name and no number in the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    /// The number that it was given.
    pub process: Process,
    /// Its name in the text.
    pub name: Value,
}

/// Something that was read in a way that whoever judges should know: what was left out, what was
/// taken for something else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// What, and what was made of it, as the end of a sentence that begins with how many: "answers of
    /// false, taken as not having happened".
    pub what: String,
    /// How many there are.
    pub count: usize,
    /// The line of the first.
    pub line: usize,
}

/// What is to be known of how a history was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// Clients that have names instead of numbers, in the order of their numbers.
    pub names: Vec<Name>,
    /// What was left out or taken for something else.
    pub remarks: Vec<Remark>,
    /// The position of the first operation that is marked as a final one (Maelstrom's `:final?`).
    pub final_from: Option<u64>,
    /// The history was cut out of a longer one, so nobody knows what was there when it begins.
    pub excerpt: bool,
    /// The processes that had begun an operation before, each its first, in ascending order. It may have happened then, too.
    pub before: Vec<Process>,
    /// How often the unit of the text's times was cut into thousandths, for some times had a fraction. Seconds have
    /// become nanoseconds then.
    pub thousandths: u32,
}

impl Account {
    /// Adds to what was remarked.
    #[doc(hidden)]
    pub fn remark(&mut self, what: &str, line: usize) {
        match self.remarks.iter_mut().find(|remark| remark.what == what) {
            Some(remark) => remark.count += 1,
            None => self.remarks.push(Remark { what: what.to_string(), count: 1, line }),
        }
    }

    /// The name of a process, if it has one.
    pub fn name(&self, process: Process) -> Option<&Value> {
        let at = self.names.binary_search_by_key(&process, |name| name.process).ok()?;
        Some(&self.names[at].name)
    }
}

/// A history that was read.
#[derive(Clone, Debug, PartialEq)]
pub struct Imported {
    /// How it was written.
    pub format: Format,
    /// What its ambiguous cases mean.
    pub conventions: Conventions,
    /// The operations of clients, in the order of their invocations.
    pub operations: Vec<Operation>,
    /// What was done by no client, in order.
    pub nemesis: Vec<NemesisEntry>,
    /// Invocations and completions together, the nemesis's included.
    pub entries: u64,
    /// Whether `key` was taken from independent tuples.
    pub independent: bool,
    /// The events, of one of our own histories.
    pub events: Vec<Event>,
    /// Whether the last line of one of our own was cut off by a crash, or the history was converted from a run that
    /// was cut short.
    pub truncated: bool,
    /// What is to be known of how it was read.
    pub account: Account,
}

impl Imported {
    /// Whether a moment is among the last, after everything was healed.
    #[doc(hidden)]
    pub fn is_final(&self, at: Moment) -> bool {
        self.account.final_from.is_some_and(|from| at.index >= from)
    }

    /// Whether this is the history of a Duress run that did not reach its end.
    #[doc(hidden)]
    pub fn is_cut_short(&self) -> bool {
        let has_end = || self.events.iter().any(|event| matches!(event.kind, EventKind::Phase { phase: Phase::End }));
        self.truncated || (!self.events.is_empty() && !self.account.excerpt && !has_end())
    }
}
