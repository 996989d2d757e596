//! The `paxos` target.

use duress_core::plugin::{Bug, Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_core::seed::Seed;

use super::{KvTarget, TIMEOUT_RANGE_MS, check_heartbeat, count, heartbeat, majority, snapshot_every};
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
            ("log", "through the log, or as safely"),
            ("lease", "by the leader alone while it holds a lease, which relies on clocks"),
            ("local", "by any node from what it has applied: stale on purpose"),
        ],
        "How reads are served.",
    ),
    Opt::choice(
        "isolation",
        &[
            ("serializable", "at one moment"),
            (
                "snapshot",
                "they read what was there when they began, and are refused if somebody has changed since then what they change: write skew",
            ),
            ("read-atomic", "the same, and nobody is refused, as MariaDB's repeatable read: lost updates as well"),
            ("read-committed", "they read as they go: read skew as well"),
        ],
        "How transactions that both read and change are kept apart from each other.",
    ),
    Opt::millis("lease", TIMEOUT_RANGE_MS, 200, "How long a leader's lease lasts; used by `reads: lease`.")
        .hunted(60, 1_000),
    heartbeat("How often a leader shows that it is there."),
    Opt::millis(
        "election_timeout",
        TIMEOUT_RANGE_MS,
        300,
        "How long a node waits for a leader before it stands for election.",
    )
    .hunted(150, 600),
    Opt::integer(
        "max_clock_drift_ppm",
        0..=1_000_000,
        10_000,
        "By how much the rates of two nodes' clocks may differ, in parts per million, for the lease to be safe.",
    )
    .hunted(1_000, 500_000),
    Opt::attempt_timeout(500).hunted(100, 1_000),
    snapshot_every(),
    Opt::bug(),
];

impl Target for Paxos {
    fn name(&self) -> &'static str {
        "paxos"
    }

    fn about(&self) -> &'static str {
        "Multi-Paxos replicated state machine: a stable leader, any minority may fail"
    }

    fn family(&self) -> &'static str {
        "replication"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let nodes = count(options, "nodes");
        let (heartbeat, election_timeout) = (options.duration("heartbeat"), options.duration("election_timeout"));
        check_heartbeat(heartbeat, "election_timeout", election_timeout)?;
        let reads = options.choice("reads");
        let lease = options.duration("lease");
        if reads == "lease" && lease < heartbeat {
            let message = format!(
                "target.lease ({lease:?}) is shorter than target.heartbeat ({heartbeat:?}), so no lease would ever be in force"
            );
            return Err(OptionError::new(&["lease"], message).suggest("make the lease longer"));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(nodes)],
            leads: true,
            elects: true,
            roles: &["leader", "follower", "candidate"],
            quorum: Some(majority(nodes)).filter(|quorum| *quorum < nodes),
            sticky: reads != "local",
            has_log: true,
            exactly_once: true,
            attempt_timeout: options.duration("attempt_timeout"),
            notice: election_timeout,
            clock_drift_ppm: (reads == "lease").then(|| options.integer("max_clock_drift_ppm") as u32),
            probe: "write",
            functions: super::ALL_FUNCTIONS.into(),
            promises: match (reads, options.choice("isolation")) {
                ("local", _) => "writes and locks are linearizable, a read returns what was once true",
                (_, "serializable") => "every key is linearizable, and everything takes effect once at most",
                _ => "every key is linearizable, everything takes effect once at most, and transactions are isolated as `isolation` says",
            }
            .into(),
            isolation: isolation(options),
            assumes: match reads {
                "lease" => "the rates of two nodes' clocks differ by no more than `max_clock_drift_ppm`",
                _ => "",
            }
            .into(),
            rules: rules(nodes, reads, lease > election_timeout),
            ..TargetFacts::default()
        })
    }

    fn bugs(&self) -> Vec<Bug> {
        super::bugs(Mode::Paxos)
    }
}

fn rules(nodes: u16, reads: &str, lease_exceeds_timeout: bool) -> Vec<Rule> {
    let leased = reads == "lease";
    let rules = [
        (reads == "local").then_some(super::primary_backup::STALE_READS),
        leased.then_some(Rule::costs(
            "reads rely on clocks: if the rates of two differ by more than max_clock_drift_ppm, they may be stale",
            "a lease is over for its holder and for those who gave it by different clocks",
        )),
        (leased && lease_exceeds_timeout).then_some(Rule::costs(
            "the lease is longer than election_timeout, so a crash of the leader costs the rest of it",
            "nobody may lead while somebody might count on a lease",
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
            bug: super::bug(options),
            ..paxos::Config::new(count(options, "nodes"), seed)
        })
    }
}
