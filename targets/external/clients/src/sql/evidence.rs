//! Extracts the evidence from the results of statements that raised no error.

use duress_core::history::{Function, Op, Value};

use super::Rows;
use super::syntax::{Dialect, Statement};
use crate::failure::Failure;
use crate::outcome::{Data, Effect, Evidence, is_conditional};
use crate::values::{ResultShape, boolean, decode};

/// The evidence in the results of one batch.
struct BatchEvidence<'a> {
    /// The row counts of the statements that change data.
    counts: Vec<u64>,
    /// Whether MySQL has reported that none of those has changed a row.
    is_unchanged: bool,
    /// The last result set, and the statement that produced it.
    table: Option<(Statement, &'a [Vec<Value>])>,
    /// Whether a change followed that result set, as after `SELECT … FOR UPDATE`.
    changed_after_table: bool,
    /// The total row count of procedures and other statements whose effect is unknown, if there were any.
    opaque: Option<u64>,
    /// Whether a PostgreSQL procedure returned. It has no row count, and reports a failure by raising an error.
    procedure_returned: bool,
}

impl<'a> BatchEvidence<'a> {
    fn new(results: &'a [(Statement, Rows)], dialect: Dialect) -> BatchEvidence<'a> {
        let mut evidence = BatchEvidence {
            counts: Vec::new(),
            is_unchanged: true,
            table: None,
            changed_after_table: false,
            opaque: None,
            procedure_returned: false,
        };
        for (statement, rows) in results {
            match (statement, &rows.table) {
                (Statement::Begin | Statement::Commit | Statement::Rollback | Statement::Auxiliary, _) => continue,
                (Statement::Change, _) | (Statement::ModifyingQuery, None) => {
                    evidence.counts.push(rows.count);
                    evidence.is_unchanged &= rows.is_unchanged;
                    evidence.changed_after_table = true;
                }
                (Statement::Call, None) if !dialect.mysql => evidence.procedure_returned = true,
                (Statement::Call | Statement::Other, None) => *evidence.opaque.get_or_insert(0) += rows.count,
                _ => {}
            }
            if let Some(table) = &rows.table {
                evidence.table = Some((*statement, table));
                evidence.changed_after_table = false;
            }
        }
        evidence
    }

    /// The result set with which the batch ends, and its first cell.
    fn final_cell(&self) -> Option<(Statement, Option<&'a Value>)> {
        let (statement, table) = self.table.filter(|_| !self.changed_after_table)?;
        Some((statement, table.first().and_then(|row| row.first())))
    }

    /// Whether the batch consists of changes that all matched no row, and of queries.
    fn changed_nothing(&self) -> bool {
        let has_unknown_effect = self.opaque.is_some() || self.procedure_returned;
        !self.counts.is_empty() && self.counts.iter().all(|count| *count == 0) && !has_unknown_effect
    }

    /// Whether the batch has no result set, and each of its changes has matched a row.
    fn has_only_matches(&self) -> bool {
        self.table.is_none() && !self.counts.is_empty() && !self.counts.contains(&0)
    }

    fn describe(&self) -> String {
        match self.final_cell() {
            Some((_, Some(cell))) => cell.to_string(),
            Some((_, None)) => "no row".into(),
            None => format!("the row counts {:?}", self.counts.iter().chain(&self.opaque).collect::<Vec<_>>()),
        }
    }
}

/// The evidence about `op` in the results of a batch with these keywords.
pub(super) fn extract(
    op: &Op,
    shape: ResultShape,
    keywords: &[String],
    results: &[(Statement, Rows)],
    dialect: Dialect,
) -> Result<Evidence, Failure> {
    let batch = BatchEvidence::new(results, dialect);
    let has = |wanted: &[&str]| keywords.iter().any(|keyword| wanted.contains(&keyword.as_str()));
    let skips_duplicates = has(&["CONFLICT", "DUPLICATE", "IGNORE", "MERGE"]) || (has(&["INSERT"]) && has(&["EXISTS"]));
    let effect = match op.f {
        // MySQL counts a row that matches even if the statement leaves it as it is, as `SET v = IF(v = 1, 2, v)` may.
        Function::Cas if dialect.mysql && has(&["IF", "CASE"]) && batch.has_only_matches() => {
            conditional_assignment(op, &batch, has(&["DUPLICATE"]))
        }
        Function::Cas => match compare_and_set(op, &batch) {
            Some(true) => Effect::Applied,
            Some(false) => Effect::Declined,
            None => Effect::unclear("true, false or one row count", batch.describe()),
        },
        // The query for the token finds no row while another client holds the lock.
        Function::Acquire if batch.table.is_some_and(|(_, table)| table.is_empty()) => Effect::Declined,
        _ => change(op, &batch, Effect::NoRows { skips_duplicates }),
    };
    if shape == ResultShape::Nothing {
        return Ok(Evidence { effect, data: Data::Undeclared });
    }
    let Some((_, table)) = batch.table else { return Err(Failure::unexpected("a result set", batch.describe())) };
    let first = |row: &Vec<Value>| row.first().cloned().unwrap_or_default();
    let reply = match (shape, table) {
        (ResultShape::Map, [row, ..]) if row.len() == 2 => {
            Value::Vector(table.iter().cloned().map(Value::Vector).collect())
        }
        (_, []) => Value::Nil,
        (_, [row]) => first(row),
        (ResultShape::List, rows) => Value::Vector(rows.iter().map(first).filter(|cell| !cell.is_nil()).collect()),
        (_, rows) => Value::Vector(rows.iter().map(first).collect()),
    };
    // In a subquery or a condition, these functions say nothing about the selected column.
    let selected = keywords.iter().skip_while(|keyword| *keyword != "SELECT").nth(1);
    let is_count = selected.is_some_and(|keyword| matches!(keyword.as_str(), "COUNT" | "EXISTS"));
    Ok(Evidence { effect, data: if is_count { Data::Count(reply) } else { Data::Value(reply) } })
}

/// Whether a cell holds `value`.
fn is_value(cell: &Value, value: &Value) -> bool {
    cell.as_text().is_some_and(|text| decode(text) == *value)
}

/// A cell that is `true` or `false`, as opposed to a number.
fn explicit_boolean(cell: &Value) -> Option<bool> {
    boolean(cell).filter(|_| cell.as_text().is_some_and(|text| text.starts_with(char::is_alphabetic)))
}

/// The effect of a compare-and-set in MySQL whose condition may be in its assignment.
fn conditional_assignment(op: &Op, batch: &BatchEvidence<'_>, is_upsert: bool) -> Effect {
    let keeps_value = matches!(op.value.as_sequence(), Some([from, to]) if from == to);
    // An upsert counts 1 for a new row and for an unchanged one, and 2 for a changed one.
    let is_unclear = if is_upsert { batch.counts.contains(&1) } else { keeps_value };
    if is_unclear {
        return Effect::unclear("a row count that shows whether the value was equal", batch.describe());
    }
    if batch.is_unchanged { Effect::Declined } else { Effect::Applied }
}

/// Whether a compare-and-set was applied, or `None` if the evidence is missing or contradictory.
fn compare_and_set(op: &Op, evidence: &BatchEvidence<'_>) -> Option<bool> {
    let new = op.value.as_sequence().and_then(<[Value]>::last).unwrap_or(&Value::Nil);
    let by_count = match &evidence.counts[..] {
        _ if evidence.changed_nothing() => Some(false),
        [] if evidence.procedure_returned || evidence.opaque.is_some_and(|count| count > 0) => Some(true),
        [] => None,
        counts => counts.iter().all(|count| *count > 0).then_some(true),
    };
    let Some((statement, cell)) = evidence.final_cell() else { return by_count };
    let Some(cell) = cell else { return (by_count != Some(true)).then_some(false) };
    if let Some(applied) = explicit_boolean(cell).filter(|_| !is_value(cell, new)) {
        return Some(applied);
    }
    let by_cell = match (statement, boolean(cell)) {
        (Statement::Change, _) => return by_count,
        // The cell may be the new value, from `RETURNING`, and not a count.
        (Statement::ModifyingQuery, Some(false)) if is_value(cell, new) => return None,
        (_, Some(applied)) => applied,
        (Statement::ModifyingQuery, None) if !cell.is_nil() => true,
        // A function that returns `void` reports a failure by raising an error.
        (_, None) if *cell == Value::from("") => true,
        _ => return by_count,
    };
    by_count.is_none_or(|applied| applied == by_cell).then_some(by_cell)
}

/// The effect of an update other than a compare-and-set. `no_rows` describes a row count of 0.
fn change(op: &Op, batch: &BatchEvidence<'_>, no_rows: Effect) -> Effect {
    let changed = batch.counts.iter().chain(&batch.opaque).any(|count| *count > 0);
    match batch.final_cell() {
        Some((_, Some(cell))) if explicit_boolean(cell) == Some(false) && !is_value(cell, &op.value) => match changed {
            false => Effect::False,
            // The cell may be a column from `RETURNING`.
            true if !is_conditional(op) => Effect::Applied,
            true => Effect::unclear("true", cell),
        },
        _ if changed || batch.procedure_returned => Effect::Applied,
        _ if batch.changed_nothing() => no_rows,
        Some((_, None)) => no_rows,
        // The number of rows that a `WITH` query changed.
        Some((Statement::ModifyingQuery, Some(cell))) if boolean(cell) == Some(false) && !is_value(cell, &op.value) => {
            no_rows
        }
        // MySQL's `FALSE` is 0, and so is a status of success.
        Some((_, Some(cell))) if boolean(cell) == Some(false) => Effect::unclear("true or false", cell),
        Some((_, Some(cell))) if !cell.is_nil() => Effect::Applied,
        None if batch.opaque.is_none() => no_rows,
        _ => Effect::Completed,
    }
}
