//! The `maelstrom` target: its facts, and how its nodes and clients are started.

use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use duress_adapter::AdapterError;
use duress_adapter::{Administrator, ClientLauncher, ExitPolicy, MonitorLauncher, NodeLauncher};
use duress_adapter::{HostAddresses, NodePlacement, Program, ProgramAdapter, TargetAdapter};
use duress_clients::placeholders::{Addressing, NodePlaceholders};
use duress_core::plugin::WorkloadScope;
use duress_core::plugin::admin::NodeState;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Target, TargetFacts, Value};
use duress_process::dummy_hosts;
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::config::{ClientConfig, RelayConfig};
use crate::mailbox::Latency;
use crate::rpc::MaelstromWorkload;
use crate::{client, message, relay, services, topology};

/// The `maelstrom` target.
pub(crate) struct Maelstrom;

static OPTIONS: &[Opt] = &[
    Opt::nodes(1..=32, 3),
    Opt::words("command", "The node's program and arguments. It runs in the node's data directory, without a shell."),
    Opt::folder("here", "The value of `{here}`. The default is the scenario's directory."),
    Opt::pairs("environment", "Environment variables to add to the inherited ones."),
    Opt::choice(
        "serves",
        &[
            ("lin-kv", "for the workload `register`"),
            ("echo", "for the workload `echo`"),
            ("unique-ids", "for the workload `unique-ids`"),
            ("broadcast", "for the workloads `broadcast` and `set`"),
            ("g-set", "for the workloads `broadcast` and `set`"),
            ("g-counter", "for the workload `pn-counter` with `negative: false`"),
            ("pn-counter", "for the workload `pn-counter`"),
            ("kafka", "for the workload `kafka`"),
            ("txn-list-append", "for the workload `list-append`"),
            ("txn-rw-register", "for the workloads `rw-register` and `multi-register`"),
        ],
        "The Maelstrom workload that the node implements.",
    ),
    Opt::choice(
        "topology",
        &[
            ("grid", "a two-dimensional grid"),
            ("line", "a chain"),
            ("total", "a full mesh"),
            ("tree2", "a tree with two children per node"),
            ("tree3", "a tree with three children per node"),
            ("tree4", "a tree with four children per node"),
        ],
        "The topology that is sent to the nodes, for `broadcast`.",
    ),
    Opt::millis("latency", 0..=60_000, 0, "The mean latency of messages between nodes, and to and from services."),
    Opt::choice(
        "latency_dist",
        &[
            ("constant", "always the mean"),
            ("uniform", "from zero to twice the mean"),
            ("exponential", "mostly less than the mean, with a long tail"),
        ],
        "The distribution of latencies. Faster messages overtake slower ones.",
    ),
    Opt::millis("timeout", 10..=600_000, 1_000, "How long a client waits before its operation is indeterminate."),
    Opt::millis("settle", 0..=600_000, 10_000, "The wait between the last heal and the final reads.").or(
        "10s for broadcast, sets, counters and kafka; otherwise 5s",
        |draft| {
            let serves = MaelstromWorkload::named(draft.choice("serves").unwrap_or_default());
            Value::Duration(Duration::from_secs(if serves.has_final_reads() { 10 } else { 5 }))
        },
    ),
    Opt::words("names", "The node ids that `init` announces, one for each node; n0, n1, … if empty."),
    Opt::flag(
        "strict",
        false,
        "Whether to be as strict as Maelstrom: messages may have no extra fields, and each kind of operation must succeed at least once.",
    ),
    Opt::number(
        "availability",
        0.0..=1.0,
        1.0,
        "The fraction of operations that must succeed, from 0 to 1. Not checked if empty.",
    )
    .unset(),
    Opt::flag("log_send", false, "Whether to write the messages that a node sends to its messages.log."),
    Opt::flag("log_recv", false, "Whether to write the messages that a node receives to its messages.log."),
];

/// The Maelstrom ids of the nodes.
fn names(options: &Opts) -> Result<Vec<String>, OptionError> {
    let given = options.words("names");
    let count = options.integer("nodes") as usize;
    if given.is_empty() {
        return Ok((0..count).map(|node| format!("n{node}")).collect());
    }
    if given.len() != count {
        return Err(OptionError::new(&["names"], format!("target.names has {} ids for {count} nodes", given.len())));
    }
    for (at, name) in given.iter().enumerate() {
        let problem = match name.as_str() {
            "" => "is empty",
            name if message::is_client(name) || services::is_service(name) => "belongs to a client or a service",
            _ if given[..at].contains(name) => "is used twice",
            _ => continue,
        };
        return Err(OptionError::new(&["names"], format!("the node id {name:?} {problem}")));
    }
    Ok(given.iter().map(ToString::to_string).collect())
}

fn command(options: &Opts, placeholders: &NodePlaceholders<'_>) -> Result<Vec<String>, OptionError> {
    let words = options.words("command");
    if words.is_empty() {
        let problem =
            OptionError::new(&["command"], "a maelstrom target needs `command`: the program that each node runs");
        return Err(problem.suggest("write it like `command: [python3, \"{here}/node.py\"]`"));
    }
    let fill = |(at, word): (usize, &smol_str::SmolStr)| {
        placeholders
            .fill(word)
            .map_err(|error| OptionError::at(format!("command.{at}"), format!("target.command.{at}: {error}")))
    };
    words.iter().enumerate().map(fill).collect()
}

