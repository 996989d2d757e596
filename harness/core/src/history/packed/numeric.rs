//! The numeric input of the register engine and the transaction engine.

use super::counts::Counts;
use super::table::Table;
use crate::history::registers::{self, Action, PENDING};
use crate::history::{Imported, transactions};

/// Operations encoded as integers.
#[derive(Debug)]
pub enum NumericOperations {
    /// Register operations, without those that carry no information.
    Registers(registers::History),
    /// Transactions.
    Transactions(transactions::History),
}

/// A long history as the input of the register engine or the transaction engine.
#[derive(Debug)]
pub struct NumericHistory {
    /// The operations.
    pub history: NumericOperations,
    /// The history as the general reader returns it, but with only an example of each kind of operation.
    pub examples: Imported,
    /// The number of all operations, of those that succeeded, and of those that failed.
    pub operations: [usize; 3],
    /// The number of processes.
    pub processes: usize,
    /// The number of keys; 0 in a history without them.
    pub keys: usize,
    /// The number of keys with an informative operation; 1 in a history without keys.
    pub parts: usize,
    /// The number of operations that carry no information.
    pub silent: usize,
    /// The number of entries of the nemesis.
    pub others: usize,
}

impl NumericHistory {
    #[doc(hidden)]
    pub fn new(history: NumericOperations, examples: Imported, counts: Counts) -> NumericHistory {
        let Counts { operations, ok, failed, processes, keys } = counts;
        let operations = [operations, ok, failed];
        let nemesis_entries = examples.nemesis.len();
        NumericHistory { history, examples, operations, processes, keys, parts: 1, silent: 0, others: nemesis_entries }
    }

    /// `None` unless all operations are on registers and one of them observes a value.
    pub(super) fn from_registers(table: &Table, sample: &Imported, counts: Counts) -> Option<NumericHistory> {
        let history = table.registers(sample.conventions)?;
        history.operations.iter().find(|call| call.returned != PENDING && !matches!(call.action, Action::Write(_)))?;
        let mut is_used = vec![false; history.keys as usize];
        history.operations.iter().for_each(|call| is_used[call.key as usize] = true);
        let parts = is_used.into_iter().filter(|is_used| *is_used).count();
        let uninformative = counts.operations - history.operations.len();
        Some(NumericHistory {
            parts,
            silent: uninformative,
            ..NumericHistory::new(NumericOperations::Registers(history), sample.clone(), counts)
        })
    }
}

/// Some of a history's operations.
#[derive(Debug)]
pub struct HistorySubset {
    /// The operations, as the general reader returns them.
    pub history: Imported,
    /// The index of each in the whole history.
    pub numbers: Vec<usize>,
}
