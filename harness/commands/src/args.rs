//! What several commands take: a scenario, from a file or from options, and how it is run.

use std::path::PathBuf;

use clap::Args;
use duress_scenario::Options;

use crate::backends;

pub(crate) const RUN_EXAMPLES: &str = "\
Examples:
  duress run                                      30 s, five Paxos nodes, partitions, crashes, pauses
  duress run --time 10s --faults loss,clock-jump,power-loss --nodes 3
  duress run --target primary-backup --set target.failover=timeout --faults partition
  duress run --workload lock --target quorum --set workload.fencing=false
  duress run examples/quorum-r1w1.yaml --seed 7 --json

Without SCENARIO the run is made from the options; with it, the options change it. --set takes any
key of a scenario file, by its dotted path. Everything is kept in duress-runs/<scenario>/<time>/.";

// What is run: a scenario file, or options, or both.
#[derive(Clone, Debug, Args)]
pub(crate) struct ScenarioArgs {
    /// A scenario file; without one the scenario is made from the options
    pub(crate) scenario: Option<PathBuf>,
    /// What to put under duress, as in `list targets` [default: the first of them]
    #[arg(long, value_name = "KIND")]
    pub(crate) target: Option<String>,
    /// Plant a bug in the target, to test the tester with; as in `list bugs`
    #[arg(long, value_name = "NAME")]
    pub(crate) bug: Option<String>,
    /// Change one key of the scenario, such as target.read_quorum=1; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// What the clients do: register, lock, queue, bank, … (`list workloads`) [default: the first that the target serves]
    #[arg(long, value_name = "KIND")]
    pub(crate) workload: Option<String>,
    /// Faults planned from the seed, by kind: loss, power-loss, clock-jump, … (`duress list faults`),
    /// or none [default: partition, crash, pause]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub(crate) faults: Option<Vec<String>>,
    /// What the answers are judged by, such as queue,session; `duress check --list-models` names all
    /// [default: the workload's own]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) checkers: Option<Vec<String>>,
    /// How many nodes [default: the target's, as in `list targets`]
    #[arg(long, value_name = "N")]
    pub(crate) nodes: Option<String>,
    /// How many processes are at work at a time [default: 10]
    #[arg(long, value_name = "N")]
    pub(crate) concurrency: Option<String>,
    /// Operations per second of all processes together [default: as many as go]
    #[arg(long, value_name = "N")]
    pub(crate) rate: Option<String>,
    /// Fixes what is asked for: operations and schedule; a hunt's runs have this seed and those
    /// that follow it [default: a new one, printed]
    #[arg(long, value_name = "N", value_parser = seed)]
    pub(crate) seed: Option<u64>,
    /// Where runs are kept
    #[arg(long, value_name = "DIR", default_value = "duress-runs")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    pub(crate) json: bool,
}

impl ScenarioArgs {
    /// These arguments as options for the scenario parser. `time` is the value of `--time`.
    pub(crate) fn options(&self, time: Option<&str>) -> Options {
        Options {
            target: self.target.clone(),
            bug: self.bug.clone(),
            workload: self.workload.clone(),
            faults: self.faults.as_ref().map(|kinds| kinds.join(",")),
            checkers: self.checkers.as_ref().map(|names| names.join(",")),
            time: time.map(str::to_string),
            nodes: self.nodes.clone(),
            concurrency: self.concurrency.clone(),
            rate: self.rate.clone(),
            seed: self.seed.map(|seed| seed.to_string()),
            set: self.set.clone(),
        }
    }
}

fn seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("a seed is a whole number from 0 to {}", u64::MAX))
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) asked: ScenarioArgs,
    /// How long the clients work [default: 30s]
    #[arg(long, value_name = "DURATION")]
    pub(crate) time: Option<String>,
    /// Where it is run: local (processes in namespaces) or sim (the simulator)
    #[arg(long, value_name = "WORLD", default_value = backends::default(), value_parser = backends::worlds())]
    pub(crate) world: String,
    /// Stop soon after an operation on a register that no order explains, or after transactions that
    /// violate their isolation level
    #[arg(long)]
    pub(crate) stop_on_violation: bool,
    /// Write every frame between hosts, and what became of it, to capture.pcapng in the run's
    /// directory, for tshark and Wireshark
    #[arg(long)]
    pub(crate) pcap: bool,
    /// Write every operation and fault as a trace that ui.perfetto.dev opens
    #[arg(long, value_name = "FILE")]
    pub(crate) perfetto: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) reports: ReportArgs,
}

// What to write of what came of it.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Reports")]
pub(crate) struct ReportArgs {
    /// Leave out report.html, the page with everything that is known
    #[arg(long)]
    pub(crate) no_report: bool,
    /// Write JUnit's XML, with a test case for each promise
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Write SARIF, by which code hosts show findings at the scenario's line
    #[arg(long, value_name = "FILE")]
    pub(crate) sarif: Option<PathBuf>,
    /// Write a summary in Markdown, such as for a comment
    #[arg(long, value_name = "FILE")]
    pub(crate) markdown: Option<PathBuf>,
}
