//! The result of checking one history.

use std::fmt;
use std::path::PathBuf;

use duress_checker_api::{Results, Verdict};

/// The result of checking one history. `Display` prints each checker's verdict and reasons, for assertion messages.
#[derive(Debug)]
#[must_use = "a violation is reported in the verdict, not as an error"]
#[non_exhaustive]
pub struct CheckReport {
    /// The worst verdict of any checker.
    pub verdict: Verdict,
    /// The report of each checker.
    pub results: Results,
    /// The directory of the run, if it is stored.
    pub directory: Option<PathBuf>,
}

impl CheckReport {
    pub(crate) fn new(results: Results, directory: Option<PathBuf>) -> CheckReport {
        CheckReport { verdict: results.verdict, results, directory }
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for report in &self.results.reports {
            writeln!(f, "{}: {}. {}", report.checker, report.verdict, report.summary)?;
            report.explanation.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
        }
        if let Some(directory) = &self.directory {
            writeln!(f, "run directory: {}", directory.display())?;
        }
        f.write_str(&self.verdict.to_string().to_uppercase())
    }
}
