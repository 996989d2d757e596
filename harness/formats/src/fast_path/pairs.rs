//! Pairs invocations and completions into a [`Table`].

use duress_core::history::packed::{Counts, Entries, Form, Row, Table, Verb};
use duress_core::history::{Format, Imported, Outcome};

use super::Parsed;
use super::block::{Block, Lines, Together};
use super::jepsen_log::Columns;
use super::numbering::Numbering;
use super::scan::{Layout, Line, NIL, Said, Scanned, Scanner};
use crate::pairing::Kind;

/// The syntax of a line.
pub(super) enum OfObjects {
    Maps,
    Columns(Columns),
}

impl Lines for OfObjects {
    type Line = Line;

    fn new(format: Format) -> Self {
        match format {
            Format::JepsenLog | Format::HistoryText => OfObjects::Columns(Columns::new(format == Format::JepsenLog)),
            _ => OfObjects::Maps,
        }
    }

    #[inline]
    fn line(&mut self, scanner: &mut Scanner<'_>, layout: &mut Layout, entries: &mut Entries) -> Option<Scanned<Line>> {
        match self {
            OfObjects::Maps => scanner.operation(layout, entries),
            OfObjects::Columns(columns) => columns.line(scanner, entries),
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
    within: Option<bool>,
    beside: Option<bool>,
    ok: usize,
    failed: usize,
}

/// Records the first answer, and fails on a different one.
fn agrees(all: &mut Option<bool>, one: bool) -> Option<()> {
    (*all.get_or_insert(one) == one).then_some(())
}

impl Together for Pairs {
    type Lines = OfObjects;

    fn push(&mut self, block: &Block<OfObjects>, before: &Entries) -> Option<()> {
        for (entry, line) in (before.count()..).zip(&block.lines) {
            let Some(line) = line else { continue };
            match line.kind {
                Kind::Invoke => self.invoke(entry, line)?,
                Kind::Complete(outcome) => self.complete(entry, line, outcome)?,
            }
        }
        Some(())
    }
}

impl Pairs {
    #[inline]
    fn invoke(&mut self, invoked: u32, line: &Line) -> Option<()> {
        let Line { verb, process, .. } = *line;
        let (tuple, value, to) = match (verb, line.said) {
            (Verb::Read, Said::Two(key, NIL)) => (Some(key), NIL, NIL),
            (Verb::Write, Said::Two(key, value)) => (Some(key), value, NIL),
            (Verb::Cas, Said::Two(from, to)) => (None, from, to),
            (Verb::Cas, Said::Three(key, from, to)) => (Some(key), from, to),
            (_, Said::Nil) if verb == Verb::Write || verb.returns_value() => (None, NIL, NIL),
            (_, Said::One(value)) if verb != Verb::Cas && !verb.returns_value() => (None, value, NIL),
            _ => return None,
        };
        agrees(&mut self.within, tuple.is_some())?;
        agrees(&mut self.beside, line.key.is_some())?;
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
        let (key, said) = match (self.within == Some(true), line.said) {
            (false, said) => (line.key, said),
            _ if line.key.is_some() => return None,
            (true, Said::Nil) => (None, Said::Nil),
            (true, Said::Two(key, NIL)) => (Some(key), Said::Nil),
            (true, Said::Two(key, value)) => (Some(key), Said::One(value)),
            (true, Said::Three(key, from, to)) => (Some(key), Said::Two(from, to)),
            (true, Said::One(_)) => return None,
        };
        if row.verb != line.verb || key.is_some_and(|key| self.keys.get(key) != Some(row.key)) {
            return None;
        }
        let argument = if row.verb == Verb::Cas { Said::Two(row.value, row.to) } else { Said::One(row.value) };
        match (outcome, row.verb.returns_value(), said) {
            (Outcome::Ok, true, Said::One(value)) => row.value = value,
            (_, _, Said::Nil) | (Outcome::Fail, ..) | (Outcome::Info, true, _) => {}
            (_, false, _) if said == argument => {}
            _ => return None,
        }
        (row.completed, row.outcome, row.has_error) = (entry, outcome, line.has_error);
        self.ok += usize::from(outcome == Outcome::Ok);
        self.failed += usize::from(outcome == Outcome::Fail);
        Some(())
    }

    /// `None` if the history has no values. The general reader refuses some of those.
    pub(super) fn finish(self, format: Format, entries: Entries) -> Option<Parsed> {
        let Pairs { rows, processes, keys, within, ok, failed, .. } = self;
        rows.iter().find(|row| row.value != NIL)?;
        let counts = Counts::new(rows.len(), ok, failed, processes.len(), keys.len());
        let table = Table::new(rows, keys.into_values(), entries);
        let sample = Imported { independent: within == Some(true), ..table.sample(format) };
        Some(Parsed { sample, counts, form: Form::Table(table) })
    }
}
