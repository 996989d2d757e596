//! Operations on whole numbers, one fixed-size row each.

use super::entries::Entries;
use crate::history::registers::{self, Action, PENDING};
use crate::history::transactions::{NIL, OPEN, value};
use crate::history::{
    Conventions, FailureSemantics, Format, Function, Imported, NilRead, Op, Operation, Outcome, Process, Value,
};

/// The functions that a [`Table`] can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verb {
    /// `read`.
    Read,
    /// `write`.
    Write,
    /// `cas`.
    Cas,
    /// `enqueue`.
    Enqueue,
    /// `dequeue`.
    Dequeue,
    /// `push`.
    Push,
    /// `pop`.
    Pop,
    /// `add`.
    Add,
    /// `insert`.
    Insert,
    /// `extract-min`.
    ExtractMin,
}

impl Verb {
    /// Invariant: in the order of the variants, and no name is a prefix of another.
    #[doc(hidden)]
    pub const NAMES: [(&[u8], Verb); 10] = [
        (b"read", Verb::Read),
        (b"write", Verb::Write),
        (b"cas", Verb::Cas),
        (b"enqueue", Verb::Enqueue),
        (b"dequeue", Verb::Dequeue),
        (b"push", Verb::Push),
        (b"pop", Verb::Pop),
        (b"add", Verb::Add),
        (b"insert", Verb::Insert),
        (b"extract-min", Verb::ExtractMin),
    ];

    /// Whether the operation has a result and no argument. The others have an argument and no result.
    #[inline]
    pub fn returns_value(self) -> bool {
        matches!(self, Verb::Read | Verb::Dequeue | Verb::Pop | Verb::ExtractMin)
    }

    pub(super) fn function(self) -> Function {
        Function::named(std::str::from_utf8(Verb::NAMES[self as usize].0).unwrap_or_default())
    }
}

/// One operation. Values are encoded as for [`value`]: 0 is nil, and `n + 1` is `n`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Row {
    /// The process.
    pub process: u32,
    /// Keys are numbered from 0 in order of first appearance. 0 in a history without keys.
    pub key: u32,
    /// The function.
    pub verb: Verb,
    /// [`Outcome::Info`] if the operation never completed.
    pub outcome: Outcome,
    /// Whether the completion has an error.
    pub has_error: bool,
    /// The result of a verb that [returns one](Verb::returns_value), else the argument. For a cas, the expected value.
    pub value: u32,
    /// The new value of a cas.
    pub to: u32,
    /// The index of the invocation among all entries.
    pub invoked: u32,
    /// The index of the completion, or [`OPEN`].
    pub completed: u32,
}

impl Row {
    /// An operation that has not completed yet.
    #[doc(hidden)]
    #[inline]
    pub fn open(process: u32, key: u32, verb: Verb, value: u32, to: u32, invoked: u32) -> Row {
        Row { process, key, verb, outcome: Outcome::Info, has_error: false, value, to, invoked, completed: OPEN }
    }
}

/// The operations of a history of registers, queues, stacks or counters.
#[derive(Debug)]
pub struct Table {
    pub(super) rows: Vec<Row>,
    /// The encoded value of each key.
    pub(super) keys: Vec<u32>,
    pub(super) entries: Entries,
}

impl Table {
    #[doc(hidden)]
    pub fn new(rows: Vec<Row>, keys: Vec<u32>, entries: Entries) -> Table {
        Table { rows, keys, entries }
    }

    /// The history with only an example of each kind of operation.
    #[doc(hidden)]
    pub fn sample(&self, format: Format) -> Imported {
        self.entries.header(format, self.examples())
    }

    /// The operations, in the order of their invocations.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// The error of a row's completion.
    pub fn error(&self, row: &Row) -> Option<&Value> {
        row.has_error.then(|| self.entries.error(row.completed))?
    }

    /// A row as the general reader returns it.
    pub(super) fn operation(&self, row: &Row) -> Operation {
        let argument = match row.verb {
            Verb::Cas => Value::Vector(vec![value(row.value), value(row.to)]),
            verb if verb.returns_value() => Value::Nil,
            _ => value(row.value),
        };
        let result = || if row.verb.returns_value() { value(row.value) } else { argument.clone() };
        Operation {
            process: Process(row.process.into()),
            client: None,
            result: (row.outcome == Outcome::Ok).then(result),
            op: Op {
                f: row.verb.function(),
                key: self.keys.get(row.key as usize).copied().map(value),
                value: argument,
            },
            invoked: self.entries.moment(row.invoked),
            completed: (row.completed != OPEN).then(|| self.entries.moment(row.completed)),
            outcome: row.outcome,
            error: self.error(row).cloned(),
            node: None,
            term: None,
            committed: None,
        }
    }

    /// The first operation of each function with a value, and the first without one.
    fn examples(&self) -> Vec<Operation> {
        let mut seen = [[false; 2]; Verb::NAMES.len()];
        let is_first =
            |row: &&Row| !std::mem::replace(&mut seen[row.verb as usize][usize::from(row.value == NIL)], true);
        self.rows.iter().filter(is_first).map(|row| self.operation(row)).collect()
    }

    /// The input of the register engine. `None` if some operation is not on a register.
    pub(super) fn registers(&self, conventions: Conventions) -> Option<registers::History> {
        let mut operations = Vec::with_capacity(self.rows.len());
        for &Row { key, verb, outcome, has_error, value, to, invoked, completed, .. } in &self.rows {
            let action = match (verb, outcome) {
                (Verb::Read, Outcome::Ok) if value != NIL || conventions.nil_read == NilRead::Unset => {
                    Action::Read(value)
                }
                (Verb::Cas, Outcome::Fail) if conventions.failed == FailureSemantics::Assert && !has_error => {
                    Action::Differs(value)
                }
                (Verb::Read, _) | (Verb::Write | Verb::Cas, Outcome::Fail) => continue,
                (Verb::Write, _) => Action::Write(value),
                (Verb::Cas, _) => Action::Cas { from: value, to },
                _ => return None,
            };
            let returned = if outcome == Outcome::Info { PENDING } else { completed };
            operations.push(registers::Operation { key, action, invoked, returned });
        }
        Some(registers::History { operations, keys: self.keys.len().max(1) as u32, initial: NIL })
    }

    /// The indices of the rows on some keys.
    pub fn on_keys(&self, keys: &[u32]) -> Vec<usize> {
        let mut wanted = vec![false; self.keys.len().max(1)];
        for key in keys {
            wanted.get_mut(*key as usize).into_iter().for_each(|wanted| *wanted = true);
        }
        (0..self.rows.len()).filter(|at| wanted[self.rows[*at].key as usize]).collect()
    }
}
