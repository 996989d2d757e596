//! The options of `maelstrom test`: Maelstrom's own, those that it inherits from Jepsen, and a few of Duress.

use std::path::{Path, PathBuf};

use clap::Args;
use duress_engine::Failure;
use duress_engine::maelstrom::{self, TestOptions};

use crate::args::{ReportArgs, RunArgs, ScenarioArgs};
use crate::backends;

const WORKLOADS: [&str; 10] = [
    "echo",
    "unique-ids",
    "broadcast",
    "g-set",
    "g-counter",
    "pn-counter",
    "kafka",
    "lin-kv",
    "txn-list-append",
    "txn-rw-register",
];

#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub(super) struct TestArgs {
    /// The workload that the node implements
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv", value_parser = WORKLOADS)]
    workload: String,
    /// The node's program: a file, or a command on the PATH
    #[arg(long, value_name = "FILE")]
    bin: String,
    /// Arguments for the node's program; put -- before any that start with a dash
    #[arg(value_name = "ARGS")]
    args: Vec<String>,
    /// Number of nodes, named n0, n1, …; overrides --nodes [default: five, named n1 to n5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    node_count: Option<u16>,
    /// Node ids, separated by commas
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    nodes: Vec<String>,
    /// One node id; may be repeated
    #[arg(short, long, value_name = "ID")]
    node: Vec<String>,
    /// A file with one node id per line
    #[arg(long, value_name = "FILE")]
    nodes_file: Option<PathBuf>,
    /// Duration of the workload, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = positive)]
    time_limit: f64,
    /// Requests per second of all clients together; 0 sends none
    #[arg(long, value_name = "N", default_value = "5", value_parser = non_negative)]
    rate: f64,
    /// Number of clients; 4n is four per node
    #[arg(long, value_name = "N", default_value = "1n")]
    concurrency: String,
    /// Mean latency of messages between nodes and services, in milliseconds
    #[arg(long, value_name = "MILLIS", default_value = "0", value_parser = non_negative)]
    latency: f64,
    /// Distribution of message latencies
    #[arg(long, value_name = "DIST", default_value = "constant", value_parser = ["constant", "uniform", "exponential"])]
    latency_dist: String,
    /// Faults, separated by commas: partition, kill, pause, or any of `duress list faults`
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    nemesis: Vec<String>,
    /// Mean time from the start of a fault to its end, and from there to the next fault, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = positive)]
    nemesis_interval: f64,
    /// The topology that broadcast offers to nodes [default: grid]
    #[arg(long, value_name = "SPEC", value_parser = ["grid", "line", "total", "tree", "tree2", "tree3", "tree4"])]
    topology: Option<String>,
    /// Isolation levels that transactions must satisfy, separated by commas [default: strict-serializable]
    #[arg(long, value_name = "MODELS", value_delimiter = ',')]
    consistency_models: Vec<String>,
    /// Fraction of requests that must succeed: total, or a number from 0 to 1
    #[arg(long, value_name = "FRACTION", value_parser = fraction)]
    availability: Option<f64>,
    /// Number of keys in use at a time, for transactions, kafka and lin-kv
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    key_count: Option<u64>,
    /// Maximum number of micro-operations in a transaction [default: 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_txn_length: Option<u64>,
    /// Maximum number of writes to one key [default: 16 for transactions and kafka]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_writes_per_key: Option<u64>,
    /// Number of runs; stops at the first that is not valid
    #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) test_count: u32,
    /// Print the nodes' standard error after the run; it is always stored in nodes/*/log
    #[arg(long)]
    pub(super) log_stderr: bool,
    /// Record the messages that nodes send in nodes/*/messages.log, and print them after the run
    #[arg(long)]
    pub(super) log_net_send: bool,
    /// Record the messages that nodes receive in nodes/*/messages.log, and print them after the run
    #[arg(long)]
    pub(super) log_net_recv: bool,
    /// Wait between the last heal and the final reads, in seconds [default: 10]
    #[arg(long, value_name = "SECONDS", value_parser = non_negative)]
    final_wait: Option<f64>,
    /// Change any key of the scenario, as with `duress run`
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Where to run; sim is deterministic and uses virtual time
    #[arg(long, value_name = "NAME", default_value = backends::default(), value_parser = backends::any())]
    backend: String,
    /// Seed of the operations and the fault schedule
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Directory for stored runs
    #[arg(long = "runs-dir", value_name = "DIR", default_value = "duress-runs")]
    pub(super) out: PathBuf,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
    /// Write every frame between hosts to capture.pcapng in the run's directory
    #[arg(long)]
    pcap: bool,
    #[command(flatten)]
    jepsen: JepsenArgs,
    #[command(flatten)]
    pub(super) reports: ReportArgs,
}

