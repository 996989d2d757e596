//! Converts scenario arguments to a scenario, and back to a command line.

use std::path::Path;

use duress_engine::{Failure, program, real};
use duress_report::text::{shell_path, shell_word};
use duress_scenario::{Options, Scenario};

use crate::args::{RunArgs, ScenarioArgs};
use crate::frontend::engine;
use crate::{console, default_target};

/// The scenario that the arguments describe, with a seed. `time` is the value of `--duration`.
pub(crate) fn scenario(args: &ScenarioArgs, time: Option<&str>) -> Result<Scenario, Failure> {
    let mut scenario = unseeded_scenario(args, time)?;
    scenario.seed.get_or_insert_with(duress_engine::scenario::fresh_seed);
    Ok(scenario)
}

/// Like [`scenario`], but draws no seed if the arguments and the file have none.
pub(crate) fn unseeded_scenario(args: &ScenarioArgs, time: Option<&str>) -> Result<Scenario, Failure> {
    default_target::check(args)?;
    resolve(args.scenario.as_deref(), &args.options(time)).inspect(console::hide_secrets_of)
}

/// The scenario in a file, which may also be a Compose project.
fn resolve(file: Option<&Path>, options: &Options) -> Result<Scenario, Failure> {
    if let Some(file) = file
        && let Some(scenario) = real::scenario_for_compose_file(engine(), file, &Default::default(), options)?
    {
        return Ok(scenario);
    }
    duress_engine::scenario::resolve(engine(), file, options)
}

/// The command that repeats a run. On real processes the seed fixes the operations and the schedule, not the outcome.
pub(crate) fn rerun_command(scenario: &Scenario, args: &RunArgs) -> String {
    let run = args;
    let RunArgs { scenario_args: args, time, .. } = args;
    let mut arguments = vec![format!("{} run", program::name())];
    arguments.extend(args.scenario.as_ref().map(|file| shell_path(file)));
    let faults = args.faults.as_ref().map(|kinds| kinds.join(","));
    let checkers = args.checkers.as_ref().map(|names| names.join(","));
    let backend = Some(run.backend.clone()).filter(|backend| *backend != engine().default_backend());
    for (flag, value) in [
        ("--target", &args.target),
        ("--bug", &args.bug),
        ("--workload", &args.workload),
        ("--faults", &faults),
        ("--checkers", &checkers),
        ("--duration", time),
        ("--nodes", &args.nodes),
        ("--concurrency", &args.concurrency),
        ("--rate", &args.rate),
        ("--backend", &backend),
    ] {
        arguments.extend(value.as_ref().map(|value| format!("{flag} {}", shell_word(value))));
    }
    arguments.extend(args.set.iter().map(|assignment| format!("--set {}", shell_word(assignment))));
    arguments.extend(run.pcap.then(|| "--pcap".to_string()));
    arguments.push(format!("--seed {}", scenario.seed.unwrap_or_default()));
    arguments.extend(run.project.words());
    scenario.mask().command(&arguments.join(" "))
}
