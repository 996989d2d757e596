//! The verdicts of each scenario and checker over time: new, ongoing and resolved failures.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Response};
use duress_checker_api::{Tally, Verdict, combine};
use duress_engine::run_dir;
use maud::{Markup, html};
use rayon::prelude::*;

use crate::details::Details;
use crate::pages;
use crate::state::{ServerState, SharedState};
use crate::store::{RunQuery, RunStore, StoredRun};

/// The number of most recent runs examined per scenario.
const WINDOW: usize = 30;

/// The state of one checker in one scenario, most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    New,
    Ongoing,
    Unknown,
    Resolved,
    Passing,
}

impl Status {
    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// Classifies verdicts, given oldest first, and returns the index at which that status began. `None` is a run without
/// the checker. Only a valid verdict resolves a failure.
fn classify(verdicts: &[Option<Verdict>]) -> (Status, usize) {
    let last = |verdict| verdicts.iter().rposition(|found| *found == Some(verdict));
    let first_after = |verdict, after: Option<usize>| {
        (after.map_or(0, |at| at + 1)..verdicts.len()).find(|at| verdicts[*at] == Some(verdict))
    };
    let valid = last(Verdict::Valid);
    let invalid = last(Verdict::Invalid);
    if let Some(since) = first_after(Verdict::Invalid, valid) {
        (if Some(since) == invalid { Status::New } else { Status::Ongoing }, since)
    } else if let Some(since) = first_after(Verdict::Unknown, valid) {
        (Status::Unknown, since)
    } else {
        let since = first_after(Verdict::Valid, invalid).unwrap_or_default();
        (if invalid.is_some() { Status::Resolved } else { Status::Passing }, since)
    }
}

/// One checker's verdicts in the recent runs of one scenario.
struct Trend<'a> {
    checker: String,
    /// The runs, oldest first. Never empty.
    runs: &'a [StoredRun],
    verdicts: Vec<Option<Verdict>>,
    status: Status,
    /// The index of the run in which the status began.
    since: usize,
    /// The summary of the latest failure, or the reason for an unknown status.
    summary: String,
}

fn trends<'a>(store: &RunStore, runs: &'a [StoredRun]) -> Vec<Trend<'a>> {
    /// The row of a hunt or validation without findings, which names no checker.
    const ALL: &str = "(all)";
    let details: Vec<Details> = runs.par_iter().map(|run| Details::read(store, run)).collect();
    let mut checkers: BTreeSet<&str> = details.iter().flat_map(|run| &run.checks).map(|check| &*check.name).collect();
    let fails_as_a_whole =
        |(run, details): (&StoredRun, &Details)| run.verdict == Some(Verdict::Invalid) && details.checks.is_empty();
    if checkers.is_empty() || runs.iter().zip(&details).any(fails_as_a_whole) {
        checkers.insert(ALL);
    }
    let trend = |checker: &str| {
        let verdict = |(run, details): (&StoredRun, &Details)| {
            let own: Vec<_> = details.checks.iter().filter(|check| check.name == checker).collect();
            let verdict = match own.is_empty() {
                // A hunt that found another violation may have stopped before it found this one.
                true => run
                    .verdict
                    .filter(|verdict| checker == ALL || (details.only_failures && *verdict != Verdict::Invalid)),
                false => Some(combine(own.iter().map(|check| Tally::of(check.verdict, None))).verdict),
            };
            verdict.filter(|verdict| !details.is_partial || *verdict == Verdict::Invalid)
        };
        let verdicts: Vec<_> = runs.iter().zip(&details).map(verdict).collect();
        let (status, since) = classify(&verdicts);
        let cause = if status == Status::Unknown { Verdict::Unknown } else { Verdict::Invalid };
        let latest = details
            .iter()
            .rev()
            .flat_map(|run| &run.checks)
            .find(|check| check.name == checker && check.verdict == cause);
        let summary = latest.map(|check| check.summary.clone()).unwrap_or_default();
        Trend { checker: checker.into(), runs, verdicts, status, since, summary }
    };
    checkers.into_iter().map(trend).filter(|trend| trend.verdicts.iter().any(Option::is_some)).collect()
}

