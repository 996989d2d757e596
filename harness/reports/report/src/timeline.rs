//! The operations that show a violation, as intervals that overlap where they did.

use duress_checker_api::{DeadEnd, Report};
use duress_core::history::{Conventions, KnownEffect, Operation, Outcome, Value};
use duress_core::text::shorten;

/// The maximum number of operations in a readable timeline.
const MAX_ROWS: usize = 200;

/// The maximum chart width in characters.
const MAX_CHART: usize = 60;

/// The maximum length of an operation's label, in characters.
const MAX_LABEL_CHARS: usize = 60;

/// One operation of a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The index of the operation in the history.
    pub index: usize,
    /// The invoking process.
    pub process: u64,
    /// The rendered key. Empty in histories without keys.
    pub key: String,
    /// The rendered request and result.
    pub label: String,
    /// The input lines of the invocation and, unless indeterminate, the completion.
    pub lines: (usize, Option<usize>),
    /// The start and end columns. Columns rank invocations and completions, and are not to scale.
    pub columns: (usize, Option<usize>),
    /// The start and end times in ns, if recorded.
    pub times_ns: (Option<i64>, Option<i64>),
    pub outcome: Outcome,
}

/// A picture of some operations of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// The operations, in the order of their invocations.
    pub rows: Vec<Row>,
    /// The number of columns.
    pub columns: usize,
    /// The number of omitted operations.
    pub omitted: usize,
}

impl Timeline {
    /// The timeline of the operations with these indices; the last ones, if there are too many.
    pub fn new(history: &[Operation], conventions: Conventions, operations: &[usize]) -> Timeline {
        Timeline::of(|at| history.get(at).cloned(), conventions, operations)
    }

    pub(crate) fn of(
        lookup: impl Fn(usize) -> Option<Operation>,
        conventions: Conventions,
        operations: &[usize],
    ) -> Timeline {
        let omitted = operations.len().saturating_sub(MAX_ROWS);
        let mut chosen: Vec<(usize, Operation)> =
            operations[omitted..].iter().filter_map(|at| Some((*at, lookup(*at)?))).collect();
        chosen.sort_by_key(|(_, operation)| operation.invoked.index);
        let end = |operation: &Operation| match operation.outcome {
            Outcome::Info => None,
            _ => operation.completed,
        };
        let mut moments: Vec<u64> = chosen
            .iter()
            .flat_map(|(_, operation)| [Some(operation.invoked.index), end(operation).map(|moment| moment.index)])
            .flatten()
            .collect();
        moments.sort_unstable();
        moments.dedup();
        let column = |index: u64| moments.partition_point(|moment| *moment < index);
        let row = |&(index, ref operation): &(usize, Operation)| Row {
            index,
            process: operation.process.0,
            key: operation.op.key.as_ref().map_or(String::new(), |key| short(&key.to_string())),
            label: label(operation, conventions),
            lines: (operation.invoked.line, end(operation).map(|moment| moment.line)),
            columns: (column(operation.invoked.index), end(operation).map(|moment| column(moment.index))),
            times_ns: (operation.invoked.time_ns, end(operation).and_then(|moment| moment.time_ns)),
            outcome: operation.outcome,
        };
        Timeline { rows: chosen.iter().map(row).collect(), columns: moments.len(), omitted }
    }

    /// The timeline as text, a line for each operation.
    pub fn text(&self) -> Vec<String> {
        // Wide enough to see, narrow enough for a terminal: many moments share a column.
        let last = self.columns.saturating_sub(1).max(1);
        let width = (last * 4).min(MAX_CHART);
        let position = |column: usize| column * width / last;
        let mut table = vec![["process", "key", "operation", "lines"].map(String::from)];
        for row in &self.rows {
            let lines =
                row.lines.1.map_or_else(|| format!("{}–?", row.lines.0), |end| format!("{}–{end}", row.lines.0));
            table.push([row.process.to_string(), row.key.clone(), row.label.clone(), lines]);
        }
        let keyed = self.rows.iter().any(|row| !row.key.is_empty());
        let length = |cell: &String| cell.chars().count();
        let widths: Vec<usize> =
            (0..4).map(|column| table.iter().map(|cells| length(&cells[column])).max().unwrap_or(0)).collect();
        let mut text = Vec::new();
        for (at, cells) in table.iter().enumerate() {
            let mut line = String::new();
            for (column, cell) in cells.iter().enumerate().filter(|(column, _)| keyed || *column != 1) {
                line.push_str(cell);
                line.extend(std::iter::repeat_n(' ', widths[column] + 2 - length(cell)));
            }
            if let Some(row) = at.checked_sub(1).map(|at| &self.rows[at]) {
                line.push_str(&bar(position(row.columns.0), row.columns.1.map(position), width + 1));
            }
            text.push(line.trim_end().to_string());
        }
        if self.omitted > 0 {
            text.push(format!("({} earlier operations omitted)", self.omitted));
        }
        text
    }
}

/// Describes each attempted order and the operation that cannot follow it. `lookup` resolves the report's operation
/// indices.
pub fn orders<'o>(
    lookup: impl Fn(usize) -> Option<&'o Operation>,
    conventions: Conventions,
    report: &Report,
) -> Vec<(String, String)> {
    let describe = |at: &usize| {
        let operation = lookup(*at)?;
        Some(format!("{} (process {})", label(operation, conventions), operation.process.0))
    };
    let describe_dead_end = |end: &DeadEnd| {
        let order: Vec<String> = end.order.iter().filter_map(describe).collect();
        let order = if order.is_empty() { "the initial state".into() } else { order.join(", ") };
        let reason = end.instead.as_ref().map_or(String::new(), |instead| format!(": {instead}"));
        Some((order, format!("{}{reason}", describe(&end.impossible)?)))
    };
    report.orders.iter().filter_map(describe_dead_end).collect()
}

/// `|-----|`, or `|----?` for an interval without a known end.
fn bar(from: usize, to: Option<usize>, width: usize) -> String {
    let (length, end) = match to {
        Some(to) => (to.saturating_sub(from + 1), '|'),
        None => (width.saturating_sub(from + 1), '?'),
    };
    format!("{}|{}{end}", " ".repeat(from), "-".repeat(length))
}

/// An operation and its result: `write 5`, `read → 3`, `cas [1 2] failed`.
fn label(operation: &Operation, conventions: Conventions) -> String {
    let mut label = operation.op.f.to_string();
    if operation.op.value != Value::Nil {
        label = format!("{label} {}", operation.op.value);
    }
    let end = match (operation.effect(conventions), operation.outcome) {
        (_, Outcome::Fail) => " failed".to_string(),
        (_, Outcome::Info) => " (indeterminate)".to_string(),
        (KnownEffect::Happened(result), _) if *result != operation.op.value => match (result, operation.op.f.is_read())
        {
            (Value::Nil, false) => String::new(),
            _ => format!(" → {result}"),
        },
        _ if operation.op.f.is_read() => format!(" → {}", operation.result.clone().unwrap_or_default()),
        _ => String::new(),
    };
    format!("{}{}", short(&label), short(&end))
}

/// A text of bounded length, without control characters.
fn short(text: &str) -> String {
    shorten(text, MAX_LABEL_CHARS).replace(char::is_control, " ")
}
