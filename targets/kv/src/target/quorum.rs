//! The `quorum` target.

use std::time::Duration;

use duress_core::plugin::{Bug, Draft, Group, Opt, OptionError, Opts, Rule, Shrink, Target, TargetFacts, Value};
use duress_core::seed::Seed;

use super::{
    KvTarget, MAX_NODES, TIMEOUT_RANGE_MS, count, majority, max_pending, size, snapshot_every, threshold, value_padding,
};
use crate::bugs::Mode;
use crate::config::Config;
use crate::quorum;

/// Replicas with read and write quorums and no leader.
pub struct Quorum;

/// Clamps to the node count, because `replicas > nodes` gets its own error message.
fn majority_of_replicas(draft: &Draft<'_>) -> Value {
    let [replicas, nodes] = ["replicas", "nodes"].map(|name| draft.integer(name).unwrap_or(1));
    Value::Integer(replicas.min(nodes) / 2 + 1)
}

static OPTIONS: &[Opt] = &[
    Opt::nodes(1..=MAX_NODES, 5),
    // Bounded only by `MAX_NODES` here, because `replicas > nodes` gets its own error message.
    Opt::integer("replicas", 1..=MAX_NODES, 5, "N: number of replicas of each key.")
        .or("all nodes", |draft| Value::Integer(draft.integer("nodes").unwrap_or(1)))
        .shrunk(Shrink::AtMost("nodes")),
    Opt::integer("read_quorum", 1..=MAX_NODES, 3, "R: number of replicas that a read waits for.")
        .or("a majority of the replicas", majority_of_replicas),
    Opt::integer("write_quorum", 1..=MAX_NODES, 3, "W: number of replicas that a write waits for.")
        .or("a majority of the replicas", majority_of_replicas),
    Opt::choice(
        "timestamps",
        &[
            ("logical", "logical counters, read from R replicas before each write"),
            ("wall", "the coordinator's wall clock"),
        ],
        "Source of the timestamps that order writes.",
    ),
    Opt::flag("write_back", true, "Whether a read writes its result back to W replicas before returning."),
    Opt::flag("read_repair", true, "Whether a read updates stale replicas after returning."),
    Opt::millis("request_timeout", TIMEOUT_RANGE_MS, 500, "Timeout for reaching a quorum."),
    // Quorum writes are never retried, so the timeout is three times that of the other modes.
    Opt::attempt_timeout(1_500),
    snapshot_every(),
    threshold("page_entries", quorum::Config::PAGE_ENTRIES, "Entries in a page of a scan.").hunted(1, 32),
    max_pending(quorum::Config::MAX_PENDING),
    // Only `timestamps: wall` reads the wall clock.
    Opt::millis("max_clock_offset", 0..=60_000, 0, "Difference up to which hunts set wall clocks apart.")
        .or("10s; 0 with `timestamps: wall`", |draft| {
            Value::Duration(Duration::from_secs(if draft.choice("timestamps") == Some("wall") { 0 } else { 10 }))
        }),
    value_padding(),
    Opt::bug(),
];

impl Target for Quorum {
    fn name(&self) -> &'static str {
        "quorum"
    }

    fn about(&self) -> &'static str {
        "leaderless registers: N replicas, R to read, W to write"
    }

    fn family(&self) -> &'static str {
        "replication"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let [nodes, replicas, read, write] =
            ["nodes", "replicas", "read_quorum", "write_quorum"].map(|name| count(options, name));
        if replicas > nodes {
            let message = format!("target.replicas is {replicas}, but there are only {nodes} nodes");
            return Err(OptionError::new(&["replicas"], message).suggest("raise target.nodes or lower target.replicas"));
        }
        for (key, size) in [("read_quorum", read), ("write_quorum", write)] {
            if size > replicas {
                let message = format!("target.{key} is {size}, but a key has only {replicas} replicas");
                return Err(OptionError::new(&[key], message).suggest(format!("choose from 1 to {replicas}")));
            }
        }
        // With partial replication, the failed nodes may be exactly a key's replicas. Locks always need a majority.
        let quorum_size = (replicas == nodes).then(|| read.max(write).max(majority(nodes)));
        let safe = read + write > replicas && options.flag("write_back");
        let wall = options.choice("timestamps") == "wall";
        Ok(TargetFacts {
            groups: vec![Group::servers(nodes)],
            roles: &["replica"],
            quorum: quorum_size.filter(|quorum_size| *quorum_size < nodes),
            // Writes are not deduplicated, so a retry could overwrite an intervening write.
            exactly_once: false,
            attempt_timeout: options.duration("attempt_timeout"),
            notice: options.duration("request_timeout"),
            probe: "write",
            functions: super::BASIC_FUNCTIONS.into(),
            promises: if safe {
                "every key is linearizable"
            } else {
                "a read returns a previously written value, which may be stale"
            }
            .into(),
            assumes: if wall { "clock skew is smaller than the interval between writes" } else { "" }.into(),
            rules: rules(replicas, read, write, options.flag("write_back"), wall),
            ..TargetFacts::default()
        })
    }

    fn bugs(&self) -> Vec<Bug> {
        super::bugs(Mode::Quorum)
    }
}

fn rules(replicas: u16, read: u16, write: u16, write_back: bool, wall: bool) -> Vec<Rule> {
    let rules = [
        (read + write <= replicas).then_some(Rule::breaks(
            "read_quorum + write_quorum does not exceed replicas, so a read may miss the latest write",
            "read and write quorums always overlap only if R + W > N",
        )),
        (!write_back).then_some(Rule::breaks(
            "reads do not write back, so a later read may return an older value",
            "a pending or interrupted write is stored on fewer than write_quorum replicas",
        )),
        wall.then_some(Rule::costs(
            "wall clocks order writes, so a write from a node with a lagging clock can be lost",
            "timestamps misorder two writes if the clock skew exceeds the interval between them",
        )),
        (write * 2 <= replicas).then_some(Rule::costs(
            "write_quorum is not a majority, so losing half of the disks can lose an acknowledged write",
            "an acknowledged write is only guaranteed to survive the loss of write_quorum - 1 disks",
        )),
        (replicas > 1 && read.max(write) == replicas).then_some(Rule::costs(
            "a quorum includes all replicas, so one unreachable replica blocks reads or writes",
            "a quorum of Q out of N replicas tolerates N - Q failures",
        )),
        super::even_size_warning(replicas),
    ];
    rules.into_iter().flatten().collect()
}

impl KvTarget for Quorum {
    fn config(&self, options: &Opts, seed: Seed) -> Config {
        let [nodes, replicas, read, write] =
            ["nodes", "replicas", "read_quorum", "write_quorum"].map(|name| count(options, name));
        Config::Quorum(quorum::Config {
            replicas: Some(replicas),
            timestamps: match options.choice("timestamps") {
                "wall" => quorum::Timestamps::Wall,
                _ => quorum::Timestamps::Logical,
            },
            write_back: options.flag("write_back"),
            read_repair: options.flag("read_repair"),
            request_timeout: options.duration("request_timeout"),
            snapshot_every: options.integer("snapshot_every"),
            page_entries: size(options, "page_entries"),
            max_pending: size(options, "max_pending"),
            bug: super::bug(options),
            ..quorum::Config::new(nodes, read, write, seed)
        })
    }
}
