//! The `quorum` target.

use duress_core::plugin::{Bug, Draft, Group, Opt, OptionError, Opts, Rule, Shrink, Target, TargetFacts, Value};
use duress_core::seed::Seed;

use super::{KvTarget, MAX_NODES, TIMEOUT_RANGE_MS, count, majority, snapshot_every};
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
    Opt::integer("replicas", 1..=MAX_NODES, 5, "N: how many of them hold each key.")
        .or("all nodes", |draft| Value::Integer(draft.integer("nodes").unwrap_or(1)))
        .shrunk(Shrink::AtMost("nodes")),
    Opt::integer("read_quorum", 1..=MAX_NODES, 3, "R: how many replicas a read waits for.")
        .or("a majority of the replicas", majority_of_replicas),
    Opt::integer("write_quorum", 1..=MAX_NODES, 3, "W: how many replicas a write waits for.")
        .or("a majority of the replicas", majority_of_replicas),
    Opt::choice(
        "timestamps",
        &[("logical", "counters, asked of R replicas before each write"), ("wall", "the coordinator's wall clock")],
        "What orders writes.",
    ),
    Opt::flag("write_back", true, "Whether a read writes what it found back to W replicas before it answers."),
    Opt::flag("read_repair", true, "Whether a read updates the stale replicas that it saw, after it has answered."),
    Opt::millis("request_timeout", TIMEOUT_RANGE_MS, 500, "How long a node tries to reach a quorum."),
    // Quorum writes are never retried, so the timeout is three times that of the other modes.
    Opt::attempt_timeout(1_500),
    snapshot_every(),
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
            promises: if safe { "every key is linearizable" } else { "a read returns what was written at some time" }
                .into(),
            assumes: if wall { "clocks differ by less than the time between two writes" } else { "" }.into(),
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
            "read_quorum + write_quorum is not more than the replicas, so a read may miss the last write",
            "only two sets that together are more than all have a member in common",
        )),
        (!write_back).then_some(Rule::breaks(
            "readers don't write back what they found, so the next one may find less",
            "a write that is under way or was cut short is on fewer replicas than write_quorum",
        )),
        wall.then_some(Rule::costs(
            "wall clocks order writes, so a later write is lost if its clock is behind",
            "no clock tells which of two events came first, unless it is exact to less than what lies between them",
        )),
        (write * 2 <= replicas).then_some(Rule::costs(
            "write_quorum is no majority, so fewer than half of the disks may hold the only copies of a write",
            "what is acknowledged survives write_quorum - 1 lost disks, and no more",
        )),
        (replicas > 1 && read.max(write) == replicas).then_some(Rule::costs(
            "all replicas are asked, so one that is away stops reads or writes",
            "an operation goes on without as many replicas as its quorum leaves out",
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
            bug: super::bug(options),
            ..quorum::Config::new(nodes, read, write, seed)
        })
    }
}
