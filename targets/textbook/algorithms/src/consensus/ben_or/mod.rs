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

mod target;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, peers, tick_interval};
use serde::{Deserialize, Serialize};

use crate::consensus::api::{Decisions, InstanceId, decided_in, proposal};

/// The number of rounds that run at network speed before throttling starts.
const UNTHROTTLED_ROUNDS: u32 = 16;

pub struct Config {
    nodes: u16,
    /// Seeds the coin tosses, if nodes break ties with them.
    coin: Option<Seed>,
    retry_after: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Vote {
    /// The sender's preference.
    Report(bool),
    /// The majority's preference, if the sender saw one.
    Propose(Option<bool>),
    /// The decided value, which is independent of the round.
    Decided(bool),
}

/// A message, and also the log record of a node's own vote.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    pub vote: Vote,
    pub instance: InstanceId,
    /// The zero-based round.
    pub round: u32,
    /// True if the sender is in this round and needs the receiver's votes for it. False in a catch-up reply.
    pub is_current: bool,
}

/// The votes received in one round.
#[derive(Clone, Debug, Default, Hash)]
struct Round {
    reports: BTreeMap<NodeId, bool>,
    proposals: BTreeMap<NodeId, Option<bool>>,
}

impl Round {
    fn votes_of(&self, node: NodeId) -> impl Iterator<Item = Vote> + use<> {
        let report = self.reports.get(&node).copied().map(Vote::Report);
        report.into_iter().chain(self.proposals.get(&node).copied().map(Vote::Propose))
    }
}

/// An undecided instance.
#[derive(Clone, Debug, Default, Hash)]
struct Instance {
    /// Reference-counted because the adversary clones the node for each message, and the number of rounds is unbounded.
    rounds: Vec<Arc<Round>>,
    last_sent: Duration,
}

/// A node.
#[derive(Clone, Debug, Hash)]
pub struct BenOr {
    config: Shared<Config>,
    me: NodeId,
    open: BTreeMap<InstanceId, Instance>,
    decisions: Decisions,
}

impl BenOr {
    fn broadcast(&mut self, message: &Message, cx: &mut Cx<Self>) {
        self.open.entry(message.instance.clone()).and_modify(|open| open.last_sent = cx.now.monotonic);
        cx.send_all(peers(self.config.nodes, self.me), message);
    }

    fn cast(&mut self, instance: &InstanceId, round: u32, vote: Vote, cx: &mut Cx<Self>) {
        let message = Message { vote, instance: instance.clone(), round, is_current: true };
        self.persist(message.clone(), cx);
        self.broadcast(&message, cx);
    }

    /// Records a vote. Only a node's first vote of each kind in a round counts.
    fn count(&mut self, from: NodeId, Message { vote, instance, round, .. }: Message) {
        if let Vote::Decided(value) = vote {
            self.open.remove(&instance);
            self.decisions.decided.insert(instance.clone(), Some(value.into()));
        }
        if self.decisions.contains(&instance) {
            return;
        }
        let rounds = &mut self.open.entry(instance).or_default().rounds;
        rounds.resize_with(rounds.len().max(round as usize + 1), Arc::default);
        match (vote, Arc::make_mut(&mut rounds[round as usize])) {
            (Vote::Report(value), round) => _ = round.reports.entry(from).or_insert(value),
            (Vote::Propose(value), round) => _ = round.proposals.entry(from).or_insert(value),
            (Vote::Decided(_), _) => {}
        }
    }

    /// This node's current round, and its latest vote in it.
    fn latest_vote(&self, instance: &InstanceId) -> Option<(u32, Vote)> {
        let rounds = &self.open.get(instance)?.rounds;
        let round = rounds.iter().rposition(|round| round.reports.contains_key(&self.me))?;
        Some((round as u32, rounds[round].votes_of(self.me).last()?))
    }

