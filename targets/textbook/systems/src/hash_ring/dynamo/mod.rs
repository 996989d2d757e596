//! A store of sets after G. DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (2007).
//! An insertion reads the set, merges its siblings and writes it back, like the paper's shopping cart.
//!
//! Any node coordinates. A node keeps the keys that it has handed over.

mod members;
mod merkle;
mod sync;
mod target;
mod version;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{MembershipChange, NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Measurement, Request, Shared, System};
use serde::{Deserialize, Serialize};

use self::members::{Members, State};
use self::merkle::Subtree;
use self::target::{Config, PROBE};
use self::version::{Version, Writer, reconcile};

/// The largest cluster whose nodes connect to all peers when they start.
const MAX_FULL_MESH: u16 = 128;

/// A Dynamo node.
#[derive(Clone, Debug, Hash)]
pub struct Dynamo {
    config: Shared<Config>,
    members: Members,
    /// The members that share keys with this node.
    neighbours: BTreeSet<NodeId>,
    /// The nodes to which this node may have a connection, and hence delayed messages.
    contacts: BTreeSet<NodeId>,
    siblings: BTreeMap<u64, Vec<Version>>,
    /// The keys that this node stores in place of another, and has yet to hand over. A restart rebuilds them.
    hints: BTreeSet<(NodeId, u64)>,
    /// The number of hints that are being handed over.
    handoffs: usize,
    /// This node's entry in vector clocks.
    writer: Option<Writer>,
    /// This node's latest write of each key. Its next write must include it, because the new clock will.
    written: BTreeMap<u64, Version>,
    /// The nodes that did not answer their latest call. Requests go to substitutes at once.
    suspects: BTreeSet<NodeId>,
    rounds: BTreeMap<u64, Round>,
    next_round: u64,
    /// The number of rounds of anti-entropy.
    exchanges: u64,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Get(u64),
    /// Versions of a key, and the replica that they are meant for.
    Put(u64, Vec<Version>, NodeId),
    /// The siblings, in reply to a read. A write returns none.
    Done(Vec<Version>),
    /// Digests from the sender's Merkle tree of the keys that both nodes replicate.
    Compare(Vec<(Subtree, u64)>),
    Differences {
        keys: Vec<(u64, Vec<Version>)>,
        subtrees: Vec<(Subtree, u64)>,
    },
    Members(BTreeMap<NodeId, State>),
    MembersReply(BTreeMap<NodeId, State>),
    /// Asks a node to leave, unless it has been added again since this generation.
    Leave(u32),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    Writer(Writer),
    Members(Vec<(NodeId, State)>),
    Siblings(u64, Vec<Version>),
    Written(u64, Version),
}

#[derive(Clone, Hash)]
pub enum Continuation {
    /// A call of a round, and the replica that it is meant for.
    Round(u64, NodeId),
    Handoff(u64),
    /// A probe or a removal.
    Request(RequestId),
    Gossip,
}

/// The read phase or the write phase of a request.
#[derive(Clone, Debug, Hash)]
struct Round {
    request: RequestId,
    key: u64,
    phase: Phase,
    /// The versions read so far, or the one to write.
    versions: Vec<Version>,
    /// The number of replies still needed.
    missing: usize,
    in_flight: usize,
    /// The rest of the preference list.
    untried: VecDeque<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// A read, and the element to insert afterwards.
    Read(Option<i64>),
    Write,
}

fn elements(versions: &[Version]) -> Value {
    Value::Vector(Version::union(versions).elements.iter().map(|(element, _)| Value::Int(*element)).collect())
}

impl Dynamo {
    fn versions(&self, key: u64) -> &[Version] {
        self.siblings.get(&key).map_or(&[], Vec::as_slice)
    }

    fn merge(&mut self, key: u64, received: &[Version], cx: &mut Cx<Self>) {
        let merged = reconcile(self.versions(key), received, self.config.keeps_siblings);
        if merged != self.versions(key) {
            self.persist(Record::Siblings(key, merged), cx);
        }
    }

