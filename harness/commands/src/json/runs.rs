//! Outputs of commands that run or plan scenarios.

use duress_checker_api::AnomalyRecord;
use duress_checker_api::evidence::Violation;
use duress_checker_api::{Results, Unmet, Verdict};
use duress_suite::EntryResult;
use duress_suite::bisect::TestedCommit;
use duress_suite::conformance::Mismatch;
use serde::Serialize;

use super::simulation::SimulationRow;

/// The output of `run`, and of `check` on a run directory.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RunOutput {
    /// The run directory.
    pub(crate) run: String,
    pub(crate) results: Results,
    /// One violation for each invalid report.
    pub(crate) violations: Vec<Violation>,
    /// The obligations that the run did not meet.
    pub(crate) unmet: Vec<Unmet>,
    /// The reason why a valid verdict is weak evidence.
    pub(crate) caveat: Option<String>,
    /// The counterexample, step by step.
    pub(crate) counterexample: Vec<String>,
    /// For processes, up to 14 lines: the broken promise, and the events that explain the violation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(default))]
    pub(crate) excerpt: Vec<String>,
    /// The command that repeats the run.
    pub(crate) rerun: String,
    /// The HTML report.
    pub(crate) report: Option<String>,
    pub(crate) anomalies: Vec<AnomalyRecord>,
    /// Present for simulated programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) simulation: Option<SimulationRow>,
}

/// The output of `schedule`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ScheduleOutput {
    pub(crate) scenario: String,
    pub(crate) seed: u64,
    pub(crate) duration_ms: f64,
    pub(crate) recovery_ms: f64,
    /// The number of nodes that are healed before the others.
    pub(crate) healed_first: Option<u16>,
    pub(crate) faults: Vec<ScheduleRow>,
}

/// One scheduled fault.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ScheduleRow {
    /// The fault's number.
    pub(crate) fault: u64,
    /// The trigger.
    pub(crate) when: Option<String>,
    /// The start time, without a trigger.
    pub(crate) at_ms: Option<f64>,
    /// The delay after the trigger.
    pub(crate) after_ms: Option<f64>,
    pub(crate) earliest_ms: Option<f64>,
    pub(crate) duration_ms: f64,
    pub(crate) kind: String,
    /// A description.
    pub(crate) what: String,
}

/// The output of `conform`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ConformOutput {
    /// The number of failed scripts.
    pub(crate) failed: usize,
    pub(crate) scripts: Vec<ScriptRow>,
}

/// The result of one conformance script.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ScriptRow {
    pub(crate) script: String,
    pub(crate) as_expected: bool,
    /// The expectations that failed.
    pub(crate) wrong: Vec<String>,
    /// The kind and backend of each entry of `wrong`.
    pub(crate) mismatches: Vec<Mismatch>,
    pub(crate) backends: Vec<String>,
    /// The run directories.
    pub(crate) runs: Vec<String>,
}

/// The output of `suite`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SuiteOutput {
    pub(crate) suite: String,
    /// The suite's directory.
    pub(crate) run: String,
    pub(crate) verdict: Verdict,
    pub(crate) outcome: String,
    pub(crate) entries: Vec<EntryResult>,
}

/// The output of `suite --bisect`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct BisectOutput {
    pub(crate) suite: String,
    pub(crate) good: String,
    pub(crate) bad: String,
    /// Null if skipped commits leave it undetermined.
    pub(crate) first_bad: Option<CommitRow>,
    pub(crate) tried: Vec<TestedCommit>,
}

/// A git commit.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CommitRow {
    pub(crate) commit: String,
    pub(crate) subject: String,
    pub(crate) date: String,
}