    /// Votes as far as the received votes allow, starting with `preference` if this node has not voted yet. Rounds after
    /// the first [`UNTHROTTLED_ROUNDS`] are throttled.
    fn run_rounds(&mut self, instance: &InstanceId, preference: Option<bool>, cx: &mut Cx<Self>) {
        if let (None, Some(value)) = (self.latest_vote(instance), preference) {
            self.cast(instance, 0, Vote::Report(value), cx);
        }
        let nodes = usize::from(self.config.nodes);
        let faulty = (nodes - 1) / 2;
        while let Some((round, vote)) = self.latest_vote(instance) {
            let Instance { rounds, last_sent } = &self.open[instance];
            let Round { reports, proposals } = &*rounds[round as usize];
            let is_throttled = round + 1 >= UNTHROTTLED_ROUNDS
                && cx.now.monotonic < *last_sent + tick_interval(self.config.retry_after);
            match vote {
                Vote::Report(_) if reports.len() >= nodes - faulty => {
                    let has_majority =
                        |value: &bool| reports.values().filter(|report| *report == value).count() * 2 > nodes;
                    self.cast(instance, round, Vote::Propose([false, true].into_iter().find(has_majority)), cx);
                }
                Vote::Propose(_) if proposals.len() >= nodes - faulty && !is_throttled => {
                    let toss = |coin: Seed| coin.derive(instance).decide(&[self.me.0.into(), round.into()]).chance(0.5);
                    let next = match proposals.values().flatten().next().copied() {
                        Some(value) if proposals.values().flatten().count() > faulty => Vote::Decided(value),
                        Some(value) => Vote::Report(value),
                        None => Vote::Report(self.config.coin.map_or(reports[&self.me], toss)),
                    };
                    if let Vote::Decided(value) = next {
                        cx.observe(decided_in(round + 1));
                        self.decisions.decide(instance, Some(value.into()), cx);
                    }
                    self.cast(instance, round + 1, next, cx);
                }
                _ => return,
            }
        }
    }
}

impl System for BenOr {
    type Config = Config;
    type Message = Message;
    type Record = Message;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, seed: Seed) -> Config {
        let nodes = options.integer("nodes") as u16;
        let retry_after = options.duration("retry_after");
        Config { nodes, coin: options.flag("coin").then_some(seed), retry_after }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        BenOr { config: config.into(), me, open: BTreeMap::new(), decisions: Decisions::default() }
    }

    fn apply(&mut self, own_vote: Message) {
        self.count(self.me, own_vote);
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<Message>> {
        let record =
            |instance: &InstanceId, round, vote| Message { vote, instance: instance.clone(), round, is_current: true };
        let decided = self.decisions.decided.iter().filter(|_| !cx.has_bug("compaction-drops-decision"));
        let mut records: Vec<_> =
            decided.map(|(instance, value)| record(instance, 0, Vote::Decided(*value == Some(1)))).collect();
        for (instance, open) in &self.open {
            for (number, round) in (0..).zip(&open.rounds) {
                records.extend(round.votes_of(self.me).map(|vote| record(instance, number, vote)));
            }
        }
        Some(records)
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        for instance in self.open.keys().cloned().collect::<Vec<_>>() {
            let is_late = cx.now.monotonic >= self.open[&instance].last_sent + self.config.retry_after;
            self.run_rounds(&instance, None, cx);
            if let Some((round, vote)) = self.latest_vote(&instance).filter(|_| is_late) {
                self.broadcast(&Message { vote, instance, round, is_current: true }, cx);
            }
        }
        Some(tick_interval(self.config.retry_after))
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let (instance, value) = proposal(request).filter(|(_, value)| (0..=1).contains(value))?;
        if self.decisions.wait(id, &instance, cx) {
            self.run_rounds(&instance, Some(value == 1), cx);
        }
        Some(())
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        self.decisions.expire(id, cx);
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let Message { vote, ref instance, round, is_current } = message;
        let preference = match (self.decisions.decided.get(instance), vote) {
            (Some(decision), Vote::Report(_) | Vote::Propose(_)) if is_current => {
                return cx.reply(from, Message { vote: Vote::Decided(*decision == Some(1)), ..message });
            }
            (Some(_), _) => return,
            (None, Vote::Decided(value)) => {
                self.decisions.decide(instance, Some(value.into()), cx);
                return self.persist(message, cx);
            }
            // A node without a preference adopts the first value that it receives.
            (None, Vote::Report(value)) => Some(value),
            (None, Vote::Propose(value)) => value,
        };
        self.count(from.node, message.clone());
        self.run_rounds(instance, preference, cx);
        // A lagging peer gets this node's votes for its round.
        if is_current && self.latest_vote(instance).is_some_and(|(own, _)| own > round) {
            for vote in self.open[instance].rounds[round as usize].votes_of(self.me) {
                cx.reply(from, Message { vote, is_current: false, ..message.clone() });
            }
        }
    }

    fn status(&self) -> Status {
        own_role("voter")
    }

    fn is_decisive(message: &Message) -> bool {
        matches!(message.vote, Vote::Propose(Some(_)) | Vote::Decided(_))
    }
}
