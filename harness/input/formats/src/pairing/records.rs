//! Collects the operations of formats that have one record per operation.

use std::collections::BTreeMap;

use duress_core::history::conventions::takes_no_argument;
use duress_core::history::{Moment, Op, Operation, Outcome, Process};

use super::processes::ProcessLabel;
use super::unused_columns::Row;
use super::{Pairing, column, completion};
use crate::error::{ReadError, TextPosition};
use crate::json_keys;
use crate::record::{Record, Versions, is_zero};

impl Pairing {
    /// Adds a complete operation. Records may arrive in any order and are sorted by time later.
    pub(crate) fn record(&mut self, record: Record, at: TextPosition) -> Result<(), ReadError> {
        let is_nil_read =
            record.outcome == Outcome::Ok && takes_no_argument(&record.function) && record.result.is_nil();
        let function = &record.function;
        let value = &record.value;
        let has_key = record.key.is_some();
        let is_answered_read = takes_no_argument(function) && !is_zero(&record.result);
        let row = Row {
            function,
            value,
            is_nil_read,
            is_answered_read,
            has_outcome: record.has_outcome,
            has_key,
            line: at.line,
        };
        self.unused.add(record.unused, &row);
        if record.versions != Versions::default() {
            self.versions.0.push((self.records.len(), record.versions));
        }
        let process = match ProcessLabel::from_value(record.process) {
            ProcessLabel::Number(number) => Some(number),
            ProcessLabel::Named(name) => {
                let (number, party) = self.named_processes.get_or_insert(&name);
                party.is_client = true;
                Some(number)
            }
            ProcessLabel::Anonymous => None,
        };
        // Either timestamp may refine the unit of the other.
        if let Some(time) = record.returned.filter(|_| self.account.thousandths == 0) {
            self.scale_time(time, at)?;
        }
        let call = self.scale_time(record.call, at)?;
        let returned = record.returned.map(|time| self.scale_time(time, at)).transpose()?;
        self.latest = self.latest.max(returned.unwrap_or(call));
        self.names |= json_keys::contains_map(&record.value) || json_keys::contains_map(&record.result);
        let moment = |time_ns| Moment { index: 0, time_ns: Some(time_ns), line: at.line };
        let operation = Operation {
            process: Process(process.unwrap_or_default()),
            client: None,
            op: Op { f: record.function, key: record.key, value: record.value },
            result: (record.outcome == Outcome::Ok).then_some(record.result),
            invoked: moment(call),
            completed: returned.map(moment),
            outcome: record.outcome,
            error: record.error,
            node: None,
            term: None,
            committed: None,
        };
        self.records.push((operation, column(at), process.is_some()));
        Ok(())
    }

    /// Sorts records by call time. Many clients pipeline requests, so an overlapping operation of one process is
    /// assigned to a new process.
    pub(super) fn flush_records(&mut self) {
        let mut records = std::mem::take(&mut self.records);
        records.sort_by_key(|(operation, ..)| (operation.invoked.time_ns, operation.completed.map(|end| end.time_ns)));
        let mut busy: BTreeMap<Process, Option<i64>> = BTreeMap::new();
        for (mut operation, column, named) in records {
            let end = operation.completed.and_then(|end| end.time_ns).filter(|_| operation.outcome != Outcome::Info);
            let free = match busy.get(&operation.process) {
                Some(until) => until.is_some() && *until <= operation.invoked.time_ns,
                None => true,
            };
            let at = self.operations.len();
            if !named || !free {
                self.anonymous.push(at);
                if named {
                    let note = "operations that overlap another of the same process, assigned to a new process";
                    self.account.remark(note, operation.invoked.line);
                }
            } else {
                busy.insert(operation.process, end);
            }
            operation.invoked.index = self.entries;
            operation.completed.iter_mut().for_each(|moment| moment.index = self.entries + 1);
            self.entries += 2;
            if let Some(result) =
                operation.result.as_ref().filter(|result| completion::needs_reconciling(&operation, result))
            {
                self.unreconciled.push((at as u32, result.clone()));
            }
            self.operations.push(operation);
            self.columns.push((column, column));
        }
    }
}
