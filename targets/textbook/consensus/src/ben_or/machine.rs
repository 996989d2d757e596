//! The crash-fault protocol of M. Ben-Or, "Another Advantage of Free Choice: Completely Asynchronous Agreement
//! Protocols" (1983).
//!
//! Nodes decide between 0 and 1 in rounds, tolerating f failures. In each round they **report** their preference and
//! wait for n - f reports. A node that sees one value from a majority of all nodes **proposes** it; the others propose
//! nothing. A node that receives more than f proposals of a value decides it. With at least one it adopts the value,
//! and with none it tosses a **coin**.
//!
//! Fischer, Lynch and Paterson (1985) proved that no deterministic protocol always terminates in an asynchronous
//! network. `coin: false` demonstrates this: nodes keep their preference, so an even split lasts forever. With the coin
//! they terminate with probability 1. Agreement holds in both cases.
//!
//! Votes are durable before they are sent, so a restarted node repeats the same votes. A stalled node retransmits, and
//! its peers respond with the votes that it missed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_target_api::{
    Effect, Effects, Input, Journal, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Refusal, Request, Response, Thing, decided_in};
use crate::waiting::Waiting;

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// Whether nodes break ties with a coin toss.
    pub coin: bool,
    /// Seeds the coin tosses.
    pub seed: u64,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The timeout after which a client gets `Undecided`.
    pub wait: Duration,
}

/// The number of rounds that run at network speed before throttling starts.
const SOON: u32 = 16;

/// The payload of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Say {
    /// The sender's preference.
    Report(bool),
    /// The majority's preference, if the sender saw one.
    Propose(Option<bool>),
    /// The decided value, which is independent of the round.
    Decided(bool),
}

/// A message between nodes, also used as the log record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The consensus instance.
    pub thing: Thing,
    /// The zero-based round.
    pub round: u32,
    /// The payload.
    pub say: Say,
    /// True if the sender is in this round and needs the receiver's votes for it. False in a catch-up response.
    pub asks: bool,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// The votes received in one round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Round {
    reports: BTreeMap<NodeId, bool>,
    proposals: BTreeMap<NodeId, Option<bool>>,
}

/// The state of an undecided instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Open {
    /// Reference-counted because the adversary clones the node for each message, and the number of rounds is unbounded.
    rounds: Vec<Arc<Round>>,
    /// The time of the last broadcast.
    spoke: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BenOr {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    waiting: Waiting,
    open: BTreeMap<Thing, Open>,
    decided: BTreeMap<Thing, bool>,
}

impl Machine for BenOr {
    type Config = Config;
    type Message = Message;
    type Record = Message;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        BenOr {
            config: config.clone(),
            me,
            journal: Journal::default(),
            waiting: Waiting::default(),
            open: BTreeMap::new(),
            decided: BTreeMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                recovered.into_iter().for_each(|said| self.hears(self.me, &said));
                effects.observe(Observation::Status(self.status(now)));
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing, value } } => {
                if let Some(value) = self.decided.get(&thing) {
                    return self.respond(id, Ok(Some(i64::from(*value))), effects);
                }
                self.waiting.add(id, &thing, at + self.config.wait);
                self.prefer(&thing, value != 0, at, effects);
                self.go_on(&thing, at, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
    }

    fn decides(message: &Message) -> bool {
        matches!(message.say, Say::Propose(Some(_)) | Say::Decided(_))
    }

    fn status(&self, _: Reading) -> Status {
        Status::of(Role::Own(RoleName("voter")))
    }
}

impl BenOr {
    fn tick_after(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        let me = self.me;
        (0..self.config.nodes).map(NodeId).filter(move |node| *node != me)
    }

    /// The number of tolerated failures.
    fn faulty(&self) -> usize {
        usize::from((self.config.nodes - 1) / 2)
    }

