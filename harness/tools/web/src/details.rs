//! Reads the summary, duration, backend and checker verdicts of a stored run, hunt, validation or suite.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use duress_checker_api::{Class, Decision};
use duress_checker_api::{Verdict, text};
use duress_core::history::jsonl;
use duress_core::migration;
use duress_engine::check::failed_checks;
use duress_engine::check::parse_results;
use duress_engine::files::parse_upgraded;
use duress_engine::{RunDir, versioned};
use duress_hunt::Anomaly;
use duress_hunt::Finding;
use duress_report::html::ListedRun;
use duress_report::terminal::decisive;
use duress_report::text::total;
use serde::Deserialize;

use crate::store::{RunStore, StoredRun, regular, report_headline};

/// The results of a shard or a merge.
pub(crate) const SUMMARY: &str = "summary.json";
/// A larger results file is not summarized.
const MAX_BYTES: u64 = 16 << 20;
/// How far from the end of a history its last event is looked for.
const TAIL_BYTES: u64 = 1 << 14;

/// The details of a run. Fields that were not recorded are empty.
#[derive(Debug, Default)]
pub(crate) struct Details {
    pub(crate) summary: String,
    /// The length of a run's history, or the time that a hunt, validation or suite took.
    pub(crate) seconds: Option<f64>,
    pub(crate) backend: String,
    pub(crate) checks: Vec<Check>,
    /// The findings of a hunt, or the first violation of a run, from which the others usually follow.
    pub(crate) violations: Vec<Finding>,
    /// Whether `checks` lists only violations, as for a hunt or a validation.
    pub(crate) only_failures: bool,
    /// Whether the verdict is about only some configurations or seeds, so that it resolves no failure.
    pub(crate) is_partial: bool,
}

/// The result of one checker, or of one scenario of a suite.
#[derive(Debug)]
pub(crate) struct Check {
    pub(crate) name: String,
    pub(crate) verdict: Verdict,
    pub(crate) summary: String,
}

impl Details {
    pub(crate) fn read(store: &RunStore, run: &StoredRun) -> Details {
        let path = store.path().join(&run.scenario).join(&run.time);
        let details = single_run(&path).or_else(|| search(&path)).or_else(|| suite(&path));
        let details = details.or_else(|| merged(&path)).unwrap_or_else(|| Details {
            summary: report_headline(&path).map(|(_, headline)| headline).unwrap_or_default(),
            seconds: history_seconds(&path),
            backend: backend(&path),
            ..Details::default()
        });
        // The picture identifies a merged matrix, and one of version 0.2.
        let is_matrix = path.join("matrix.svg").exists();
        let is_shard = run.has_scenario && path.join(SUMMARY).exists();
        let is_boundary = migration::hunts::is_boundary_search(&details.summary);
        Details { is_partial: details.is_partial || is_matrix || is_boundary || is_shard, ..details }
    }
}

fn read(directory: &Path, name: &str) -> Option<String> {
    std::io::read_to_string(File::open(regular(directory.join(name))?).ok()?.take(MAX_BYTES)).ok()
}

fn single_run(directory: &Path) -> Option<Details> {
    let text = read(directory, "results.json")?;
    let decision = parse_results(text.as_bytes()).ok()?;
    let violations = first_violation(&decision).into_iter().collect();
    let results = decision.results;
    let stats = results.reports.iter().find(|report| report.checker == "stats");
    let summary = decisive(&results).or(stats).or(results.reports.first()).map(|report| report.summary.clone());
    let checks = results.reports.into_iter().map(|report| Check {
        name: report.checker.into(),
        verdict: report.verdict,
        summary: report.summary,
    });
    Some(Details {
        summary: summary.unwrap_or_default(),
        seconds: history_seconds(directory),
        backend: backend(directory),
        checks: checks.collect(),
        violations,
        ..Details::default()
    })
}

/// The violation under which a hunt would count a run, or else the reason why it has no verdict.
fn first_violation(decision: &Decision) -> Option<Finding> {
    if let Some(check) = failed_checks(decision).into_iter().next() {
        return Some(Finding::new(&check.anomaly(), 0, check.class, check.summary));
    }
    let report = decisive(&decision.results)?;
    let anomaly = Anomaly { checker: report.checker.to_string(), signature: String::new() };
    Some(Finding::new(&anomaly, 0, report.class.unwrap_or(Class::Bug), report.summary.clone()))
}

