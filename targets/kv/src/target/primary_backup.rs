//! The `primary-backup` target.

use duress_core::plugin::{Bug, Group, Opt, OptionError, Opts, Rule, Target, TargetFacts, Value};
use duress_core::seed::Seed;

use super::{KvTarget, MAX_NODES, TIMEOUT_RANGE_MS, check_heartbeat, count, heartbeat, majority, snapshot_every};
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
            ("timeout", "when it hasn't heard of the primary for a while; two may lead: split brain"),
            ("fenced", "after the old primary has been shut off out of band"),
            ("oracle", "when a witness says so that both obey: a node of its own, `o1`"),
            ("vote", "when a majority of the nodes agrees"),
        ],
        "How a backup becomes primary.",
    )
    .or("`vote`; of two nodes `fenced`", |draft| {
        let third = draft.integer("nodes").is_none_or(|nodes| nodes >= 3);
        Value::Name(if third { "vote" } else { "fenced" })
    }),
    Opt::nodes(2..=MAX_NODES, 3).or("3 with `vote` or `fenced`, else 2", |draft| {
        Value::Integer(if matches!(draft.choice("failover"), Some("vote" | "fenced")) { 3 } else { 2 })
    }),
    Opt::choice(
        "replication",
        &[("sync", "when the backups have it"), ("async", "when the primary has it")],
        "When a write is acknowledged.",
    ),
    Opt::choice(
        "reads",
        &[("primary", "the primary"), ("any", "any node, from what it has applied: stale on purpose")],
        "Who serves reads.",
    ),
    heartbeat("How often a primary shows that it is there."),
    Opt::millis(
        "failover_timeout",
        TIMEOUT_RANGE_MS,
        400,
        "How long a node waits for another before it takes it for dead.",
    )
    .hunted(200, 800),
    Opt::attempt_timeout(500).hunted(100, 1_000),
    snapshot_every(),
    Opt::bug(),
];

/// The warning for reading from any node.
pub(super) const STALE_READS: Rule = Rule::breaks(
    "any node answers reads from what it has applied, so they may be stale",
    "a node that lags, or is cut off, doesn't know that it does",
);

fn rules(options: &Opts) -> Vec<Rule> {
    let failover = match (options.choice("failover"), options.choice("replication")) {
        ("timeout", _) => Some(Rule::breaks(
            "a backup that hears no primary takes over, so two may lead at once",
            "silence of a dead node and silence of a line can't be told apart",
        )),
        ("fenced" | "oracle" | "vote", "async") => Some(Rule::breaks(
            "a write is acknowledged before a backup has it, so a change of primaries may lose it",
            "whoever takes over has only what had reached it",
        )),
        ("oracle", _) => {
            Some(Rule::costs("while the witness is away nobody takes over, and nobody is left out", "it is one node"))
        }
        ("none", _) => Some(Rule::costs(
            "nobody takes over, so the service stops while n1 is away",
            "one node is one point of failure",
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
        "a primary that sends its log to backups; five ways to fail over, three of them safe"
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
                .suggest("of 2 nodes neither can outvote the other; use 3 nodes, or failover: fenced"));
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
                ("timeout", _) => "the service goes on when the primary has crashed",
                ("fenced" | "oracle" | "vote", "async") => "one node serves at a time",
                _ if any => "writes and locks are linearizable, a read returns what was once true",
                _ => "every key is linearizable, and everything takes effect once at most",
            }
            .into(),
            assumes: match options.choice("failover") {
                "timeout" => "a node that is silent is dead",
                "fenced" => "the controller shuts a node off when it says so",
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
            bug: super::bug(options),
            ..primary_backup::Config::new(count(options, "nodes"), seed)
        })
    }
}
