//! The `swarm` target: options, guarantees and topology.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Value};
use duress_target_api::NodeId;
use duress_textbook_common::{Blob, Description, ExtendedDescription, MAX_NODES, base_facts, bug, helpers, peers};

/// The largest swarm in which all peers are neighbours.
const MAX_FULL_MESH: u16 = 32;
pub(super) const PIECE_SIZE: usize = 256;

pub(super) static TARGET: ExtendedDescription = Description {
    name: "swarm",
    about: "a BitTorrent-like swarm that downloads one file in pieces",
    family: "peer-to-peer",
    options: &[
        Opt::nodes(2..=MAX_NODES - 1, 6),
        Opt::integer("pieces", 1..=64, 24, "Number of pieces in the file."),
        Opt::choice(
            "selection",
            &[("rarest-first", "the piece that the fewest neighbours have"), ("in-order", "the first missing piece")],
            "The piece that a peer requests.",
        ),
        Opt::integer("seed_uploads", 1..=100_000, 1, "Uploads after which the seed leaves; it stays if empty.").unset(),
        Opt::integer("free_riders", 0..=MAX_NODES, 0, "Number of peers, from n1, that never upload."),
        Opt::flag("tit_for_tat", false, "Whether peers prefer the neighbours that upload to them.")
            .or("true if there are free riders", |draft| Value::Flag(draft.integer("free_riders") > Some(0))),
        Opt::flag("verify", true, "Whether peers discard pieces with a wrong hash."),
        Opt::millis("upload_every", 5..=60_000, 50, "Interval at which a node uploads one piece."),
        Opt::attempt_timeout(1_000),
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[bug(
    "seed-forgets-download",
    "A restarted seed waits for a new announcement, which peers with some pieces never send.",
)]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    if options.integer("free_riders") >= options.integer("nodes") {
        return Err(OptionError::new(&["free_riders", "nodes"], "target.free_riders leaves no peer that uploads"));
    }
    let mut facts = base_facts(options, &["download", "reciprocity"]);
    facts.groups.push(helpers("seeds", "s", 1));
    facts.has_log = true;
    facts.probe = "download";
    facts.promises = "all peers finish the download, with intact pieces".into();
    if let Some(uploads) = options.maybe_integer("seed_uploads") {
        facts.synchronous = true;
        facts.notice = options.duration("upload_every") / 2;
        facts.assumes = "peers hear of each new piece before the seed's next upload".into();
        let sees_all_peers = facts.serving_nodes() <= MAX_FULL_MESH;
        let may_waste_uploads = options.choice("selection") == "in-order" || options.integer("free_riders") > 0;
        if may_waste_uploads || uploads < options.integer("pieces") || !sees_all_peers {
            facts.rules.push(Rule::breaks("pieces can be lost", "the seed may leave before it has uploaded each one"));
        }
    }
    if !options.flag("verify") {
        facts.rules.push(Rule::breaks("a Byzantine peer can corrupt the file", "pieces are not verified"));
    }
    Ok(facts)
}

pub struct Config {
    peers: u16,
    /// The checksum of each piece, as in a torrent file.
    pub(super) checksums: Vec<u32>,
    pub(super) is_rarest_first: bool,
    pub(super) seed_uploads: u64,
    free_riders: u16,
    pub(super) is_tit_for_tat: bool,
    pub(super) verifies: bool,
    pub(super) upload_every: Duration,
}

impl Config {
    pub(super) fn new(options: &Opts) -> Config {
        let pieces = 0..options.integer("pieces") as i64;
        Config {
            peers: options.integer("nodes") as u16,
            checksums: pieces.map(|piece| Blob::expand(piece, PIECE_SIZE).checksum()).collect(),
            is_rarest_first: options.choice("selection") == "rarest-first",
            seed_uploads: options.maybe_integer("seed_uploads").unwrap_or(u64::MAX),
            free_riders: options.integer("free_riders") as u16,
            is_tit_for_tat: options.flag("tit_for_tat"),
            verifies: options.flag("verify"),
            upload_every: options.duration("upload_every"),
        }
    }

    pub(super) fn seed(&self) -> NodeId {
        NodeId(self.peers)
    }

    /// Whether a node uploads at all.
    pub(super) fn shares(&self, node: NodeId) -> bool {
        node.0 >= self.free_riders
    }

    pub(super) fn pieces(&self) -> u8 {
        self.checksums.len() as u8
    }

    /// The peers that a node uploads to. In a large swarm, a peer's are at distances that are powers of two.
    pub(super) fn neighbours(&self, node: NodeId) -> Vec<NodeId> {
        let is_near = |other: &NodeId| {
            let distance = node.0.abs_diff(other.0);
            distance.is_power_of_two() || (self.peers - distance).is_power_of_two()
        };
        let knows_all = self.peers <= MAX_FULL_MESH || node == self.seed();
        peers(self.peers, node).filter(|other| knows_all || is_near(other)).collect()
    }
}
