//! The one function that reads a history of any format for checking, and the history that it returns.
//!
//! A long history on whole numbers is held in arrays of numbers, from which any [`Operation`] can be rebuilt exactly.
//! Any other history is held as `Operation`s. [`Compact`] hides the difference from everything but the checkers that
//! work on the arrays.

use std::borrow::Cow;
use std::io::{self, Read};
use std::sync::OnceLock;

use super::plain::{self, Attempt, Form, Numbers, Parsed, Part, Plain};
pub use super::plain::{Row, Table, Verb};
use super::{Format, Imported, Options, ReadError, read_again, read_from};
use crate::history::transactions::{self, OPEN};
use crate::history::{Moment, Operation, Outcome, Process};

/// Opens an input a second time.
pub type Reopen<'r> = &'r dyn Fn() -> io::Result<Box<dyn Read + 'r>>;

/// Reads a history, compressed or not. The result [expands](Compact::expanded) to that of [`read_from`].
///
/// The fast path may give up late. Without `reopen`, the text is therefore kept in memory until it is read.
///
/// # Errors
/// As for [`read_from`].
pub fn read<'r>(from: impl Read + 'r, reopen: Option<Reopen<'r>>, options: &Options) -> Result<Compact, ReadError> {
    read_in_blocks(plain::BLOCK, Box::new(from), reopen, options)
}

pub(super) fn read_in_blocks<'r>(
    size: usize,
    from: Box<dyn Read + 'r>,
    reopen: Option<Reopen<'r>>,
    options: &Options,
) -> Result<Compact, ReadError> {
    let Attempt { parsed, text, is_spent } = plain::attempt(size, from, options, reopen.is_none())?;
    if let Some(Parsed { sample, counts, form }) = parsed {
        return Ok(Compact { sample, counts, form: Some(form), expanded: OnceLock::new() });
    }
    let unreadable = |error| ReadError { line: 0, column: 0, message: format!("can't read the history: {error}") };
    let history = match reopen.filter(|_| is_spent) {
        Some(reopen) => {
            drop(text);
            read_from(reopen().map_err(unreadable)?, options)
        }
        None => read_again(text, options),
    };
    history.map(Compact::from)
}

/// The size of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// All operations.
    pub operations: usize,
    /// Operations that succeeded.
    pub ok: usize,
    /// Operations that failed.
    pub failed: usize,
    /// Distinct processes.
    pub processes: usize,
    /// Distinct keys of operations. Keys inside transactions are not counted.
    pub keys: usize,
}

/// An operation without its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outline {
    /// See [`Operation::process`].
    pub process: Process,
    /// See [`Operation::outcome`].
    pub outcome: Outcome,
    /// See [`Operation::invoked`].
    pub invoked: Moment,
    /// See [`Operation::completed`].
    pub completed: Option<Moment>,
}

impl From<&Operation> for Outline {
    fn from(&Operation { process, outcome, invoked, completed, .. }: &Operation) -> Outline {
        Outline { process, outcome, invoked, completed }
    }
}

/// A history in the most compact form that can hold it.
#[derive(Debug)]
pub struct Compact {
    /// Has all operations if `form` is `None`.
    sample: Imported,
    counts: Counts,
    form: Option<Form>,
    expanded: OnceLock<Imported>,
}

impl From<Imported> for Compact {
    /// O(n log n).
    fn from(history: Imported) -> Compact {
        fn distinct<T: Ord>(mut all: Vec<T>) -> usize {
            all.sort_unstable();
            all.dedup();
            all.len()
        }
        let operations = &history.operations;
        let ended = |outcome| operations.iter().filter(|operation| operation.outcome == outcome).count();
        let counts = Counts {
            operations: operations.len(),
            ok: ended(Outcome::Ok),
            failed: ended(Outcome::Fail),
            processes: distinct(operations.iter().map(|operation| operation.process).collect()),
            keys: distinct(operations.iter().filter_map(|operation| operation.op.key.as_ref()).collect()),
        };
        Compact { sample: history, counts, form: None, expanded: OnceLock::new() }
    }
}

