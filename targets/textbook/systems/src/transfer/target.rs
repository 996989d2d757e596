//! The `file-transfer` target: options, guarantees and the path.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Value};
use duress_target_api::NodeId;
use duress_textbook_common::{Description, ExtendedDescription, MAX_NODES, base_facts, bug, helpers, rpc_timeout};

pub(crate) static TARGET: ExtendedDescription = Description {
    name: "file-transfer",
    about: "file transfer from n1 through routers to d1, with end-to-end or hop-by-hop acknowledgements",
    family: "communication",
    options: &[
        Opt::integer("hops", 1..=MAX_NODES - 1, 4, "Number of links between the sender and the destination."),
        Opt::percent("loss", 10.0, "Probability that a link drops a packet or an acknowledgement."),
        Opt::choice(
            "acknowledgements",
            &[
                ("end-to-end", "the destination acknowledges, and the sender retransmits"),
                ("hop-by-hop", "each router acknowledges, and retransmits from its memory"),
            ],
            "The nodes that make the transfer reliable.",
        ),
        Opt::integer("packets", 1..=64, 4, "Number of packets in a file."),
        Opt::millis("hop_time", 0..=10_000, 10, "Time for which a router holds a packet."),
        rpc_timeout(400),
        Opt::attempt_timeout(4_000).or("4s, and 50ms for each hop beyond the fourth", |draft| {
            Value::Duration(Duration::from_millis(4_000 + 50 * draft.integer("hops").unwrap_or(0).saturating_sub(4)))
        }),
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[
    bug("retransmission-not-logged", "The destination assumes that it has logged a retransmitted packet before."),
    bug("recovery-stops-at-gap", "A restarted destination drops the packets that arrived ahead of their predecessors."),
]);

/// An allowance for the latency of a link and for a sync.
const LINK_TIME: Duration = Duration::from_millis(10);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["store", "fetch"]);
    let config = Config::new(options);
    facts.groups.extend((config.hops > 1).then(|| helpers("routers", "r", config.hops - 1)));
    facts.groups.push(helpers("destinations", "d", 1));
    facts.promises = "an acknowledged file is at the destination, intact".into();
    if !config.is_end_to_end {
        facts.settle = config.retransmit_after() * (u32::from(config.hops) + 20);
        facts
            .rules
            .push(Rule::breaks("a router's crash loses acknowledged packets", "the sender has already discarded them"));
    }
    Ok(facts)
}

pub struct Config {
    pub(crate) hops: u16,
    pub(crate) loss: f64,
    pub(crate) is_end_to_end: bool,
    pub(crate) packets: u8,
    pub(crate) hop_time: Duration,
}

impl Config {
    pub(crate) fn new(options: &Opts) -> Config {
        Config {
            hops: options.integer("hops") as u16,
            loss: options.number("loss") / 100.0,
            is_end_to_end: options.choice("acknowledgements") == "end-to-end",
            packets: options.integer("packets") as u8,
            hop_time: options.duration("hop_time"),
        }
    }

    /// Nodes are numbered along the path.
    pub(crate) fn destination(&self) -> NodeId {
        NodeId(self.hops)
    }

    pub(crate) fn retransmit_after(&self) -> Duration {
        (self.hop_time + 2 * LINK_TIME) * if self.is_end_to_end { self.hops.into() } else { 2 }
    }
}
