//! Derives the outcome of an operation from the results of statements that raised no error.

use duress_core::history::{Function, Op, Value};

use super::Rows;
use super::syntax::{Dialect, Statement};
use crate::failure::Failure;
use crate::values::{ResultShape, boolean, decode, is_conditional};

/// The evidence in the results of one batch.
struct BatchEvidence<'a> {
    /// The row counts of the statements that change data.
    counts: Vec<u64>,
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

    fn describe(&self) -> String {
        match self.final_cell() {
            Some((_, Some(cell))) => cell.to_string(),
            Some((_, None)) => "no row".into(),
            None => format!("the row counts {:?}", self.counts.iter().chain(&self.opaque).collect::<Vec<_>>()),
        }
    }
}

/// The result of `op`, given the statements in `sql` and their results.
pub(super) fn interpret(
    op: &Op,
    shape: ResultShape,
    sql: &str,
    results: &[(Statement, Rows)],
    dialect: Dialect,
) -> Result<Value, Failure> {
    let evidence = BatchEvidence::new(results, dialect);
    if op.f == Function::Cas {
        return match compare_and_set(op, &evidence) {
            Some(true) => Ok(Value::Nil),
            Some(false) => Err(Failure::not_done()),
            None => Err(Failure::unexpected("true, false or one row count", evidence.describe())),
        };
    }
    if shape == ResultShape::Nothing {
        return change(op, &evidence).map(|()| Value::Nil);
    }
    let Some((_, table)) = evidence.table else { return Err(Failure::unexpected("a result set", evidence.describe())) };
    if op.f == Function::Acquire && (evidence.changed_nothing() || table.is_empty()) {
        return Err(Failure::not_done());
    }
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
    if shape == ResultShape::Boolean && is_value(&reply, &op.value) && op.value == Value::Int(0) {
        // `SELECT count(*)` returns 0 if the element 0 is absent, and `SELECT element` if it is present.
        let sql = sql.to_ascii_lowercase();
        if !sql.contains("count(") && !sql.contains("exists") {
            return Err(Failure::unexpected("the result of COUNT or EXISTS", reply));
        }
    }
    shape.decode(op, &reply)
}

/// Whether a cell holds `value`.
fn is_value(cell: &Value, value: &Value) -> bool {
    cell.as_text().is_some_and(|text| decode(text) == *value)
}

/// A cell that is `true` or `false`, as opposed to a number.
fn explicit_boolean(cell: &Value) -> Option<bool> {
    boolean(cell).filter(|_| cell.as_text().is_some_and(|text| text.starts_with(char::is_alphabetic)))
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

/// Checks that an operation without a result, other than a compare-and-set, was applied.
fn change(op: &Op, evidence: &BatchEvidence<'_>) -> Result<(), Failure> {
    // Adding a present element to a set, or removing an absent one, succeeds without changing a row.
    let idempotent = matches!(op.name(), "remove" | "delete") || (op.f == Function::Add && op.key.is_some());
    let changed = evidence.counts.iter().chain(&evidence.opaque).any(|count| *count > 0);
    let no_row = || Err(Failure::indeterminate("no-row: the statement changed no row"));
    match evidence.final_cell() {
        _ if idempotent => Ok(()),
        Some((_, Some(cell))) if explicit_boolean(cell) == Some(false) && !is_value(cell, &op.value) => {
            match is_conditional(op) && !changed {
                true => Err(Failure::not_done()),
                false if changed && !is_conditional(op) => Ok(()),
                false => Err(Failure::unexpected("true", cell)),
            }
        }
        _ if changed || evidence.procedure_returned => Ok(()),
        // A trigger or a rule may have applied the change although the count is 0.
        _ if evidence.changed_nothing() => no_row(),
        Some((_, None)) => no_row(),
        Some((_, Some(cell))) if is_conditional(op) && (cell.is_nil() || boolean(cell) == Some(false)) => {
            Err(Failure::unexpected("true or false", cell))
        }
        None if is_conditional(op) || evidence.opaque.is_none() => no_row(),
        _ => Ok(()),
    }
}
