//! SWIM (A. Das, I. Gupta and A. Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership
//! Protocol", 2002): the failure detector of section 3.1, with infection-style dissemination and suspicion.
//!
//! Failed members are probed like all others, and return with a higher incarnation.

mod target;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Measurement, Request, Shared, System};
use serde::{Deserialize, Serialize};
use smol_str::ToSmolStr;

use self::target::Config;

/// The maximum number of changes that a message carries.
const MAX_NEWS: usize = 8;
/// A node passes a change on this many times log₂N, the λ of the paper.
const RETRANSMISSION_FACTOR: u32 = 4;

/// A SWIM member.
#[derive(Clone, Debug, Hash)]
pub struct Swim {
    config: Shared<Config>,
    me: NodeId,
    /// The members that are not alive in their first incarnation.
    members: BTreeMap<NodeId, Belief>,
    /// The members whose state has changed, with the remaining number of transmissions.
    news: Vec<(u32, NodeId)>,
    has_full_list: bool,
    last_probed: Option<u64>,
}

/// The state of a member. A greater belief overrides a lesser one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Belief {
    incarnation: u32,
    health: Health,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Health {
    #[default]
    Alive,
    Suspected,
    Failed,
}

type News = Vec<(NodeId, Belief)>;

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Ping(News),
    /// A ping that asks for the whole membership list.
    Join(News),
    PingRequest(NodeId),
    Ack(News),
}

#[derive(Clone, Hash)]
pub enum Continuation {
    Probe,
    /// The indirect probes of a member, and the belief at their start.
    Indirect(NodeId, Belief),
    Relay(Caller),
    Recheck(NodeId, Belief),
    Suspicion(NodeId, Belief),
}

impl Swim {
    fn belief(&self, member: NodeId) -> Belief {
        self.members.get(&member).copied().unwrap_or_default()
    }

    fn update(&mut self, member: NodeId, mut belief: Belief, cx: &mut Cx<Self>) {
        if belief <= self.belief(member) || member.0 >= self.config.nodes {
            return;
        }
        if self.belief(member).health == Health::Failed && cx.has_bug("restart-stays-failed") {
            return;
        } else if member == self.me {
            belief = Belief { incarnation: belief.incarnation.saturating_add(1), health: Health::Alive };
            self.persist(belief.incarnation, cx);
        } else if belief.health == Health::Suspected {
            cx.set_alarm(self.config.suspicion, Continuation::Suspicion(member, belief));
            cx.set_alarm(self.config.suspicion / 2, Continuation::Recheck(member, belief));
        }
        self.members.insert(member, belief);
        self.news.retain(|(_, other)| *other != member);
        self.news.push((RETRANSMISSION_FACTOR * (self.config.nodes.ilog2() + 1), member));
    }

    fn absorb(&mut self, news: News, cx: &mut Cx<Self>) {
        news.into_iter().for_each(|(member, belief)| self.update(member, belief, cx));
    }

    /// The freshest changes. The beliefs about both ends are always included, so a suspect hears of its suspicion.
    fn news_for(&mut self, receiver: NodeId) -> News {
        let mut members = vec![self.me, receiver];
        for (remaining, member) in self.news.iter_mut().rev().take(MAX_NEWS) {
            *remaining -= 1;
            members.push(*member);
        }
        self.news.retain(|(remaining, _)| *remaining > 0);
        members.into_iter().filter_map(|member| Some((member, *self.members.get(&member)?))).collect()
    }

    /// Probes a member that has not answered through other members, and suspects it if they all fail.
    fn probe_indirectly(&mut self, member: NodeId, cx: &mut Cx<Self>) {
        let belief = self.belief(member);
        if belief.health != Health::Alive {
            return;
        }
        let mut relays: Vec<NodeId> =
            (0..self.config.indirect_probes).map(|_| cx.random_peer(self.config.nodes)).collect();
        relays.sort();
        relays.dedup();
        let calls = relays.into_iter().map(|relay| (relay, Message::PingRequest(member))).collect();
        cx.call_all(calls, Continuation::Indirect(member, belief));
    }

    /// The time between two probes of a live node is distributed like the time until a crash is first noticed.
    fn measure_probe(&mut self, cx: &mut Cx<Self>) {
        let period = cx.round(self.config.period);
        if let Some(last) = self.last_probed.replace(period).filter(|last| *last < period && self.me == NodeId(0)) {
            let gap = Measurement::new("periods-until-probed", (period - last) as f64);
            cx.measure(gap.expected(self.config.periods_until_probed()));
        }
    }
}

impl System for Swim {
    type Config = Config;
    type Message = Message;
    /// This node's incarnation.
    type Record = u32;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        Swim {
            config: config.into(),
            me,
            members: BTreeMap::new(),
            news: Vec::new(),
            has_full_list: false,
            last_probed: None,
        }
    }

    fn apply(&mut self, incarnation: u32) {
        self.members.insert(self.me, Belief { incarnation, health: Health::Alive });
    }

    fn snapshot(&self, _cx: &Cx<Self>) -> Option<Vec<u32>> {
        Some(vec![self.belief(self.me).incarnation])
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let member = cx.random_peer(self.config.nodes);
        let news = self.news_for(member);
        cx.call(
            member,
            if self.has_full_list { Message::Ping(news) } else { Message::Join(news) },
            Continuation::Probe,
        );
        Some(cx.until_next_midpoint(self.config.period))
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let failed = self.members.iter().filter(|(_, belief)| belief.health == Health::Failed);
        let names = failed.map(|(member, _)| member.to_smolstr().into());
        (request.op.name() == "suspects").then(|| cx.ok(id, Value::Vector(names.collect())))
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Ping(news) => {
                self.measure_probe(cx);
                self.absorb(news, cx);
                cx.reply(from, Message::Ack(self.news_for(from.node)));
            }
            Message::Join(news) => {
                self.absorb(news, cx);
                cx.reply(from, Message::Ack(self.members.iter().map(|(member, belief)| (*member, *belief)).collect()));
            }
            Message::PingRequest(member) => {
                cx.call(member, Message::Ping(self.news_for(member)), Continuation::Relay(from));
            }
            Message::Ack(_) => {}
        }
    }

    fn replied(&mut self, then: Continuation, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        match (then, reply) {
            (Continuation::Relay(caller), Some(ack)) => cx.reply(caller, ack),
            (Continuation::Probe, Some(Message::Ack(news))) => {
                self.has_full_list = true;
                self.absorb(news, cx);
            }
            (Continuation::Probe, _) => self.probe_indirectly(peer, cx),
            _ => {}
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        if let (Continuation::Indirect(member, belief), true) = (then, replies.iter().all(Option::is_none)) {
            self.update(member, Belief { health: Health::Suspected, ..belief }, cx);
        }
    }

    fn alarm(&mut self, then: Continuation, cx: &mut Cx<Self>) {
        match then {
            // Gossip can miss a node, so each one asks the suspect for its refutation.
            Continuation::Recheck(member, belief) if self.belief(member) == belief => {
                cx.call(member, Message::Ping(self.news_for(member)), Continuation::Probe);
            }
            // A refutation has a higher incarnation, and overrides this.
            Continuation::Suspicion(member, belief) => {
                self.update(member, Belief { health: Health::Failed, ..belief }, cx)
            }
            _ => {}
        }
    }
}
