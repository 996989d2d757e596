//! The section of a page with each checker's report.

use std::collections::BTreeMap;

use duress_checker_api::{Report, Results, RunView, Table, Verdict};
use duress_core::history::{Operation, OperationRef, Outcome};
use maud::{Markup, html};

use super::{graph, intervals, operations};
use crate::terminal::is_featured;
use crate::timeline::orders as orders_of;

/// The number of explanation lines shown before the rest is collapsed.
const MAX_VISIBLE_LINES: usize = 60;

/// Renders each checker's report. Valid ones start collapsed. The diagrams of `featured` are at the top of the page.
pub(super) fn checks(results: &Results, run: Option<&RunView<'_>>, featured: Option<&Report>) -> Markup {
    let mut reports: Vec<&Report> = results.reports.iter().collect();
    reports.sort_by_key(|report| std::cmp::Reverse(report.verdict));
    html! {
        section #checks {
            h2 { "Checkers" }
            @for report in reports {
                details class={ "check " (report.verdict) } open[report.verdict != Verdict::Valid] {
                    summary { b { (report.verdict) } " " span { (report.checker) } " " (report.summary) }
                    @if let Some(coverage) = crate::terminal::coverage(report) { p { "Coverage: " (coverage) "." } }
                    @if featured != Some(report) { (diagrams(report, run)) }
                    (explanation(report, run))
                    @for data in report.tables.iter().filter(|table| !is_featured(table)) { (table(data)) }
                    @if !report.metrics.is_empty() || !report.counts.is_empty() {
                        details {
                            summary { "Metrics" }
                            table { @for (name, value) in crate::order::metrics(report) { tr { th { (name) } td { (value) } } } }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the outage and failover time of each fault, the evidence of actions, and measurements.
pub(super) fn featured_tables(results: &Results) -> Markup {
    let tables = results.reports.iter().flat_map(|report| &report.tables).filter(|table| is_featured(table));
    html! { @for data in tables { section id=(data.title.to_lowercase().replace(' ', "-")) { (table(data)) } } }
}

/// Renders the diagrams of a report's counterexample. Empty if the report has none.
pub(super) fn diagrams(report: &Report, run: Option<&RunView<'_>>) -> Markup {
    html! {
        (intervals::bars(&report.bars))
        @if let Some(run) = run { (operations::diagram(report, run)) }
        @if let Some(drawing) = &report.drawing { (graph::svg(drawing)) }
    }
}

/// Renders the tables and text that explain a verdict.
fn explanation(report: &Report, run: Option<&RunView<'_>>) -> Markup {
    let (shown, folded) = report.explanation.split_at(report.explanation.len().min(MAX_VISIBLE_LINES));
    html! {
        @if let Some(run) = run {
            @if report.checker == "split-brain" && report.verdict == Verdict::Invalid { (both_acknowledged(run)) }
            (orders(report, run))
        }
        @if !shown.is_empty() { pre { (shown.join("\n")) } }
        @if !folded.is_empty() { details { summary { (folded.len()) " more lines" } pre { (folded.join("\n")) } } }
    }
}

/// Renders the attempted orders, each with the operation that cannot follow it.
fn orders(report: &Report, run: &RunView<'_>) -> Markup {
    let cited = report.orders.iter().flat_map(|end| end.order.iter().chain([&end.impossible]));
    let cited: BTreeMap<usize, Operation> = cited.filter_map(|at| Some((*at, run.get(*at)?.cloned()))).collect();
    let rows: Vec<Vec<String>> = orders_of(|at| cited.get(&at), run.conventions, report)
        .into_iter()
        .map(|(after, no)| vec![after, no])
        .collect();
    if rows.is_empty() {
        return Markup::default();
    }
    let title = "Attempted linearizations".into();
    table(&Table { title, columns: vec!["legal order".into(), "impossible next operation".into()], rows })
}

/// The maximum number of acknowledgements shown for two concurrent leaders.
const MAX_ROWS: usize = 24;

/// Renders the writes that two leaders acknowledged, side by side, from the start of their overlap.
fn both_acknowledged(run: &RunView<'_>) -> Markup {
    let changes =
        |o: OperationRef<'_>| o.outcome == Outcome::Ok && !o.op.f.is_read() && o.node.is_some() && !o.op.is_probe();
    let mut acks = run.filter(changes).1;
    acks.sort_by_key(|at| run.span(*at).completed);
    let acks = || acks.iter().map(|at| run.operation(*at));
    // Find the first acknowledgement after another node acknowledged in a higher term.
    let mut newest: Option<(usize, OperationRef<'_>)> = None;
    let late = acks().enumerate().find_map(|(at, ack)| match newest {
        Some((first, new)) if ack.term < new.term && ack.node != new.node => Some((first, new, ack, at)),
        Some((_, new)) if ack.term <= new.term => None,
        _ => {
            newest = Some((at, ack));
            None
        }
    });
    let Some((first, new, old, at)) = late else { return Markup::default() };
    let old = old.node;
    let new = new.node;
    let name = |node: Option<&duress_core::history::Host>| node.map_or(String::new(), ToString::to_string);
    let begin = first.saturating_sub(3).max(at.saturating_sub(MAX_ROWS / 2));
    let both: Vec<_> = acks().skip(begin).filter(|ack| ack.node == old || ack.node == new).take(MAX_ROWS).collect();
    let row = |ack: &OperationRef<'_>| {
        let label = format!("{} (process {}, term {})", ack.op, ack.process.0, ack.term.unwrap_or_default());
        let (left, right) = if ack.node == old { (label, String::new()) } else { (String::new(), label) };
        vec![ack.completed_at().unwrap_or_default().to_string(), left, right]
    };
    let columns = vec!["time".into(), format!("{} acknowledged", name(old)), format!("{} acknowledged", name(new))];
    let title = "Writes acknowledged by each leader".into();
    table(&Table { title, columns, rows: both.iter().map(row).collect() })
}

fn table(table: &Table) -> Markup {
    html! {
        h3 { (table.title) }
        div.picture {
            table {
                tr { @for column in &table.columns { th { (column) } } }
                @for row in crate::order::rows(table) { tr { @for cell in row { td { (cell) } } } }
            }
        }
    }
}
