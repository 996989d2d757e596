//! Columns and fields that no reader uses. One that seems to belong to the operations raises a [`Doubt`].
//!
//! Every reader hands its unused cells to [`UnusedColumns`], which decides by their place and their contents. Names
//! only add hints, and exempt [annotations](is_annotation). Whether a column is the key shows only in the verdict, so
//! [`crate::alternatives()`] covers that.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::conventions::{echoes_argument, has_no_values, takes_no_argument};
use duress_core::history::syntax::quote;
use duress_core::history::{Function, ImportNote, Operation, Outcome, Value};
use smol_str::SmolStr;

use crate::columns::map_flag;
use crate::field::{Field, Unused, normalized};
use crate::record::is_zero;
use crate::{Doubt, Options};

/// The maximum number of unused columns that are examined and reported by name.
const MAX_COLUMNS: usize = 64;

/// The maximum number of distinct values, and of functions, that are kept per column.
const MAX_SAMPLES: usize = 32;

/// Words for where, when, how fast and by which client an operation was served. A node is not a key: if it explains a
/// stale read, the replicas have diverged. Spaces surround each word.
const ANNOTATIONS: &str = " addr address attempt bytes cache cached clerk client comment conn connection coordinator \
    datacenter dc debug description duration elapsed endpoint fields follower host hostname instance latency leader \
    member metadata ms node note ns peer process region remark replica req request retried retries retry rtt seq sequence \
    served server site size span term thread time timestamp took trace us uuid via worker zone ";

/// Whether a column's name says that it describes the circumstances of an operation.
pub(crate) fn is_annotation(name: &str) -> bool {
    let mut spaced = String::new();
    for (previous, c) in std::iter::once(' ').chain(name.chars()).zip(name.chars()) {
        spaced.extend((previous.is_lowercase() && c.is_uppercase()).then_some(' '));
        spaced.push(if c.is_alphabetic() { c.to_ascii_lowercase() } else { ' ' });
    }
    let is_listed = |stem: &str| {
        let is_space = |at: usize| ANNOTATIONS.as_bytes()[at] == b' ';
        !stem.is_empty() && ANNOTATIONS.match_indices(stem).any(|(at, _)| is_space(at - 1) && is_space(at + stem.len()))
    };
    let mut words = spaced.split_whitespace();
    words.any(|word| ["", "s", "id", "num"].into_iter().filter_map(|suffix| word.strip_suffix(suffix)).any(is_listed))
}

/// The operation that a cell belongs to.
pub(super) struct Row<'r> {
    pub(super) function: &'r Function,
    pub(super) value: &'r Value,
    pub(super) is_nil_read: bool,
    /// Whether this is a read whose result no failed call would leave behind.
    pub(super) is_answered_read: bool,
    /// Whether a field gives the outcome or the error.
    pub(super) has_outcome: bool,
    pub(super) has_key: bool,
    pub(super) line: usize,
}

#[derive(Default)]
pub(super) struct UnusedColumns {
    columns: Vec<Column>,
    /// The note about the cells of further columns.
    overflow: Option<ImportNote>,
}

#[derive(Default)]
struct Column {
    name: SmolStr,
    /// The line of the first cell.
    line: usize,
    cells: usize,
    cells_by_function: Vec<(Function, usize)>,
    /// The first distinct values.
    samples: Vec<Value>,
    /// The first values on nil reads.
    on_nil_reads: Vec<Value>,
    /// Whether some cell is not on a nil read.
    elsewhere: bool,
    /// Whether some cell is `false` on a read that was answered, so that `false` does not mean failure.
    is_false_on_success: bool,
    /// Whether some cell differs from the argument of its operation.
    differs: bool,
    /// Whether some cell is in a row without an outcome, or without a key.
    lacks_outcome: bool,
    lacks_key: bool,
}

