//! The `primary-backup` target.

use duress_core::plugin::{Bug, Group, Opt, OptionError, Opts, Rule, Target, TargetFacts, Value};
use duress_core::seed::Seed;

use super::{
    KvTarget, MAX_NODES, TIMEOUT_RANGE_MS, check_heartbeat, count, heartbeat, majority, max_clock_offset, max_pending,
    size, snapshot_every, threshold, value_padding,
};
use crate::bugs::Mode;
use crate::config::Config;
use crate::primary_backup;

/// A primary that sends its log to backups, with several ways to fail over.
pub struct PrimaryBackup;

// The defaults of `nodes` and `failover` depend on each other. The base is a primary and a backup. `vote` adds a third
// node to break ties, and `fenced` a second backup.
static OPTIONS: &[Opt] = &[
    Opt::choice(
        "failover",
        &[
            ("none", "never"),
            ("timeout", "after a heartbeat timeout; allows split brain"),
            ("fenced", "after fencing the old primary out of band"),
            ("oracle", "when the witness node `o1` approves"),
            ("vote", "by majority vote"),
        ],
        "How a backup becomes primary.",
    )
    .or("`vote`; `fenced` with two nodes", |draft| {
        let third = draft.integer("nodes").is_none_or(|nodes| nodes >= 3);
        Value::Name(if third { "vote" } else { "fenced" })
    }),
    Opt::nodes(2..=MAX_NODES, 3).or("3 with `vote` or `fenced`, else 2", |draft| {
        Value::Integer(if matches!(draft.choice("failover"), Some("vote" | "fenced")) { 3 } else { 2 })
    }),
    Opt::choice(
        "replication",
        &[("sync", "after the backups have stored it"), ("async", "after the primary has stored it")],
        "When a write is acknowledged.",
    ),
    Opt::choice(
        "reads",
        &[("primary", "the primary"), ("any", "any node, from its local state; may be stale")],
        "Nodes that serve reads.",
    ),
    heartbeat("Interval between the primary's heartbeats."),
    Opt::millis("failover_timeout", TIMEOUT_RANGE_MS, 400, "Time before an unresponsive node is considered failed.")
        .hunted(200, 800),
    Opt::attempt_timeout(500).hunted(100, 1_000),
    snapshot_every(),
    threshold("message_bytes", primary_backup::Config::MESSAGE_BYTES, "Size of snapshot chunks; batches have half.")
        .hunted(16, 256),
    threshold("batch_entries", primary_backup::Config::BATCH_ENTRIES, "Entries in a batch.").hunted(1, 6),
    max_pending(primary_backup::Config::MAX_PENDING),
    max_clock_offset(),
    value_padding(),
    Opt::bug(),
];

/// The warning for reading from any node.
pub(super) const STALE_READS: Rule = Rule::breaks(
    "every node serves reads from its local state, so reads may be stale",
    "a lagging or partitioned node cannot detect that its state is outdated",
);

fn rules(options: &Opts) -> Vec<Rule> {
    let failover = match (options.choice("failover"), options.choice("replication")) {
        ("timeout", _) => Some(Rule::breaks(
            "a backup takes over after a timeout, so two primaries can be active at once",
            "a timeout cannot distinguish a crash from a network partition",
        )),
        ("fenced" | "oracle" | "vote", "async") => Some(Rule::breaks(
            "replication is asynchronous, so a failover can lose acknowledged writes",
            "the new primary has only the writes that were replicated to it",
        )),
        ("oracle", _) => Some(Rule::costs(
            "failover and the removal of a failed backup are blocked while the witness is unreachable",
            "the witness is not replicated",
        )),
        ("none", _) => Some(Rule::costs(
            "failover is disabled, so the service is unavailable while n1 is down",
            "the primary is a single point of failure",
        )),
        _ => None,
    };
    let any = (options.choice("reads") == "any").then_some(STALE_READS);
    let even =
        if options.choice("failover") == "vote" { super::even_size_warning(count(options, "nodes")) } else { None };
    failover.into_iter().chain(any).chain(even).collect()
}

