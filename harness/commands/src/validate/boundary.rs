//! `duress validate --minimize`: prints the value of a key at which safety changes.

use std::process::ExitCode;

use duress_artifacts::html::html_finding;
use duress_engine::{Failure, scenario};
use duress_report::html::Page;
use duress_validate::boundary::{Boundary, search};
use duress_validate::{Came, Trials};

use super::ValidateArgs;
use super::output::{finish, trial_json, trial_text};
use crate::frontend::engine;
use crate::json;

/// Every value is tried with the same seed.
pub(super) fn boundary(
    args: &ValidateArgs,
    seed: Option<u64>,
    asked: &str,
    trials: &Trials,
) -> Result<ExitCode, Failure> {
    let show = |key: &str, value: &str, came: Came| {
        if !args.asked.json {
            println!("{key}={value:<10} {}", came.word());
        }
    };
    let Boundary { key, came, summary: words, safe, broken, tried, counterexample, scenario } =
        search(asked, &|set| args.variant(seed, set), trials, &show)?;
    let steps: Vec<_> = tried
        .iter()
        .map(|(value, trial)| json::BoundaryRow { value: value.to_string(), trial: trial_json(trial) })
        .collect();
    let result = json::ValidateDetails {
        key: Some(key.to_string()),
        safe: Some(safe.as_ref().map(ToString::to_string)),
        broken: Some(broken.as_ref().map(ToString::to_string)),
        tried: Some(steps),
        ..Default::default()
    };
    let counterexample = counterexample.map(|index| &tried[index]);
    if let Some((value, trial)) = counterexample.filter(|_| !args.asked.json) {
        println!("\n{key}={value}:\n{}", trial_text(trial));
    }
    let findings = counterexample
        .into_iter()
        .flat_map(|(_, trial)| trial.kept.iter().map(|one| html_finding(engine(), one, trial.hunted.runs)));
    let page = Page {
        name: &scenario.name,
        verdict: words.clone(),
        outcome: Some(came.verdict()),
        subject: scenario::describe(&scenario),
        findings: findings.collect(),
        facts: tried.iter().map(|(value, trial)| (value.clone(), trial.came().word().to_owned())).collect(),
        scenario: scenario.to_yaml(),
        ..Page::default()
    };
    finish(args, &scenario, &trials.directory, came, &words, page, &[], result)
}