    fn begin(&mut self, request: RequestId, key: u64, phase: Phase, versions: Vec<Version>, cx: &mut Cx<Self>) {
        let Config { replicas, read_quorum, write_quorum, writes_all, .. } = *self.config;
        let (missing, contacted) = match phase {
            Phase::Read(_) => (read_quorum, replicas),
            Phase::Write => (write_quorum, if writes_all { replicas } else { write_quorum }),
        };
        let mut first = self.members.preference_list(key);
        let untried = first.split_off(contacted.min(first.len())).into();
        let mut round = Round { request, key, phase, versions, missing, in_flight: 0, untried };
        self.next_round += 1;
        for replica in first {
            let is_skipped = self.config.is_sloppy && self.suspects.contains(&replica);
            let substitute = is_skipped.then(|| self.substitute(&mut round)).flatten();
            self.ask(self.next_round, &mut round, substitute.unwrap_or(replica), replica, cx);
        }
        self.rounds.insert(self.next_round, round);
    }

    fn substitute(&self, round: &mut Round) -> Option<NodeId> {
        let position = round.untried.iter().position(|node| !self.suspects.contains(node))?;
        round.untried.remove(position)
    }

    fn ask(&mut self, id: u64, round: &mut Round, node: NodeId, replica: NodeId, cx: &mut Cx<Self>) {
        let message = match round.phase {
            Phase::Read(_) => Message::Get(round.key),
            Phase::Write => Message::Put(round.key, round.versions.clone(), replica),
        };
        round.in_flight += 1;
        self.contacts.insert(node);
        cx.call(node, message, Continuation::Round(id, replica));
    }

    fn continue_round(&mut self, id: u64, replica: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        let Some(mut round) = self.rounds.remove(&id) else { return };
        round.in_flight -= 1;
        if let Some(Message::Done(versions)) = reply {
            round.versions = reconcile(&round.versions, &versions, self.config.keeps_siblings);
            round.missing -= 1;
        } else if let Some(substitute) = self.substitute(&mut round) {
            self.ask(id, &mut round, substitute, replica, cx);
        }
        let Round { request, key, .. } = round;
        match (round.phase, round.missing, round.in_flight) {
            (Phase::Read(None), 0, _) => cx.ok(request, elements(&round.versions)),
            (Phase::Read(Some(element)), 0, _) => {
                let own = self.written.get(&key).filter(|_| self.config.keeps_siblings);
                let mut version = Version::union(round.versions.iter().chain(own));
                version.insert(element, self.writer.unwrap_or((cx.me, 0)), cx.now.wall.as_micros() as u64);
                self.persist(Record::Written(key, version.clone()), cx);
                self.begin(request, key, Phase::Write, vec![version], cx);
            }
            (Phase::Write, 0, _) => cx.ok(request, Value::Nil),
            (Phase::Read(_), _, 0) => cx.fail(request, "unavailable"),
            (Phase::Write, _, 0) => cx.time_out(request),
            _ => _ = self.rounds.insert(id, round),
        }
    }
}

