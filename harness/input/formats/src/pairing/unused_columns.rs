//! CSV columns and JSON fields that no reader uses. A history is refused if one of them seems to hold its values.

use std::collections::BTreeSet;

use duress_core::history::conventions::{echoes_argument, has_no_values, takes_no_argument};
use duress_core::history::syntax::quote;
use duress_core::history::{Operation, Outcome, Value};
use smol_str::SmolStr;

/// The maximum number of unused columns reported by name.
const MAX_COLUMNS: usize = 16;

/// The maximum number of values per column to compare with written values.
const MAX_SAMPLES: usize = 64;

#[derive(Default)]
pub(super) struct UnusedColumns(Vec<Column>);

struct Column {
    name: SmolStr,
    /// Whether the column has values only on nil reads.
    only_on_nil_reads: bool,
    /// The column's first values on nil reads.
    samples: Vec<Value>,
}

impl UnusedColumns {
    /// Records one cell of an unused column, and returns the remark that counts it.
    pub(super) fn add(&mut self, name: &SmolStr, value: Option<Value>, on_nil_read: bool) -> String {
        if self.0.len() < MAX_COLUMNS && self.0.iter().all(|column| column.name != *name) {
            self.0.push(Column { name: name.clone(), only_on_nil_reads: true, samples: Vec::new() });
        }
        let Some(column) = self.0.iter_mut().find(|column| column.name == *name) else {
            return "values of further unused columns, skipped".into();
        };
        column.only_on_nil_reads &= on_nil_read;
        if on_nil_read && column.samples.len() < MAX_SAMPLES {
            column.samples.extend(value);
        }
        format!("values of the unused column \"{}\", skipped", quote(name))
    }

    /// The error for a history whose writes have no values.
    pub(super) fn missing_values(&self, operations: &[Operation], is_records: bool) -> Option<String> {
        let mut writes = operations.iter().filter(|operation| echoes_argument(&operation.op.f)).peekable();
        let subject = if (is_records || !self.0.is_empty()) && has_no_values(operations) {
            "operation"
        } else if !self.0.is_empty() && writes.peek().is_some() && writes.all(|write| write.op.value.is_nil()) {
            "write"
        } else {
            return None;
        };
        let names: Vec<String> = self.0.iter().map(|column| quote(&column.name)).collect();
        let unused = if names.is_empty() { String::new() } else { format!(" (unused: {})", names.join(", ")) };
        let remedy = if is_records { "name the column with --map value=COLUMN" } else { "rename the field to value" };
        Some(format!("no {subject} has a value{unused}; {remedy}"))
    }

    /// The error for a history whose reads all return nil, while an unused column looks like their result.
    pub(super) fn missing_results(&self, operations: &[Operation], is_records: bool) -> Option<String> {
        let mut reads = operations.iter().filter(|o| takes_no_argument(&o.op.f) && o.outcome == Outcome::Ok);
        if self.0.is_empty() || reads.any(|read| read.result.as_ref().is_some_and(|result| !result.is_nil())) {
            return None;
        }
        let written: BTreeSet<&Value> = operations.iter().map(|operation| &operation.op.value).collect();
        let is_written = |sample: &Value| {
            written.contains(sample) || sample.as_elements().is_some_and(|all| all.iter().any(|e| written.contains(e)))
        };
        let column = self.0.iter().find(|column| column.only_on_nil_reads || column.samples.iter().any(is_written))?;
        let name = quote(&column.name);
        let remedy = if is_records { format!("pass --map result={name}") } else { "rename it to value".into() };
        Some(format!(
            "every read returns nil, and the unused column {name} may hold the results: {remedy} if it does, or pass \
             --nil-read unset"
        ))
    }
}