impl Compact {
    /// The size of the history.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Whether the operations are held in arrays of numbers.
    pub fn is_packed(&self) -> bool {
        self.form.is_some()
    }

    /// The history with enough operations to infer its model. It has them all unless the history
    /// [is packed](Compact::is_packed). Its other fields describe the whole history.
    pub fn sample(&self) -> &Imported {
        &self.sample
    }

    /// The rows of a packed history without transactions.
    pub fn table(&self) -> Option<&Table> {
        let Some(Form::Table(table)) = &self.form else { return None };
        Some(table)
    }

    /// Builds the input of the register engine from a packed history of registers. O(n).
    pub fn registers(&self) -> Option<Plain> {
        Plain::of_registers(self.table()?, &self.sample, self.counts)
    }

    /// The input of the transaction engine, for a packed history of transactions.
    pub fn transactions(&self) -> Option<&Plain> {
        let Some(Form::Transactions(plain, _)) = &self.form else { return None };
        Some(plain)
    }

    /// The operation with an index, without its values. Allocates nothing.
    ///
    /// # Panics
    /// If there is no such operation.
    #[inline]
    pub fn outline(&self, at: usize) -> Outline {
        let (process, outcome, invoked, completed, entries) = match &self.form {
            None => return Outline::from(&self.sample.operations[at]),
            Some(Form::Table(table)) => {
                let row = &table.rows()[at];
                (row.process, row.outcome, row.invoked, row.completed, &table.entries)
            }
            Some(Form::Transactions(plain, entries)) => {
                let txn = &transactions_of(plain).transactions[at];
                (txn.process, txn.outcome, txn.invoked, txn.completed, entries)
            }
        };
        let mut invoked = entries.moment(invoked);
        if self.sample.format == Format::Plume {
            // An entry of Plume text is a whole transaction, however many lines it has.
            invoked.index = at as u64;
        }
        let completed = (completed != OPEN).then(|| entries.moment(completed));
        Outline { process: Process(process.into()), outcome, invoked, completed }
    }

    /// The operation with an index.
    ///
    /// # Panics
    /// If there is no such operation.
    pub fn operation(&self, at: usize) -> Cow<'_, Operation> {
        match &self.form {
            None => Cow::Borrowed(&self.sample.operations[at]),
            Some(Form::Table(table)) => Cow::Owned(table.operation(&table.rows()[at])),
            Some(Form::Transactions(plain, entries)) => {
                let Outline { invoked, completed, .. } = self.outline(at);
                let error = completed.and_then(|end| entries.error(end.index as u32)).cloned();
                Cow::Owned(Operation { invoked, completed, error, ..transactions_of(plain).operation(at) })
            }
        }
    }

    /// The history with only the operations that have these indices.
    ///
    /// # Panics
    /// If one of them does not exist.
    pub fn select(&self, numbers: Vec<usize>) -> Part {
        let operations = numbers.iter().map(|at| self.operation(*at).into_owned()).collect();
        let Imported { format, conventions, entries, independent, truncated, .. } = self.sample;
        let (nemesis, events, account) =
            (self.sample.nemesis.clone(), self.sample.events.clone(), self.sample.account.clone());
        let history =
            Imported { format, conventions, operations, nemesis, entries, independent, events, truncated, account };
        Part { history, numbers }
    }

    /// The history with all its operations. A packed history is expanded on the first call.
    pub fn expanded(&self) -> &Imported {
        match self.form {
            None => &self.sample,
            Some(_) => self.expanded.get_or_init(|| self.select((0..self.counts.operations).collect()).history),
        }
    }

    /// [`expanded`](Compact::expanded), by value.
    pub fn into_expanded(self) -> Imported {
        self.expanded();
        self.expanded.into_inner().unwrap_or(self.sample)
    }
}

fn transactions_of(plain: &Plain) -> &transactions::History {
    match &plain.history {
        Numbers::Transactions(history) => history,
        Numbers::Registers(_) => unreachable!("Form::Transactions holds transactions"),
    }
}
