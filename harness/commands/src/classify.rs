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
  # PC/EC
  duress classify --target paxos
  # PC/EL
  duress classify --target paxos --set target.reads=local

Two experiments run in the simulator: a partition into halves with clients on both sides, and slow links
without a partition.

Exit codes: 0 classified, 254 harness failure, 255 usage error.";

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
    println!("{}\n\nPACELC class: {class}\n", scenario::describe_with(&scenario, "partitions, then slow links"));
    let preserved = match (available, slow_link_violations > 0) {
        (true, _) => "availability",
        (false, false) => "consistency",
        // The target is inconsistent even without a partition.
        (false, true) => "consistency, to the same degree as without a partition",
    };
    println!("During a partition, the target favours {preserved}");
    println!("  worst client host: {:.0} % of reads and {:.0} % of writes succeeded", reads * 100.0, writes * 100.0);
    println!(
        "  {partition_violations} of {RUNS} runs were inconsistent\nWithout a partition, the target favours {}",
        if slow_link_violations > 0 { "latency" } else { "consistency" }
    );
    println!(
        "  a read takes {read:.1} round trips, a write {write:.1}\n  {slow_link_violations} of {RUNS} runs were inconsistent"
    );
    Ok(ExitCode::SUCCESS)
}
