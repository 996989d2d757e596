//! Single-decree Paxos with one role per node: L. Lamport, "Paxos Made Simple" (2001), section 2.
//!
//! - A **proposer** asks the acceptors to promise a ballot. With a majority, it proposes the value accepted in the
//!   highest reported ballot, or its client's value if there is none. It persists its incarnation number so that it
//!   never reuses a ballot.
//! - An **acceptor** promises the highest ballot that it has seen, and accepts proposals in no lower ballot. It
//!   persists both before responding. With `durable: false`, a restart makes it break its promises.
//! - A **learner** learns a value once a majority has accepted it in one ballot, and notifies the proposers.
//!
//! Duelling proposers can livelock, so a preempted proposer backs off for a node-specific time, unless `back_off` is
//! false.
//!
//! Messages are not retransmitted. After `retry_after` a proposer starts a new ballot, which is always safe. Decisions
//! are retained forever.

use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{InstanceId, Refusal, Request, Response};
use crate::waiting::DecisionWaiters;

/// The configuration of all nodes. Proposers come first, then acceptors, then learners.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of proposers.
    pub proposers: u16,
    /// The number of acceptors.
    pub acceptors: u16,
    /// The number of learners.
    pub learners: u16,
    /// Whether acceptors persist their promises and accepted values.
    pub durable: bool,
    /// Whether a preempted proposer backs off.
    pub back_off: bool,
    /// The timeout after which a proposer starts a new ballot.
    pub retry_after: Duration,
    /// The timeout after which a client gets `Undecided`.
    pub wait: Duration,
}

impl Config {
    fn group(&self, first: u16, count: u16) -> impl Iterator<Item = NodeId> + use<> {
        (first..first + count).map(NodeId)
    }

    fn proposers(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.group(0, self.proposers)
    }

    fn acceptors(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.group(self.proposers, self.acceptors)
    }

    fn learners(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.group(self.proposers + self.acceptors, self.learners)
    }

    fn majority(&self) -> usize {
        usize::from(self.acceptors / 2) + 1
    }
}

/// The last accepted ballot and value.
pub type Accepted = Option<(u64, i64)>;

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The consensus instance.
    pub thing: InstanceId,
    pub ballot: u64,
    pub say: Payload,
}

/// The payload of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// Phase 1a: requests a promise.
    Prepare,
    /// Phase 1b: a promise, with the last accepted value.
    Promise(Accepted),
    /// A rejection. The message's ballot is the higher one that the acceptor has promised.
    Behind,
    /// Phase 2a: proposes a value.
    Accept(i64),
    /// Phase 2b: notifies a learner of an accepted value.
    Accepted(i64),
    /// Notifies a proposer of the decision.
    Decided(i64),
}

/// An acceptor's state, which supersedes earlier records for the instance. A proposer writes one record per
/// incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The consensus instance.
    pub thing: InstanceId,
    /// The promised ballot.
    pub promised: u64,
    /// The last accepted ballot and value.
    pub accepted: Accepted,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A proposer's ballot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Ballot {
    /// The client's proposal.
    value: i64,
    number: u64,
    promises: SortedMap<NodeId, Accepted>,
    /// Whether phase 2 has started.
    proposed: bool,
    /// The deadline for starting a new ballot.
    retry_at: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Synod {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    waiting: DecisionWaiters,
    /// The proposer's incarnation number.
    incarnation: u64,
    /// The proposer's current ballot for each instance.
    ballots: SortedMap<InstanceId, Ballot>,
    /// The acceptor's promised ballot and accepted value for each instance.
    acceptor_state: SortedMap<InstanceId, (u64, Accepted)>,
    /// The learner's highest known ballot for each instance, and the acceptors that accepted in it.
    acceptances: SortedMap<InstanceId, (u64, SortedSet<NodeId>)>,
    decided: SortedMap<InstanceId, i64>,
}

impl Machine for Synod {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Synod {
            config: config.clone(),
            me,
            journal: Journal::default(),
            waiting: DecisionWaiters::default(),
            incarnation: 0,
            ballots: SortedMap::new(),
            acceptor_state: SortedMap::new(),
            acceptances: SortedMap::new(),
            decided: SortedMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                effects.observe(Observation::Status(self.status(now)));
                if self.me.0 < self.config.proposers {
                    self.incarnation = recovered.len() as u64 + 1;
                    self.journal.append(
                        Record { thing: InstanceId::default(), promised: self.incarnation, accepted: None },
                        effects,
                    );
                    effects.set_timer(Tick, self.tick_interval());
                } else {
                    let to_entry = |record: Record| (record.thing, (record.promised, record.accepted));
                    self.acceptor_state = recovered.into_iter().map(to_entry).collect();
                }
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing: instance, value } } => {
                if let Some(value) = self.decided.get(&instance) {
                    return self.respond(id, Ok(Some(*value)), effects);
                }
                self.waiting.add(id, &instance, at + self.config.wait);
                if !self.ballots.contains_key(&instance) {
                    self.start_ballot(instance, value, 0, at, effects);
                }
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
    }

    fn decides(message: &Message) -> bool {
        matches!(message.say, Payload::Accepted(_) | Payload::Decided(_))
    }

    fn status(&self, _: ClockReading) -> Status {
        let Config { proposers, acceptors, .. } = self.config;
        Status::from_role(Role::Own(RoleName(match self.me.0 {
            me if me < proposers => "proposer",
            me if me < proposers + acceptors => "acceptor",
            _ => "learner",
        })))
    }
}

