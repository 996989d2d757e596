//! The `paxos` target.

use duress_core::plugin::{Administration, Bug, Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_core::seed::Seed;
use duress_target_api::NodeId;

use super::{
    KvTarget, TIMEOUT_RANGE_MS, check_heartbeat, count, heartbeat, majority, max_clock_offset, max_pending, size,
    snapshot_every, threshold, value_padding,
};
use crate::bugs::Mode;
use crate::config::Config;
use crate::paxos;
use crate::store::Isolation;

/// A Multi-Paxos replicated state machine.
pub struct Paxos;

static OPTIONS: &[Opt] = &[
    Opt::nodes(1..=super::MAX_NODES, 5),
    Opt::choice(
        "reads",
        &[
            ("log", "through the log or a read index"),
            ("lease", "by the leader while it holds a lease; relies on clocks"),
            ("local", "by any node from its local state; may be stale"),
        ],
        "How reads are served.",
    ),
    Opt::choice(
        "isolation",
        &[
            ("serializable", "each transaction executes atomically"),
            ("snapshot", "reads from a snapshot and aborts on write conflicts; allows write skew"),
            (
                "read-atomic",
                "reads from a snapshot and never aborts, like MariaDB's repeatable read; also allows lost updates",
            ),
            ("read-committed", "reads the latest committed values; also allows read skew"),
        ],
        "Isolation level of read-write transactions.",
    ),
    Opt::millis("lease", TIMEOUT_RANGE_MS, 200, "Duration of the leader's lease, with `reads: lease`.")
        .hunted(60, 1_000),
    heartbeat("Interval between the leader's heartbeats."),
    Opt::millis("election_timeout", TIMEOUT_RANGE_MS, 300, "Time without a leader before a node starts an election.")
        .hunted(150, 600),
    Opt::integer(
        "max_clock_drift_ppm",
        0..=1_000_000,
        10_000,
        "Maximum difference in clock rates that leases tolerate, in parts per million.",
    )
    .hunted(1_000, 500_000),
    Opt::attempt_timeout(500).hunted(100, 1_000),
    snapshot_every(),
    threshold("snapshot_bytes", paxos::Config::SNAPSHOT_BYTES, "Log size that triggers a snapshot.")
        .hunted(512, 16_384),
    threshold("message_bytes", paxos::Config::MESSAGE_BYTES, "Size of batches and snapshot chunks.").hunted(16, 256),
    threshold("batch_entries", paxos::Config::BATCH_ENTRIES, "Requests in a batch.").hunted(1, 6),
    threshold("max_lag", paxos::Config::MAX_LAG as usize, "Entries by which a candidate may lag.").hunted(1, 32),
    max_pending(paxos::Config::MAX_PENDING),
    max_clock_offset(),
    value_padding(),
    Opt::words("absent", "Nodes that are not members, and have no process, until an `add-node` fault adds them."),
    Opt::bug(),
];

impl Target for Paxos {
    fn name(&self) -> &'static str {
        "paxos"
    }

    fn about(&self) -> &'static str {
        "Multi-Paxos replicated state machine with a stable leader; tolerates the failure of a minority"
    }

    fn family(&self) -> &'static str {
        "replication"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let nodes = count(options, "nodes");
        let members = nodes - absent(options)?.len() as u16;
        let heartbeat = options.duration("heartbeat");
        let election_timeout = options.duration("election_timeout");
        check_heartbeat(heartbeat, "election_timeout", election_timeout)?;
        let reads = options.choice("reads");
        let lease = options.duration("lease");
        if reads == "lease" && lease < heartbeat {
            let message = format!(
                "target.lease ({lease:?}) is shorter than target.heartbeat ({heartbeat:?}), so leases would expire \
                 before renewal"
            );
            return Err(OptionError::new(&["lease"], message).suggest("increase target.lease"));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(nodes)],
            leads: true,
            elects: true,
            roles: &["leader", "follower", "candidate"],
            quorum: Some(majority(members)).filter(|quorum| *quorum < members),
            sticky: reads != "local",
            has_log: true,
            exactly_once: true,
            attempt_timeout: options.duration("attempt_timeout"),
            notice: election_timeout,
            clock_drift_ppm: (reads == "lease").then(|| options.integer("max_clock_drift_ppm") as u32),
            probe: "write",
            functions: super::ALL_FUNCTIONS.into(),
            promises: match (reads, options.choice("isolation")) {
                ("local", _) => "writes and locks are linearizable; reads may be stale",
                (_, "serializable") => "every key is linearizable, and each operation takes effect at most once",
                _ => {
                    "every key is linearizable, each operation takes effect at most once, and transactions have the \
                     configured `isolation`"
                }
            }
            .into(),
            isolation: isolation(options),
            assumes: match reads {
                "lease" => "clock rates differ by at most `max_clock_drift_ppm`",
                _ => "",
            }
            .into(),
            rules: rules(members, reads, lease > election_timeout),
            ..TargetFacts::default()
        })
    }

    fn administration(&self, options: &Opts) -> Administration {
        Administration { membership: true, absent: options.words("absent").to_vec(), ..Administration::default() }
    }

    fn bugs(&self) -> Vec<Bug> {
        super::bugs(Mode::Paxos)
    }
}

