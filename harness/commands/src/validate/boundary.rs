//! `duress validate --minimize`: prints the value of a key at which safety changes.

use std::process::ExitCode;

use duress_engine::Failure;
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
    let Boundary { key, tried, counterexample, scenario, .. } = &boundary;
    let counterexample = counterexample.map(|index| &tried[index]);
    if let Some((value, trial)) = counterexample.filter(|_| !args.scenario_args.json) {
        println!("\n{key}={value}:\n{}", trial_text(trial));
    }
    finish(args, scenario, trials, (&boundary).into(), boundary.page(engine()), &[])
}
