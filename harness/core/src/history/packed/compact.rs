//! A history that is either packed or expanded, behind one interface.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use super::counts::Counts;
use super::entries::Entries;
use super::numeric::{HistorySubset, NumericHistory, NumericOperations};
use super::run::PackedRun;
use super::table::Table;
use crate::history::transactions::{self, OPEN};
use crate::history::{Format, Function, Imported, Moment, NilRead, Operation, OperationRef, Outcome, Process, Value};

/// An operation without its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OperationOutline {
    /// See [`Operation::process`].
    pub process: Process,
    /// See [`Operation::outcome`].
    pub outcome: Outcome,
    /// See [`Operation::invoked`].
    pub invoked: Moment,
    /// See [`Operation::completed`].
    pub completed: Option<Moment>,
}

impl From<&Operation> for OperationOutline {
    fn from(&Operation { process, outcome, invoked, completed, .. }: &Operation) -> OperationOutline {
        OperationOutline { process, outcome, invoked, completed }
    }
}

impl From<OperationRef<'_>> for OperationOutline {
    #[inline(always)]
    fn from(OperationRef { process, outcome, invoked, completed, .. }: OperationRef<'_>) -> OperationOutline {
        OperationOutline { process, outcome, invoked, completed }
    }
}

/// The operations of a history.
#[derive(Debug)]
#[doc(hidden)]
pub enum PackedForm {
    Table(Table),
    /// Invariant: the numbers are [`NumericOperations::Transactions`].
    Transactions(Box<NumericHistory>, Entries),
    /// A native history. Invariant: it is not malformed, and the sample has its other events.
    Run(Box<PackedRun>),
}

/// A history in the most compact form that can hold it.
#[derive(Debug)]
pub struct CompactHistory {
    /// Has all operations if `form` is `None`.
    sample: Imported,
    counts: Counts,
    form: Option<Arc<PackedForm>>,
    expanded: OnceLock<Imported>,
}

impl From<Imported> for CompactHistory {
    /// O(n log n).
    fn from(history: Imported) -> CompactHistory {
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
        CompactHistory { sample: history, counts, form: None, expanded: OnceLock::new() }
    }
}

impl CompactHistory {
    /// A packed history. `sample` has an example of each kind of operation.
    #[doc(hidden)]
    pub fn packed(sample: Imported, counts: Counts, form: PackedForm) -> CompactHistory {
        CompactHistory { sample, counts, form: Some(Arc::new(form)), expanded: OnceLock::new() }
    }

    /// The same history with another meaning of its reads of nil. Packed operations are shared, and others copied.
    pub fn with_nil_read(&self, nil_read: NilRead) -> CompactHistory {
        let mut sample = self.sample.clone();
        sample.conventions.nil_read = nil_read;
        CompactHistory { sample, counts: self.counts, form: self.form.clone(), expanded: OnceLock::new() }
    }

    /// Whether a successful read returned nil. Does not expand the history.
    pub fn has_nil_read(&self) -> bool {
        let is_nil_read = |at: usize| {
            if !self.function(at).is_read() {
                return false;
            }
            let read = self.operation(at);
            read.outcome == Outcome::Ok && read.result == Some(Value::Nil)
        };
        (0..self.counts.operations).any(is_nil_read)
    }

    /// The size of the history.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Whether the operations are held in arrays of numbers.
    pub fn is_packed(&self) -> bool {
        self.form.is_some()
    }

    /// The history with enough operations to infer its model. It has them all unless the history
    /// [is packed](CompactHistory::is_packed). Its other fields describe the whole history.
    pub fn sample(&self) -> &Imported {
        &self.sample
    }

    /// The rows of a packed history without transactions.
    pub fn table(&self) -> Option<&Table> {
        let Some(PackedForm::Table(table)) = self.form.as_deref() else { return None };
        Some(table)
    }

    /// Builds the input of the register engine from a packed history of registers. O(n).
    pub fn registers(&self) -> Option<NumericHistory> {
        NumericHistory::from_registers(self.table()?, &self.sample, self.counts)
    }

    /// The input of the transaction engine, for a packed history of transactions.
    pub fn transactions(&self) -> Option<&NumericHistory> {
        let Some(PackedForm::Transactions(numeric, _)) = self.form.as_deref() else { return None };
        Some(numeric)
    }

