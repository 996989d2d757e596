//! The pages that the server renders itself.

use duress_checker_api::text;
use duress_engine::Engine;
use duress_fault::Kind;
use duress_report::ci::percent_encode;
use duress_report::html::STYLE;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use rayon::prelude::*;

use crate::details::Details;
use crate::findings;
use crate::state::ServerState;
use crate::store::{RunQuery, RunStore, StoredRun, is_active};

/// The number of runs per page.
const PAGE_SIZE: usize = 200;

const OUTCOMES: [&str; 6] = ["bug", "unavailable", "inconclusive", "infrastructure", "ok", "unfinished"];

pub(crate) fn page(title: &str, body: Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                link rel="icon" href="data:,";
                title { (title) }
                style { (PreEscaped(STYLE)) (PreEscaped(include_str!("pages.css"))) }
            }
            body { (body) }
        }
    };
    duress_report::html::finish(page)
}

/// The links between the top-level pages.
pub(crate) fn navigation(current: &str) -> Markup {
    html! {
        nav {
            h1 { "Duress" }
            @for (name, url) in [("Runs", "/"), ("Trends", "/trends")] {
                a href=(url) aria-current=[(name == current).then_some("page")] { (name) }
            }
        }
    }
}

/// The list of runs that match a search.
pub(crate) fn list(state: &ServerState, runs: &[StoredRun], search: &RunQuery) -> String {
    const COLUMNS: [&str; 9] =
        ["Started (UTC)", "Scenario", "Outcome", "Summary", "Duration", "Seed", "Backend", "Actions", "Compare"];
    let remaining = runs.get(search.page.saturating_mul(PAGE_SIZE)..).unwrap_or_default();
    let rows: Vec<Markup> = remaining.par_iter().take(PAGE_SIZE).map(|run| row(&state.store, run)).collect();
    let body = html! {
        main {
            (navigation("Runs"))
            (search_form(&state.engine, search, true))
            @if search.page == 0 { (findings::table(&state.store, runs)) }
            form action="/compare" {
                table class="list" {
                    tr { @for name in COLUMNS { th { (name) } } }
                    @for row in rows { (row) }
                }
                p.totals { button { "Compare selected" } span.subject { (text::count(runs.len(), "matching run")) } }
            }
            @for (action, field) in [("again", "scenario"), ("replay", "run")] {
                form id=(action) method="post" action={ "/" (action) } {
                    input type="hidden" name="secret" value=(state.secret);
                    input type="hidden" name=(field);
                }
            }
        }
        @if remaining.len() > PAGE_SIZE {
            main { p { a href=(next_page_url(search)) { "Older runs" } } }
        }
    };
    page("Duress: runs", body)
}

pub(crate) fn search_form(engine: &Engine, search: &RunQuery, by_outcome: bool) -> Markup {
    let targets = engine.targets().map(|adapter| adapter.target().name());
    html! {
        form class="search" {
            input type="search" name="q" value=(search.q) placeholder="Search scenarios" aria-label="Search" autofocus;
            @if by_outcome { (choice("outcome", &search.outcome, OUTCOMES.into_iter())) }
            (choice("target", &search.target, targets))
            (choice("fault", search.fault.as_str(), Kind::ALL.iter().map(|(kind, _)| kind.name())))
            @for (name, day) in [("from", &search.from), ("to", &search.to)] {
                " " label { (name) " " input type="date" name=(name) value=(day); }
            }
            " " button { "Search" }
        }
    }
}

/// One row of the list. The store admits no quotes or backslashes in names, so they are safe in the inline handlers.
fn row(store: &RunStore, run: &StoredRun) -> Markup {
    let StoredRun { scenario, time, .. } = run;
    let verdict = run.verdict.map_or("unknown".into(), |verdict| verdict.to_string());
    let place = format!("{scenario}/{time}");
    let details = Details::read(store, run);
    let (link, outcome, summary) = match run.verdict {
        Some(_) => (run.report_url(), &*run.outcome, &*details.summary),
        None if is_active(&store.path().join(&place)) => (format!("/live/{place}"), "running", &*details.summary),
        None => (format!("/live/{place}"), &*run.outcome, "The command ended without a verdict."),
    };
    html! {
        tr class=(verdict) {
            td { (run.start_time()) }
            td { a href=(link) { (scenario) } }
            td { b class={ "badge " (verdict) } { (outcome) } }
            td.summary { (summary) }
            td { @if let Some(seconds) = details.seconds { (format_args!("{seconds:.1} s")) } }
            td { @if let Some(seed) = run.seed { (seed) } }
            td { (details.backend) }
            td.actions {
                @if run.has_scenario || run.finding.is_some() { a href={ "/bundle/" (place) } { "Bundle" } }
                @if run.has_scenario {
                    " " a href={ "/runs/" (place) "/scenario.yaml" } { "YAML" }
                    " " button form="again" name="time" value=(time) onclick={ "this.form.scenario.value='" (scenario) "'" } {
                        "Rerun"
                    }
                }
                @if let Some(file) = &run.finding {
                    " " button form="replay" name="file" value=(file) onclick={ "this.form.run.value='" (place) "'" } {
                        "Replay"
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
    page("Duress: comparison", body)
}

/// The live view of an active run.
pub(crate) fn live(run: &str) -> String {
    let body = html! {
        main {
            (navigation(""))
            h2 { (run) }
            p #state { "Running." }
            table class="facts" id="progress" data-run=(run) {}
            script { (PreEscaped(include_str!("live.js"))) }
        }
    };
    page(&format!("Duress: {run}"), body)
}
