//! Draws the operations of a counterexample as SVG, with one lane per process.
//!
//! Bars overlap exactly if their operations were concurrent. Widths fit the labels and are not to scale.

use std::collections::BTreeMap;

use duress_checker_api::{DeadEnd, FaultSpan, Report, RunView, text};
use duress_core::history::{Operation, Time};
use maud::{Markup, html};

use crate::timeline::{Row, Timeline};

/// Dimensions in pixels.
const GUTTER: usize = 150;
const LANE: usize = 58;
const BAR: usize = 40;
const FAULT: usize = 24;
const GAP: usize = 28;
const CHARACTER: usize = 8;
const WIDTH: usize = 960;

/// The maximum number of faults drawn above the lanes. The timeline has all of them.
const MAX_FAULTS: usize = 4;

/// The diagram of a report's counterexample. Empty if the report cites no operations.
pub(super) fn diagram(report: &Report, run: &RunView<'_>) -> Markup {
    let timeline = Timeline::of(|at| Some(run.get(at)?.cloned()), run.conventions, &report.core);
    if timeline.rows.is_empty() {
        return Markup::default();
    }
    let layout = Layout::new(&timeline, run);
    // The checker lists the longest partial linearization first.
    let dead_end = report.orders.first();
    let impossible = dead_end.map(|end| end.impossible).or((report.core.len() == 1).then(|| report.core[0]));
    let points = dead_end.map_or(Vec::new(), |end| layout.linearization_points(end));
    let width = layout.right() + 4;
    let height = layout.top() + layout.lanes.len() * LANE + 4;
    html! {
        figure.operations {
            div.picture {
                svg width=(width) height=(height) role="img" aria-label="Operations of the counterexample" {
                    @for (row, fault) in layout.faults.iter().enumerate() { (layout.fault(row, fault, height)) }
                    @for (process, name) in &layout.lanes {
                        @let y = layout.y(*process) + BAR / 2;
                        line.lane x1=(GUTTER - GAP / 2) x2=(width) y1=(y) y2=(y) {}
                        text.process x="0" y=(y + 4) { (name) }
                    }
                    @for (at, pair) in points.windows(2).enumerate() {
                        @let ((x1, y1), (x2, y2)) = (pair[0], pair[1]);
                        path.order.impossible[at + 2 == points.len()]
                            d=(format_args!("M{x1} {y1} V{} H{} V{y2} H{x2}", y1 - 7, x2 - 24)) {}
                    }
                    @for row in &timeline.rows { (layout.bar(row, impossible == Some(row.index))) }
                    @for (at, (x, y)) in points.iter().enumerate() {
                        @let is_last = at + 1 == points.len();
                        g.step.impossible[is_last] {
                            circle cx=(x) cy=(y) r="8" {}
                            text x=(x) y=(y + 4) { @if is_last { "×" } @else { (at + 1) } }
                        }
                    }
                }
            }
            figcaption {
                @if let Some(row) = impossible.and_then(|index| layout.row(index)) {
                    b { "Impossible: " (caption(row)) " by process " (row.process) }
                    @if let Some(state) = dead_end.and_then(|end| end.instead.as_ref()) { " (" (state) ")" }
                    ". "
                }
                @if points.len() > 1 { "Numbers show the longest legal order. " }
                "Time runs left to right, not to scale."
                @if timeline.omitted > 0 { " " (timeline.omitted) " earlier operations are omitted." }
            }
        }
    }
}

fn caption(row: &Row) -> String {
    if row.key.is_empty() { row.label.clone() } else { format!("{}: {}", row.key.trim_matches('"'), row.label) }
}

/// An operation's node and times, or its lines in an imported history.
fn location(operation: &Operation, foreign: bool) -> String {
    let node = operation.node.as_ref().map_or(String::new(), |node| format!("{node}, "));
    match (foreign, operation.completed) {
        (true, Some(end)) => text::lines(operation.invoked, end),
        (true, None) => format!("line {}", operation.invoked.line),
        (false, Some(end)) => format!("{node}{} – {}", operation.invoked_at(), end.time()),
        (false, None) => format!("{node}from {}", operation.invoked_at()),
    }
}

struct Layout<'a> {
    run: &'a RunView<'a>,
    rows: &'a [Row],
    /// The label of each process, spelled as in the checkers' explanations.
    lanes: BTreeMap<u64, String>,
    /// The position of each column, and then that of the right edge.
    x: Vec<usize>,
    /// The time of each column.
    times: Vec<Time>,
    faults: Vec<&'a FaultSpan>,
}

