//! Runs a suite file.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_checker_api::Verdict;
use duress_engine::{Engine, Failure};
use duress_suite::EntryResult;

use super::error::ToolError;
use super::reports::Reports;

/// The limits and outputs of a suite.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SuiteOptions {
    /// The directory under which the runs, hunts and HTML reports are stored.
    pub out: PathBuf,
    /// The number of entries that run at a time. Default: half the cores.
    pub jobs: Option<u16>,
    /// The time limit of the whole suite. An entry that has no verdict by then is unknown.
    pub time: Option<Duration>,
}

impl SuiteOptions {
    /// The default options.
    pub fn new(out: impl Into<PathBuf>) -> SuiteOptions {
        SuiteOptions { out: out.into(), jobs: None, time: None }
    }
}

/// The result of a suite. `Display` prints a line for each entry, for assertion messages.
#[derive(Debug)]
#[must_use = "an unmet expectation is reported in the verdict, not as an error"]
#[non_exhaustive]
pub struct SuiteReport {
    /// Valid if every entry met its expectation.
    pub verdict: Verdict,
    /// The results, in the order of the file.
    pub entries: Vec<EntryResult>,
    /// The directory of the suite's own HTML report and journal.
    pub directory: PathBuf,
    /// The reports, with a test case for each entry.
    pub reports: Reports,
}

impl fmt::Display for SuiteReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entries.iter().try_for_each(|entry| writeln!(f, "{}", entry.line()))?;
        f.write_str(&duress_suite::summarize(&self.entries))
    }
}

/// Runs a file of `duress suite`. Each entry needs `backend: sim` or `hunt`, and gets a random seed unless it has one.
///
/// # Errors
/// If the file or one of its scenarios is invalid, an entry needs processes, or the results cannot be stored.
pub fn suite(
    plugins: impl Into<Engine>,
    file: impl AsRef<Path>,
    options: &SuiteOptions,
) -> Result<SuiteReport, ToolError> {
    run(&plugins.into(), file.as_ref(), options.clone())
}

fn run(engine: &Engine, file: &Path, SuiteOptions { out, jobs, time }: SuiteOptions) -> Result<SuiteReport, ToolError> {
    let suite = duress_suite::read(file)?;
    if suite.starts_processes(engine)? {
        return Err(Failure::Usage("a test executable cannot start processes; use your binary's `suite`".into()).into());
    }
    if jobs == Some(0) {
        return Err(Failure::Usage("`jobs` must be at least 1".into()).into());
    }
    let options = duress_suite::Options { out, jobs, time, html_report: true, ..Default::default() };
    let result = duress_suite::run(engine, suite, &options, &|_| {})?;
    let reports = Reports::stored(&result.directory, result.ci_reports())?;
    let directory = result.directory.path().into();
    Ok(SuiteReport { verdict: result.verdict, entries: result.entries, directory, reports })
}
