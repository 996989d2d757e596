//! The result of a suite, and its summary and HTML report.

use std::path::Path;

use duress_artifacts::html;
use duress_checker_api::{Class, Verdict};
use duress_engine::{Engine, RunDir};
use duress_report::ci::CiRun;
use duress_report::html::{HtmlReport, ListedRun};

use crate::entry::EntryResult;
use crate::file::Suite;

/// The result of a suite.
pub struct SuiteResult {
    /// The suite, reduced to the selected entries.
    pub suite: Suite,
    /// The result of each selected entry, in the suite's order.
    pub entries: Vec<EntryResult>,
    /// The worst verdict of any entry.
    pub verdict: Verdict,
    /// The most severe class among the entries with that verdict.
    pub class: Option<Class>,
    /// Whether a signal stopped the suite.
    pub interrupted: bool,
    /// The directory of the journal and the HTML report.
    pub directory: RunDir,
}

impl SuiteResult {
    /// One line that counts the entries by verdict.
    pub fn summary(&self) -> String {
        summarize(&self.entries)
    }

    /// A CI report for each entry.
    pub fn ci_reports(&self) -> Vec<CiRun> {
        self.suite.entries.iter().zip(&self.entries).map(|(entry, done)| done.ci_report(entry)).collect()
    }
}

/// One line that counts entries by verdict.
pub fn summarize(all: &[EntryResult]) -> String {
    let count = |verdict| all.iter().filter(|done| done.verdict == verdict).count();
    let [ok, bad, unknown] = [Verdict::Valid, Verdict::Invalid, Verdict::Unknown].map(count);
    let tries: u64 = all.iter().map(|done| u64::from(done.tries.saturating_sub(1))).sum();
    let retried = if tries > 0 { format!("; retries: {tries}") } else { String::new() };
    format!("{ok} of {} passed, {bad} failed, {unknown} unknown{retried}", all.len())
}

pub(crate) fn write_html(
    engine: &Engine,
    suite: &Suite,
    done: &[EntryResult],
    verdict: Verdict,
    directory: &RunDir,
    out: &Path,
) {
    let out = out.canonicalize().unwrap_or_default();
    let link = |done: &EntryResult| {
        let inside = done.report.as_ref()?.strip_prefix(&out).ok()?.to_str()?;
        Some(format!("../../{inside}"))
    };
    let listed = |done: &EntryResult| ListedRun {
        name: done.name.clone(),
        verdict: done.verdict,
        outcome: done.outcome.clone(),
        summary: done.summary.clone(),
        seconds: done.seconds,
        page: link(done).unwrap_or_default(),
    };
    let mut listed: Vec<ListedRun> = done.iter().map(listed).collect();
    listed.sort_by_key(|one| std::cmp::Reverse(one.verdict));
    html::store(
        engine,
        &HtmlReport {
            name: &suite.name,
            verdict: summarize(done),
            outcome: Some(verdict),
            listed,
            ..HtmlReport::default()
        },
        directory,
    );
}
