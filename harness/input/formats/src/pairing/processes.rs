//! Identifies processes by number or name, and distinguishes clients from other processes.
//!
//! A client has `invoke`, `ok` or `fail` entries. A process with only `info` entries, such as Jepsen's nemesis, is not
//! a client.

use std::collections::HashMap;

use duress_core::history::{Operation, Process, ProcessName, Value};

/// A process as a text names it.
#[derive(Clone, Debug)]
pub(crate) enum ProcessLabel {
    /// A whole number that is not negative.
    Number(u64),
    /// Anything else: `"client-1"`, `:w1`, `-1`, a UUID, a list.
    Named(Value),
    /// A client that the text does not name.
    Anonymous,
}

impl ProcessLabel {
    pub(crate) fn from_value(value: Value) -> ProcessLabel {
        match value {
            Value::Nil => ProcessLabel::Anonymous,
            Value::Int(number) if number >= 0 => ProcessLabel::Number(number.cast_unsigned()),
            other => ProcessLabel::Named(other),
        }
    }

    /// Whether the process is Jepsen's nemesis.
    pub(crate) fn is_nemesis(&self) -> bool {
        matches!(self, ProcessLabel::Named(Value::Keyword(name) | Value::Text(name) | Value::Symbol(name)) if name == "nemesis")
    }
}

/// One of the processes that have names.
pub(crate) struct NamedProcess {
    name: Value,
    /// Whether the process has an `invoke`, `ok` or `fail` entry.
    pub(crate) is_client: bool,
    /// The line of its first `info`, from before it was known to be a client.
    pub(crate) first_info_line: Option<usize>,
}

/// The named processes. Their provisional numbers count down from `u64::MAX`.
#[derive(Default)]
pub(crate) struct NamedProcesses {
    known: HashMap<Value, usize>,
    list: Vec<NamedProcess>,
}

impl NamedProcesses {
    /// Looks up or adds a process. Its number is provisional until [`NamedProcesses::number`].
    pub(crate) fn get_or_insert(&mut self, name: &Value) -> (u64, &mut NamedProcess) {
        let at = match self.known.get(name) {
            Some(at) => *at,
            None => {
                self.known.insert(name.clone(), self.list.len());
                self.list.push(NamedProcess { name: name.clone(), is_client: false, first_info_line: None });
                self.list.len() - 1
            }
        };
        (u64::MAX - at as u64, &mut self.list[at])
    }

    /// Whether a number stands for a name.
    pub(crate) fn has(&self, process: u64) -> bool {
        u64::MAX - process < self.list.len() as u64
    }

    /// The name that a process has in the text.
    pub(crate) fn display_name(&self, process: u64) -> String {
        match self.list.get((u64::MAX - process) as usize) {
            Some(party) => party.name.to_string(),
            None => process.to_string(),
        }
    }

    /// Numbers named clients after all other processes and returns the mapping. `None` on overflow.
    pub(crate) fn number(&self, operations: &mut [Operation]) -> Option<Vec<ProcessName>> {
        if !self.list.iter().any(|party| party.is_client) {
            return Some(Vec::new());
        }
        let first_named = u64::MAX - (self.list.len() as u64 - 1);
        let numbers = operations.iter().map(|operation| operation.process.0).filter(|number| *number < first_named);
        let mut next = numbers.max().map_or(Some(0), |last| last.checked_add(1));
        let mut names = Vec::new();
        let mut given = vec![0; self.list.len()];
        for (at, party) in self.list.iter().enumerate().filter(|(_, party)| party.is_client) {
            given[at] = next?;
            names.push(ProcessName { process: Process(next?), name: party.name.clone() });
            next = next?.checked_add(1);
        }
        for process in operations.iter_mut().map(|operation| &mut operation.process.0) {
            if *process >= first_named {
                *process = given[(u64::MAX - *process) as usize];
            }
        }
        Some(names)
    }
}
