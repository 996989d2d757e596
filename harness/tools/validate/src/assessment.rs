//! Combines static rules, hunts, model checking and service levels into one verdict on a configuration.

use std::time::Duration;

use duress_checker_api::{Tally, Verdict, combine, text};
use duress_core::plugin::Rule;
use duress_engine::{Failure, model_check};
use duress_hunt::{Totals, statistics};
use duress_scenario::Scenario;

use crate::service_levels::{LevelMeasurement, ServiceLevelObjective};
use crate::trial::{SafetyVerdict, Trial, TrialRunner};
use crate::{environment, service_levels};

/// The time budget for model checking a small cluster.
const MODEL_CHECK_BUDGET: Duration = Duration::from_secs(4);

/// The verdict on a configuration, with its evidence.
pub struct Assessment {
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
            model_check::check_small_cluster(&trials.engine, scenario, MODEL_CHECK_BUDGET, trials.jobs),
            service_levels::measure(&trials.engine, trials.jobs, scenario, levels, needs)?,
        )
    };
    let refutations = [
        model_result.as_ref().filter(|result| result.violated).map(|result| result.description.clone()),
        levels
            .iter()
            .find(|one| one.met == Some(false))
            .map(|one| format!("{} is not met: {}.", one.level, one.summary)),
        // A static rule makes a configuration unsafe even if no run showed a violation.
        rules.iter().find(|rule| rule.breaks).map(|rule| format!("{}.", rule.what)),
    ];
    let refutation = refutations.into_iter().flatten().next();
    let unmeasured = levels.iter().find(|level| level.met.is_none());
    let others = refutation.iter().map(|_| Verdict::Invalid).chain(unmeasured.map(|_| Verdict::Unknown));
    let claims = completed.iter().flat_map(|trial| trial.claims.iter().copied());
    let safety = match combine(claims.chain(others.map(|verdict| Tally::of(verdict, None)))).verdict {
        Verdict::Valid => SafetyVerdict::Safe,
        Verdict::Unknown => SafetyVerdict::Unknown,
        Verdict::Invalid
            if refutation.is_none() && completed.iter().all(|one| one.safety() != SafetyVerdict::Unsafe) =>
        {
            SafetyVerdict::Unavailable
        }
        Verdict::Invalid => SafetyVerdict::Unsafe,
    };
    let unmeasured = unmeasured.map(|level| format!("{} could not be measured: {}.", level.level, level.summary));
    let reason = trial_reason(safety, &completed, trials.real.is_some()).or(refutation).or(unmeasured);
    Ok(Assessment {
        safety,
        summary: format!("{}: {}", safety.label().to_uppercase(), reason.unwrap_or_default()),
        rules,
        trials: completed,
        model_check: model_result.map(|model_result| model_result.description),
        levels,
    })
}

/// The reason for a verdict, if the trials give it.
fn trial_reason(safety: SafetyVerdict, trials: &[Trial], is_real: bool) -> Option<String> {
    let sum = |count: fn(&Totals) -> u64| trials.iter().map(|trial| count(&trial.totals)).sum::<u64>();
    let runs = sum(|hunt| hunt.runs);
    let failed = sum(|hunt| hunt.failed);
    let unknown = sum(|hunt| hunt.unknown);
    let real_runs = text::count(runs as usize, "run");
    let noun = text::pluralize(runs as usize, "run", "runs");
    let runs = statistics::grouped(runs);
    match safety {
        SafetyVerdict::Safe if is_real => Some(format!("no violation in {real_runs}.")),
        SafetyVerdict::Safe => Some(format!("no violation in {runs} simulated {noun}.")),
        SafetyVerdict::Unknown if is_real => (unknown > 0).then(|| format!("{unknown} of {real_runs} had no verdict.")),
        SafetyVerdict::Unknown if trials.iter().any(|trial| trial.is_interrupted) => {
            Some(format!("interrupted after {runs} {noun}."))
        }
        SafetyVerdict::Unknown => trials.iter().find_map(|trial| trial.doubt.clone()),
        _ if is_real => (failed > 0).then(|| format!("{failed} of {real_runs} had a violation.")),
        _ => trials.iter().flat_map(|trial| &trial.findings).next().map(|finding| finding.summary.clone()),
    }
}