impl Target for Maelstrom {
    fn name(&self) -> &'static str {
        "maelstrom"
    }

    fn about(&self) -> &'static str {
        "an unmodified Maelstrom node (docs/maelstrom.md)"
    }

    fn family(&self) -> &'static str {
        "your programs"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let count = options.integer("nodes");
        let groups = vec![Group::servers(count as u16)];
        let nodes = dummy_hosts(&groups);
        command(
            options,
            &NodePlaceholders {
                nodes: &nodes,
                node: 0,
                here: options.text("here"),
                port: None,
                directories: None,
                membership: None,
                addressing: Addressing::Numeric,
            },
        )?;
        names(options)?;
        let serves = MaelstromWorkload::named(options.choice("serves"));
        Ok(TargetFacts {
            groups,
            attempt_timeout: options.duration("timeout"),
            settle: options.duration("settle"),
            probe: serves.functions()[0],
            functions: serves.functions().into(),
            ..TargetFacts::default()
        })
    }
}

impl TargetAdapter for Maelstrom {
    fn target(&self) -> &'static dyn Target {
        &Maelstrom
    }

    fn programs(&self) -> Option<&dyn ProgramAdapter> {
        Some(self)
    }
}

fn addresses(hosts: &HostAddresses<'_>) -> Vec<Ipv4Addr> {
    hosts.nodes.iter().map(|(_, address)| address).chain(hosts.clients).copied().collect()
}

impl NodeLauncher for Maelstrom {
    /// A shell connects the pipes and then executes the program.
    fn node(&self, options: &Opts, placement: &NodePlacement<'_>, _: &NodeState) -> Result<Program, AdapterError> {
        let nodes = placement.hosts.nodes;
        let placeholders = NodePlaceholders {
            nodes,
            node: placement.node,
            here: options.text("here"),
            port: None,
            directories: None,
            membership: None,
            addressing: Addressing::Numeric,
        };
        let command = command(options, &placeholders).map_err(|problem| problem.message)?;
        let directory = placement.data.parent().unwrap_or(placement.data);
        let pipes = directory.join("pipes");
        make_pipes(&pipes).map_err(|e| format!("cannot create pipes in {}: {e}", pipes.display()))?;
        let pipes = pipes.to_string_lossy().into_owned();
        let relay = RelayConfig {
            names: names(options).map_err(|problem| problem.message)?,
            hosts: addresses(&placement.hosts),
            node: placement.node,
            host: nodes[placement.node].0.clone(),
            directory: directory.to_path_buf(),
            topology: (options.choice("serves") == "broadcast")
                .then(|| topology::neighbours(options.choice("topology"), nodes.len())),
            latency: Latency::from_options(options),
            strict: options.flag("strict"),
            log_send: options.flag("log_send"),
            log_recv: options.flag("log_recv"),
        };
        let shell = ["-c", r#"exec "$@" <"$0/in" >"$0/out""#, &pipes];
        // Standard output carries the protocol, so a node must flush it as it would under Maelstrom.
        let variables = options.pairs("environment").iter().map(|(name, text)| (name.as_str(), text.as_str()));
        let variables = [(duress_logs::buffering::LINE_BUFFERED, "0")].into_iter().chain(variables);
        Ok(Program {
            program: "sh".into(),
            args: shell.into_iter().map(Into::into).chain(command.into_iter().map(Into::into)).collect(),
            env: variables.map(|(name, text)| (name.into(), text.into())).collect(),
            working_dir: placement.data.to_path_buf(),
            monitor: serde_json::to_value(relay)?,
            stop: Signal::SIGTERM as i32,
            stops_within: Duration::from_secs(10),
            contained: None,
        })
    }
}

impl ExitPolicy for Maelstrom {
    fn may_end(&self, _options: &Opts) -> bool {
        false
    }
}

impl MonitorLauncher for Maelstrom {
    fn run_monitor(&self, config: serde_json::Value, control: UnixStream) -> Result<(), AdapterError> {
        let relay = serde_json::from_value(config)?;
        Ok(relay::run(relay, control)?)
    }
}

impl ClientLauncher for Maelstrom {
    fn clients(
        &self,
        options: &Opts,
        hosts: &HostAddresses<'_>,
        _: usize,
        _: &[WorkloadScope],
    ) -> Result<serde_json::Value, AdapterError> {
        let clients = ClientConfig {
            names: names(options).map_err(|problem| problem.message)?,
            hosts: addresses(hosts),
            serves: MaelstromWorkload::named(options.choice("serves")),
            timeout: options.duration("timeout"),
            latency: Latency::from_options(options),
            strict: options.flag("strict"),
        };
        Ok(serde_json::to_value(clients)?)
    }

    fn run_clients(&self, config: serde_json::Value, control: UnixStream) -> Result<(), AdapterError> {
        let clients = serde_json::from_value(config)?;
        Ok(client::run(clients, control)?)
    }
}

impl Administrator for Maelstrom {}

impl ProgramAdapter for Maelstrom {}

/// Creates fresh pipes, so that a restarted node reads nothing that was meant for its predecessor.
fn make_pipes(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for name in ["in", "out"] {
        let path = folder.join(name);
        if path.exists() {
            fs::remove_file(&path)?;
        }
        mkfifo(&path, Mode::S_IRUSR | Mode::S_IWUSR)?;
    }
    Ok(())
}
