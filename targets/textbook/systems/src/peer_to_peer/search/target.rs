//! The `file-sharing` target: options, guarantees and topology.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Tolerance};
use duress_target_api::NodeId;
use duress_textbook_common::{Description, ExtendedDescription, MAX_NODES, base_facts, bug, helpers, rpc_timeout};

use super::overlay;

pub(super) static TARGET: ExtendedDescription = Description {
    name: "file-sharing",
    about: "file search as in Napster, Gnutella or a superpeer network",
    family: "peer-to-peer",
    options: &[
        Opt::nodes(2..=MAX_NODES, 6),
        Opt::choice(
            "overlay",
            &[
                ("superpeers", "each peer registers its files with two superpeers, which share all queries"),
                ("napster", "one server indexes all files"),
                ("gnutella", "queries flood a random graph of degree 3"),
            ],
            "How a query finds a file.",
        ),
        Opt::integer("superpeers", 1..=32, 2, "Number of superpeers; 2 if empty.").unset(),
        Opt::integer("ttl", 1..=32, 7, "Hops that a Gnutella query travels; the graph's diameter if empty.").unset(),
        Opt::millis("search_timeout", 10..=60_000, 1_000, "Time after which a search ends without a result."),
        Opt::flag("confirm_misses", false, "Whether nodes report misses, and a search with too few is indeterminate."),
        rpc_timeout(400),
        Opt::attempt_timeout(3_000),
        Opt::bug(),
    ],
    facts,
}
.with(
    &[bug(
        "recovery-drops-out-of-order-keys",
        "An index that replays its log skips each key that is lower than an earlier one.",
    )],
    tolerance,
);

/// The number of nodes that keep an index.
fn indexes(options: &Opts) -> u16 {
    match options.choice("overlay") {
        "superpeers" => options.maybe_integer("superpeers").unwrap_or(2) as u16,
        "napster" => 1,
        _ => 0,
    }
}

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    for (name, overlay) in [("superpeers", "superpeers"), ("ttl", "gnutella")] {
        if options.maybe_integer(name).is_some() && options.choice("overlay") != overlay {
            return Err(OptionError::new(&[name, "overlay"], format!("target.{name} needs target.overlay: {overlay}")));
        }
    }
    let mut facts = base_facts(options, &["store", "fetch"]);
    let indexes = indexes(options);
    facts.groups.extend((indexes > 0).then(|| helpers("indexes", "s", indexes)));
    let confirms_misses = options.flag("confirm_misses");
    facts.synchronous = !confirms_misses;
    facts.promises = "a search finds every shared file".into();
    facts.assumes = match indexes {
        _ if confirms_misses => "no disk is lost; a search that cannot reach enough nodes is indeterminate".into(),
        0 => "all peers stay up and connected".into(),
        1 => "the index stays up and connected".into(),
        _ => "at most one superpeer is down, and there is no partition".into(),
    };
    let diameter = || overlay::diameter(&overlay::graph(facts.serving_nodes()));
    if options.maybe_integer("ttl").is_some_and(|ttl| ttl < diameter().into()) {
        let rule = if confirms_misses { Rule::costs } else { Rule::breaks };
        facts.rules.push(rule("distant files are not found", "the TTL is less than the graph's diameter"));
    }
    Ok(facts)
}

fn tolerance(options: &Opts) -> Option<Tolerance> {
    let timeout = options.duration("search_timeout");
    let crash = (indexes(options) > 0).then_some(("kill", timeout * 2));
    let tolerance = Tolerance::new([("pause", timeout / 4)].into_iter().chain(crash), timeout);
    Some(if indexes(options) > 1 { tolerance.including_helpers() } else { tolerance })
}

pub struct Config {
    peers: u16,
    indexes: u16,
    /// Empty unless queries flood the peers.
    graph: Vec<Vec<NodeId>>,
    pub(super) ttl: u16,
    pub(super) search_timeout: Duration,
    pub(super) confirms_misses: bool,
}

impl Config {
    pub(super) fn new(options: &Opts) -> Config {
        let peers = options.integer("nodes") as u16;
        let indexes = indexes(options);
        let graph = if indexes == 0 { overlay::graph(peers) } else { Vec::new() };
        // A query reaches a superpeer in one hop, and all others in the second.
        let default_ttl = || if indexes == 0 { overlay::diameter(&graph) } else { 2 };
        let ttl = options.maybe_integer("ttl").map_or_else(default_ttl, |ttl| ttl as u16);
        let search_timeout = options.duration("search_timeout");
        let confirms_misses = options.flag("confirm_misses");
        Config { peers, indexes, graph, ttl, search_timeout, confirms_misses }
    }

    pub(super) fn floods(&self) -> bool {
        self.indexes == 0
    }

    /// Whether a node is among those that together know all files.
    pub(super) fn is_searched(&self, node: NodeId) -> bool {
        self.floods() || node.0 >= self.peers
    }

    /// The number of misses that prove that a file is not shared. Each file is registered with two superpeers, so one
    /// of them need not answer.
    pub(super) fn conclusive_misses(&self) -> usize {
        usize::from(if self.floods() { self.peers } else { self.indexes.max(2) - 1 })
    }

    /// The nodes with which a peer registers its files.
    pub(super) fn indexes_of(&self, peer: NodeId) -> impl Iterator<Item = NodeId> {
        (0..self.indexes.min(2)).map(move |step| NodeId(self.peers + (peer.0 + step) % self.indexes))
    }

    /// The nodes to which `node` forwards queries.
    pub(super) fn neighbours(&self, node: NodeId) -> Vec<NodeId> {
        match self.graph.get(usize::from(node.0)) {
            Some(neighbours) => neighbours.clone(),
            None if node.0 < self.peers => self.indexes_of(node).collect(),
            None => (self.peers..self.peers + self.indexes).map(NodeId).filter(|other| *other != node).collect(),
        }
    }
}