impl UnusedColumns {
    pub(super) fn add(&mut self, cells: Vec<Unused>, row: &Row<'_>) {
        for (name, cell) in cells {
            let at = self.columns.iter().position(|column| column.name == name).unwrap_or(self.columns.len());
            if at == MAX_COLUMNS {
                let what = || "values of further unused columns, skipped".into();
                self.overflow.get_or_insert_with(|| ImportNote { what: what(), count: 0, line: row.line }).count += 1;
                continue;
            }
            if at == self.columns.len() {
                self.columns.push(Column { name, line: row.line, ..Column::default() });
            }
            self.columns[at].add(cell, row);
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = SmolStr> {
        self.columns.iter().map(|column| column.name.clone())
    }

    /// One note for each column.
    pub(super) fn notes(&self) -> impl Iterator<Item = ImportNote> {
        let note = |column: &Column| ImportNote {
            what: format!("values of the unused column \"{}\", skipped", quote(&column.name)),
            count: column.cells,
            line: column.line,
        };
        self.columns.iter().map(note).chain(self.overflow.clone())
    }

    /// The doubts about the columns, or the line and the message of the error that refuses the history.
    pub(super) fn doubts(
        &self,
        operations: &[Operation],
        is_records: bool,
        options: &Options,
    ) -> Result<Vec<Doubt>, (usize, String)> {
        let misplaced =
            || misplaced_results(operations).filter(|_| is_records && !options.columns.decides(Field::Result));
        let results =
            || self.missing_results(operations, is_records).or_else(misplaced).filter(|_| options.nil_read.is_none());
        if let Some(message) = self.missing_values(operations, is_records).or_else(results) {
            return Err((operations.first().map_or(1, |first| first.invoked.line), message));
        }
        let doubt = |column: &Column| {
            let by_name = column.named_field(options).filter(|_| is_records);
            let (message, field) = by_name.or_else(|| column.suspected_field(operations, is_records, options))?;
            let meaning = field.and_then(|field| format!("{field}={}", column.name).parse().ok());
            let is_constant = column.samples.len() == 1 && column.cells >= operations.len();
            Some(Doubt { column: column.name.clone(), message, is_constant, line: column.line, meaning })
        };
        let doubts: Vec<Doubt> = self.columns.iter().filter_map(doubt).collect();
        match doubts.first().filter(|_| !options.reports_doubts) {
            Some(doubt) => Err((doubt.line, doubt.message.clone())),
            None => Ok(doubts),
        }
    }

    /// The error for a history whose writes have no values.
    fn missing_values(&self, operations: &[Operation], is_records: bool) -> Option<String> {
        let mut writes = operations.iter().filter(|operation| echoes_argument(&operation.op.f)).peekable();
        let subject = if (is_records || !self.columns.is_empty()) && has_no_values(operations) {
            "operation"
        } else if !self.columns.is_empty() && writes.peek().is_some() && writes.all(|write| write.op.value.is_nil()) {
            "write"
        } else {
            return None;
        };
        let names: Vec<String> = self.columns.iter().map(|column| quote(&column.name)).collect();
        let unused = if names.is_empty() { String::new() } else { format!(" (unused: {})", names.join(", ")) };
        let remedy = if is_records { "name the column with --map value=COLUMN" } else { "rename the field to value" };
        Some(format!("no {subject} has a value{unused}; {remedy}"))
    }

    /// The error for a history whose reads all return nil, while an unused column looks like their result.
    fn missing_results(&self, operations: &[Operation], is_records: bool) -> Option<String> {
        let mut reads = operations.iter().filter(|o| takes_no_argument(&o.op.f) && o.outcome == Outcome::Ok);
        if self.columns.is_empty() || reads.any(|read| read.result.as_ref().is_some_and(|result| !result.is_nil())) {
            return None;
        }
        let written: BTreeSet<&Value> = operations.iter().map(|operation| &operation.op.value).collect();
        let is_written = |sample: &Value| {
            written.contains(sample) || sample.as_elements().is_some_and(|all| all.iter().any(|e| written.contains(e)))
        };
        let column =
            self.columns.iter().find(|column| !column.elsewhere || column.on_nil_reads.iter().any(is_written))?;
        let name = quote(&column.name);
        let remedy = if is_records { format!("pass --map result={name}") } else { "rename it to value".into() };
        Some(format!(
            "every read returns nil, and the unused column {name} may hold the results: {remedy} if it does, or pass \
             --nil-read unset"
        ))
    }
}

impl Column {
    fn add(&mut self, cell: Value, row: &Row<'_>) {
        self.cells += 1;
        self.elsewhere |= !row.is_nil_read;
        self.is_false_on_success |= row.is_answered_read && cell == Value::Bool(false);
        self.differs |= cell != *row.value;
        self.lacks_outcome |= !row.has_outcome;
        self.lacks_key |= !row.has_key;
        match self.cells_by_function.iter().position(|(function, _)| function == row.function) {
            Some(at) => self.cells_by_function[at].1 += 1,
            None if self.cells_by_function.len() < MAX_SAMPLES => {
                self.cells_by_function.push((row.function.clone(), 1))
            }
            None => {}
        }
        if row.is_nil_read && self.on_nil_reads.len() < MAX_SAMPLES {
            self.on_nil_reads.push(cell.clone());
        }
        if self.samples.len() < MAX_SAMPLES && !self.samples.contains(&cell) {
            self.samples.push(cell);
        }
    }

    /// The message and the field for a column whose name hints at a field that its records lack.
    fn named_field(&self, options: &Options) -> Option<(String, Option<&'static str>)> {
        let hints: [(Field, bool, &[&str]); 3] = [
            (Field::Error, self.lacks_outcome, &["error", "exception", "failure", "timedout"]),
            (Field::Type, self.lacks_outcome, &["status", "outcome", "success", "failed"]),
            (Field::Key, self.lacks_key, &["key"]),
        ];
        let letters = normalized(&self.name);
        let (field, is_lacking, _) = hints.into_iter().find(|(.., parts)| parts.iter().any(|p| letters.contains(p)))?;
        let name = quote(&self.name);
        let accept = map_flag(field.name(), &self.name);
        (is_lacking && !options.columns.decides(field)).then(|| {
            let field = field.name();
            let message = format!(
                "the column {name} may hold the operation's {field}: pass {accept} if it does, or --map {field}= to \
                 skip it"
            );
            (message, Some(field))
        })
    }

    /// The message and the field for a column whose contents hint that it belongs to the operations.
    fn suspected_field(
        &self,
        operations: &[Operation],
        is_records: bool,
        options: &Options,
    ) -> Option<(String, Option<&'static str>)> {
        let name = quote(&self.name);
        let ignore = map_flag("ignore", &self.name);
        let (reason, field) = self.suspicion(operations, is_records, options)?;
        let field = field.filter(|_| is_records);
        let remedy = match field {
            Some(field) => format!("pass {} if it does", map_flag(field, &self.name)),
            None => "record it in the operation's function or value".into(),
        };
        Some((format!("the unused column {name} {reason}: {remedy}, or pass {ignore} to skip it"), field))
    }

    /// The reason why the column seems to belong to the operations, and the field that it may hold.
    fn suspicion(
        &self,
        operations: &[Operation],
        is_records: bool,
        options: &Options,
    ) -> Option<(String, Option<&'static str>)> {
        let is_open = |field| is_records && !options.columns.decides(field);
        let is_outcome_open = is_open(Field::Error) && is_open(Field::Type);
        if is_outcome_open && self.lacks_outcome && self.samples.iter().any(describes_failure) {
            return Some(("may hold the operation's error".into(), Some("error")));
        }
        let letters = normalized(&self.name);
        let is_ordinal = matches!(letters.trim_start_matches("output"), "id" | "opid" | "index" | "idx" | "row" | "n");
        let is_uniform = self.samples.len() == 1 && self.cells >= operations.len();
        // `--nil-read` says that such a column does not hold the results.
        let is_settled = !self.elsewhere && options.nil_read.is_some();
        if is_ordinal || is_uniform || is_settled || is_annotation(&self.name) {
            return None;
        }
        let is_version = ["version", "revision", "etag"].iter().any(|word| letters.contains(word));
        if (is_version || matches!(&*letters, "rev" | "ver")) && self.samples.iter().any(|cell| !is_zero(cell)) {
            return Some(("may hold the version that a put expects and a get returns".into(), Some("version")));
        }
        if self.name.starts_with("Input.") || self.name.starts_with("Output.") {
            let is_set = self.samples.iter().any(|cell| !is_zero(cell));
            return is_set.then(|| ("is an argument or a result that no model checks".into(), None));
        }
        if is_outcome_open && self.samples.contains(&Value::Bool(false)) && !self.is_false_on_success {
            return Some(("may hold the operation's outcome".into(), Some("type")));
        }
        let mut totals: BTreeMap<&str, usize> = BTreeMap::new();
        operations.iter().for_each(|operation| *totals.entry(operation.op.name()).or_default() += 1);
        let filled = &self.cells_by_function;
        let is_partial = filled.len() < totals.len().min(MAX_SAMPLES);
        let is_usual =
            |(function, cells): &&(Function, usize)| totals.get(function.name()).is_some_and(|n| cells * 2 >= *n);
        if let Some((function, _)) = filled.iter().find(is_usual).filter(|_| is_records && is_partial) {
            return Some((format!("may be an argument or a result of {}", quote(function.name())), None));
        }
        // Small numbers match written values by chance.
        let is_distinctive = is_partial || self.samples.iter().all(|cell| cell.as_text().is_some());
        let on_updates = filled.iter().any(|(function, _)| echoes_argument(function) || *function == Function::Append);
        (is_distinctive && on_updates && self.differs && self.holds_written_values(operations))
            .then(|| ("holds values that operations write, so it may be a condition or a result".into(), None))
    }

    fn holds_written_values(&self, operations: &[Operation]) -> bool {
        let has_appends = operations.iter().any(|operation| operation.op.f == Function::Append);
        let is_written = |cell: &Value| {
            let mut updates = operations.iter().filter(|operation| !takes_no_argument(&operation.op.f));
            updates.any(|update| match (cell, &update.op.value) {
                (Value::Text(cell), Value::Text(part)) if has_appends && !part.is_empty() => {
                    cell.starts_with(part.as_str())
                }
                (_, argument) => argument == cell || argument.as_sequence().is_some_and(|parts| parts.contains(cell)),
            })
        };
        let mut cells = self.samples.iter().filter(|cell| !is_zero(cell)).peekable();
        cells.peek().is_some() && cells.all(is_written)
    }
}

/// The error for records whose reads have a written value as their argument, and at most a status as their result.
fn misplaced_results(operations: &[Operation]) -> Option<String> {
    let mut reads = operations.iter().filter(|o| takes_no_argument(&o.op.f) && o.outcome == Outcome::Ok);
    let is_status =
        |result: &Value| result.is_nil() || result.as_text().is_some_and(|text| text.eq_ignore_ascii_case("ok"));
    if !reads.clone().all(|read| read.result.as_ref().is_none_or(is_status)) {
        return None;
    }
    let value = &reads.find(|read| !is_zero(&read.op.value))?.op.value;
    operations.iter().any(|o| !takes_no_argument(&o.op.f) && o.op.value == *value).then(|| {
        "no read has a result, and the value column may hold the results: pass --map result= if it does, or pass \
         --nil-read unset"
            .into()
    })
}

/// Whether a cell reads like the error of an operation.
fn describes_failure(cell: &Value) -> bool {
    let Some(letters) = cell.as_text().map(|text| normalized(text)) else { return false };
    matches!(&*letters, "error" | "fail" | "failed" | "aborted" | "rejected")
        || ["timeout", "timedout", "deadline", "refused", "unavailable"].iter().any(|word| letters.contains(word))
}