impl Synod {
    fn tick_interval(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn respond(&mut self, id: RequestId, result: Result<Option<i64>, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    fn send(
        to: impl Iterator<Item = NodeId>,
        instance: &InstanceId,
        ballot: u64,
        payload: Payload,
        effects: &mut Effects<Self>,
    ) {
        to.for_each(|to| effects.send(to, Message { thing: instance.clone(), ballot, say: payload }));
    }

    /// Starts a ballot higher than `above`. Ballots are unique to a proposer and incarnation.
    fn start_ballot(
        &mut self,
        instance: InstanceId,
        value: i64,
        above: u64,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let proposers = u64::from(self.config.proposers);
        let round = (above / proposers + 1).max(self.incarnation << 32);
        let number = round * proposers + u64::from(self.me.0);
        for to in self.config.acceptors() {
            let message = Message { thing: instance.clone(), ballot: number, say: Payload::Prepare };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
        let retry_at = at + self.config.retry_after;
        self.ballots.insert(instance, Ballot { value, number, promises: SortedMap::new(), proposed: false, retry_at });
    }

    fn receive(
        &mut self,
        from: NodeId,
        Message { thing: instance, ballot, say: payload }: Message,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        match payload {
            Payload::Prepare | Payload::Accept(_) => self.accept(from, instance, ballot, payload, effects),
            Payload::Promise(accepted) => self.promised(from, instance, ballot, accepted, effects),
            Payload::Behind => {
                let wait = if self.config.back_off {
                    self.config.retry_after / 2 * u32::from(self.me.0 + 1)
                } else {
                    Duration::ZERO
                };
                if let Some(own) = self.ballots.get_mut(&instance).filter(|own| own.number < ballot) {
                    // Messages in flight for the old ballot may still succeed, but no more are sent.
                    (own.number, own.retry_at) = (ballot, at + wait);
                    own.promises.clear();
                    if !self.config.back_off {
                        let value = own.value;
                        self.start_ballot(instance, value, ballot, at, effects);
                    }
                }
            }
            Payload::Accepted(value) => {
                let (highest, acceptors) = self.acceptances.entry(instance.clone()).or_default();
                if ballot > *highest {
                    (*highest, *acceptors) = (ballot, SortedSet::new());
                }
                if ballot == *highest {
                    acceptors.insert(from);
                    if acceptors.len() >= self.config.majority() {
                        self.decided.insert(instance.clone(), value);
                        Synod::send(self.config.proposers(), &instance, ballot, Payload::Decided(value), effects);
                    }
                }
            }
            Payload::Decided(value) => {
                self.ballots.remove(&instance);
                for id in self.waiting.take_for(&instance) {
                    self.respond(id, Ok(Some(value)), effects);
                }
                self.decided.insert(instance, value);
            }
        }
    }

    /// Handles a phase 1a or 2a message on an acceptor.
    fn accept(
        &mut self,
        from: NodeId,
        instance: InstanceId,
        ballot: u64,
        payload: Payload,
        effects: &mut Effects<Self>,
    ) {
        let (promised, accepted) = self.acceptor_state.get(&instance).copied().unwrap_or_default();
        if ballot < promised {
            return effects.send(from, Message { thing: instance, ballot: promised, say: Payload::Behind });
        }
        let accepted = if let Payload::Accept(value) = payload { Some((ballot, value)) } else { accepted };
        if self.acceptor_state.insert(instance.clone(), (ballot, accepted)) != Some((ballot, accepted))
            && self.config.durable
        {
            self.journal.append(Record { thing: instance.clone(), promised: ballot, accepted }, effects);
        }
        let mut send = |to, payload| {
            let message = Message { thing: instance.clone(), ballot, say: payload };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        };
        match payload {
            Payload::Accept(value) => self.config.learners().for_each(|to| send(to, Payload::Accepted(value))),
            _ => send(from, Payload::Promise(accepted)),
        }
    }

    /// Handles a promise on a proposer.
    fn promised(
        &mut self,
        from: NodeId,
        instance: InstanceId,
        ballot: u64,
        accepted: Accepted,
        effects: &mut Effects<Self>,
    ) {
        let majority = self.config.majority();
        let Some(own) = self.ballots.get_mut(&instance).filter(|own| own.number == ballot && !own.proposed) else {
            return;
        };
        own.promises.insert(from, accepted);
        if own.promises.len() < majority {
            return;
        }
        own.proposed = true;
        let value = own.promises.values().flatten().max().map_or(own.value, |(_, value)| *value);
        Synod::send(self.config.acceptors(), &instance, ballot, Payload::Accept(value), effects);
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        for id in self.waiting.take_expired(at) {
            self.respond(id, Err(Refusal::Undecided), effects);
        }
        let late: Vec<(InstanceId, i64, u64)> = self
            .ballots
            .iter()
            .filter(|(_, ballot)| ballot.retry_at <= at)
            .map(|(instance, ballot)| (instance.clone(), ballot.value, ballot.number))
            .collect();
        for (instance, value, number) in late {
            self.start_ballot(instance, value, number, at, effects);
        }
    }
}