    fn respond(&mut self, id: RequestId, result: Result<Option<i64>, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    /// Logs and broadcasts a message.
    fn say(&mut self, message: Message, at: Duration, effects: &mut Effects<Self>) {
        self.hears(self.me, &message);
        if let Some(open) = self.open.get_mut(&message.thing) {
            open.spoke = at;
        }
        self.journal.append(message.clone(), effects);
        for to in self.peers() {
            self.journal.when_durable(Effect::Send { to, message: message.clone() }, effects);
        }
    }

    /// Records a vote. Only a node's first vote of each kind in a round counts.
    fn hears(&mut self, who: NodeId, Message { thing, round, say, .. }: &Message) {
        if let Say::Decided(value) = say {
            self.open.remove(thing);
            self.decided.insert(thing.clone(), *value);
        }
        if self.decided.contains_key(thing) {
            return;
        }
        let rounds = &mut self.open.entry(thing.clone()).or_default().rounds;
        let round = *round as usize;
        if rounds.len() <= round {
            rounds.resize_with(round + 1, Arc::default);
        }
        let round = Arc::make_mut(&mut rounds[round]);
        match say {
            Say::Report(value) => drop(round.reports.entry(who).or_insert(*value)),
            Say::Propose(value) => drop(round.proposals.entry(who).or_insert(*value)),
            Say::Decided(_) => {}
        }
    }

    /// Reports `value` in round 0, unless this node has already started the instance.
    fn prefer(&mut self, thing: &Thing, value: bool, at: Duration, effects: &mut Effects<Self>) {
        let begun = self.open.get(thing).is_some_and(|open| open.rounds[0].reports.contains_key(&self.me));
        if !begun {
            self.say(Message { thing: thing.clone(), round: 0, say: Say::Report(value), asks: true }, at, effects);
        }
    }

    /// This node's latest message in its current round.
    fn last(&self, thing: &Thing) -> Option<Message> {
        let open = self.open.get(thing)?;
        let round = open.rounds.iter().rposition(|round| round.reports.contains_key(&self.me))?;
        let Round { reports, proposals } = &*open.rounds[round];
        let say = match proposals.get(&self.me) {
            Some(proposal) => Say::Propose(*proposal),
            None => Say::Report(reports[&self.me]),
        };
        Some(Message { thing: thing.clone(), round: round as u32, say, asks: true })
    }

    /// Advances as far as the received votes allow. Rounds after the first [`SOON`] are throttled.
    fn go_on(&mut self, thing: &Thing, at: Duration, effects: &mut Effects<Self>) {
        let (all, faulty) = (usize::from(self.config.nodes), self.faulty());
        while let Some(Message { round, say, .. }) = self.last(thing) {
            let Round { reports, proposals } = &*self.open[thing].rounds[round as usize];
            let say = match say {
                Say::Report(_) if reports.len() >= all - faulty => {
                    let most = |value| reports.values().filter(|report| **report == value).count() * 2 > all;
                    Message {
                        thing: thing.clone(),
                        round,
                        say: Say::Propose([false, true].into_iter().find(|v| most(*v))),
                        asks: true,
                    }
                }
                Say::Propose(_) if proposals.len() >= all - faulty => {
                    let proposed = proposals.values().flatten().copied().next();
                    let count = proposals.values().flatten().count();
                    let say = match proposed {
                        Some(value) if count > faulty => Say::Decided(value),
                        Some(value) => Say::Report(value),
                        None if self.config.coin => Say::Report(self.toss(thing, round)),
                        None => Say::Report(reports[&self.me]),
                    };
                    Message { thing: thing.clone(), round: round + 1, say, asks: true }
                }
                _ => return,
            };
            if say.round >= SOON && say.round > round && at < self.open[thing].spoke + self.tick_after() {
                return;
            }
            let decided = matches!(say.say, Say::Decided(_));
            if decided {
                effects.observe(decided_in(say.round));
            }
            self.say(say, at, effects);
            if decided {
                return self.tell(thing, effects);
            }
        }
    }

    fn toss(&self, thing: &Thing, round: u32) -> bool {
        Seed(self.config.seed).derive(thing).decide(&[self.me.0.into(), round.into()]).chance(0.5)
    }

    /// Sends the decision to the waiting clients.
    fn tell(&mut self, thing: &Thing, effects: &mut Effects<Self>) {
        let Some(value) = self.decided.get(thing).map(|value| i64::from(*value)) else { return };
        for id in self.waiting.of(thing) {
            self.respond(id, Ok(Some(value)), effects);
        }
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        let (thing, say) = (message.thing.clone(), message.say);
        if let Some(value) = self.decided.get(&thing) {
            if message.asks && !matches!(say, Say::Decided(_)) {
                effects.send(from, Message { say: Say::Decided(*value), ..message });
            }
            return;
        }
        self.hears(from, &message);
        match say {
            Say::Decided(_) => {
                self.journal.append(message, effects);
                return self.tell(&thing, effects);
            }
            // A node without a preference adopts the first value that it receives.
            Say::Report(value) | Say::Propose(Some(value)) => self.prefer(&thing, value, at, effects),
            Say::Propose(None) => {}
        }
        self.go_on(&thing, at, effects);
        // Send a lagging peer this node's votes for the peer's round.
        if let Some(own) = self.last(&thing).filter(|_| message.asks)
            && own.round > message.round
            && let Some(Round { reports, proposals }) =
                self.open[&thing].rounds.get(message.round as usize).map(Arc::as_ref)
        {
            let said = [
                reports.get(&self.me).map(|report| Say::Report(*report)),
                proposals.get(&self.me).map(|proposal| Say::Propose(*proposal)),
            ];
            for say in said.into_iter().flatten() {
                let message = Message { thing: thing.clone(), round: message.round, say, asks: false };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
            }
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        for id in self.waiting.over(at) {
            self.respond(id, Err(Refusal::Undecided), effects);
        }
        let retry = self.config.retry_after;
        let late = self.open.iter().filter(|(_, open)| at >= open.spoke + retry).map(|(thing, _)| thing.clone());
        for thing in late.collect::<Vec<_>>() {
            let Some(message) = self.last(&thing) else { continue };
            if let Some(open) = self.open.get_mut(&thing) {
                open.spoke = at;
            }
            for to in self.peers() {
                self.journal.when_durable(Effect::Send { to, message: message.clone() }, effects);
            }
        }
        let slow =
            self.open.iter().filter(|(_, open)| open.rounds.len() as u32 >= SOON).map(|(thing, _)| thing.clone());
        for thing in slow.collect::<Vec<_>>() {
            self.go_on(&thing, at, effects);
        }
    }
}
