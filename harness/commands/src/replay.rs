//! `duress replay`: repeats a finding, exactly in the simulator or approximately on a real cluster.

mod branches;
mod fix;
mod gdb;
mod programs;
mod simulated;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_engine::replay::cluster::ClusterReplay;
use duress_engine::replay::{ReplayPlan, ReplayPlanner};
use duress_engine::scenario::describe;
use duress_engine::{Failure, RunDir, exit, program};
use duress_hunt::Anomaly;

use self::fix::{Conclusion, FollowUp};
use crate::frontend::engine;
use crate::json;
use crate::{backends, console};

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Replay a hunt's finding exactly, with every message
  duress replay duress-runs/quorum-r1w1-hunt/latest --trace
  # Find the step after which the violation was certain
  duress replay duress-runs/quorum-r1w1-hunt/latest --branch
  # Try to reproduce a violation on real processes
  duress replay linearizable.repro.yaml --backend local --runs 5
  # After editing a program, check whether the bug is gone
  duress replay set.repro.yaml --allow-programs --check-fix
  # Stop simulated programs at a time of the history, and dump a node for gdb
  duress replay set.repro.yaml --allow-programs --until 8.5s --core n2
  # Attach gdb to that node instead, and continue from there
  duress replay set.repro.yaml --allow-programs --until 8.5s --gdb n2";

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// A *.repro.yaml file, the directory of the hunt that found it, a bundle, or a simulated run of programs
    pub(crate) file: PathBuf,
    /// Show the full event log, with a message sequence chart or the programs' logs
    #[arg(long)]
    pub(crate) trace: bool,
    /// Plot the share of N random futures that still fail from each moment, and name the step after which all do
    /// [default: 40 for state machines, 10 for programs]
    #[arg(long, value_name = "N", num_args = 0..=1, require_equals = true)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) branch: Option<Option<u32>>,
    /// Use sim for an exact replay, or a backend such as local to inject the faults on a real cluster [default: sim, or
    /// the default backend for a finding on real processes]
    #[arg(long, value_name = "NAME", value_parser = backends::any())]
    pub(crate) backend: Option<String>,
    /// Allow the scenario of a repro or a bundle to run arbitrary programs
    #[arg(long)]
    pub(crate) allow_programs: bool,
    /// Number of repetitions
    #[arg(long = "runs", value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) times: u32,
    /// Multiply the times of a repro's faults by this factor on a real cluster, where a minimized schedule
    /// is too tight [default: 3]
    #[arg(long, value_name = "FACTOR", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) stretch: Option<u32>,
    /// If the run differs and misses the violation, try nearby runs with the same faults for this long; 0s turns that
    /// off [default: 5s for state machines; for programs 0s, or 30s if another build of Duress simulated them]
    #[arg(long, value_name = "DURATION")]
    pub(crate) search: Option<String>,
    /// Answer whether the current code still has the repro's bug. The exit code is 0 if it is fixed, 1 if it is still
    /// broken, and 2 if too few runs reached its situation within --search [default: 10m]
    #[arg(long, conflicts_with_all = ["until", "branch"])]
    pub(crate) check_fix: bool,
    /// Directory for real runs and new repro files
    #[arg(long = "runs-dir", value_name = "DIR", default_value = "duress-runs")]
    pub(crate) out: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    debug: programs::DebugArgs,
}

pub(crate) fn replay(args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let backend = args.backend.as_deref();
    let allow_programs = args.allow_programs;
    let stretch = args.stretch;
    let planner = ReplayPlanner { engine: engine(), backend, allow_programs, stretch, checks_fix: args.check_fix };
    let plan = duress_bundle::plan_replay(&planner, &args.file, &args.out)?;
    match plan {
        ReplayPlan::Machines(repro, source) => simulated::replay(&repro, source, args),
        ReplayPlan::Programs(repro) => programs::replay(&repro, args),
        ReplayPlan::Cluster(replay) => replay_on_cluster(&replay, args),
    }
}

fn announce(ClusterReplay { scenario, stretch, other_version, provenance, .. }: &ClusterReplay) {
    if let Some(version) = other_version {
        println!("The bundle was written by Duress {version}; this is {}", program::version());
    }
    println!("{}", describe(scenario));
    if provenance.checkout.is_some() || provenance.is_bundled {
        println!("{}", provenance.description());
    }
    match stretch {
        None => println!("Replaying the same schedule on a real cluster; the outcome depends on timing.\n"),
        Some(1) => println!("Replaying on a real cluster under full load, with the recorded fault times.\n"),
        Some(factor) => {
            println!("Replaying on a real cluster under full load, with fault times multiplied by {factor}.\n")
        }
    }
}

/// Runs a scenario `--runs` times, and reports how many runs violated the property.
fn replay_on_cluster(replay: &ClusterReplay, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let ClusterReplay { scenario, property, .. } = replay;
    args.debug.refuse()?;
    if args.trace || args.branch.is_some() {
        let option = if args.trace { "--trace" } else { "--branch" };
        return Err(Failure::Usage(format!("{option} needs the simulator, and this replay runs on a real cluster")));
    }
    if (args.check_fix || args.search.is_some()) && replay.stretch.is_some() {
        let option = if args.check_fix { "--check-fix" } else { "--search" };
        let message =
            format!("{option} needs the simulator for a repro of state machines; on a real cluster, use --runs");
        return Err(Failure::Usage(message));
    }
    let follow_up = FollowUp::requested(args, !property.name().is_empty())?;
    if !args.json {
        announce(replay);
    }
    let mut runs = Vec::new();
    let mut finished = |number: u32, directory: &RunDir, outcome: &str| {
        if args.json {
            runs.push(json::ReplayRow {
                run: directory.path().to_string_lossy().into_owned(),
                result: outcome.to_string(),
            });
        } else {
            println!("{number:>4} of {}: {outcome}   {}", args.times, directory.path().display());
        }
    };
    let tally = replay.repeat(engine(), &args.out, args.times, &mut finished)?;
    let verdict = tally.verdict(args.times);
    let summary = tally.description(property, args.times);
    // A check also ends at another violation.
    let is_settled = tally.reproduced > 0 || tally.interrupted || (args.check_fix && tally.other > 0);
    let follow_up = follow_up.filter(|_| verdict.is_ok() && !is_settled);
    if !args.json && (!args.check_fix || follow_up.is_some() || verdict.is_err()) {
        println!("\n{summary}");
    }
    let repro = (scenario, Anomaly { checker: property.name().into(), signature: String::new() });
    let report = follow_up.map(|runs| runs.run(repro, replay.backend, &replay.provenance, args)).transpose()?;
    let conclusion = verdict.map(|verdict| Conclusion::new(verdict, report, args));
    if args.json {
        let mut result = json::ReplayOutput {
            property: property.name().into(),
            summary: summary.to_string(),
            counts: Some((&tally).into()),
            runs: Some(runs),
            checkout: replay.provenance.checkout.as_ref().map(|checkout| checkout.root.display().to_string()),
            ..Default::default()
        };
        conclusion.iter().for_each(|conclusion| conclusion.add_to(&mut result));
        console::json(Some(scenario), &result);
    } else if args.check_fix || follow_up.is_some() {
        conclusion.iter().for_each(|conclusion| conclusion.print(&summary));
    }
    conclusion.map(|conclusion| exit::code_for(conclusion.verdict))
}
