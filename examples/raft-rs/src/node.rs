//! Drives a [`RawNode`]: Duress inputs become raft calls, and each `Ready` becomes effects.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use duress::target::prelude::*;
use raft::prelude::{ConfState, Entry, Message};
use raft::storage::MemStorage;
use raft::{RawNode, StateRole};
use serde::{Deserialize, Serialize};

use crate::store::Store;

const TICK: Duration = Duration::from_millis(20);
const ELECTION_TICKS: usize = 10;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Config {
    pub(crate) nodes: u16,
    pub(crate) send_before_sync: bool,
}

/// The persistent part of one `Ready`, encoded as protobuf. A record is recovered whole or not at all.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    entries: Vec<Vec<u8>>,
    hard_state: Option<Vec<u8>>,
}

pub(crate) struct Node {
    id: NodeId,
    config: Config,
    raw: RawNode<MemStorage>,
    journal: Journal<Node>,
    /// The journal position and number of each `Ready` that is not yet durable, oldest first.
    unsynced: VecDeque<(u64, u64)>,
    /// Waiting clients, by the index and term of their log entry.
    proposals: BTreeMap<(u64, u64), RequestId>,
    store: Store,
}

impl Machine for Node {
    type Config = Config;
    type Message = Vec<u8>;
    type Record = Record;
    type Timer = ();
    type Request = Op;
    type Response = Reply;

    fn new(config: &Config, id: NodeId) -> Node {
        Node {
            id,
            config: config.clone(),
            raw: recover(config, id, &[]),
            journal: Journal::default(),
            unsynced: VecDeque::new(),
            proposals: BTreeMap::new(),
            store: Store::default(),
        }
    }

