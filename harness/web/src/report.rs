//! Renders the report of a finished run, hunt or suite that stored none: it predates reports, or ran with `--no-report`.
//!
//! The page shows the stored results. Nothing is checked again, and nothing is written.

use std::path::Path;

use duress_artifacts::{html, messages};
use duress_checker_api::Verdict;
use duress_engine::simulation::trace;
use duress_engine::{Engine, RunDir, check, program, scenario};
use duress_report::html::{Finding, HtmlReport, ListedRun};
use duress_report::text::shell_path;
use serde::Deserialize;

use crate::store::RunStore;

/// The file name of a report.
pub(crate) const FILE: &str = "report.html";

/// Whether a directory of the store has a report, or the results to render one from.
pub(crate) fn is_available(store: &RunStore, scenario: &str, time: &str) -> bool {
    [FILE, "results.json", "hunt.json", "suite.jsonl"].iter().any(|name| store.file(scenario, time, name).is_some())
}

/// The page, or why it can't be rendered.
pub(crate) fn render(engine: &Engine, store: &RunStore, scenario: &str, time: &str) -> Result<String, String> {
    // `RunStore::file` follows no links.
    let file = |name| store.file(scenario, time, name);
    if let Some(journal) = file("suite.jsonl") {
        return suite(scenario, &journal);
    }
    let folder = file("scenario.yaml").and_then(|_| store.run(scenario, time)).ok_or("scenario.yaml is missing")?;
    let directory = RunDir::open(&folder).map_err(|error| error.to_string())?;
    match (file("hunt.json"), file("history.jsonl")) {
        (Some(results), _) => hunt(engine, &directory, &results),
        (None, Some(_)) => run(engine, &directory),
        (None, None) => Err("history.jsonl is missing".into()),
    }
}

fn read(file: &Path) -> Result<String, String> {
    std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))
}

fn run(engine: &Engine, directory: &RunDir) -> Result<String, String> {
    let scenario = scenario::stored(engine, directory).map_err(|failure| failure.to_string())?;
    let checked =
        check::recorded(directory).map_err(|failure| failure.to_string())?.ok_or("results.json is unreadable")?;
    let case = directory.is_simulated().then(|| trace::case(engine, &scenario)).flatten();
    let diagram = case.map(|case| messages::violation_diagram(engine, &checked, &case)).unwrap_or_default();
    let world = if directory.is_simulated() { " --world sim" } else { "" };
    let rerun_command = format!("{} run {}{world}", program::name(), shell_path(&directory.scenario()));
    let page = html::render_report(engine, &checked, directory, &scenario, rerun_command, diagram);
    if page.is_empty() { Err("history.jsonl is malformed".into()) } else { Ok(page) }
}

/// The fields of `hunt.json` that every version wrote.
#[derive(Deserialize)]
struct Hunt {
    verdict: Verdict,
    #[serde(default)]
    statistics: String,
    findings: Vec<HuntFinding>,
}

#[derive(Deserialize)]
struct HuntFinding {
    property: String,
    summary: String,
    story: Vec<String>,
}

fn hunt(engine: &Engine, directory: &RunDir, results: &Path) -> Result<String, String> {
    let scenario = scenario::stored(engine, directory).map_err(|failure| failure.to_string())?;
    let hunt: Hunt = serde_json::from_str(&read(results)?).map_err(|error| format!("hunt.json: {error}"))?;
    let verdict = match (hunt.findings.first(), hunt.verdict) {
        (Some(first), _) => format!("Invalid: {}", first.summary),
        (None, Verdict::Valid) => "Valid: no violation was found.".into(),
        (None, _) => "Unknown: the hunt has no verdict.".into(),
    };
    let finding = |HuntFinding { property, summary, story }| {
        let repro = directory.path().join(format!("{property}.repro.yaml"));
        let replay = format!("{} replay {}", program::name(), shell_path(&repro));
        Finding { property, summary, counterexample: story, replay, ..Finding::default() }
    };
    let page = HtmlReport {
        name: &scenario.name,
        verdict,
        outcome: Some(hunt.verdict),
        subject: format!("{}; {}", scenario::describe(&scenario), hunt.statistics),
        findings: hunt.findings.into_iter().map(finding).collect(),
        scenario: scenario.to_yaml(),
        ..HtmlReport::default()
    };
    Ok(page.html())
}

/// A line of `suite.jsonl`.
#[derive(Deserialize)]
struct Entry {
    name: String,
    verdict: Verdict,
    outcome: String,
    words: String,
    seconds: f64,
}

fn suite(name: &str, journal: &Path) -> Result<String, String> {
    let listed: Vec<ListedRun> = (read(journal)?.lines())
        // A crash can cut off the last line.
        .filter_map(|line| serde_json::from_str(line).ok())
        .map(|Entry { name, verdict, outcome, words, seconds }| ListedRun {
            name,
            verdict,
            outcome,
            summary: words,
            seconds,
            page: String::new(),
        })
        .collect();
    let expected = listed.iter().filter(|entry| entry.verdict == Verdict::Valid).count();
    let finished = journal.with_file_name("suite.json").is_file();
    let worst = listed.iter().map(|entry| entry.verdict).chain((!finished).then_some(Verdict::Unknown)).max();
    let verdict = format!(
        "{expected} of {} as expected{}",
        listed.len(),
        if finished { "" } else { "; the suite is unfinished" }
    );
    Ok(HtmlReport { name, verdict, outcome: worst, listed, ..HtmlReport::default() }.html())
}
