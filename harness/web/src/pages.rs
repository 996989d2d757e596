//! The pages that the server renders itself.

use std::time::Duration;

use duress_engine::Engine;
use duress_fault::Kind;
use duress_report::ci::percent_encode;
use duress_report::html::STYLE;
use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::store::{RunQuery, StoredRun};

/// The number of runs per page.
const PAGE_SIZE: usize = 200;

const OUTCOMES: [&str; 6] = ["bug", "unavailable", "inconclusive", "infrastructure", "ok", "unfinished"];

fn page(title: &str, body: Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                link rel="icon" href="data:,";
                title { (title) }
                style { (PreEscaped(STYLE)) }
            }
            body { (body) }
        }
    };
    duress_report::html::finish(page)
}

/// The list of runs that match a search.
pub(crate) fn list(engine: &Engine, runs: &[StoredRun], search: &RunQuery, took: Duration, secret: &str) -> String {
    let body = html! {
        main {
            h1 { "Runs" }
            (search_form(engine, search, runs.len(), took))
            form action="/compare" {
                table class="list" {
                    tr { th { "when (UTC)" } th { "scenario" } th { "outcome" } th {} th { "compare" } }
                    @for run in runs.iter().skip(search.page * PAGE_SIZE).take(PAGE_SIZE) { (row(run)) }
                }
                @if runs.is_empty() { p { "There is none." } }
                button { "Compare two" }
            }
            @for (action, field) in [("again", "scenario"), ("replay", "run")] {
                form id=(action) method="post" action={ "/" (action) } {
                    input type="hidden" name="secret" value=(secret);
                    input type="hidden" name=(field);
                }
            }
        }
        @if runs.len() > (search.page + 1) * PAGE_SIZE {
            main { p { a href=(next_page_url(search)) { "older ones" } } }
        }
    };
    page("Duress: runs", body)
}

fn search_form(engine: &Engine, search: &RunQuery, found: usize, took: Duration) -> Markup {
    let targets = engine.targets().map(|adapter| adapter.target().name());
    html! {
        form class="search" {
            input type="search" name="q" value=(search.q) placeholder="words of the scenario" aria-label="words" autofocus;
            (choice("outcome", &search.outcome, OUTCOMES.into_iter()))
            (choice("target", &search.target, targets))
            (choice("fault", &search.fault, Kind::ALL.iter().map(|(kind, _)| kind.name())))
            @for (name, day) in [("from", &search.from), ("to", &search.to)] {
                " " label { (name) " " input type="date" name=(name) value=(day); }
            }
            " " button { "Find" }
            " " span class="subject" { (format!("{found} found in {:.0} ms", took.as_secs_f64() * 1e3)) }
        }
    }
}

/// One row of the list. The store admits no quotes or backslashes in names, so they are safe in the inline handlers.
fn row(run: &StoredRun) -> Markup {
    let StoredRun { scenario, time, .. } = run;
    let verdict = run.verdict.map_or("unknown".into(), |verdict| verdict.to_string());
    let place = format!("{scenario}/{time}");
    let open = if run.verdict.is_some() || run.outcome != "unfinished" {
        format!("/runs/{place}/report.html")
    } else {
        format!("/live/{place}")
    };
    html! {
        tr class=(verdict) {
            td { (time) }
            td { a href=(open) { (scenario) } }
            td { b { (run.outcome) } }
            td {
                a href={ "/bundle/" (place) } { "bundle" }
                " " a href={ "/runs/" (place) "/scenario.yaml" } { "scenario" }
                " " button form="again" name="time" value=(time) onclick={ "this.form.scenario.value='" (scenario) "'" } {
                    "run again"
                }
                @if let Some(file) = &run.finding {
                    " " button form="replay" name="file" value=(file) onclick={ "this.form.run.value='" (place) "'" } {
                        "replay"
                    }
                }
            }
            td { input type="radio" name="run" value=(place); " " input type="radio" name="with" value=(place); }
        }
    }
}

fn next_page_url(search: &RunQuery) -> String {
    let RunQuery { q, outcome, target, fault, from, to, .. } = search;
    let query = [("q", q), ("outcome", outcome), ("target", target), ("fault", fault), ("from", from), ("to", to)];
    let query = query.iter().filter(|(_, value)| !value.is_empty());
    let query: String = query.map(|(name, value)| format!("{name}={}&", percent_encode(value))).collect();
    format!("/?{query}page={}", search.page + 1)
}

/// A drop-down filter with an "any" option.
fn choice<'n>(name: &str, chosen: &str, all: impl Iterator<Item = &'n str>) -> Markup {
    html! {
        " " select name=(name) aria-label=(name) {
            option value="" { "any " (name) }
            @for one in all { option selected[one == chosen] { (one) } }
        }
    }
}

/// A page of preformatted text, such as a command's output.
pub(crate) fn text_page(title: &str, text: &str) -> String {
    page(title, html! { main { h1 { (title) } pre { (text) } p { a href="/" { "All runs" } } } })
}

/// Two reports side by side.
pub(crate) fn compare(one: &str, other: &str) -> String {
    let body = html! {
        div style="display:flex;height:100vh" {
            @for run in [one, other] {
                iframe src={ "/runs/" (run) "/report.html" } title=(run)
                    style="flex:1;border:0;border-right:1px solid #8888" {}
            }
        }
    };
    page("Duress: two runs", body)
}

/// The live view of an active run.
pub(crate) fn live(run: &str) -> String {
    let body = html! {
        main {
            h1 { (run) }
            p class="subject" { "Under way. " a href="/" { "All runs" } }
            table class="facts" id="seen" data-run=(run) {}
            script { (PreEscaped(include_str!("live.js"))) }
        }
    };
    page(&format!("Duress: {run}"), body)
}
