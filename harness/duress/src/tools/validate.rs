//! Validates a configuration in the simulator.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use duress_artifacts::html;
use duress_checker_api::Verdict;
use duress_core::plugin::Rule;
use duress_engine::assemble;
use duress_hunt::Finding;
use duress_validate::TrialRunner;
use duress_validate::assessment::{Assessment, assess};
use duress_validate::output::ValidateOutput;
use duress_validate::report::rule_label;
use duress_validate::service_levels::{LevelMeasurement, ServiceLevelObjective};

use super::error::ToolError;
use super::reports::Reports;
use crate::ScenarioBuilder;

/// The limits, objectives and outputs of a validation.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ValidateOptions {
    /// The directory under which the results, the repro files and the HTML report are stored.
    pub out: PathBuf,
    /// The time limit of the hunt, unless there are `seeds`, and of shrinking each finding. Default: 10 s.
    pub time: Duration,
    /// A number of runs for the hunt, so that its verdict does not depend on the speed of the machine.
    pub seeds: Option<u64>,
    /// The number of threads. Default: one per core.
    pub jobs: Option<usize>,
    /// The service levels that the target must meet under the scenario's faults.
    pub objectives: Vec<ServiceLevelObjective>,
}

impl ValidateOptions {
    /// The default options.
    pub fn new(out: impl Into<PathBuf>) -> ValidateOptions {
        ValidateOptions {
            out: out.into(),
            time: Duration::from_secs(10),
            seeds: None,
            jobs: None,
            objectives: Vec::new(),
        }
    }
}

/// The result of a validation. `Display` prints the evidence and the verdict, for assertion messages.
#[must_use = "an unsafe configuration is reported in the verdict, not as an error"]
#[non_exhaustive]
pub struct ValidateReport {
    /// Invalid if a rule, the hunt, the model check or an objective shows that the configuration is unsafe.
    pub verdict: Verdict,
    /// The verdict and its main reason, in one sentence.
    pub summary: String,
    /// The static rules that apply to the configuration.
    pub rules: Vec<Rule>,
    /// One finding of the hunt per violated property.
    pub findings: Vec<Finding>,
    /// The result of model checking a small cluster. `None` if the target does not support that, or it took too long.
    pub model_check: Option<String>,
    /// The measurement of each of [`ValidateOptions::objectives`].
    pub objectives: Vec<LevelMeasurement>,
    /// The directory of the validation.
    pub directory: PathBuf,
    /// The reports, with a test case for each finding.
    pub reports: Reports,
}

impl fmt::Display for ValidateReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rules.iter().try_for_each(|rule| writeln!(f, "{}: {}", rule_label(rule), rule.what))?;
        self.findings.iter().flat_map(|finding| &finding.counterexample).try_for_each(|line| writeln!(f, "{line}"))?;
        self.objectives.iter().try_for_each(|objective| writeln!(f, "{}: {}", objective.level, objective.summary))?;
        f.write_str(&self.summary)
    }
}

impl fmt::Debug for ValidateReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Applies the target's static rules, hunts the scenario's workload, model-checks a small cluster and measures the
/// objectives.
///
/// # Errors
/// If the scenario or an option is invalid, the target cannot be simulated, or the results cannot be stored.
pub fn validate(scenario: &ScenarioBuilder, options: &ValidateOptions) -> Result<ValidateReport, ToolError> {
    let engine = &scenario.engine;
    let scenario = scenario.build()?;
    assemble::require_simulatable(engine, &scenario)?;
    let runner = TrialRunner::simulated(engine, &scenario, &options.out, options.time)?;
    let runner = TrialRunner { seeds: options.seeds, jobs: options.jobs, ..runner };
    let assessment = assess(&scenario, std::slice::from_ref(&scenario), &options.objectives, &[], &runner, &|_| {})?;
    let mut output = ValidateOutput::from(&assessment);
    output.store(&runner)?;
    html::store(engine, &assessment.page(&scenario, &runner), &runner.directory);
    output.report = Some(runner.directory.report().display().to_string());
    let reports =
        Reports::stored(&runner.directory, vec![output.ci_report(&scenario, None, &runner, &assessment.trials)])?;
    let Assessment { safety, summary, rules, trials, model_check, levels: objectives } = assessment;
    let findings = trials.into_iter().flat_map(|trial| trial.findings).collect();
    let directory = runner.directory.path().into();
    Ok(ValidateReport {
        verdict: safety.verdict(),
        summary,
        rules,
        findings,
        model_check,
        objectives,
        directory,
        reports,
    })
}
