//! Combines static rules, hunts, model checking and service levels into one verdict on a configuration.

use std::time::Duration;

use duress_core::plugin::Rule;
use duress_engine::{Failure, model_check};
use duress_hunt::statistics;
use duress_scenario::Scenario;

use crate::service_levels::{Level, Measured};
use crate::trial::{Came, Trial, Trials};
use crate::{environment, service_levels};

/// The time budget for model checking a small cluster.
const PROOF: Duration = Duration::from_secs(4);

/// The verdict on a configuration, with its evidence.
pub struct Assessment {
    /// The verdict.
    pub came: Came,
    /// The verdict and its main reason, in one sentence.
    pub summary: String,
    /// The static rules that apply to the configuration.
    pub rules: Vec<Rule>,
    /// One hunt for each workload.
    pub trials: Vec<Trial>,
    /// The summary of model checking a small cluster, if the target supports that.
    pub model_check: Option<String>,
    /// The measured service levels.
    pub levels: Vec<Measured>,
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
    levels: &[Level],
    needs: &[f64],
    trials: &Trials,
    progress: &dyn Fn(Progress<'_>),
) -> Result<Assessment, Failure> {
    let mut rules = scenario.target.facts().rules.clone();
    rules.extend(environment::rules(scenario));
    progress(Progress::Rules(&rules));
    let mut tried = Vec::new();
    for scenario in workloads {
        progress(Progress::TrialStarted(scenario));
        let trial = trials.try_out(scenario, scenario.workload.kind(), true)?;
        progress(Progress::TrialFinished(&trial));
        tried.push(trial);
    }
    let proof = model_check::tiny(&trials.engine, scenario, PROOF);
    let levels = service_levels::measure(&trials.engine, scenario, levels, needs);
    let came = tried.iter().map(Trial::came).max().unwrap_or(Came::Unknown);
    // A missed service level takes precedence over an unmeasured one.
    let came = match levels.iter().map(|level| level.kept).min_by_key(|kept| (*kept != Some(false), kept.is_some())) {
        Some(Some(false)) => Came::Unsafe,
        Some(None) => came.max(Came::Unknown),
        _ => came,
    };
    let came = if proof.as_ref().is_some_and(|proof| proof.broken) { Came::Unsafe } else { came };
    // A static rule makes a configuration unsafe even if no run showed a violation.
    let by_rule = rules.iter().find(|rule| rule.breaks).map(|rule| rule.what);
    let came = if by_rule.is_some() { Came::Unsafe } else { came };
    let runs: u64 = tried.iter().map(|trial| trial.hunted.runs).sum();
    let words = match (came, tried.iter().flat_map(|trial| &trial.kept).next(), by_rule) {
        (Came::Safe, ..) => format!("SAFE, as far as {} runs can tell.", statistics::grouped(runs)),
        (Came::Unknown, ..) if tried.iter().any(|trial| trial.hunted.interrupted) => {
            format!("UNKNOWN: it was interrupted after {} runs.", statistics::grouped(runs))
        }
        (Came::Unknown, ..) => "UNKNOWN: no run says anything.".into(),
        (_, Some(found), _) => format!("{}: {}", came.word().to_uppercase(), found.summary()),
        (.., None) if proof.as_ref().is_some_and(|proof| proof.broken) => {
            format!("UNSAFE: {}", proof.as_ref().map(|proof| proof.words.as_str()).unwrap_or_default())
        }
        (.., None) => {
            let level = levels.iter().find(|level| level.kept == Some(false));
            format!(
                "UNSAFE: {}",
                level.map_or_else(String::new, |level| format!("{} is not kept: {}.", level.level, level.words))
            )
        }
        (.., rule) => format!("UNSAFE: {}.", rule.unwrap_or_default()),
    };
    Ok(Assessment { came, summary: words, rules, trials: tried, model_check: proof.map(|proof| proof.words), levels })
}
