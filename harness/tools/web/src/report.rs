//! Renders the report of a finished run, hunt or suite that stored none: it predates reports, or ran with `--no-report`.
//!
//! The page shows the stored results. Nothing is checked again, and nothing is written.

use std::path::Path;

use duress_artifacts::html;
use duress_checker_api::{Tally, Verdict, combine, text};
use duress_core::migration::hunts::upgrade_results;
use duress_engine::files::parse_upgraded;
use duress_engine::{Engine, Failure, RunDir, program, scenario};
use duress_hunt::Finding;
use duress_report::html::{FindingSection, HtmlReport};
use duress_report::text::shell_path;
use serde::Deserialize;

use crate::details::{SUMMARY, Summary, suite_entries};
use crate::store::{ResultsHeader, RunStore, regular};

/// The file name of a report.
pub(crate) const FILE: &str = "report.html";

/// Whether a directory of the store has a report, or the results to render one from.
pub(crate) fn is_available(store: &RunStore, scenario: &str, time: &str) -> bool {
    [FILE, "results.json", "hunt.json", "validate.json", "suite.jsonl", SUMMARY]
        .iter()
        .any(|name| store.file(scenario, time, name).is_some())
}

/// The page, or why it cannot be rendered.
pub(crate) fn render(engine: &Engine, store: &RunStore, scenario: &str, time: &str) -> Result<String, Failure> {
    // `RunStore::file` follows no links.
    let file = |name| store.file(scenario, time, name);
    if let Some(journal) = file("suite.jsonl") {
        return suite(scenario, &journal);
    }
    if let Some(summary) = file(SUMMARY) {
        return merged(scenario, &summary);
    }
    let folder = file("scenario.yaml")
        .and_then(|_| store.run(scenario, time))
        .ok_or_else(|| Failure::Usage("scenario.yaml is missing".into()))?;
    let directory = RunDir::open(&folder).map_err(|error| unreadable(&folder, &error))?;
    match (file("hunt.json").or_else(|| file("validate.json")), file("history.jsonl")) {
        (Some(results), _) => hunt(engine, &directory, &results),
        (None, Some(_)) => html::recorded_run(engine, &directory).map(|(page, _)| page),
        (None, None) => Err(Failure::Usage("history.jsonl is missing".into())),
    }
}

fn unreadable(path: &Path, error: &dyn std::error::Error) -> Failure {
    Failure::Usage(format!("{}: {error}", path.display()))
}

fn read(file: &Path) -> Result<String, Failure> {
    std::fs::read_to_string(file).map_err(|error| unreadable(file, &error))
}

/// The fields of `hunt.json` that every version wrote, or those of `validate.json`.
#[derive(Deserialize)]
struct Hunt {
    verdict: Verdict,
    #[serde(default)]
    statistics: String,
    summary: Option<String>,
    findings: Vec<Finding>,
}

fn hunt(engine: &Engine, directory: &RunDir, results: &Path) -> Result<String, Failure> {
    let scenario = scenario::stored(engine, directory)?;
    let text = read(results)?;
    duress_engine::versioned::require_known(text.as_bytes())
        .map_err(|problem| Failure::Usage(format!("{}: {problem}", results.display())))?;
    let hunt: Hunt = parse_upgraded(text.as_bytes(), upgrade_results).map_err(|error| unreadable(results, &error))?;
    let verdict = match (hunt.findings.first(), hunt.verdict) {
        (Some(first), _) => format!("INVALID: {}", first.summary),
        (None, Verdict::Valid) => "VALID: no violation found.".into(),
        (None, _) => "UNKNOWN: the hunt has no verdict.".into(),
    };
    let finding = |Finding { property, summary, counterexample, excerpt, .. }| {
        let repro = directory.path().join(format!("{property}.repro.yaml"));
        let replay =
            if repro.is_file() { format!("{} replay {}", program::name(), shell_path(&repro)) } else { String::new() };
        FindingSection {
            property: property.into(),
            summary,
            counterexample,
            excerpt,
            replay,
            ..FindingSection::default()
        }
    };
    let page = HtmlReport {
        name: &scenario.name,
        verdict: hunt.summary.unwrap_or(verdict),
        outcome: Some(hunt.verdict),
        subject: format!("{}; {}", scenario::describe(&scenario), hunt.statistics).trim_end_matches("; ").into(),
        findings: hunt.findings.into_iter().map(finding).collect(),
        scenario: scenario.to_yaml(),
        ..HtmlReport::default()
    };
    Ok(html::render(&page))
}

fn merged(name: &str, file: &Path) -> Result<String, Failure> {
    let Summary { verdict, headline, summary, .. } =
        parse_upgraded(read(file)?.as_bytes(), upgrade_results).map_err(|error| unreadable(file, &error))?;
    Ok(HtmlReport { name, verdict: headline, outcome: Some(verdict), subject: summary, ..HtmlReport::default() }.html())
}

fn suite(name: &str, journal: &Path) -> Result<String, Failure> {
    let listed = suite_entries(&read(journal)?);
    let expected = listed.iter().filter(|entry| entry.verdict == Verdict::Valid).count();
    // The stored verdict also covers the entries whose lines are damaged.
    let stored = regular(journal.with_file_name("suite.json"))
        .and_then(|file| ResultsHeader::read(&file))
        .map(|header| header.verdict);
    let finished = stored.is_some();
    let verdicts = listed.iter().map(|entry| entry.verdict).chain([stored.unwrap_or(Verdict::Unknown)]);
    let outcome = Some(combine(verdicts.map(|verdict| Tally::of(verdict, None))).verdict);
    let verdict = format!(
        "{expected} of {} passed{}",
        text::count(listed.len(), "scenario"),
        if finished { "" } else { "; the suite is unfinished" }
    );
    Ok(HtmlReport { name, verdict, outcome, listed, ..HtmlReport::default() }.html())
}
