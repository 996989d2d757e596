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

use std::sync::Arc;
use std::time::Duration;

use duress_collections::SortedMap;
use duress_core::seed::Seed;
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{InstanceId, Refusal, Request, Response, decided_in};
use crate::waiting::DecisionWaiters;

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
const UNTHROTTLED_ROUNDS: u32 = 16;

/// The payload of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// The sender's preference.
    Report(bool),
    /// The majority's preference, if the sender saw one.
    Propose(Option<bool>),
    /// The decided value, which is independent of the round.
    Decided(bool),
}

/// A message between nodes, also used as the log record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The consensus instance.
    pub thing: InstanceId,
    /// The zero-based round.
    pub round: u32,
    pub say: Payload,
    /// True if the sender is in this round and needs the receiver's votes for it. False in a catch-up response.
    pub asks: bool,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// The votes received in one round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct RoundVotes {
    reports: SortedMap<NodeId, bool>,
    proposals: SortedMap<NodeId, Option<bool>>,
}

/// The state of an undecided instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct UndecidedInstance {
    /// Reference-counted because the adversary clones the node for each message, and the number of rounds is unbounded.
    rounds: Vec<Arc<RoundVotes>>,
    /// The time of the last broadcast.
    last_sent: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BenOr {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    waiting: DecisionWaiters,
    open: SortedMap<InstanceId, UndecidedInstance>,
    decided: SortedMap<InstanceId, bool>,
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
            waiting: DecisionWaiters::default(),
            open: SortedMap::new(),
            decided: SortedMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                recovered.into_iter().for_each(|record| self.record_vote(self.me, &record));
                effects.observe(Observation::Status(self.status(now)));
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing: instance, value } } => {
                if let Some(value) = self.decided.get(&instance) {
                    return self.respond(id, Ok(Some(i64::from(*value))), effects);
                }
                self.waiting.add(id, &instance, at + self.config.wait);
                self.start_instance(&instance, value != 0, at, effects);
                self.advance(&instance, at, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
    }

    fn decides(message: &Message) -> bool {
        matches!(message.say, Payload::Propose(Some(_)) | Payload::Decided(_))
    }

    fn status(&self, _: ClockReading) -> Status {
        Status::from_role(Role::Own(RoleName("voter")))
    }
}

impl BenOr {
    fn tick_interval(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        duress_textbook_common::peers(self.config.nodes, self.me)
    }

    /// The number of tolerated failures.
    fn max_faulty(&self) -> usize {
        usize::from((self.config.nodes - 1) / 2)
    }

