//! A swarm after B. Cohen, "Incentives Build Robustness in BitTorrent" (2003).
//!
//! All nodes have the same upload bandwidth: in each interval, a node unchokes one neighbour, which requests one piece.
//! With tit-for-tat, a peer that is still downloading prefers the neighbours that have recently uploaded to it, and
//! tries a random one in a fifth of the intervals. The seed, `s1`, starts when a client first asks a peer for the file.

mod target;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Blob, Caller, Cx, Measurement, Request, Shared, System};
use serde::{Deserialize, Serialize};

use self::target::{Config, PIECE_SIZE};

/// The share of the intervals in which a peer unchokes a neighbour regardless of its uploads.
const OPTIMISTIC_SHARE: f64 = 0.2;
/// The number of intervals for which a peer remembers an upload.
const MEMORY: u32 = 40;

/// A set of pieces, with one bit for each.
type Bitfield = u64;

/// A peer, or the seed.
#[derive(Clone, Debug, Hash)]
pub struct Swarm {
    config: Shared<Config>,
    me: NodeId,
    pieces: BTreeMap<u8, Blob>,
    /// The pieces that each neighbour has announced.
    neighbours: BTreeMap<NodeId, Bitfield>,
    /// The time until which a piece is not requested again.
    requested: BTreeMap<u8, Duration>,
    /// The time of the latest piece from each node.
    last_upload: BTreeMap<NodeId, Duration>,
    /// Whether a client has asked for the file.
    is_wanted: bool,
    /// On the seed, the number of uploads and the pieces among them.
    uploads: u64,
    uploaded: Bitfield,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Tells the seed that the download has begun.
    Announce,
    Have(Bitfield),
    Unchoke(Bitfield),
    Request(u8),
    Piece(u8, Blob),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    Seeding,
    Uploaded(u8),
    Piece(u8, Blob),
}

impl Swarm {
    fn bitfield(&self) -> Bitfield {
        self.pieces.keys().fold(0, |bits, piece| bits | 1 << piece)
    }

    fn is_complete(&self) -> bool {
        self.pieces.len() == self.config.checksums.len()
    }

    fn has_left(&self) -> bool {
        self.uploads >= self.config.seed_uploads
    }

    fn announce_pieces(&self, cx: &mut Cx<Self>) {
        let have = Message::Have(self.bitfield());
        self.neighbours.keys().chain([&self.config.seed()]).for_each(|node| cx.send(*node, have.clone()));
    }

    fn select(&self, offered: Bitfield, cx: &mut Cx<Self>) -> Option<u8> {
        let is_awaited = |piece: &u8| self.requested.get(piece).is_some_and(|until| *until > cx.now.monotonic);
        let useful = offered & !self.bitfield();
        let wanted: Vec<u8> =
            (0..self.config.pieces()).filter(|piece| useful >> piece & 1 == 1 && !is_awaited(piece)).collect();
        if !self.config.is_rarest_first {
            return wanted.first().copied();
        }
        let copies = |piece: u8| self.neighbours.values().filter(|bits| *bits >> piece & 1 == 1).count();
        wanted.into_iter().min_by_key(|piece| (copies(*piece), cx.random().bits()))
    }

    /// The neighbour to unchoke in this interval.
    fn unchoke(&self, cx: &mut Cx<Self>) -> Option<NodeId> {
        let own = self.bitfield();
        let is_interested = |node: &NodeId| own & !self.neighbours[node] != 0;
        let neighbours: Vec<NodeId> = self.neighbours.keys().copied().collect();
        let mut candidates: Vec<NodeId> = neighbours.iter().copied().filter(is_interested).collect();
        if self.config.is_tit_for_tat && !self.is_complete() {
            let optimistic = cx.random().pick(&neighbours).copied().filter(is_interested);
            let memory = self.config.upload_every * MEMORY;
            candidates.retain(|node| self.last_upload.get(node).is_some_and(|time| cx.now.monotonic < *time + memory));
            if let Some(node) = optimistic.filter(|_| cx.random().chance(OPTIMISTIC_SHARE)) {
                candidates = vec![node];
            }
        }
        cx.random().pick(&candidates).copied().filter(|_| self.config.shares(self.me))
    }

