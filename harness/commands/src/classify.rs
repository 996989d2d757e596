//! `duress classify`: measures a configuration's CAP and PACELC class.

use std::process::ExitCode;

use clap::Args;
use duress_engine::{Failure, scenario};
use duress_validate::classify;
use duress_validate::classify::{Classification, RUNS};

use crate::args::ScenarioArgs;
use crate::console;
use crate::frontend::engine;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress classify --target paxos                                   PC/EC
  duress classify --target paxos --set target.reads=local          PC/EL
  duress classify --target primary-backup --set target.failover=timeout

Simulated runs show it: one half of the nodes is cut off from the other, with clients on both sides, and
then links are whole and slow. Exit codes: 0 measured; 254 the harness failed; 255 usage.";

#[derive(Debug, Args)]
pub(crate) struct ClassifyArgs {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
}

pub(crate) fn classify(args: &ClassifyArgs) -> Result<ExitCode, Failure> {
    let Classification {
        class,
        available,
        served: (reads, writes),
        partition_violations,
        round_trips: (read, write),
        slow_link_violations,
        scenario,
    } = classify::classify(engine(), args.scenario_args.scenario.as_deref(), &args.scenario_args.options(None))?;
    if args.scenario_args.json {
        let result = json::ClassifyOutput {
            class: class.to_string(),
            runs: RUNS,
            cut: json::PartitionedRow {
                reads_served: reads,
                changes_served: writes,
                inconsistent_runs: partition_violations,
            },
            whole: json::ConnectedRow {
                read_round_trips: read,
                change_round_trips: write,
                inconsistent_runs: slow_link_violations,
            },
        };
        console::json(Some(&scenario), &result);
        return Ok(ExitCode::SUCCESS);
    }
    println!("{}: {class}\n", scenario::describe_with(&scenario, "partitions, then slow links"));
    let preserved = match (available, slow_link_violations > 0) {
        (true, _) => "availability",
        (false, false) => "consistency",
        // The target is inconsistent even without a partition.
        (false, true) => "consistency, as much as there is without one",
    };
    println!("If there is a partition: {preserved}");
    println!(
        "  the clients that fared worst: {:.0} % of their reads and {:.0} % of their writes were served",
        reads * 100.0,
        writes * 100.0
    );
    println!(
        "  {partition_violations} of {RUNS} runs were inconsistent\nElse: {}",
        if slow_link_violations > 0 { "latency" } else { "consistency" }
    );
    println!(
        "  a read takes {read:.1} round trips, a write {write:.1}\n  {slow_link_violations} of {RUNS} runs were inconsistent"
    );
    Ok(ExitCode::SUCCESS)
}