impl<'a> Layout<'a> {
    fn new(timeline: &'a Timeline, run: &'a RunView<'a>) -> Layout<'a> {
        let rows = &timeline.rows[..];
        let columns = timeline.columns;
        let mut times = vec![Time(0); columns];
        let mut lanes = BTreeMap::new();
        for row in rows {
            let operation = &run.operation(row.index).cloned();
            lanes.insert(row.process, text::invoker(operation));
            times[row.columns.0] = operation.invoked_at();
            if let Some((column, time)) = row.columns.1.zip(operation.completed_at()) {
                times[column] = time;
            }
        }
        let mut x = vec![0; columns + 1];
        for column in 1..=columns {
            let ending = rows.iter().filter(|row| end_column(row, columns) == column);
            let label_end = |row: &Row| {
                let second_line = location(&run.operation(row.index).cloned(), run.foreign).chars().count();
                x[row.columns.0] + caption(row).chars().count().max(second_line) * CHARACTER + GAP
            };
            x[column] = ending.map(label_end).fold(x[column - 1] + GAP, usize::max);
        }
        let slack = (WIDTH.saturating_sub(x[columns]) / columns).min(3 * GAP);
        x.iter_mut().enumerate().for_each(|(column, x)| *x += GUTTER + column * slack);
        let active = run.faults.iter().filter(|fault| !run.foreign && fault.overlaps(times[0], times[columns - 1]));
        Layout { run, rows, lanes, x, faults: active.take(MAX_FAULTS).collect(), times }
    }

    fn row(&self, index: usize) -> Option<&Row> {
        self.rows.iter().find(|row| row.index == index)
    }

    fn right(&self) -> usize {
        self.x[self.times.len()]
    }

    fn top(&self) -> usize {
        self.faults.len() * FAULT
    }

    /// The upper edge of a process's bars.
    fn y(&self, process: u64) -> usize {
        self.top() + self.lanes.range(..process).count() * LANE + LANE - BAR - 4
    }

    fn span(&self, row: &Row) -> (usize, usize) {
        (self.x[row.columns.0], self.x[end_column(row, self.times.len())])
    }

    /// The earliest position of each linearized operation, and then that of the impossible one.
    fn linearization_points(&self, end: &DeadEnd) -> Vec<(usize, usize)> {
        let mut x = 0;
        let point = |index: &usize| {
            let row = self.row(*index)?;
            let (from, to) = self.span(row);
            x = (x + 2 * GAP).max(from).min(to);
            Some((x, self.y(row.process)))
        };
        end.order.iter().chain([&end.impossible]).map(point).collect::<Option<_>>().unwrap_or_default()
    }

    fn bar(&self, row: &Row, impossible: bool) -> Markup {
        let (from, to) = self.span(row);
        let y = self.y(row.process);
        html! {
            g class={ "bar " (row.outcome) @if impossible { " impossible" } } data-process=(row.process) {
                title { "process " (row.process) ", history line " (row.lines.0) }
                rect x=(from) y=(y) width=(to - from) height=(BAR) {}
                text.caption x=(from + 12) y=(y + 19) { (caption(row)) }
                text.detail x=(from + 12) y=(y + 33) { (location(&self.run.operation(row.index).cloned(), self.run.foreign)) }
            }
        }
    }

    /// A band whose edges lie between the columns that precede and follow them in time.
    fn fault(&self, row: usize, fault: &FaultSpan, height: usize) -> Markup {
        let position = |time: Time, thirds: usize| match self.times.partition_point(|column| *column < time) {
            0 => GUTTER - GAP / 2,
            next if next == self.times.len() => self.right(),
            next => self.x[next - 1] + (self.x[next] - self.x[next - 1]) * thirds / 3,
        };
        let from = position(fault.start.unwrap_or_default(), 1);
        let width = fault.end.map_or(self.right(), |end| position(end, 2)).saturating_sub(from);
        let label = fault.what.clone();
        let label_x = (from + 8).min(self.right().saturating_sub(label.chars().count() * CHARACTER));
        html! {
            rect.band x=(from) y=(row * FAULT) width=(width) height=(height - row * FAULT) {}
            text.fault x=(label_x) y=(row * FAULT + 16) { (label) }
        }
    }
}

/// The column at which a bar ends. An indeterminate operation extends to the right edge.
fn end_column(row: &Row, columns: usize) -> usize {
    row.columns.1.unwrap_or(columns).max(row.columns.0 + 1)
}
