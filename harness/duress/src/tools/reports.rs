//! The reports that the command line writes, as values.

use std::fmt;
use std::path::Path;

use duress_artifacts::{html, hunt};
use duress_engine::hunt::{Hunt, HuntOptions, HuntReport, HuntRequest};
use duress_engine::{Engine, Failure, RunDir, check};
use duress_report::ci::{self, CiRun};

use super::error::ToolError;
use crate::ScenarioBuilder;

/// The reports of a run, a hunt, a validation or a suite.
#[derive(Clone)]
pub struct Reports {
    html: String,
    ci: Vec<CiRun>,
}

impl Reports {
    /// Takes the HTML report from `directory`.
    pub(super) fn stored(directory: &RunDir, ci: Vec<CiRun>) -> Result<Reports, ToolError> {
        let html = std::fs::read_to_string(directory.report()).map_err(|e| ToolError::Read(directory.report(), e))?;
        Ok(Reports { html, ci })
    }

    /// A page that needs no other files.
    pub fn html(&self) -> &str {
        &self.html
    }

    /// JUnit XML, with a test case for each checker, finding or suite entry.
    pub fn junit(&self) -> String {
        duress_artifacts::ci::junit(&self.ci)
    }

    /// SARIF, with which code hosts annotate the scenario.
    pub fn sarif(&self) -> String {
        format!("{:#}\n", ci::sarif(&self.ci, env!("CARGO_PKG_VERSION")))
    }

    /// A summary, for example for a pull request.
    pub fn markdown(&self) -> String {
        ci::markdown(&self.ci)
    }
}

impl fmt::Debug for Reports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reports").finish_non_exhaustive()
    }
}

/// Like [`hunt`](crate::hunt), and also stores `report.html` in the hunt's directory.
///
/// # Errors
/// As for [`hunt`](crate::hunt), or if `options` has no `out`.
pub fn hunt_with_reports(
    scenario: &ScenarioBuilder,
    options: &HuntOptions,
) -> Result<(HuntReport, Reports), ToolError> {
    if options.out.is_none() {
        return Err(Failure::Usage("the reports of a hunt refer to its repro files; set `out`".into()).into());
    }
    let request = HuntRequest::simulated(options.clone());
    let finished = Hunt::new(&scenario.engine, &scenario.build()?, &request, &|_| {})?.run()?;
    hunt::store_pages(&scenario.engine, &finished);
    let directory = finished.directory.as_ref().expect("a hunt with `out` has a directory");
    let reports = Reports::stored(directory, vec![hunt::ci_report(&finished)])?;
    Ok((finished.report(), reports))
}

/// Renders the stored results of a run, such as one from [`run`](crate::run). Nothing is checked again or written.
///
/// # Errors
/// If `path` is not a finished run, or its scenario needs a plugin that is not in `plugins`.
pub fn run_reports(plugins: impl Into<Engine>, path: impl AsRef<Path>) -> Result<Reports, ToolError> {
    let path = path.as_ref();
    let directory =
        check::find_run(path)?.ok_or_else(|| Failure::Usage(format!("{} is not a run directory", path.display())))?;
    let (html, ci) = html::recorded_run(&plugins.into(), &directory)?;
    Ok(Reports { html, ci: vec![ci] })
}