    fn step(&mut self, input: Input<Node>, now: ClockReading, effects: &mut Effects<Node>) {
        let before = self.status(now);
        match input {
            Input::Started { recovered } => {
                self.raw = recover(&self.config, self.id, &recovered);
                effects.set_timer((), TICK);
            }
            Input::Timer(()) => {
                self.raw.tick();
                effects.set_timer((), TICK);
            }
            Input::Message { message, .. } => {
                // A malformed or rejected message is equivalent to a lost one.
                if let Ok(message) = protobuf::Message::parse_from_bytes(&message) {
                    let _ = self.raw.step(message);
                }
            }
            Input::Request { id, request } => self.propose(id, &request, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        self.confirm_durable();
        while self.raw.has_ready() {
            self.handle_ready(effects);
            self.confirm_durable();
        }
        let after = self.status(now);
        if (before.role, before.term, before.leader) != (after.role, after.term, after.leader) {
            effects.observe(Observation::Status(after));
        }
    }

    fn status(&self, _now: ClockReading) -> Status {
        let raft = &self.raw.raft;
        Status {
            role: match raft.state {
                StateRole::Follower => Role::Follower,
                StateRole::PreCandidate | StateRole::Candidate => Role::Candidate,
                StateRole::Leader => Role::Leader,
            },
            term: raft.term,
            leader: node_id(raft.leader_id),
            commit_index: raft.raft_log.applied,
            digest: self.store.digest(),
        }
    }
}

impl Node {
    /// Appends an operation to the log. Reads go through the log too.
    fn propose(&mut self, id: RequestId, op: &Op, effects: &mut Effects<Node>) {
        let leader = node_id(self.raw.raft.leader_id);
        if leader != Some(self.id) {
            let disposition = leader.map_or(Disposition::Retry, Disposition::Redirect);
            return effects.respond(id, Reply::refused(disposition, "not-leader"));
        }
        let command = serde_json::to_vec(op).expect("an operation is plain data");
        if self.raw.propose(Vec::new(), command).is_err() {
            return effects.respond(id, Reply::refused(Disposition::Retry, "proposal-dropped"));
        }
        self.proposals.insert((self.raw.raft.raft_log.last_index(), self.raw.raft.term), id);
    }

    fn handle_ready(&mut self, effects: &mut Effects<Node>) {
        let mut ready = self.raw.ready();
        // A leader may replicate entries while it writes them (Ongaro's dissertation, section 10.2.1).
        for send in sends(ready.take_messages()) {
            effects.push(send);
        }
        // A new commit index alone need not be persisted: a restarted node learns it from the leader.
        if ready.must_sync() {
            let record =
                Record { entries: ready.entries().iter().map(encode).collect(), hard_state: ready.hs().map(encode) };
            record.load_into(self.raw.store());
            self.journal.append(record, effects);
            self.journal.sync(effects);
        }
        for send in sends(ready.take_persisted_messages()) {
            if self.config.send_before_sync {
                effects.push(send);
            } else {
                self.journal.when_durable(send, effects);
            }
        }
        for entry in ready.take_committed_entries() {
            self.apply(&entry, effects);
        }
        self.unsynced.push_back((self.journal.written(), ready.number()));
        self.raw.advance_append_async(ready);
        self.raw.advance_apply();
    }

    /// Reports to raft each `Ready` whose writes have reached the disk.
    fn confirm_durable(&mut self) {
        while let Some(&(position, number)) = self.unsynced.front()
            && position <= self.journal.durable_position()
        {
            self.unsynced.pop_front();
            self.raw.on_persist_ready(number);
        }
    }

    fn apply(&mut self, entry: &Entry, effects: &mut Effects<Node>) {
        // A new leader commits an empty entry.
        if entry.data.is_empty() {
            return;
        }
        let reply = self.store.apply(&serde_json::from_slice(&entry.data).expect("an entry holds an operation"));
        if let Some(id) = self.proposals.remove(&(entry.index, entry.term)) {
            effects.respond(id, reply.by(self.id, entry.term));
        }
        // Other proposals up to this index were overwritten. Their clients time out.
        self.proposals.retain(|&(index, _), _| index > entry.index);
    }
}

impl Record {
    /// Updates the in-memory copy of the log that raft reads.
    fn load_into(&self, storage: &MemStorage) {
        let entries: Vec<Entry> = self.entries.iter().map(|bytes| decode(bytes)).collect();
        storage.wl().append(&entries).expect("the log has no gaps");
        if let Some(hard_state) = &self.hard_state {
            storage.wl().set_hardstate(decode(hard_state));
        }
    }
}

/// Builds a raft node from the records of its write-ahead log.
fn recover(config: &Config, id: NodeId, records: &[Record]) -> RawNode<MemStorage> {
    let storage = MemStorage::new_with_conf_state(ConfState::from((1..=u64::from(config.nodes), [])));
    for record in records {
        record.load_into(&storage);
    }
    // raft draws election timeouts from `thread_rng`. A range with one value makes runs repeatable, and a different
    // value per node avoids endless split votes.
    let timeout = ELECTION_TICKS + 2 * usize::from(id.0);
    let config = raft::Config {
        id: u64::from(id.0) + 1,
        election_tick: ELECTION_TICKS,
        min_election_tick: timeout,
        max_election_tick: timeout + 1,
        max_size_per_msg: 1 << 20,
        check_quorum: true,
        pre_vote: true,
        ..raft::Config::default()
    };
    RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!())).expect("the configuration is valid")
}

/// Turns messages into effects. raft broadcasts in hash-map order, so they are sorted by receiver.
fn sends(mut messages: Vec<Message>) -> impl Iterator<Item = Effect<Node>> {
    messages.sort_by_key(|message| message.to);
    messages
        .into_iter()
        .filter_map(|message| Some(Effect::Send { to: node_id(message.to)?, message: encode(&message) }))
}

/// raft numbers nodes from 1 and uses 0 for "none". Duress numbers them from 0.
fn node_id(raft_id: u64) -> Option<NodeId> {
    u16::try_from(raft_id.checked_sub(1)?).ok().map(NodeId)
}

fn encode(message: &impl protobuf::Message) -> Vec<u8> {
    message.write_to_bytes().expect("raft's messages have no required fields")
}

fn decode<M: protobuf::Message>(bytes: &[u8]) -> M {
    M::parse_from_bytes(bytes).expect("log records are checksummed")
}
