//! A store of sets after G. DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (2007), sections 4.4
//! to 4.7. An insertion reads the set, merges its siblings and writes it back, like the paper's shopping cart.
//!
//! Any node coordinates. Anti-entropy compares one digest per key, where the paper uses Merkle trees.

mod target;
mod version;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Measurement, Request, System};
use serde::{Deserialize, Serialize};

use self::target::{Config, PROBE};
use self::version::{Version, digest, reconcile};

/// A Dynamo node.
pub struct Dynamo {
    config: Arc<Config>,
    siblings: SortedMap<u64, Vec<Version>>,
    /// The keys that this node stores in place of another, and has yet to hand over.
    hints: SortedSet<(NodeId, u64)>,
    /// The number of hints that are being handed over.
    handoffs: usize,
    /// This node's latest write of each key. Its next write must include it, because the new clock will.
    written: SortedMap<u64, Version>,
    /// The nodes that did not answer their latest call. Requests go to substitutes at once.
    suspects: SortedSet<NodeId>,
    rounds: SortedMap<u64, Round>,
    next_round: u64,
    has_ticked: bool,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Get(u64),
    /// Versions of a key, and the replica that they are meant for.
    Put(u64, Vec<Version>, NodeId),
    /// The siblings, in reply to a read. A write returns none.
    Done(Vec<Version>),
    /// The sender's digests of the keys that both nodes replicate.
    Compare(SortedMap<u64, u64>),
    Differences(Vec<(u64, Vec<Version>)>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Record {
    Siblings(u64, Vec<Version>),
    Hint(NodeId, u64),
    Written(u64, Version),
}

pub enum Continuation {
    /// A call of a round, and the replica that it is meant for.
    Round(u64, NodeId),
    Handoff(u64),
    Probe(RequestId),
}

/// The read phase or the write phase of a request.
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// A read, and the element to insert afterwards.
    Read(Option<i64>),
    Write,
}

fn elements(versions: &[Version]) -> Value {
    Value::Vector(Version::union(versions).elements.keys().copied().map(Value::Int).collect())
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
        let mut first = self.config.preference_list(key);
        let untried = first.split_off(contacted).into();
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

    fn ask(&self, id: u64, round: &mut Round, node: NodeId, replica: NodeId, cx: &mut Cx<Self>) {
        let message = match round.phase {
            Phase::Read(_) => Message::Get(round.key),
            Phase::Write => Message::Put(round.key, round.versions.clone(), replica),
        };
        round.in_flight += 1;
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
                version.insert(element, cx.me, cx.now.wall.as_micros() as u64);
                self.persist(Record::Written(key, version.clone()), cx);
                self.begin(request, key, Phase::Write, vec![version], cx);
            }
            (Phase::Write, 0, _) => cx.ok(request, Value::Nil),
            (Phase::Read(_), _, 0) => cx.fail(request, "unavailable"),
            (Phase::Write, _, 0) => cx.time_out(request),
            _ => _ = self.rounds.insert(id, round),
        }
    }

    /// The keys that this node and `peer` both replicate.
    fn shared(&self, me: NodeId, peer: NodeId) -> impl Iterator<Item = (&u64, &Vec<Version>)> {
        self.siblings.iter().filter(move |(key, _)| [me, peer].iter().all(|node| self.config.is_replica(*node, **key)))
    }

    fn repair(&mut self, key: u64, received: &[Version], cx: &mut Cx<Self>) {
        let Config { replicas, write_quorum, writes_all, repair_every, .. } = *self.config;
        // Each of the m replicas that a write leaves out repairs at a uniform time within the interval.
        let lagging = (replicas - write_quorum) as f64;
        let expected = (!writes_all).then(|| repair_every.as_secs_f64() * 1e3 * lagging / (lagging + 1.0));
        let known = Version::union(self.versions(key)).elements;
        for (element, written) in Version::union(received).elements {
            if !known.contains_key(&element) {
                let age = (cx.now.wall.as_micros() as f64 - written as f64) / 1e3;
                cx.measure(Measurement::new("convergence-ms", age).max_of(element as u64).expected(expected));
            }
        }
        self.merge(key, received, cx);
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
        Dynamo {
            config,
            siblings: SortedMap::new(),
            hints: SortedSet::new(),
            handoffs: 0,
            written: SortedMap::new(),
            suspects: SortedSet::new(),
            rounds: SortedMap::new(),
            next_round: 0,
            has_ticked: false,
        }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Siblings(key, versions) => _ = self.siblings.insert(key, versions),
            Record::Hint(replica, key) => _ = self.hints.insert((replica, key)),
            Record::Written(key, version) => _ = self.written.insert(key, version),
        }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        if !std::mem::replace(&mut self.has_ticked, true) {
            return Some(cx.random().between(Duration::ZERO, self.config.repair_every));
        }
        for (replica, key) in std::mem::take(&mut self.hints) {
            self.handoffs += 1;
            cx.call(replica, Message::Put(key, self.versions(key).to_vec(), replica), Continuation::Handoff(key));
        }
        // A suspect's reply also shows that it is back.
        let peers: SortedSet<NodeId> = self.config.neighbours(cx.me).chain(self.suspects.iter().copied()).collect();
        for peer in peers {
            let digests = self.shared(cx.me, peer).map(|(key, versions)| (*key, digest(versions))).collect();
            cx.send(peer, Message::Compare(digests));
        }
        Some(self.config.repair_every)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        if request.op.name() == PROBE {
            let pings = self.config.neighbours(cx.me).map(|peer| (peer, Message::Get(u64::MAX))).collect();
            cx.call_all(pings, Continuation::Probe(id));
            return Some(());
        }
        let key = request.key()?;
        match request.op.name() {
            "insert" => self.begin(id, key, Phase::Read(Some(request.op.value.as_int()?)), Vec::new(), cx),
            "list" => self.begin(id, key, Phase::Read(None), Vec::new(), cx),
            "inspect" if self.config.is_replica(cx.me, key) => cx.ok(id, elements(self.versions(key))),
            "inspect" => cx.ok(id, Value::Nil),
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        self.suspects.remove(&from.node);
        match message {
            Message::Get(key) => cx.reply(from, Message::Done(self.versions(key).to_vec())),
            Message::Put(key, versions, replica) => {
                self.merge(key, &versions, cx);
                if replica != cx.me {
                    self.persist(Record::Hint(replica, key), cx);
                }
                cx.reply(from, Message::Done(Vec::new()));
            }
            Message::Compare(digests) => {
                let differing =
                    self.shared(cx.me, from.node).filter(|(key, own)| digests.get(key) != Some(&digest(own)));
                let differences = differing.map(|(key, own)| (*key, own.clone())).collect();
                cx.reply(from, Message::Differences(differences));
            }
            Message::Differences(keys) => keys.iter().for_each(|(key, versions)| self.repair(*key, versions, cx)),
            Message::Done(_) => {}
        }
    }

    fn replied(&mut self, then: Continuation, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        if reply.is_none() {
            self.suspects.insert(peer);
        }
        match then {
            Continuation::Round(id, replica) => self.continue_round(id, replica, reply, cx),
            Continuation::Handoff(key) => {
                self.handoffs -= 1;
                self.hints.extend(reply.is_none().then_some((peer, key)));
            }
            Continuation::Probe(_) => {}
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        let Continuation::Probe(request) = then else { return };
        match replies.iter().all(Option::is_some) && self.hints.is_empty() && self.handoffs == 0 {
            true => cx.ok(request, Value::Nil),
            false => cx.fail(request, "unavailable"),
        }
    }
}
