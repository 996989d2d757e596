//! Groups the failing runs, hunts and replays of a store by their findings.

use std::collections::BTreeMap;

use maud::{Markup, html};
use rayon::prelude::*;

use crate::details::Details;
use crate::store::{RunStore, StoredRun};

/// Only the newest failing runs are grouped, because each needs its results read.
const MAX_RUNS: usize = 2_000;
/// The number of a finding's newest runs that get links.
const MAX_LINKS: usize = 20;

/// The scenario's name, the checker and the signature.
type Key = (String, String, String);

struct Occurrences<'a> {
    /// That of the newest run.
    summary: String,
    /// The newest first. Invariant: not empty.
    runs: Vec<&'a StoredRun>,
}

/// The findings of runs that are sorted from the newest, in the same order.
fn group<'a>(store: &RunStore, runs: &[&'a StoredRun]) -> Vec<(Key, Occurrences<'a>)> {
    let details: Vec<Details> = runs.par_iter().map(|run| Details::read(store, run)).collect();
    let mut findings = Vec::<(Key, Occurrences<'_>)>::new();
    let mut positions = BTreeMap::new();
    for (run, details) in runs.iter().zip(details) {
        for violation in details.violations {
            let key = (run.name.clone(), violation.property.into(), violation.signature);
            let position = *positions.entry(key.clone()).or_insert(findings.len());
            if position == findings.len() {
                findings.push((key, Occurrences { summary: violation.summary, runs: Vec::new() }));
            }
            findings[position].1.runs.push(run);
        }
    }
    findings
}

/// A table with one row for each finding of these runs. Empty if there is none.
pub(crate) fn table(store: &RunStore, runs: &[StoredRun]) -> Markup {
    let failing: Vec<&StoredRun> = runs.iter().filter(|run| run.has_violation()).collect();
    let findings = group(store, &failing[..failing.len().min(MAX_RUNS)]);
    html! {
        @if !findings.is_empty() {
            h2 { "Findings" }
            table.findings {
                tr { @for name in ["Scenario", "Finding", "Summary", "First seen (UTC)", "Last seen", "Runs"] { th { (name) } } }
                @for (key, finding) in &findings { (row(key, finding)) }
            }
            @if failing.len() > MAX_RUNS { p.subject { "Only the newest " (MAX_RUNS) " failing runs are grouped." } }
            h2 { "Runs" }
        }
    }
}

fn row((scenario, checker, signature): &Key, Occurrences { summary, runs }: &Occurrences<'_>) -> Markup {
    let link = |run: &StoredRun| html! { a href=(run.report_url()) { (run.start_time()) } };
    html! {
        tr {
            td { (scenario) }
            td { b { (checker) } @if !signature.is_empty() { " (" (signature) ")" } }
            td.summary { (summary) }
            td.time { (link(runs[runs.len() - 1])) }
            td.time { (link(runs[0])) }
            td.time {
                details {
                    summary { (runs.len()) }
                    @for run in runs.iter().take(MAX_LINKS) { (link(run)) " " (run.scenario) br; }
                }
            }
        }
    }
}
