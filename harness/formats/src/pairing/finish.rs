//! Turns the paired operations into a history once the whole text is read.

use duress_core::history::{Conventions, Format, Imported, Operation, Process};

use super::completion::{self, Settled};
use super::{Pairing, keys, order};
use crate::error::{Place, ReadError};
use crate::{Options, Order, json_keys};

impl Pairing {
    /// Builds the history. `end` is the end of the input.
    pub(crate) fn finish(
        mut self,
        end: Place,
        format: Format,
        conventions: Conventions,
        options: &Options,
    ) -> Result<Imported, ReadError> {
        // Native histories have explicit keys.
        let keys = if format == Format::JsonLines { crate::Keys::Single } else { options.keys };
        for (function, process, at) in std::mem::take(&mut self.crashes) {
            if self.operations.iter().any(|operation| operation.op.f == function) {
                return Err(self.not_invoked(process, at));
            }
            self.account.remark("infos of processes that had nothing in progress, left out", at.line);
        }
        self.columns.extend(self.uninvoked.iter().map(|_| (1, 1)));
        self.operations.append(&mut self.uninvoked);
        let is_records = !self.records.is_empty();
        self.put_records();
        self.put_before();
        self.name_the_nameless().ok_or_else(|| end.error("there are no process numbers left"))?;
        let names = self.parties.number(&mut self.operations);
        self.account.names = names.ok_or_else(|| end.error("there are no process numbers left"))?;
        let independent = keys::split(&mut self.operations, &self.columns, keys)?;
        for (index, said) in std::mem::take(&mut self.answers) {
            let operation = &mut self.operations[index as usize];
            let place = Place {
                line: operation.completed.unwrap_or(operation.invoked).line,
                column: self.columns[index as usize].1 as usize,
            };
            let said = match keys::into_tuple(said.clone()) {
                Ok((_, said)) if independent => said,
                _ => said,
            };
            match completion::settle(operation, said).map_err(|message| place.error(message))? {
                Settled::Plain => {}
                Settled::Refused => {
                    self.account.remark("answers of false, taken as operations that did not happen", place.line);
                }
            }
        }
        let missing_results =
            || self.unused.missing_results(&self.operations, is_records).filter(|_| options.nil_read.is_none());
        if let Some(message) = self.unused.missing_values(&self.operations, is_records).or_else(missing_results) {
            let line = self.operations.first().map_or(1, |first| first.invoked.line);
            return Err(Place { line, column: 1 }.error(message));
        }
        let Pairing { mut operations, nemesis, entries, events, truncated, account, names, .. } = self;
        if names && matches!(format, Format::Json | Format::Records) {
            json_keys::unify(&mut operations);
        }
        // Single-line input is located by entry index instead of by line.
        let last = operations.iter().filter_map(|operation| operation.completed).map(|end| end.line).max();
        let one_line = operations.len() > 1 && last == operations.first().map(|first| first.invoked.line);
        let mut history =
            Imported { format, conventions, operations, nemesis, entries, independent, events, truncated, account };
        match options.order {
            // Nothing else orders records.
            _ if is_records => order_by_time(&mut history)?,
            Order::Time => order_by_time(&mut history)?,
            Order::Auto if self.backwards && format != Format::JsonLines => told_or_refused(&mut history)?,
            Order::Auto | Order::Text => {}
        }
        if one_line {
            for operation in &mut history.operations {
                operation.invoked.line = 0;
                operation.completed.iter_mut().for_each(|moment| moment.line = 0);
            }
        }
        Ok(history)
    }

    /// Prepends the operations that were invoked before the excerpt.
    fn put_before(&mut self) {
        if self.before.is_empty() {
            return;
        }
        let before = std::mem::take(&mut self.before);
        let shift = before.len() as u64;
        for operation in &mut self.operations {
            operation.invoked.index += shift;
            operation.completed.iter_mut().for_each(|moment| moment.index += shift);
        }
        self.nemesis.iter_mut().for_each(|entry| entry.at.index += shift);
        self.account.final_from = self.account.final_from.map(|from| from + shift);
        self.nameless.iter_mut().for_each(|at| *at += before.len());
        self.answers.iter_mut().for_each(|(at, _)| *at += before.len() as u32);
        self.entries += shift;
        // Their invocations get the earliest time in the excerpt.
        let all = self.operations.iter().chain(before.iter().map(|(operation, _)| operation));
        let earliest = all.flat_map(|o| [o.invoked.time_ns, o.completed.and_then(|end| end.time_ns)]).flatten().min();
        let mut columns = Vec::with_capacity(before.len() + self.columns.len());
        let mut operations = Vec::with_capacity(before.len() + self.operations.len());
        for (index, (mut operation, column)) in (0..).zip(before) {
            self.account.remark("operations that began before the excerpt", operation.invoked.line);
            operation.invoked.index = index;
            operation.invoked.time_ns = earliest;
            operation.completed.iter_mut().for_each(|moment| moment.index += shift);
            self.account.before.push(operation.process);
            operations.push(operation);
            columns.push(column);
        }
        self.account.before.sort_unstable();
        operations.append(&mut self.operations);
        columns.append(&mut self.columns);
        (self.operations, self.columns) = (operations, columns);
    }

    /// Gives each operation of an unnamed client a process of its own.
    fn name_the_nameless(&mut self) -> Option<()> {
        if self.nameless.is_empty() {
            return Some(());
        }
        // Named processes get higher numbers later.
        let numbers = self.operations.iter().map(|operation| operation.process.0);
        let mut next = numbers.filter(|number| !self.parties.has(*number)).max().unwrap_or(0);
        for at in &self.nameless {
            next = next.checked_add(1)?;
            self.operations[*at].process = Process(next);
        }
        Some(())
    }
}

/// Puts a history into the order of its times.
pub(crate) fn order_by_time(history: &mut Imported) -> Result<(), ReadError> {
    let is = |operation: &Operation| (operation.process, operation.invoked.line);
    let from = history.account.final_from;
    let last = from.and_then(|from| history.operations.iter().find(|o| o.invoked.index >= from).map(is));
    let unclear = order::by_time(&mut history.operations, &mut history.nemesis)
        .map_err(|(line, message)| Place { line, column: 1 }.error(message))?;
    for line in unclear {
        let what = "moments at which several processes end one operation and begin the next: the times are too coarse \
                    to tell their order, which is taken as if all had ended first";
        history.account.remark(what, line);
    }
    let found = last.and_then(|last| history.operations.iter().find(|operation| is(operation) == last));
    history.account.final_from = found.map(|operation| operation.invoked.index);
    Ok(())
}

/// Rejects a history whose times contradict the file order, and notes minor regressions.
fn told_or_refused(history: &mut Imported) -> Result<(), ReadError> {
    match order::disorder(&history.operations) {
        Some(found) if found.grave => Err(Place { line: found.lines.1, column: 1 }.error(format!(
            "its time is {} before that of line {}: the times contradict the order of the text, as in logs of several \
             clients one after the other. Say which is right: --order time, or --order text",
            found.by, found.lines.0
        ))),
        Some(found) => {
            let what = format!(
                "times before those of earlier lines, by up to {}; taken in the order of the text (--order time \
                 decides otherwise)",
                found.by
            );
            history.account.remark(&what, found.lines.1);
            Ok(())
        }
        None => Ok(()),
    }
}