impl System for Dynamo {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        Config::new(options, seed)
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        let (neighbours, siblings, hints, handoffs, writer, written, suspects, rounds, next_round, exchanges) =
            Default::default();
        let contacts = (0..config.nodes).map(NodeId).filter(|_| config.nodes <= MAX_FULL_MESH).collect();
        let members = Members { config: config.clone().into(), changes: BTreeMap::new() };
        let config = config.into();
        Dynamo {
            config,
            members,
            neighbours,
            contacts,
            siblings,
            hints,
            handoffs,
            writer,
            written,
            suspects,
            rounds,
            next_round,
            exchanges,
        }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Writer(writer) => self.writer = Some(writer),
            Record::Members(changes) => self.members.changes.extend(changes),
            Record::Siblings(key, versions) => _ = self.siblings.insert(key, versions),
            Record::Written(key, version) => _ = self.written.insert(key, version),
        }
    }

    fn snapshot(&self, _cx: &Cx<Self>) -> Option<Vec<Record>> {
        let mut records =
            vec![Record::Writer(self.writer?), Record::Members(self.members.changes.clone().into_iter().collect())];
        records.extend(self.siblings.iter().map(|(key, versions)| Record::Siblings(*key, versions.clone())));
        records.extend(self.written.iter().map(|(key, version)| Record::Written(*key, version.clone())));
        Some(records)
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        if self.writer.is_none() {
            let disk = if cx.has_bug("new-disk-reuses-clock") { 0 } else { cx.random().bits() as u32 };
            self.persist(Record::Writer((cx.me, disk)), cx);
        }
        self.learn_members([(cx.me, (cx.generation(), false))].into(), cx);
        self.relocate(cx.me);
        self.hint_foreign_keys(cx.me);
        if let (NodeId(0), tokens @ 2..) = (cx.me, self.config.ring.tokens_per_node) {
            let nodes = f64::from(self.config.nodes);
            let variance = Measurement::new("share-variance", self.config.ring.share_variance());
            cx.measure(variance.expected((nodes - 1.0) / (nodes * tokens as f64 + 1.0)));
        }
        let delay = cx.random().between(Duration::ZERO, self.config.repair_every);
        cx.set_alarm(delay, Continuation::Gossip);
    }

    fn alarm(&mut self, then: Continuation, cx: &mut Cx<Self>) {
        self.synchronize(cx);
        cx.set_alarm(self.config.repair_every, then);
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match (request.op.name(), request.key(), MembershipChange::from_op(&request.op)) {
            ("insert", Some(key), _) => {
                self.begin(id, key, Phase::Read(Some(request.op.value.as_int()?)), Vec::new(), cx)
            }
            ("list", Some(key), _) => self.begin(id, key, Phase::Read(None), Vec::new(), cx),
            ("inspect", Some(key), _) if self.members.replicas(key).contains(&cx.me) => {
                cx.ok(id, elements(self.versions(key)))
            }
            // An added node announces itself when it starts.
            ("inspect", Some(_), _) | (.., Some(MembershipChange { add: true, .. })) => cx.ok(id, Value::Nil),
            (.., Some(MembershipChange { node, generation, .. })) if node.0 < self.config.nodes => {
                cx.call_within(cx.request_timeout(), node, Message::Leave(generation), Continuation::Request(id));
            }
            (PROBE, ..) => {
                let contacts = self.contacts.iter().filter(|node| self.members.contains(**node));
                let peers: BTreeSet<NodeId> = self.neighbours.iter().chain(contacts).copied().collect();
                let calls = peers.into_iter().map(|peer| (peer, Message::Members(self.members.changes.clone())));
                cx.call_all(calls.collect(), Continuation::Request(id));
            }
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        self.suspects.remove(&from.node);
        match message {
            Message::Get(key) => cx.reply(from, Message::Done(self.versions(key).to_vec())),
            Message::Put(key, versions, replica) if self.members.contains(cx.me) => {
                self.merge(key, &versions, cx);
                if replica != cx.me && self.members.contains(replica) {
                    self.hints.insert((replica, key));
                } else {
                    self.hint_if_foreign(key, cx.me);
                }
                cx.reply(from, Message::Done(Vec::new()));
            }
            Message::Compare(digests) => self.compare(from, digests, cx),
            Message::Differences { keys, subtrees } => {
                keys.iter().for_each(|(key, versions)| self.repair(*key, versions, cx));
                if !subtrees.is_empty() {
                    self.descend(from.node, subtrees, cx);
                }
            }
            Message::Members(changes) => {
                self.learn_members(changes, cx);
                cx.reply(from, Message::MembersReply(self.members.changes.clone()));
            }
            // The caller retransmits until the keys have been handed over.
            Message::Leave(generation) => {
                self.learn_members([(cx.me, (generation, true))].into(), cx);
                self.hand_off(cx);
                if self.handoffs == 0 {
                    cx.reply(from, Message::MembersReply(self.members.changes.clone()));
                }
            }
            Message::Put(..) | Message::Done(_) | Message::MembersReply(_) => {}
        }
    }

    fn replied(&mut self, then: Continuation, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        let is_retried = reply.is_none() && self.members.contains(peer);
        self.suspects.extend(is_retried.then_some(peer));
        if let Some(Message::MembersReply(changes)) = &reply {
            self.learn_members(changes.clone(), cx);
        }
        match then {
            Continuation::Round(id, replica) => self.continue_round(id, replica, reply, cx),
            Continuation::Handoff(key) => {
                self.handoffs -= 1;
                self.hints.extend(is_retried.then_some((peer, key)));
            }
            Continuation::Request(request) => cx.finish_write(request, reply.is_some()),
            Continuation::Gossip => {}
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        let Continuation::Request(probe) = then else { return };
        let agrees = |reply: &Option<Message>| matches!(reply, Some(Message::MembersReply(changes)) if *changes == self.members.changes);
        match replies.iter().all(agrees) && self.hints.is_empty() && self.handoffs == 0 {
            true => cx.ok(probe, Value::Nil),
            false => cx.fail(probe, "unavailable"),
        }
    }
}