    /// The rows of a packed native history.
    #[doc(hidden)]
    pub fn run(&self) -> Option<&PackedRun> {
        let Some(PackedForm::Run(run)) = self.form.as_deref() else { return None };
        Some(run)
    }

    /// The operation with an index, without its values. Allocates nothing.
    ///
    /// # Panics
    /// If there is no such operation.
    #[inline]
    pub fn outline(&self, at: usize) -> OperationOutline {
        let (process, outcome, invoked, completed, entries) = match self.form.as_deref() {
            None => return OperationOutline::from(&self.sample.operations[at]),
            Some(PackedForm::Run(run)) => return run.operation(at).into(),
            Some(PackedForm::Table(table)) => {
                let row = &table.rows()[at];
                (row.process, row.outcome, row.invoked, row.completed, &table.entries)
            }
            Some(PackedForm::Transactions(numeric, entries)) => {
                let txn = &transactions_of(numeric).transactions[at];
                (txn.process, txn.outcome, txn.invoked, txn.completed, entries)
            }
        };
        let mut invoked = entries.moment(invoked);
        if self.sample.format == Format::Plume {
            // An entry of Plume text is a whole transaction, however many lines it has.
            invoked.index = at as u64;
        }
        let completed = (completed != OPEN).then(|| entries.moment(completed));
        OperationOutline { process: Process(process.into()), outcome, invoked, completed }
    }

    /// The function of an operation, without expanding the operation.
    ///
    /// # Panics
    /// If there is no such operation.
    pub fn function(&self, at: usize) -> Function {
        match self.form.as_deref() {
            None => self.sample.operations[at].op.f.clone(),
            Some(PackedForm::Table(table)) => table.rows()[at].verb.function(),
            Some(PackedForm::Transactions(..)) => Function::Txn,
            Some(PackedForm::Run(run)) => run.operation(at).op.f.clone(),
        }
    }

    /// The operation with an index.
    ///
    /// # Panics
    /// If there is no such operation.
    pub fn operation(&self, at: usize) -> Cow<'_, Operation> {
        match self.form.as_deref() {
            None => Cow::Borrowed(&self.sample.operations[at]),
            Some(PackedForm::Run(run)) => Cow::Owned(run.operation(at).cloned()),
            Some(PackedForm::Table(table)) => Cow::Owned(table.operation(&table.rows()[at])),
            Some(PackedForm::Transactions(numeric, entries)) => {
                let OperationOutline { invoked, completed, .. } = self.outline(at);
                let error = completed.and_then(|end| entries.error(end.index as u32)).cloned();
                Cow::Owned(Operation { invoked, completed, error, ..transactions_of(numeric).operation(at) })
            }
        }
    }

    /// The history with only the operations that have these indices.
    ///
    /// # Panics
    /// If one of them does not exist.
    pub fn select(&self, numbers: Vec<usize>) -> HistorySubset {
        let operations = numbers.iter().map(|at| self.operation(*at).into_owned()).collect();
        let Imported { format, conventions, entries, independent, truncated, .. } = self.sample;
        let nemesis = self.sample.nemesis.clone();
        let events = self.sample.events.clone();
        let account = self.sample.account.clone();
        let history =
            Imported { format, conventions, operations, nemesis, entries, independent, events, truncated, account };
        HistorySubset { history, numbers }
    }

    /// The history with all its operations. A packed history is expanded on the first call.
    pub fn expanded(&self) -> &Imported {
        match self.form {
            None => &self.sample,
            Some(_) => self.expanded.get_or_init(|| {
                let mut history = self.select((0..self.counts.operations).collect()).history;
                if let Some(run) = self.run() {
                    history.events = run.events().map(Cow::into_owned).collect();
                }
                history
            }),
        }
    }

    /// [`expanded`](CompactHistory::expanded), by value.
    pub fn into_expanded(self) -> Imported {
        self.expanded();
        self.expanded.into_inner().unwrap_or(self.sample)
    }
}

fn transactions_of(numeric: &NumericHistory) -> &transactions::History {
    match &numeric.history {
        NumericOperations::Transactions(history) => history,
        NumericOperations::Registers(_) => unreachable!("Form::Transactions holds transactions"),
    }
}