pub(crate) async fn page(State(state): SharedState, Query(search): Query<RunQuery>) -> Response {
    match tokio::task::spawn_blocking(move || render(&state, &search)).await {
        Ok(page) => Html(page).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

fn render(state: &ServerState, search: &RunQuery) -> String {
    let mut scenarios: BTreeMap<String, Vec<StoredRun>> = BTreeMap::new();
    // A renamed run has no start time, so it has no place in a trend.
    for run in state
        .store
        .runs(search)
        .into_iter()
        .filter(|run| run.verdict.is_some() && run_dir::started(&run.time).is_some())
    {
        let recent = scenarios.entry(run.scenario.clone()).or_default();
        if recent.len() < WINDOW {
            recent.insert(0, run);
        }
    }
    let mut all: Vec<Trend<'_>> = scenarios.values().flat_map(|runs| trends(&state.store, runs)).collect();
    all.sort_by_key(|trend| trend.status);
    let (failures, passing) = all.split_at(all.partition_point(|trend| trend.status != Status::Passing));
    let body = html! {
        main {
            (pages::navigation("Trends"))
            (pages::search_form(&state.engine, search, false))
            p.totals {
                @for status in [Status::New, Status::Ongoing, Status::Unknown, Status::Resolved] {
                    span class={ "badge " (status.name()) } {
                        (all.iter().filter(|trend| trend.status == status).count()) " " (status.name())
                    }
                }
                span.subject { "Last " (WINDOW) " finished runs of each scenario: ✓ valid, × invalid, ? unknown." }
            }
            @if all.is_empty() { p { "No matching runs." } }
            @if !failures.is_empty() { (table(failures)) }
            @if !passing.is_empty() {
                details open[failures.is_empty()] { summary { (passing.len()) " passing" } (table(passing)) }
            }
        }
    };
    pages::page("Duress: trends", body)
}

fn table(trends: &[Trend<'_>]) -> Markup {
    html! {
        table.list.trends {
            tr { @for name in ["Status", "Scenario", "Checker", "Runs, oldest first", "Since (UTC)", "Last failure"] { th { (name) } } }
            @for trend in trends {
                @let since = &trend.runs[trend.since];
                tr data-checker=(trend.checker) {
                    td { span class={ "badge " (trend.status.name()) } { (trend.status.name()) } }
                    td { a href={ "/?q=" (since.scenario) } { (since.scenario) } }
                    td { (trend.checker) }
                    td.verdicts { @for (run, verdict) in trend.runs.iter().zip(&trend.verdicts) { (cell(run, *verdict)) } }
                    td { a href=(since.report_url()) { (since.start_time()) } }
                    td.summary { (trend.summary) }
                }
            }
        }
    }
}

fn cell(run: &StoredRun, verdict: Option<Verdict>) -> Markup {
    let (name, sign) = match verdict {
        Some(Verdict::Valid) => ("valid", "✓"),
        Some(Verdict::Invalid) => ("invalid", "×"),
        Some(Verdict::Unknown) => ("unknown", "?"),
        None => ("unchecked", "·"),
    };
    html! { a class=(name) href=(run.report_url()) title={ (run.start_time()) ": " (name) } { (sign) } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_verdict_resolves_a_failure() {
        use Status::*;
        let verdict = |sign: char| "v?x".find(sign).map(|at| [Verdict::Valid, Verdict::Unknown, Verdict::Invalid][at]);
        for (signs, status, since) in [
            ("v?v", Passing, 0),
            ("x", New, 0),
            ("xxvx", New, 3),
            ("vx?-", New, 1),
            ("vx?x", Ongoing, 1),
            ("x?vv", Resolved, 2),
            ("xv??", Unknown, 2),
        ] {
            assert_eq!(classify(&signs.chars().map(verdict).collect::<Vec<_>>()), (status, since), "{signs}");
        }
    }
}
