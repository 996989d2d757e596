//! Combines static rules, hunts, model checking and service levels into one verdict on a configuration.

use std::time::Duration;

use duress_checker_api::text;
use duress_core::plugin::Rule;
use duress_engine::{Failure, model_check};
use duress_hunt::statistics;
use duress_scenario::Scenario;

use crate::service_levels::{LevelMeasurement, ServiceLevelObjective};
use crate::trial::{SafetyVerdict, Trial, TrialRunner};
use crate::{environment, service_levels};

/// The time budget for model checking a small cluster.
const MODEL_CHECK_BUDGET: Duration = Duration::from_secs(4);

/// The verdict on a configuration, with its evidence.
pub struct Assessment {
    /// The verdict.
    pub safety: SafetyVerdict,
    /// The verdict and its main reason, in one sentence.
    pub summary: String,
    /// The static rules that apply to the configuration.
    pub rules: Vec<Rule>,
    /// One hunt for each workload.
    pub trials: Vec<Trial>,
    /// The summary of model checking a small cluster, if the target supports that.
    pub model_check: Option<String>,
    /// The measured service levels.
    pub levels: Vec<LevelMeasurement>,
}

/// A progress event of [`assess`].
pub enum Progress<'a> {
    /// The static rules were evaluated.
    Rules(&'a [Rule]),
    /// A hunt is starting.
    TrialStarted(&'a Scenario),
    /// The hunt has finished.
    TrialFinished(&'a Trial),
}

/// Assesses `scenario`. `workloads` are the variants of it to hunt, and `needs` are the availabilities of the services
/// that the target depends on.
pub fn assess(
    scenario: &Scenario,
    workloads: &[Scenario],
    levels: &[ServiceLevelObjective],
    needs: &[f64],
    trials: &TrialRunner,
    progress: &dyn Fn(Progress<'_>),
) -> Result<Assessment, Failure> {
    let mut rules = scenario.target.facts().rules.clone();
    rules.extend(environment::rules(scenario));
    progress(Progress::Rules(&rules));
    let mut completed = Vec::new();
    for scenario in workloads {
        progress(Progress::TrialStarted(scenario));
        let trial = trials.run(scenario, scenario.workload.kind(), true)?;
        if let Some(real) = trials.real.as_ref().filter(|_| trial.real_runs.iter().all(|run| run.results.is_err())) {
            return Err(real.failure(&trial.real_runs));
        }
        progress(Progress::TrialFinished(&trial));
        completed.push(trial);
    }
    let (model_result, levels) = if trials.real.is_some() {
        let runs = completed.iter().take(1).flat_map(|trial| &trial.real_runs);
        let samples: Vec<_> = runs.map(|run| run.levels.clone()).collect();
        (None, levels.iter().map(|level| level.evaluate(&samples, needs)).collect())
    } else {
        (
            model_check::check_small_cluster(&trials.engine, scenario, MODEL_CHECK_BUDGET),
            service_levels::measure(&trials.engine, scenario, levels, needs),
        )
    };
    let safety = completed.iter().map(Trial::safety).max().unwrap_or(SafetyVerdict::Unknown);
    // A missed service level takes precedence over an unmeasured one.
    let safety = match levels.iter().map(|level| level.met).min_by_key(|met| (*met != Some(false), met.is_some())) {
        Some(Some(false)) => SafetyVerdict::Unsafe,
        Some(None) => safety.max(SafetyVerdict::Unknown),
        _ => safety,
    };
    let safety = if model_result.as_ref().is_some_and(|model_result| model_result.violated) {
        SafetyVerdict::Unsafe
    } else {
        safety
    };
    // A static rule makes a configuration unsafe even if no run showed a violation.
    let by_rule = rules.iter().find(|rule| rule.breaks).map(|rule| rule.what);
    let safety = if by_rule.is_some() { SafetyVerdict::Unsafe } else { safety };
    let runs: u64 = completed.iter().map(|trial| trial.hunt_result.runs).sum();
    let whole_runs = text::count(runs as usize, "run");
    let real = completed.iter().filter(|_| trials.real.is_some()).map(|trial| &trial.hunt_result);
    let (failed, unknown) = real.fold((0, 0), |(failed, unknown), one| (failed + one.failed, unknown + one.unknown));
    let summary = match (safety, completed.iter().flat_map(|trial| &trial.findings).next(), by_rule) {
        _ if failed > 0 => format!("UNSAFE: {failed} of {whole_runs} had a violation."),
        (SafetyVerdict::Unknown, ..) if unknown > 0 => format!("UNKNOWN: {unknown} of {whole_runs} had no verdict."),
        (SafetyVerdict::Safe, ..) if trials.real.is_some() => format!("SAFE: no violation in {whole_runs}."),
        (SafetyVerdict::Safe, ..) => format!("SAFE: no violation in {} simulated runs.", statistics::grouped(runs)),
        (SafetyVerdict::Unknown, ..) if completed.iter().any(|trial| trial.hunt_result.interrupted) => {
            format!("UNKNOWN: interrupted after {} runs.", statistics::grouped(runs))
        }
        (SafetyVerdict::Unknown, ..) => {
            "UNKNOWN: a workload had no conclusive run, or an objective could not be measured.".into()
        }
        (_, Some(found), _) => format!("{}: {}", safety.label().to_uppercase(), found.summary()),
        (.., None) if model_result.as_ref().is_some_and(|model_result| model_result.violated) => {
            format!(
                "UNSAFE: {}",
                model_result.as_ref().map(|model_result| model_result.description.as_str()).unwrap_or_default()
            )
        }
        (.., None) => {
            let level = levels.iter().find(|level| level.met == Some(false));
            format!(
                "UNSAFE: {}",
                level.map_or_else(String::new, |level| format!("{} is not met: {}.", level.level, level.summary))
            )
        }
        (.., rule) => format!("UNSAFE: {}.", rule.unwrap_or_default()),
    };
    Ok(Assessment {
        safety,
        summary,
        rules,
        trials: completed,
        model_check: model_result.map(|model_result| model_result.description),
        levels,
    })
}
