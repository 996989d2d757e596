//! A leaderless register and lock service based on read and write quorums.
//!
//! Registers follow Attiya, Bar-Noy and Dolev, "Sharing Memory Robustly in Message-Passing Systems" (J. ACM 42(1),
//! 1995), in the multi-writer form of Lynch and Shvartsman (FTCS 1997). A write queries R replicas for their tags,
//! picks a greater one and stores it on W replicas. A read queries R replicas, takes the greatest tag and, with
//! [`Config::write_back`], stores it on W replicas before responding. Linearizability requires R + W > N, logical tags
//! and write-back, each of which [`Config`] can disable.
//!
//! Locks are leases granted by a majority of all nodes and timed on each node's monotonic clock (Redlock with fencing
//! tokens). A holder must measure its lease from the *request*, not the response. A holder paused past its lease does
//! not notice, so only a resource that checks tokens is safe.
//!
//! Any node can coordinate any request. Its local replica participates like the others, but bypasses the network.
//! Replica responses reflect only durable state.

mod config;
mod coordinator;
mod message;
mod operation;
mod replica;

use std::collections::{BTreeMap, VecDeque};

use duress_target_api::wal::{LogCorruption, Recovered};
use duress_target_api::{ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, Role, Status};

use crate::api;
use crate::bugs::{self, Bug};

pub use config::{Config, Timestamps};
pub use message::{Answer, Ask, Message, Record, RoundId, Tag};

use operation::Operation;
use replica::Replica;

/// The only timer, which drives retransmissions and request timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// One node of the quorum service.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Quorum {
    config: Config,
    me: NodeId,
    journal: Journal<Quorum>,
    replica: Replica,
    /// Incremented at every start, so that rounds and tags are never reused.
    incarnation: u64,
    /// Whether the incarnation number is durable.
    ready: bool,
    /// The number of the latest round.
    rounds: u64,
    /// Operations in progress, keyed by their current round number.
    operations: BTreeMap<u64, Operation>,
    /// Undelivered responses from the local replica. Empty between steps.
    local_responses: VecDeque<(u64, Answer)>,
    /// Local responses waiting for the journal to be durable up to a position.
    unsynced_responses: VecDeque<(u64, u64, Answer)>,
    ticking: bool,
    /// Records in the log since its last rewrite.
    logged: u64,
}

impl Machine for Quorum {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = api::Request;
    type Response = api::Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Quorum {
            config: config.clone(),
            me,
            journal: Journal::default(),
            replica: Replica::new(config),
            incarnation: 0,
            ready: false,
            rounds: 0,
            operations: BTreeMap::new(),
            local_responses: VecDeque::new(),
            unsynced_responses: VecDeque::new(),
            ticking: false,
            logged: 0,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        match input {
            Input::Started { recovered } => self.start(recovered, now, effects),
            Input::Message { from, message } => self.receive(from, message, now, effects),
            Input::Timer(Tick) => self.tick(now, effects),
            Input::Request { id, request } => self.request(id, request, now, effects),
            Input::Durable { through } => {
                self.journal.durable(through, effects);
                if !self.ready && self.journal.durable_position() > 0 {
                    self.ready = true;
                    effects.observe(Observation::Status(self.status(now)));
                }
            }
            Input::Fenced { .. } => {}
        }
        self.deliver_local_responses(now, effects);
        self.compact(effects);
    }

    fn status(&self, _now: ClockReading) -> Status {
        Status {
            role: if self.ready { Role::Replica } else { Role::Recovering },
            term: 0,
            leader: None,
            commit_index: 0,
            digest: self.replica.digest(),
        }
    }

    fn read_log(config: &Config, bytes: &[u8]) -> Result<Recovered<Record>, LogCorruption> {
        bugs::read_log(config.bug, bytes)
    }
}

impl Quorum {
    fn start(&mut self, mut recovered: Vec<Record>, now: ClockReading, effects: &mut Effects<Self>) {
        if self.config.bug == Some(Bug::LastRecordDroppedOnRestart) {
            recovered.pop();
        }
        self.logged = recovered.len() as u64;
        for record in recovered {
            if let Record::Life { life: incarnation } = record {
                self.incarnation = self.incarnation.max(incarnation);
            }
            self.replica.recover(record, now.monotonic);
        }
        self.incarnation = match self.config.bug {
            Some(Bug::LifeReusedAfterRestart) => 1,
            _ => self.incarnation.saturating_add(1),
        };
        self.append(Record::Life { life: self.incarnation }, effects);
        self.journal.sync(effects);
        effects.observe(Observation::Status(self.status(now)));
    }

    fn receive(&mut self, from: NodeId, message: Message, now: ClockReading, effects: &mut Effects<Self>) {
        match message {
            // Responding is safe before the incarnation number is durable: the response either reflects the recovered
            // log or waits for a sync.
            Message::Ask { round, ask } => {
                let (answer, position) = self.serve(&ask, round, now, effects);
                let effect = Effect::Send { to: from, message: Message::Answer { round, answer } };
                if position <= self.journal.durable_position() {
                    effects.push(effect);
                } else {
                    self.journal.when_durable(effect, effects);
                }
            }
            Message::Answer { round, answer } => {
                if round.life == self.incarnation && round.node == self.me {
                    self.deliver(round.number, from, answer, now, effects);
                }
            }
            Message::Repair { key, tag, value } => {
                if self.config.bug == Some(Bug::ReadRepairWritesOlderTag) {
                    self.replica.forget(&key);
                }
                if let Some(record) = self.replica.store(key, tag, value, self.journal.written() + 1) {
                    self.append(record, effects);
                }
            }
        }
    }

    /// Returns the replica's response and the journal position that must be durable before it is sent.
    fn serve(&mut self, ask: &Ask, round: RoundId, now: ClockReading, effects: &mut Effects<Self>) -> (Answer, u64) {
        let served = self.replica.serve(ask, round, now.monotonic, self.journal.written());
        if let Some(record) = served.record {
            self.append(record, effects);
        }
        if self.config.bug == Some(Bug::AckBeforeDurable) {
            self.journal.sync(effects);
            return (served.answer, 0);
        }
        (served.answer, served.position)
    }

    fn append(&mut self, record: Record, effects: &mut Effects<Self>) {
        self.journal.append(record, effects);
        self.logged += 1;
    }

    /// Rewrites the log once it holds far more records than the state needs. The second bound
    /// keeps the work per record constant however large the state grows.
    fn compact(&mut self, effects: &mut Effects<Self>) {
        let needed = self.replica.len() as u64 + 1;
        if self.logged < self.config.snapshot_every.max(64).saturating_add(needed.saturating_mul(2)) {
            return;
        }
        let mut records = vec![Record::Life { life: self.incarnation }];
        records.extend(self.replica.records());
        self.logged = records.len() as u64;
        self.journal.rewrite(records, effects);
        self.journal.sync(effects);
    }
}
