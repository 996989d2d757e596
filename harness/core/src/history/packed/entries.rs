//! The parts of a history that only reports need: line numbers, times, errors and the nemesis.

use smol_str::SmolStr;

use crate::history::syntax::quote;
use crate::history::{
    Conventions, Format, Function, ImportMetadata, ImportNote, Imported, Moment, NemesisEntry, Operation, Value,
};

/// A history has fewer entries, lines and micro-operations than this.
pub const MAX_ENTRIES: u32 = 1 << 31;

/// An error is stored once if it equals one of this many recent ones.
const RECENT_ERRORS: usize = 8;

/// The general reader names this many unused fields.
const MAX_UNUSED: usize = 16;

/// An unused field.
#[derive(Debug)]
struct UnusedField {
    name: SmolStr,
    count: usize,
    /// The line of its first use, from 0.
    line: u32,
}

/// Details of the entries of a text. The setters refer to the entry that is pushed next.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Entries {
    count: u32,
    /// The line breaks so far.
    breaks: u32,
    /// Each entry at which the number of preceding lines without an entry changes, and that number.
    gaps: Vec<(u32, u32)>,
    /// The time of each entry, up to the last that has one.
    times: Vec<i64>,
    /// Entries with an error, ascending, and its index in `error_values`.
    errors: Vec<(u32, u32)>,
    error_values: Vec<Value>,
    nemesis: Vec<NemesisEntry>,
    unused: Vec<UnusedField>,
}

impl Entries {
    /// Stands for a missing time.
    pub const NO_TIME: i64 = i64::MIN;

    #[inline]
    pub fn count(&self) -> u32 {
        self.count
    }

    /// The line breaks so far.
    #[inline]
    pub fn breaks(&self) -> u32 {
        self.breaks
    }

    /// Whether entry 0 is on line 1, entry 1 on line 2, and so on.
    #[inline]
    pub fn are_lines(&self) -> bool {
        self.gaps.is_empty()
    }

    #[inline]
    pub fn skip_lines(&mut self, breaks: usize) {
        self.breaks += breaks as u32;
    }

    /// Adds an entry on the current line.
    #[inline]
    pub fn push(&mut self, time: Option<i64>) {
        self.set_gap(self.count, self.breaks - self.count);
        if let Some(time) = time {
            self.times.resize(self.count as usize, Entries::NO_TIME);
            self.times.push(time);
        }
        self.count += 1;
    }

    #[inline]
    fn set_gap(&mut self, entry: u32, gap: u32) {
        if self.gaps.last().map_or(0, |(_, gap)| *gap) != gap {
            self.gaps.push((entry, gap));
        }
    }

    pub fn set_error(&mut self, error: Value) {
        let recent = self.error_values.len().saturating_sub(RECENT_ERRORS)..self.error_values.len();
        let known = recent.rev().find(|at| self.error_values[*at] == error);
        self.errors.push((self.count, known.unwrap_or(self.error_values.len()) as u32));
        self.error_values.extend(known.is_none().then_some(error));
    }

    /// Sets an error that is an ASCII keyword, or in JSON a string.
    #[inline]
    pub fn set_error_name(&mut self, name: &[u8], json: bool) {
        let name = SmolStr::new(std::str::from_utf8(name).unwrap_or_default());
        self.set_error(if json { Value::Text(name) } else { Value::Keyword(name) });
    }

    /// `None` if the entry needs the general reader.
    pub fn push_nemesis(
        &mut self,
        process: Value,
        function: &Function,
        value: Value,
        time_ns: Option<i64>,
    ) -> Option<()> {
        let at = Moment { index: self.count.into(), time_ns, line: self.breaks as usize + 1 };
        self.nemesis.push(NemesisEntry { process, function: function.name().into(), value, at });
        (*function != Function::Txn).then_some(())
    }

    /// `None` if there are more unused fields than are named.
    pub fn count_unused(&mut self, names: Vec<SmolStr>) -> Option<()> {
        names.into_iter().try_for_each(|name| self.add_unused(UnusedField { name, count: 1, line: self.breaks }))
    }

    fn add_unused(&mut self, field: UnusedField) -> Option<()> {
        match self.unused.iter_mut().find(|known| known.name == field.name) {
            Some(known) => known.count += field.count,
            None => self.unused.push(field),
        }
        (self.unused.len() <= MAX_UNUSED).then_some(())
    }

    /// Adds the entries of the next block. `None` if there are too many.
    pub fn append(&mut self, block: Entries) -> Option<()> {
        let count = self.count;
        let breaks = self.breaks;
        if block.count > 0 {
            let is_first_on_line_one = block.gaps.first().is_none_or(|(entry, _)| *entry > 0);
            for (entry, gap) in is_first_on_line_one.then_some((0, 0)).into_iter().chain(block.gaps) {
                self.set_gap(count + entry, breaks - count + gap);
            }
        }
        if !block.times.is_empty() {
            self.times.resize(count as usize, Entries::NO_TIME);
            self.times.extend(block.times);
        }
        let values = self.error_values.len() as u32;
        self.errors.extend(block.errors.into_iter().map(|(entry, value)| (count + entry, values + value)));
        self.error_values.extend(block.error_values);
        for mut entry in block.nemesis {
            entry.at.index += u64::from(count);
            entry.at.line += breaks as usize;
            self.nemesis.push(entry);
        }
        for field in block.unused {
            self.add_unused(UnusedField { line: breaks + field.line, ..field })?;
        }
        (self.count, self.breaks) = (count + block.count, breaks + block.breaks);
        (self.breaks < MAX_ENTRIES).then_some(())
    }

    /// The line of an entry, from 0.
    #[inline]
    pub fn line(&self, entry: u32) -> u32 {
        let gaps = &self.gaps[..self.gaps.partition_point(|(from, _)| *from <= entry)];
        entry + gaps.last().map_or(0, |(_, gap)| *gap)
    }

    #[inline]
    pub(super) fn moment(&self, entry: u32) -> Moment {
        let time_ns = self.times.get(entry as usize).copied().filter(|time| *time != Entries::NO_TIME);
        Moment { index: entry.into(), time_ns, line: self.line(entry) as usize + 1 }
    }

    pub(super) fn error(&self, entry: u32) -> Option<&Value> {
        let at = self.errors.binary_search_by_key(&entry, |(entry, _)| *entry).ok()?;
        Some(&self.error_values[self.errors[at].1 as usize])
    }

    /// The history as the general reader returns it, but with `examples` in place of its operations.
    pub fn header(&self, format: Format, examples: Vec<Operation>) -> Imported {
        let remark = |field: &UnusedField| ImportNote {
            what: format!("values of the unused column \"{}\", skipped", quote(&field.name)),
            count: field.count,
            line: field.line as usize + 1,
        };
        Imported {
            format,
            conventions: Conventions::for_format(format),
            operations: examples,
            nemesis: self.nemesis.clone(),
            entries: self.count.into(),
            independent: false,
            events: Vec::new(),
            truncated: false,
            account: ImportMetadata { remarks: self.unused.iter().map(remark).collect(), ..ImportMetadata::default() },
        }
    }
}
