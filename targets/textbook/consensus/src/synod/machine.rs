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

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_target_api::{
    Effect, Effects, Input, Journal, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Refusal, Request, Response, Thing};
use crate::waiting::Waiting;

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
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The consensus instance.
    pub thing: Thing,
    /// The ballot.
    pub ballot: u64,
    /// The payload.
    pub say: Say,
}

/// The payload of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Say {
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
    pub thing: Thing,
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
    promises: BTreeMap<NodeId, Accepted>,
    /// Whether phase 2 has started.
    proposed: bool,
    /// The deadline for starting a new ballot.
    again: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Synod {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    waiting: Waiting,
    /// The proposer's incarnation number.
    lives: u64,
    /// The proposer's current ballot for each instance.
    ballots: BTreeMap<Thing, Ballot>,
    /// The acceptor's promised ballot and accepted value for each instance.
    said: BTreeMap<Thing, (u64, Accepted)>,
    /// The learner's highest known ballot for each instance, and the acceptors that accepted in it.
    heard: BTreeMap<Thing, (u64, BTreeSet<NodeId>)>,
    decided: BTreeMap<Thing, i64>,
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
            waiting: Waiting::default(),
            lives: 0,
            ballots: BTreeMap::new(),
            said: BTreeMap::new(),
            heard: BTreeMap::new(),
            decided: BTreeMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                effects.observe(Observation::Status(self.status(now)));
                if self.me.0 < self.config.proposers {
                    self.lives = recovered.len() as u64 + 1;
                    self.journal
                        .append(Record { thing: Thing::default(), promised: self.lives, accepted: None }, effects);
                    effects.set_timer(Tick, self.tick_after());
                } else {
                    let said = |record: Record| (record.thing, (record.promised, record.accepted));
                    self.said = recovered.into_iter().map(said).collect();
                }
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing, value } } => {
                if let Some(value) = self.decided.get(&thing) {
                    return self.respond(id, Ok(Some(*value)), effects);
                }
                self.waiting.add(id, &thing, at + self.config.wait);
                if !self.ballots.contains_key(&thing) {
                    self.begin(thing, value, 0, at, effects);
                }
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
    }

    fn decides(message: &Message) -> bool {
        matches!(message.say, Say::Accepted(_) | Say::Decided(_))
    }

    fn status(&self, _: Reading) -> Status {
        let Config { proposers, acceptors, .. } = self.config;
        Status::of(Role::Own(RoleName(match self.me.0 {
            me if me < proposers => "proposer",
            me if me < proposers + acceptors => "acceptor",
            _ => "learner",
        })))
    }
}

impl Synod {
    fn tick_after(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn respond(&mut self, id: RequestId, result: Result<Option<i64>, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    fn tell(to: impl Iterator<Item = NodeId>, thing: &Thing, ballot: u64, say: Say, effects: &mut Effects<Self>) {
        to.for_each(|to| effects.send(to, Message { thing: thing.clone(), ballot, say }));
    }

    /// Starts a ballot higher than `above`. Ballots are unique to a proposer and incarnation.
    fn begin(&mut self, thing: Thing, value: i64, above: u64, at: Duration, effects: &mut Effects<Self>) {
        let proposers = u64::from(self.config.proposers);
        let round = (above / proposers + 1).max(self.lives << 32);
        let number = round * proposers + u64::from(self.me.0);
        for to in self.config.acceptors() {
            let message = Message { thing: thing.clone(), ballot: number, say: Say::Prepare };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
        let again = at + self.config.retry_after;
        self.ballots.insert(thing, Ballot { value, number, promises: BTreeMap::new(), proposed: false, again });
    }

    fn receive(
        &mut self,
        from: NodeId,
        Message { thing, ballot, say }: Message,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        match say {
            Say::Prepare | Say::Accept(_) => self.accept(from, thing, ballot, say, effects),
            Say::Promise(accepted) => self.promised(from, thing, ballot, accepted, effects),
            Say::Behind => {
                let wait = if self.config.back_off {
                    self.config.retry_after / 2 * u32::from(self.me.0 + 1)
                } else {
                    Duration::ZERO
                };
                if let Some(own) = self.ballots.get_mut(&thing).filter(|own| own.number < ballot) {
                    // Messages in flight for the old ballot may still succeed, but no more are sent.
                    (own.number, own.again) = (ballot, at + wait);
                    own.promises.clear();
                    if !self.config.back_off {
                        let value = own.value;
                        self.begin(thing, value, ballot, at, effects);
                    }
                }
            }
            Say::Accepted(value) => {
                let (highest, who) = self.heard.entry(thing.clone()).or_default();
                if ballot > *highest {
                    (*highest, *who) = (ballot, BTreeSet::new());
                }
                if ballot == *highest {
                    who.insert(from);
                    if who.len() >= self.config.majority() {
                        self.decided.insert(thing.clone(), value);
                        Synod::tell(self.config.proposers(), &thing, ballot, Say::Decided(value), effects);
                    }
                }
            }
            Say::Decided(value) => {
                self.ballots.remove(&thing);
                for id in self.waiting.of(&thing) {
                    self.respond(id, Ok(Some(value)), effects);
                }
                self.decided.insert(thing, value);
            }
        }
    }

    /// Handles a phase 1a or 2a message on an acceptor.
    fn accept(&mut self, from: NodeId, thing: Thing, ballot: u64, say: Say, effects: &mut Effects<Self>) {
        let (promised, accepted) = self.said.get(&thing).copied().unwrap_or_default();
        if ballot < promised {
            return effects.send(from, Message { thing, ballot: promised, say: Say::Behind });
        }
        let accepted = if let Say::Accept(value) = say { Some((ballot, value)) } else { accepted };
        if self.said.insert(thing.clone(), (ballot, accepted)) != Some((ballot, accepted)) && self.config.durable {
            self.journal.append(Record { thing: thing.clone(), promised: ballot, accepted }, effects);
        }
        let mut tell = |to, say| {
            let message = Message { thing: thing.clone(), ballot, say };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        };
        match say {
            Say::Accept(value) => self.config.learners().for_each(|to| tell(to, Say::Accepted(value))),
            _ => tell(from, Say::Promise(accepted)),
        }
    }

    /// Handles a promise on a proposer.
    fn promised(&mut self, from: NodeId, thing: Thing, ballot: u64, accepted: Accepted, effects: &mut Effects<Self>) {
        let majority = self.config.majority();
        let Some(own) = self.ballots.get_mut(&thing).filter(|own| own.number == ballot && !own.proposed) else {
            return;
        };
        own.promises.insert(from, accepted);
        if own.promises.len() < majority {
            return;
        }
        own.proposed = true;
        let value = own.promises.values().flatten().max().map_or(own.value, |(_, value)| *value);
        Synod::tell(self.config.acceptors(), &thing, ballot, Say::Accept(value), effects);
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        for id in self.waiting.over(at) {
            self.respond(id, Err(Refusal::Undecided), effects);
        }
        let late: Vec<(Thing, i64, u64)> = self
            .ballots
            .iter()
            .filter(|(_, ballot)| ballot.again <= at)
            .map(|(thing, ballot)| (thing.clone(), ballot.value, ballot.number))
            .collect();
        for (thing, value, number) in late {
            self.begin(thing, value, number, at, effects);
        }
    }
}