impl Target for PrimaryBackup {
    fn name(&self) -> &'static str {
        "primary-backup"
    }

    fn about(&self) -> &'static str {
        "primary-backup log replication with five failover modes"
    }

    fn family(&self) -> &'static str {
        "replication"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let nodes = count(options, "nodes");
        let vote = options.choice("failover") == "vote";
        if vote && nodes < 3 {
            let message = format!("target.failover: vote needs at least 3 nodes, and target.nodes is {nodes}");
            return Err(OptionError::new(&["failover"], message)
                .suggest("a majority of 2 nodes tolerates no failure; use 3 nodes, or failover: fenced"));
        }
        let failover_timeout = options.duration("failover_timeout");
        check_heartbeat(options.duration("heartbeat"), "failover_timeout", failover_timeout)?;
        let any = options.choice("reads") == "any";
        let oracle = options.choice("failover") == "oracle";
        let witness = Group { name: "oracle".into(), prefix: "o".into(), count: 1, serves: false, option: None };
        Ok(TargetFacts {
            groups: std::iter::once(Group::servers(nodes)).chain(oracle.then_some(witness)).collect(),
            leads: true,
            elects: vote,
            roles: match () {
                () if vote => &["primary", "backup", "candidate"],
                () if oracle => &["primary", "backup", "oracle"],
                () => &["primary", "backup"],
            },
            // Only `vote` has a quorum. Other modes wait for the primary, or let a lone node take over only if it was
            // already a backup when the others failed.
            quorum: vote.then(|| majority(nodes)).filter(|quorum| *quorum < nodes),
            sticky: !any,
            has_log: true,
            exactly_once: true,
            attempt_timeout: options.duration("attempt_timeout"),
            notice: failover_timeout,
            clock_drift_ppm: None,
            probe: "write",
            functions: super::ALL_FUNCTIONS.into(),
            promises: match (options.choice("failover"), options.choice("replication")) {
                ("timeout", _) => "the service remains available after the primary crashes",
                ("fenced" | "oracle" | "vote", "async") => "only one primary is active at a time",
                _ if any => "writes and locks are linearizable; reads may be stale",
                _ => "every key is linearizable, and each operation takes effect at most once",
            }
            .into(),
            assumes: match options.choice("failover") {
                "timeout" => "an unresponsive node has crashed",
                "fenced" => "fencing reliably stops the fenced node",
                _ => "",
            }
            .into(),
            rules: rules(options),
            ..TargetFacts::default()
        })
    }

    fn bugs(&self) -> Vec<Bug> {
        super::bugs(Mode::PrimaryBackup)
    }
}

impl KvTarget for PrimaryBackup {
    fn config(&self, options: &Opts, seed: Seed) -> Config {
        Config::PrimaryBackup(primary_backup::Config {
            replication: match options.choice("replication") {
                "async" => primary_backup::Replication::Async,
                _ => primary_backup::Replication::Sync,
            },
            failover: match options.choice("failover") {
                "none" => primary_backup::Failover::None,
                "timeout" => primary_backup::Failover::Timeout,
                "fenced" => primary_backup::Failover::Fenced,
                "oracle" => primary_backup::Failover::Oracle,
                _ => primary_backup::Failover::Vote,
            },
            reads: match options.choice("reads") {
                "any" => primary_backup::Reads::Any,
                _ => primary_backup::Reads::Primary,
            },
            heartbeat: options.duration("heartbeat"),
            failover_timeout: options.duration("failover_timeout"),
            snapshot_every: options.integer("snapshot_every"),
            message_bytes: size(options, "message_bytes"),
            batch_entries: size(options, "batch_entries"),
            max_pending: size(options, "max_pending"),
            max_clock_offset: options.duration("max_clock_offset"),
            bug: super::bug(options),
            ..primary_backup::Config::new(count(options, "nodes"), seed)
        })
    }
}
