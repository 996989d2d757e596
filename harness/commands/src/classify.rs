//! `duress classify`: measures a configuration's CAP and PACELC class.

use std::process::ExitCode;

use clap::Args;
use duress_checker_api::text::{count, pluralize};
use duress_engine::{Failure, RunDir, scenario};
use duress_validate::classify;
use duress_validate::classify::{Classification, RUNS};

use crate::args::ScenarioArgs;
use crate::console;
use crate::frontend::engine;
use crate::json;
use crate::validate::real::{BackendArgs, RunPlan, needs_real_runs};

pub(crate) const EXAMPLES: &str = "\
Examples:
  # PC/EC
  duress classify --target paxos
  # PC/EL
  duress classify --target paxos --set target.reads=local

There are two experiments: a partition into halves with clients on both sides, and slow links without a
partition. By default, a target of programs runs on real processes.

Exit codes: 0 classified, 2 inconclusive, 254 harness failure, 255 usage error.";

#[derive(Debug, Args)]
pub(crate) struct ClassifyArgs {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    #[command(flatten)]
    backend: BackendArgs,
    /// Number of real runs per experiment [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    runs: Option<u16>,
}

pub(crate) fn classify(args: &ClassifyArgs) -> Result<ExitCode, Failure> {
    let common = &args.scenario_args;
    crate::default_target::check(common)?;
    let file = common.scenario.as_deref();
    let options = common.options(None);
    let backend = args.backend.select(&[scenario::load(engine(), file, &options)?])?;
    let scenarios = &classify::experiments(engine(), file, &options, backend.is_some())?;
    let real = match backend {
        Some(backend) => {
            let directory = RunDir::create(engine(), &common.out, &format!("{}-classify", scenarios[0].name))?;
            let runs = args.runs.unwrap_or(2);
            let jobs = args.backend.jobs(backend, &scenarios[0]);
            Some(
                RunPlan { backend, scenarios, runs, rounds: 1, jobs, json: common.json, reports: true }
                    .start(&directory)?,
            )
        }
        None if args.runs.is_some() => return Err(needs_real_runs("--runs")),
        None => None,
    };
    let runs = real.as_ref().map_or(RUNS, |real| real.runs);
    let Classification {
        class,
        available,
        served: (reads, writes),
        partition_violations,
        round_trips: (read, write),
        slow_link_violations,
        scenario,
    } = classify::classify(args.backend.sampler(RUNS), scenarios, real.as_ref())?;
    if args.scenario_args.json {
        let result = json::ClassifyOutput {
            class: class.to_string(),
            runs: runs.into(),
            partitioned: json::PartitionedRow {
                reads_served: reads,
                changes_served: writes,
                inconsistent_runs: partition_violations,
            },
            connected: json::ConnectedRow {
                read_round_trips: read,
                change_round_trips: write,
                inconsistent_runs: slow_link_violations,
            },
        };
        console::json(Some(&scenario), &result);
        return Ok(ExitCode::SUCCESS);
    }
    println!("{}\n\nPACELC class: {class}\n", scenario::describe_with(&scenario, "partitions, then slow links"));
    let runs = format!("{} {}", count(runs.into(), "run"), pluralize(runs.into(), "was", "were"));
    let preserved = match (available, slow_link_violations > 0) {
        (true, _) => "availability",
        (false, false) => "consistency",
        // The target is inconsistent even without a partition.
        (false, true) => "consistency, to the same degree as without a partition",
    };
    println!("During a partition, the target favours {preserved}");
    println!("  worst client host: {:.0} % of reads and {:.0} % of writes succeeded", reads * 100.0, writes * 100.0);
    println!(
        "  {partition_violations} of {runs} inconsistent\nWithout a partition, the target favours {}",
        if slow_link_violations > 0 { "latency" } else { "consistency" }
    );
    println!(
        "  a read takes {read:.1} round trips, a write {write:.1}\n  {slow_link_violations} of {runs} inconsistent"
    );
    Ok(ExitCode::SUCCESS)
}
