//! `duress validate --minimize`: prints the value of a key at which safety changes.

use std::process::ExitCode;

use duress_artifacts::html::html_finding;
use duress_engine::{Failure, scenario};
use duress_report::html::HtmlReport;
use duress_validate::boundary::{Boundary, search};
use duress_validate::{SafetyVerdict, TrialRunner};

use super::ValidateArgs;
use super::output::{finish, trial_text};
use crate::frontend::engine;

/// Every value is tried with the same seed.
pub(super) fn boundary(
    args: &ValidateArgs,
    seed: Option<u64>,
    spec: &str,
    trials: &TrialRunner,
) -> Result<ExitCode, Failure> {
    let show = |key: &str, value: &str, safety: SafetyVerdict| {
        if !args.scenario_args.json {
            println!("{key}={value:<10} {}", safety.label());
        }
    };
    let boundary = search(spec, &|set| args.variant(seed, set), trials, &show)?;
    let Boundary { key, safety, summary, tried, counterexample, scenario, .. } = &boundary;
    let counterexample = counterexample.map(|index| &tried[index]);
    if let Some((value, trial)) = counterexample.filter(|_| !args.scenario_args.json) {
        println!("\n{key}={value}:\n{}", trial_text(trial));
    }
    let findings = counterexample.into_iter().flat_map(|(_, trial)| {
        trial.findings.iter().map(|finding| html_finding(engine(), finding, trial.hunt_result.runs))
    });
    let page = HtmlReport {
        name: &scenario.name,
        verdict: summary.clone(),
        outcome: Some(safety.verdict()),
        subject: scenario::describe(scenario),
        findings: findings.collect(),
        facts: tried.iter().map(|(value, trial)| (value.clone(), trial.safety().label().to_owned())).collect(),
        scenario: scenario.to_yaml(),
        ..HtmlReport::default()
    };
    finish(args, scenario, trials, (&boundary).into(), page, &[])
}
