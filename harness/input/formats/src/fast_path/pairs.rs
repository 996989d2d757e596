//! Pairs invocations and completions into a [`Table`].

use duress_core::history::packed::{Counts, Entries, PackedForm, Row, Table, Verb};
use duress_core::history::{Format, Imported, Outcome};

use super::PackedParts;
use super::block::{Block, BlockAssembler, LineScanner};
use super::jepsen_log::ColumnScanner;
use super::numbering::Numbering;
use super::scan::{Layout, Line, NIL, PackedValue, Scanned, Scanner};
use crate::pairing::EntryType;

/// The syntax of a line.
pub(super) enum OperationScanner {
    Maps,
    Columns(ColumnScanner),
}

impl LineScanner for OperationScanner {
    type Line = Line;

    fn new(format: Format) -> Self {
        match format {
            Format::JepsenLog | Format::HistoryText => {
                OperationScanner::Columns(ColumnScanner::new(format == Format::JepsenLog))
            }
            _ => OperationScanner::Maps,
        }
    }

    #[inline]
    fn line(&mut self, scanner: &mut Scanner<'_>, layout: &mut Layout, entries: &mut Entries) -> Option<Scanned<Line>> {
        match self {
            OperationScanner::Maps => scanner.operation(layout, entries),
            OperationScanner::Columns(columns) => columns.line(scanner, entries),
        }
    }
}

/// The operations so far.
#[derive(Default)]
pub(super) struct Pairs {
    rows: Vec<Row>,
    processes: Numbering,
    /// For each process: 1 more than its open operation, or 0 if it has none.
    open: Vec<u32>,
    keys: Numbering,
    /// Whether keys are in `[key value]` tuples, and whether they are in `:key`. All operations must agree.
    keys_in_tuples: Option<bool>,
    keys_in_field: Option<bool>,
    ok: usize,
    failed: usize,
}

/// Records the first answer, and fails on a different one.
fn agrees(all: &mut Option<bool>, one: bool) -> Option<()> {
    (*all.get_or_insert(one) == one).then_some(())
}

impl BlockAssembler for Pairs {
    type LineScanner = OperationScanner;

    fn push(&mut self, block: &Block<OperationScanner>, before: &Entries) -> Option<()> {
        for (entry, line) in (before.count()..).zip(&block.lines) {
            let Some(line) = line else { continue };
            match line.kind {
                EntryType::Invoke => self.invoke(entry, line)?,
                EntryType::Complete(outcome) => self.complete(entry, line, outcome)?,
            }
        }
        Some(())
    }
}

impl Pairs {
    #[inline]
    fn invoke(&mut self, invoked: u32, line: &Line) -> Option<()> {
        let Line { verb, process, .. } = *line;
        let (tuple, value, to) = match (verb, line.payload) {
            (Verb::Read, PackedValue::Two(key, NIL)) => (Some(key), NIL, NIL),
            (Verb::Write, PackedValue::Two(key, value)) => (Some(key), value, NIL),
            (Verb::Cas, PackedValue::Two(from, to)) => (None, from, to),
            (Verb::Cas, PackedValue::Three(key, from, to)) => (Some(key), from, to),
            (_, PackedValue::Nil) if verb == Verb::Write || verb.returns_value() => (None, NIL, NIL),
            (_, PackedValue::One(value)) if verb != Verb::Cas && !verb.returns_value() => (None, value, NIL),
            _ => return None,
        };
        agrees(&mut self.keys_in_tuples, tuple.is_some())?;
        agrees(&mut self.keys_in_field, line.key.is_some())?;
        let key = match (tuple, line.key) {
            (None, None) => 0,
            (Some(key), None) | (None, Some(key)) if key != NIL => self.keys.number(key),
            _ => return None,
        };
        let slot = self.processes.number(process) as usize;
        self.open.resize(self.processes.len(), 0);
        if std::mem::replace(&mut self.open[slot], self.rows.len() as u32 + 1) != 0 {
            return None;
        }
        self.rows.push(Row::open(process, key, verb, value, to, invoked));
        Some(())
    }

    #[inline]
    fn complete(&mut self, entry: u32, line: &Line, outcome: Outcome) -> Option<()> {
        let open = std::mem::take(&mut self.open[self.processes.get(line.process)? as usize]);
        let row = &mut self.rows[open.checked_sub(1)? as usize];
        let (key, payload) = match (self.keys_in_tuples == Some(true), line.payload) {
            (false, payload) => (line.key, payload),
            _ if line.key.is_some() => return None,
            (true, PackedValue::Nil) => (None, PackedValue::Nil),
            (true, PackedValue::Two(key, NIL)) => (Some(key), PackedValue::Nil),
            (true, PackedValue::Two(key, value)) => (Some(key), PackedValue::One(value)),
            (true, PackedValue::Three(key, from, to)) => (Some(key), PackedValue::Two(from, to)),
            (true, PackedValue::One(_)) => return None,
        };
        if row.verb != line.verb || key.is_some_and(|key| self.keys.get(key) != Some(row.key)) {
            return None;
        }
        let argument =
            if row.verb == Verb::Cas { PackedValue::Two(row.value, row.to) } else { PackedValue::One(row.value) };
        match (outcome, row.verb.returns_value(), payload) {
            (Outcome::Ok, true, PackedValue::One(value)) => row.value = value,
            (_, _, PackedValue::Nil) | (Outcome::Fail, ..) | (Outcome::Info, true, _) => {}
            (_, false, _) if payload == argument => {}
            _ => return None,
        }
        (row.completed, row.outcome, row.has_error) = (entry, outcome, line.has_error);
        self.ok += usize::from(outcome == Outcome::Ok);
        self.failed += usize::from(outcome == Outcome::Fail);
        Some(())
    }

    /// `None` if the history has no values. The general reader refuses some of those.
    pub(super) fn finish(self, format: Format, entries: Entries) -> Option<PackedParts> {
        let Pairs { rows, processes, keys, keys_in_tuples, ok, failed, .. } = self;
        rows.iter().find(|row| row.value != NIL)?;
        let counts = Counts::new(rows.len(), ok, failed, processes.len(), keys.len());
        let table = Table::new(rows, keys.into_values(), entries);
        let sample = Imported { independent: keys_in_tuples == Some(true), ..table.sample(format) };
        Some(PackedParts { sample, counts, form: PackedForm::Table(table) })
    }
}