/// The fields that `hunt.json` and `validate.json` share.
#[derive(Deserialize)]
struct Search {
    summary: Option<String>,
    statistics: Option<String>,
    elapsed_s: Option<f64>,
    findings: Vec<Finding>,
    /// Whether this is a matrix or a boundary search, which is valid if it has an answer, even "unsafe".
    #[serde(default)]
    survey: bool,
    /// The details of a hunt on real processes.
    #[serde(default)]
    real: serde_json::Value,
}

impl From<Finding> for Check {
    fn from(Finding { property, summary, .. }: Finding) -> Check {
        Check { name: property.into(), verdict: Verdict::Invalid, summary }
    }
}

fn search(directory: &Path) -> Option<Details> {
    let text = read(directory, "hunt.json").or_else(|| read(directory, "validate.json"))?;
    if let Err(later) = versioned::require_known(text.as_bytes()) {
        return Some(Details { summary: later.to_string(), is_partial: true, ..Details::default() });
    }
    let search: Search = parse_upgraded(text.as_bytes(), migration::hunts::upgrade_results).ok()?;
    let first = search.findings.first().map(|finding| finding.summary.clone());
    Some(Details {
        summary: search.summary.or(first).or(search.statistics).unwrap_or_default(),
        seconds: search.elapsed_s,
        backend: search.real["backend"].as_str().unwrap_or("sim").into(),
        violations: search.findings.clone(),
        checks: search.findings.into_iter().map(Check::from).collect(),
        only_failures: true,
        is_partial: search.survey,
    })
}

/// The contents of [`SUMMARY`].
#[derive(Deserialize)]
pub(crate) struct Summary {
    pub(crate) verdict: Verdict,
    pub(crate) headline: String,
    pub(crate) summary: String,
    hunt: Option<Search>,
    entries: Option<Vec<Entry>>,
}

fn merged(directory: &Path) -> Option<Details> {
    let Summary { summary, hunt, entries, .. } =
        parse_upgraded(read(directory, SUMMARY)?.as_bytes(), migration::hunts::upgrade_results).ok()?;
    let seconds = hunt.as_ref().and_then(|hunt| hunt.elapsed_s);
    let only_failures = hunt.is_some();
    let violations = hunt.map(|hunt| hunt.findings).unwrap_or_default();
    let findings = violations.clone().into_iter().map(Check::from);
    let entry = |Entry { name, verdict, summary, .. }| Check { name, verdict, summary };
    let checks = findings.chain(entries.into_iter().flatten().map(entry)).collect();
    Some(Details { summary, seconds, checks, violations, only_failures, ..Details::default() })
}

/// A line of `suite.jsonl`.
#[derive(Deserialize)]
struct Entry {
    name: String,
    verdict: Verdict,
    outcome: String,
    summary: String,
    seconds: f64,
}

/// The entries of a suite's journal.
pub(crate) fn suite_entries(journal: &str) -> Vec<ListedRun> {
    journal
        .lines()
        // A crash can cut off the last line.
        .filter_map(|line| parse_upgraded(line.as_bytes(), migration::hunts::upgrade_suite_entry).ok())
        .map(|Entry { name, verdict, outcome, summary, seconds }| ListedRun {
            name,
            verdict,
            outcome,
            summary,
            seconds,
            page: String::new(),
        })
        .collect()
}

fn suite(directory: &Path) -> Option<Details> {
    let entries = suite_entries(&read(directory, "suite.jsonl")?);
    let passed = entries.iter().filter(|entry| entry.verdict == Verdict::Valid).count();
    let check = |ListedRun { name, verdict, summary, .. }| Check { name, verdict, summary };
    Some(Details {
        summary: format!("{passed} of {} passed.", text::count(entries.len(), "scenario")),
        seconds: Some(total(entries.iter().map(|entry| entry.seconds))),
        checks: entries.into_iter().map(check).collect(),
        ..Details::default()
    })
}

/// The backend's name. Version 0.1 recorded only whether the processes were real.
fn backend(directory: &Path) -> String {
    match read(directory, "backend.txt") {
        Some(name) => name.trim().chars().take(32).collect(),
        None if RunDir::open(directory).is_ok_and(|run| run.is_simulated()) => "sim".into(),
        None => "real".into(),
    }
}

/// The time of the last complete event.
fn history_seconds(directory: &Path) -> Option<f64> {
    let mut file = File::open(regular(directory.join("history.jsonl"))?).ok()?;
    file.seek(SeekFrom::Start(file.metadata().ok()?.len().saturating_sub(TAIL_BYTES))).ok()?;
    let mut tail = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut tail).ok()?;
    tail.rsplit(|byte| *byte == b'\n').find_map(|line| Some(jsonl::event(line).ok()?.time.seconds()))
}