    /// Measures the time that a free rider waits for a piece, after the start and before other peers can finish.
    fn measure_wait(&self, cx: &mut Cx<Self>) {
        let is_steady = (self.config.pieces() / 8..self.config.pieces() / 3).contains(&(self.pieces.len() as u8));
        if let Some(last) = self.last_upload.values().max().filter(|_| is_steady && !self.config.shares(self.me)) {
            let intervals = (cx.now.monotonic - *last).div_duration_f64(self.config.upload_every);
            cx.measure(Measurement::new("free-rider-intervals-per-piece", intervals));
        }
    }

    fn upload(&mut self, to: Caller, piece: u8, cx: &mut Cx<Self>) {
        let Some(data) = self.pieces.get(&piece).filter(|_| !self.has_left()).cloned() else { return };
        if self.me == self.config.seed() {
            let was_incomplete = self.uploaded != self.bitfield();
            self.persist(Record::Uploaded(piece), cx);
            if was_incomplete && self.uploaded == self.bitfield() {
                let expected = self.config.is_rarest_first.then_some(f64::from(self.config.pieces()));
                cx.measure(Measurement::new("seed-uploads-for-one-copy", self.uploads as f64).expected(expected));
            }
        }
        cx.reply(to, Message::Piece(piece, data));
    }
}

impl System for Swarm {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let neighbours = config.neighbours(me).into_iter().map(|node| (node, 0)).collect();
        Swarm {
            config: config.into(),
            me,
            pieces: BTreeMap::new(),
            neighbours,
            requested: BTreeMap::new(),
            last_upload: BTreeMap::new(),
            is_wanted: false,
            uploads: 0,
            uploaded: 0,
        }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Seeding => {
                self.pieces =
                    (0..self.config.pieces()).map(|piece| (piece, Blob::expand(piece.into(), PIECE_SIZE))).collect();
            }
            Record::Uploaded(piece) => (self.uploads, self.uploaded) = (self.uploads + 1, self.uploaded | 1 << piece),
            Record::Piece(piece, data) => _ = self.pieces.insert(piece, data),
        }
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        if self.me != self.config.seed() {
            self.announce_pieces(cx);
        }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let own = self.bitfield();
        if self.is_wanted && own == 0 {
            cx.send(self.config.seed(), Message::Announce);
        }
        if let Some(neighbour) = self.unchoke(cx) {
            cx.send(neighbour, Message::Unchoke(own));
        }
        (!self.has_left()).then_some(self.config.upload_every)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        self.is_wanted = true;
        let contents = |piece: u8| self.pieces.get(&piece).map_or(Value::Nil, |data| data.fold(PIECE_SIZE).into());
        match request.op.name() {
            "download" => cx.ok(id, Value::Vector((0..self.config.pieces()).map(contents).collect())),
            "reciprocity" => cx.ok(id, Value::Bool(self.config.shares(self.me))),
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Announce if self.me == self.config.seed() && self.pieces.is_empty() => {
                if cx.has_bug("seed-forgets-download") {
                    self.apply(Record::Seeding)
                } else {
                    self.persist(Record::Seeding, cx)
                }
            }
            Message::Announce => {}
            Message::Have(bits) => _ = self.neighbours.entry(from.node).and_modify(|known| *known = bits),
            Message::Unchoke(offered) => match self.select(offered, cx) {
                Some(piece) => {
                    self.requested.insert(piece, cx.now.monotonic + 2 * self.config.upload_every);
                    cx.reply(from, Message::Request(piece));
                }
                None => cx.reply(from, Message::Have(self.bitfield())),
            },
            Message::Request(piece) => self.upload(from, piece, cx),
            Message::Piece(piece, data) => {
                let Some(checksum) = self.config.checksums.get(usize::from(piece)) else { return };
                if !self.pieces.contains_key(&piece) && (!self.config.verifies || data.checksum() == *checksum) {
                    self.measure_wait(cx);
                    self.last_upload.insert(from.node, cx.now.monotonic);
                    self.persist(Record::Piece(piece, data), cx);
                    self.announce_pieces(cx);
                }
            }
        }
    }

    /// Peers agree only when they have all finished.
    fn progress(&self) -> (u64, u64) {
        (self.pieces.len() as u64, if self.is_complete() { 0 } else { 1 + u64::from(self.me.0) })
    }
}