/// Reads the option `absent`.
fn absent(options: &Opts) -> Result<Vec<NodeId>, OptionError> {
    let nodes = count(options, "nodes");
    let error = |problem: String| OptionError::new(&["absent"], format!("target.absent {problem}"));
    let mut absent = Vec::new();
    for name in options.words("absent") {
        match (0..nodes).map(NodeId).find(|node| node.to_string() == name.as_str()) {
            None => {
                let unknown = error(format!("names `{name}`, but the nodes are n1 to n{nodes}"));
                return Err(unknown.suggest("count the absent nodes in target.nodes"));
            }
            Some(node) if absent.contains(&node) => return Err(error(format!("names {node} twice"))),
            Some(node) => absent.push(node),
        }
    }
    if absent.len() == usize::from(nodes) {
        return Err(error("names every node, but a cluster needs at least one member".into()));
    }
    Ok(absent)
}

fn rules(nodes: u16, reads: &str, lease_exceeds_timeout: bool) -> Vec<Rule> {
    let leased = reads == "lease";
    let rules = [
        (reads == "local").then_some(super::primary_backup::STALE_READS),
        leased.then_some(Rule::costs(
            "lease reads may be stale if clock rates differ by more than max_clock_drift_ppm",
            "the leader and its followers each measure the lease with their own clock",
        )),
        (leased && lease_exceeds_timeout).then_some(Rule::costs(
            "the lease is longer than election_timeout, so failover waits for the lease to expire",
            "no new leader can be elected while the old leader's lease may be valid",
        )),
        super::even_size_warning(nodes),
    ];
    rules.into_iter().flatten().collect()
}

/// The strongest guaranteed isolation level. Read-only transactions always see a consistent snapshot, which may be
/// stale with `reads: local`.
fn isolation(options: &Opts) -> &'static str {
    let stale = options.choice("reads") == "local";
    match options.choice("isolation") {
        "snapshot" if stale => "snapshot-isolation",
        "snapshot" => "strong-snapshot-isolation",
        "read-atomic" if stale => "read-atomic",
        "read-atomic" => "causal",
        "read-committed" => "read-committed",
        _ if stale => "serializable",
        _ => "strict-serializable",
    }
}

impl KvTarget for Paxos {
    fn config(&self, options: &Opts, seed: Seed) -> Config {
        Config::Paxos(paxos::Config {
            reads: match options.choice("reads") {
                "lease" => paxos::Reads::Lease,
                "local" => paxos::Reads::Local,
                _ => paxos::Reads::Log,
            },
            isolation: match options.choice("isolation") {
                "snapshot" => Isolation::Snapshot,
                "read-atomic" => Isolation::ReadAtomic,
                "read-committed" => Isolation::ReadCommitted,
                _ => Isolation::Serializable,
            },
            heartbeat: options.duration("heartbeat"),
            election_timeout: options.duration("election_timeout"),
            lease: options.duration("lease"),
            max_clock_drift_ppm: options.integer("max_clock_drift_ppm") as u32,
            snapshot_every: options.integer("snapshot_every"),
            snapshot_bytes: size(options, "snapshot_bytes"),
            message_bytes: size(options, "message_bytes"),
            batch_entries: size(options, "batch_entries"),
            max_pending: size(options, "max_pending"),
            max_lag: options.integer("max_lag"),
            max_clock_offset: options.duration("max_clock_offset"),
            // `facts` has validated the names.
            absent: absent(options).unwrap_or_default(),
            bug: super::bug(options),
            ..paxos::Config::new(count(options, "nodes"), seed)
        })
    }
}
