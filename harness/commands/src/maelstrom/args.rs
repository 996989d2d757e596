//! The options of `maelstrom test`: Maelstrom's own, those that it inherits from Jepsen, and a few of Duress.

use std::path::PathBuf;

use clap::Args;

use crate::args::ReportArgs;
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
    pub(super) workload: String,
    /// The node's program: a file, or a command on the PATH
    #[arg(long, value_name = "FILE")]
    pub(super) bin: String,
    /// Arguments for the node's program; put -- before any that start with a dash
    #[arg(value_name = "ARGS")]
    pub(super) args: Vec<String>,
    /// Number of nodes, named n0, n1, …; overrides --nodes [default: five, named n1 to n5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) node_count: Option<u16>,
    /// Node ids, separated by commas
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    pub(super) nodes: Vec<String>,
    /// One node id; may be repeated
    #[arg(short, long, value_name = "ID")]
    pub(super) node: Vec<String>,
    /// A file with one node id per line
    #[arg(long, value_name = "FILE")]
    pub(super) nodes_file: Option<PathBuf>,
    /// Duration of the workload, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = positive)]
    pub(super) time_limit: f64,
    /// Requests per second of all clients together; 0 sends none
    #[arg(long, value_name = "N", default_value = "5", value_parser = non_negative)]
    pub(super) rate: f64,
    /// Number of clients; 4n is four per node
    #[arg(long, value_name = "N", default_value = "1n")]
    pub(super) concurrency: String,
    /// Mean latency of messages between nodes and services, in milliseconds
    #[arg(long, value_name = "MILLIS", default_value = "0", value_parser = non_negative)]
    pub(super) latency: f64,
    /// Distribution of message latencies
    #[arg(long, value_name = "DIST", default_value = "constant", value_parser = ["constant", "uniform", "exponential"])]
    pub(super) latency_dist: String,
    /// Faults, separated by commas: partition, kill, pause, or any of `duress list faults`
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub(super) nemesis: Vec<String>,
    /// Mean time from the start of a fault to its end, and from there to the next fault, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = positive)]
    pub(super) nemesis_interval: f64,
    /// The topology that broadcast offers to nodes [default: grid]
    #[arg(long, value_name = "SPEC", value_parser = ["grid", "line", "total", "tree", "tree2", "tree3", "tree4"])]
    pub(super) topology: Option<String>,
    /// Isolation levels that transactions must satisfy, separated by commas [default: strict-serializable]
    #[arg(long, value_name = "MODELS", value_delimiter = ',')]
    pub(super) consistency_models: Vec<String>,
    /// Fraction of requests that must succeed: total, or a number from 0 to 1
    #[arg(long, value_name = "FRACTION", value_parser = fraction)]
    pub(super) availability: Option<f64>,
    /// Number of keys in use at a time, for transactions, kafka and lin-kv
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) key_count: Option<u64>,
    /// Maximum number of micro-operations in a transaction [default: 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) max_txn_length: Option<u64>,
    /// Maximum number of writes to one key [default: 16 for transactions and kafka]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) max_writes_per_key: Option<u64>,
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
    pub(super) final_wait: Option<f64>,
    /// Change any key of the scenario, as with `duress run`
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(super) set: Vec<String>,
    /// Where to run; sim is deterministic and uses virtual time
    #[arg(long, alias = "world", value_name = "NAME", default_value = backends::default(), value_parser = backends::worlds())]
    pub(super) backend: String,
    /// Seed of the operations and the fault schedule
    #[arg(long, value_name = "N")]
    pub(super) seed: Option<u64>,
    /// Directory for stored runs
    #[arg(long = "runs-dir", alias = "out", value_name = "DIR", default_value = "duress-runs")]
    pub(super) out: PathBuf,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    pub(super) json: bool,
    /// Write every frame between hosts to capture.pcapng in the run's directory
    #[arg(long)]
    pub(super) pcap: bool,
    #[command(flatten)]
    pub(super) jepsen: JepsenArgs,
    #[command(flatten)]
    pub(super) reports: ReportArgs,
}

// Options that Maelstrom inherits from Jepsen. They are parsed so that each gets a specific answer.
#[derive(Debug, Args)]
pub(super) struct JepsenArgs {
    #[arg(long, hide = true)]
    pub(super) username: Option<String>,
    #[arg(long, hide = true)]
    pub(super) password: Option<String>,
    #[arg(long, hide = true)]
    pub(super) ssh_private_key: Option<String>,
    #[arg(long, hide = true)]
    pub(super) strict_host_key_checking: bool,
    #[arg(long, hide = true)]
    pub(super) no_ssh: bool,
    #[arg(long, hide = true)]
    pub(super) leave_db_running: bool,
    #[arg(long, hide = true)]
    pub(super) logging_json: bool,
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
