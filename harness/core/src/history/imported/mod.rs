//! Imported histories: operations of any model, with their original values.

mod events;

use smol_str::SmolStr;

pub use self::events::ConvertedEvents;
use crate::history::{Conventions, Event, EventKind, Format, Moment, Operation, Phase, Process, Value};

/// An entry of a non-client process: Jepsen's nemesis, or any process with only `info` entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NemesisEntry {
    /// The process's name, such as `:nemesis`.
    pub process: Value,
    /// The function name.
    pub function: SmolStr,
    /// The entry's value.
    pub value: Value,
    /// The entry's position and time.
    pub at: Moment,
}

/// A process that the input identifies by name instead of by number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessName {
    /// The assigned number.
    pub process: Process,
    /// The name in the input.
    pub name: Value,
}

/// A note about entries that the reader dropped or reinterpreted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportNote {
    /// A description that follows the count in a sentence: "answers of false, taken as not having happened".
    pub what: String,
    /// The number of occurrences.
    pub count: usize,
    /// The line of the first occurrence.
    pub line: usize,
}

/// Metadata about how a history was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportMetadata {
    /// Clients that have names instead of numbers, in the order of their numbers.
    pub names: Vec<ProcessName>,
    /// Notes about dropped or reinterpreted entries.
    pub remarks: Vec<ImportNote>,
    /// The position of the first operation that is marked as a final one (Maelstrom's `:final?`).
    pub final_from: Option<u64>,
    /// Whether the history is an excerpt of a longer one, so that its initial state is unknown.
    pub excerpt: bool,
    /// The processes whose first operation was invoked, and may have taken effect, before the excerpt. Sorted.
    pub before: Vec<Process>,
    /// The number of times that timestamps were scaled by 1000 to remove fractions, which turns seconds into
    /// nanoseconds.
    pub thousandths: u32,
}

impl ImportMetadata {
    /// Records an occurrence of a note.
    #[doc(hidden)]
    pub fn remark(&mut self, description: &str, line: usize) {
        match self.remarks.iter_mut().find(|remark| remark.what == description) {
            Some(remark) => remark.count += 1,
            None => self.remarks.push(ImportNote { what: description.to_string(), count: 1, line }),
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
    /// The source format.
    pub format: Format,
    /// The interpretation of nil reads and failures.
    pub conventions: Conventions,
    /// The operations of clients, in the order of their invocations.
    pub operations: Vec<Operation>,
    /// The entries of non-client processes, in order.
    pub nemesis: Vec<NemesisEntry>,
    /// The total number of invocations and completions, including those of the nemesis.
    pub entries: u64,
    /// Whether `key` was taken from independent tuples.
    pub independent: bool,
    /// The events, if this is a native history.
    pub events: Vec<Event>,
    /// Whether a crash truncated the last line of a native history, or the history was converted from an interrupted
    /// run.
    pub truncated: bool,
    /// Metadata about the import.
    pub account: ImportMetadata,
}

impl Imported {
    /// Whether a moment is in the final phase, after all faults were healed.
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