    fn respond(&mut self, id: RequestId, result: Result<Option<i64>, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    /// Logs and broadcasts a message.
    fn broadcast(&mut self, message: Message, at: Duration, effects: &mut Effects<Self>) {
        self.record_vote(self.me, &message);
        if let Some(open) = self.open.get_mut(&message.thing) {
            open.last_sent = at;
        }
        self.journal.append(message.clone(), effects);
        for to in self.peers() {
            self.journal.when_durable(Effect::Send { to, message: message.clone() }, effects);
        }
    }

    /// Records a vote. Only a node's first vote of each kind in a round counts.
    fn record_vote(&mut self, from: NodeId, Message { thing: instance, round, say, .. }: &Message) {
        if let Payload::Decided(value) = say {
            self.open.remove(instance);
            self.decided.insert(instance.clone(), *value);
        }
        if self.decided.contains_key(instance) {
            return;
        }
        let rounds = &mut self.open.entry(instance.clone()).or_default().rounds;
        let round = *round as usize;
        if rounds.len() <= round {
            rounds.resize_with(round + 1, Arc::default);
        }
        let round = Arc::make_mut(&mut rounds[round]);
        match say {
            Payload::Report(value) => drop(round.reports.entry(from).or_insert(*value)),
            Payload::Propose(value) => drop(round.proposals.entry(from).or_insert(*value)),
            Payload::Decided(_) => {}
        }
    }

    /// Reports `value` in round 0, unless this node has already started the instance.
    fn start_instance(&mut self, instance: &InstanceId, value: bool, at: Duration, effects: &mut Effects<Self>) {
        let begun = self.open.get(instance).is_some_and(|open| open.rounds[0].reports.contains_key(&self.me));
        if !begun {
            self.broadcast(
                Message { thing: instance.clone(), round: 0, say: Payload::Report(value), asks: true },
                at,
                effects,
            );
        }
    }

    /// This node's latest message in its current round.
    fn last_message(&self, instance: &InstanceId) -> Option<Message> {
        let open = self.open.get(instance)?;
        let round = open.rounds.iter().rposition(|round| round.reports.contains_key(&self.me))?;
        let RoundVotes { reports, proposals } = &*open.rounds[round];
        let say = match proposals.get(&self.me) {
            Some(proposal) => Payload::Propose(*proposal),
            None => Payload::Report(reports[&self.me]),
        };
        Some(Message { thing: instance.clone(), round: round as u32, say, asks: true })
    }

    /// Advances as far as the received votes allow. Rounds after the first [`UNTHROTTLED_ROUNDS`] are throttled.
    fn advance(&mut self, instance: &InstanceId, at: Duration, effects: &mut Effects<Self>) {
        let (all, max_faulty) = (usize::from(self.config.nodes), self.max_faulty());
        while let Some(Message { round, say, .. }) = self.last_message(instance) {
            let RoundVotes { reports, proposals } = &*self.open[instance].rounds[round as usize];
            let say = match say {
                Payload::Report(_) if reports.len() >= all - max_faulty => {
                    let has_majority = |value| reports.values().filter(|report| **report == value).count() * 2 > all;
                    Message {
                        thing: instance.clone(),
                        round,
                        say: Payload::Propose([false, true].into_iter().find(|v| has_majority(*v))),
                        asks: true,
                    }
                }
                Payload::Propose(_) if proposals.len() >= all - max_faulty => {
                    let proposed = proposals.values().flatten().copied().next();
                    let count = proposals.values().flatten().count();
                    let say = match proposed {
                        Some(value) if count > max_faulty => Payload::Decided(value),
                        Some(value) => Payload::Report(value),
                        None if self.config.coin => Payload::Report(self.toss(instance, round)),
                        None => Payload::Report(reports[&self.me]),
                    };
                    Message { thing: instance.clone(), round: round + 1, say, asks: true }
                }
                _ => return,
            };
            if say.round >= UNTHROTTLED_ROUNDS
                && say.round > round
                && at < self.open[instance].last_sent + self.tick_interval()
            {
                return;
            }
            let decided = matches!(say.say, Payload::Decided(_));
            if decided {
                effects.observe(decided_in(say.round));
            }
            self.broadcast(say, at, effects);
            if decided {
                return self.notify_clients(instance, effects);
            }
        }
    }

    fn toss(&self, instance: &InstanceId, round: u32) -> bool {
        Seed(self.config.seed).derive(instance).decide(&[self.me.0.into(), round.into()]).chance(0.5)
    }

    /// Sends the decision to the waiting clients.
    fn notify_clients(&mut self, instance: &InstanceId, effects: &mut Effects<Self>) {
        let Some(value) = self.decided.get(instance).map(|value| i64::from(*value)) else { return };
        for id in self.waiting.take_for(instance) {
            self.respond(id, Ok(Some(value)), effects);
        }
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        let (instance, say) = (message.thing.clone(), message.say);
        if let Some(value) = self.decided.get(&instance) {
            if message.asks && !matches!(say, Payload::Decided(_)) {
                effects.send(from, Message { say: Payload::Decided(*value), ..message });
            }
            return;
        }
        self.record_vote(from, &message);
        match say {
            Payload::Decided(_) => {
                self.journal.append(message, effects);
                return self.notify_clients(&instance, effects);
            }
            // A node without a preference adopts the first value that it receives.
            Payload::Report(value) | Payload::Propose(Some(value)) => {
                self.start_instance(&instance, value, at, effects)
            }
            Payload::Propose(None) => {}
        }
        self.advance(&instance, at, effects);
        // Send a lagging peer this node's votes for the peer's round.
        if let Some(own) = self.last_message(&instance).filter(|_| message.asks)
            && own.round > message.round
            && let Some(RoundVotes { reports, proposals }) =
                self.open[&instance].rounds.get(message.round as usize).map(Arc::as_ref)
        {
            let own_votes = [
                reports.get(&self.me).map(|report| Payload::Report(*report)),
                proposals.get(&self.me).map(|proposal| Payload::Propose(*proposal)),
            ];
            for say in own_votes.into_iter().flatten() {
                let message = Message { thing: instance.clone(), round: message.round, say, asks: false };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
            }
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        for id in self.waiting.take_expired(at) {
            self.respond(id, Err(Refusal::Undecided), effects);
        }
        let retry = self.config.retry_after;
        let late =
            self.open.iter().filter(|(_, open)| at >= open.last_sent + retry).map(|(instance, _)| instance.clone());
        for instance in late.collect::<Vec<_>>() {
            let Some(message) = self.last_message(&instance) else { continue };
            if let Some(open) = self.open.get_mut(&instance) {
                open.last_sent = at;
            }
            for to in self.peers() {
                self.journal.when_durable(Effect::Send { to, message: message.clone() }, effects);
            }
        }
        let slow = self
            .open
            .iter()
            .filter(|(_, open)| open.rounds.len() as u32 >= UNTHROTTLED_ROUNDS)
            .map(|(instance, _)| instance.clone());
        for instance in slow.collect::<Vec<_>>() {
            self.advance(&instance, at, effects);
        }
    }
}
