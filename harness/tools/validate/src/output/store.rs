//! Writes `validate.json`, from which `duress serve` lists a validation.

use std::time::Duration;

use duress_checker_api::Class;
use duress_checker_api::Verdict;
use duress_engine::versioned::Versioned;
use duress_engine::{Failure, RunDir, files};
use duress_hunt::Anomaly;
use duress_hunt::Finding;
use serde::Serialize;

use super::ValidateOutput;
use crate::TrialRunner;
use crate::guarantees::TestResults;

#[derive(Serialize)]
struct Stored<Head> {
    #[serde(flatten)]
    head: Head,
    elapsed_s: f64,
    findings: Vec<Finding>,
}

impl<Head: Serialize> Stored<Head> {
    fn write(&self, directory: &RunDir) -> Result<(), Failure> {
        let json = serde_json::json!(Versioned::new(self));
        files::write(&directory.path().join("validate.json"), format!("{json:#}\n").as_bytes())
    }
}

#[derive(Serialize)]
struct Headline<'a> {
    verdict: Verdict,
    summary: &'a str,
    /// Whether this is a matrix or a boundary search, whose verdict is not one on the scenario.
    survey: bool,
}

impl ValidateOutput {
    /// Stores the validation of a scenario in the directory of its trials. The findings are those of an assessment: in a
    /// matrix or a boundary search, unsafe values are part of the answer.
    pub fn store(&self, trials: &TrialRunner) -> Result<(), Failure> {
        let properties = self.details.trials.iter().flatten().flat_map(|trial| &trial.guarantees);
        let findings = properties.filter_map(|property| property.finding.clone()).collect();
        let survey = self.details.cells.is_some() || self.details.tried.is_some();
        let head = Headline { verdict: self.verdict, summary: &self.summary, survey };
        let stored = Stored { head, elapsed_s: trials.started.elapsed().as_secs_f64(), findings };
        stored.write(&trials.directory)
    }

    /// Stores the test of a configuration file on real servers.
    pub fn store_tested(&self, results: &TestResults, directory: &RunDir, elapsed: Duration) -> Result<(), Failure> {
        let findings = results.checks.iter().filter_map(|result| {
            let report = &result.counterexample.as_ref()?.report;
            let anomaly = Anomaly { checker: result.check.id().into(), signature: String::new() };
            let mut finding = Finding::new(&anomaly, 0, report.class.unwrap_or(Class::Bug), report.summary.clone());
            finding.counterexample.clone_from(&report.explanation);
            Some(finding)
        });
        let stored = Stored { head: self, elapsed_s: elapsed.as_secs_f64(), findings: findings.collect() };
        stored.write(directory)
    }
}