// Options that Maelstrom inherits from Jepsen. They are parsed so that each gets a specific answer.
#[derive(Debug, Args)]
struct JepsenArgs {
    #[arg(long, hide = true)]
    username: Option<String>,
    #[arg(long, hide = true)]
    password: Option<String>,
    #[arg(long, hide = true)]
    ssh_private_key: Option<String>,
    #[arg(long, hide = true)]
    strict_host_key_checking: bool,
    #[arg(long, hide = true)]
    no_ssh: bool,
    #[arg(long, hide = true)]
    leave_db_running: bool,
    #[arg(long, hide = true)]
    logging_json: bool,
}

impl JepsenArgs {
    /// Refuses the unsupported options, and returns a note on each that has no effect.
    fn notes(&self) -> Result<Vec<String>, Failure> {
        if self.leave_db_running {
            return Err(Failure::Usage(
                "--leave-db-running is not supported; `duress up` keeps a cluster running".into(),
            ));
        }
        if self.logging_json {
            return Err(Failure::Usage("--logging-json is not supported; --json prints the results as JSON".into()));
        }
        let ssh = [
            ("--username", self.username.is_some()),
            ("--password", self.password.is_some()),
            ("--ssh-private-key", self.ssh_private_key.is_some()),
            ("--strict-host-key-checking", self.strict_host_key_checking),
            ("--no-ssh", self.no_ssh),
        ];
        let given = ssh.into_iter().filter(|(_, given)| *given);
        Ok(given.map(|(flag, _)| format!("{flag} has no effect because nodes run locally")).collect())
    }
}

impl TestArgs {
    /// The files that no output may replace.
    pub(super) fn inputs(&self) -> Vec<&Path> {
        let program = self.args.iter().chain([&self.bin]).map(Path::new).filter(|word| word.is_file());
        program.chain(self.nodes_file.as_deref()).collect()
    }

    /// The equivalent `duress run`, and a note on each option that has no effect.
    pub(super) fn translate(&self) -> Result<(RunArgs, Vec<String>), Failure> {
        let jepsen_notes = self.jepsen.notes()?;
        let (options, notes) = maelstrom::translate(&TestOptions {
            workload: self.workload.clone(),
            bin: self.bin.clone(),
            args: self.args.clone(),
            node_count: self.node_count,
            nodes: self.nodes.clone(),
            node: self.node.clone(),
            nodes_file: self.nodes_file.clone(),
            time_limit: self.time_limit,
            rate: self.rate,
            concurrency: self.concurrency.clone(),
            latency: self.latency,
            latency_dist: self.latency_dist.clone(),
            nemesis: self.nemesis.clone(),
            nemesis_interval: self.nemesis_interval,
            topology: self.topology.clone(),
            consistency_models: self.consistency_models.clone(),
            availability: self.availability,
            key_count: self.key_count,
            max_txn_length: self.max_txn_length,
            max_writes_per_key: self.max_writes_per_key,
            log_net_send: self.log_net_send,
            log_net_recv: self.log_net_recv,
            final_wait: self.final_wait,
        })?;
        let scenario_args = ScenarioArgs {
            target: options.target,
            set: [options.set, self.set.clone()].concat(),
            workload: options.workload,
            faults: options.faults.map(|kinds| vec![kinds]),
            nodes: options.nodes,
            concurrency: options.concurrency,
            rate: options.rate,
            seed: self.seed,
            out: self.out.clone(),
            json: self.json,
            ..ScenarioArgs::default()
        };
        let time = options.duration;
        let backend = self.backend.clone();
        let pcap = self.pcap;
        let reports = self.reports.clone();
        let run = RunArgs {
            scenario_args,
            time,
            backend,
            stop_on_violation: false,
            pcap,
            perfetto: None,
            project: Default::default(),
            reports,
        };
        Ok((run, [jepsen_notes, notes].concat()))
    }
}

fn non_negative(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|number| (0.0..f64::INFINITY).contains(number)).ok_or("expected a number, 0 or more")
}

fn positive(text: &str) -> Result<f64, &'static str> {
    non_negative(text).ok().filter(|number| *number > 0.0).ok_or("expected a positive number")
}

/// Maelstrom reads the value as EDN, so `9/10` is a number too.
fn fraction(text: &str) -> Result<f64, &'static str> {
    let number = match text.split_once('/') {
        _ if text == "total" => Ok(1.0),
        Some((above, below)) => non_negative(above).and_then(|above| Ok(above / positive(below)?)),
        None => non_negative(text),
    };
    number.ok().filter(|number| *number <= 1.0).ok_or("expected total, or a number from 0 to 1")
}
