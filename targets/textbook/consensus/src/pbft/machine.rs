//! M. Castro and B. Liskov, "Practical Byzantine Fault Tolerance" (1999).
//!
//! Each instance proceeds in **views**, each with a primary. The primary broadcasts a client's proposal
//! (*pre-prepare*), and the others echo it (*prepare*). A node with a **quorum** of matching prepares broadcasts a
//! *commit*, and a quorum of commits decides. Any two quorums share a loyal node: with 3f + 1 nodes and f traitors, a
//! quorum is 2f + 1.
//!
//! A node that times out moves to the next view and reports its prepared value. The new primary waits for a quorum of
//! these view changes, must propose the most recently prepared value among them, and includes them as proof.
//!
//! A **traitor** does not wait for quorums. In every view it randomly sends each node votes for the proposal, votes for
//! the null value, or nothing, and it claims never to have prepared. All traitors send the same votes to a given node.
//! They serve no clients.
//!
//! Simplifications from the paper:
//! - Senders are authentic, and traitors do not alter the messages that they relay. The paper uses signatures for this.
//! - Each instance has its own views instead of a slot in a shared log. There are no checkpoints or watermarks, so
//!   nodes retain all state.
//! - Clients trust a single node, and traitors refuse their requests. In the paper, clients wait for f + 1 matching
//!   replies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::seed::Seed;
use duress_target_api::{
    Effect, Effects, Input, Journal, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Refusal, Request, Response, Thing, decided_in, in_turn};
use crate::waiting::Waiting;

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// The number of traitors, which have the highest node ids.
    pub traitors: u16,
    /// Whether the commit phase is required. If false, a node decides as soon as it is prepared.
    pub commit: bool,
    /// Seeds the traitors' choices.
    pub seed: u64,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The timeout after which a client gets `Undecided`.
    pub wait: Duration,
}

/// The number of traitors that a cluster of `nodes` tolerates.
fn faulty(nodes: u16) -> usize {
    usize::from(nodes - 1) / 3
}

/// The smallest size for which any two quorums share a loyal node.
pub(super) fn quorum(nodes: u16) -> usize {
    (usize::from(nodes) + faulty(nodes)) / 2 + 1
}

/// A client's proposed value, or the null value.
pub type Order = Option<i64>;

/// The latest view and value for which a node has a prepare quorum.
pub type Prepared = Option<(u32, Order)>;

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The consensus instance.
    pub thing: Thing,
    /// The view.
    pub view: u32,
    /// The payload.
    pub say: Say,
}

/// The payload of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Say {
    /// Forwards a client's proposal and requests retransmission of the receiver's messages.
    Ask(Order),
    /// The primary's pre-prepare. After view 0, includes a quorum of view changes as proof.
    Propose(Order, Vec<(NodeId, Prepared)>),
    /// The sender accepted this pre-prepare.
    Prepare(Order),
    /// The sender has a prepare quorum for this value.
    Commit(Order),
    /// The sender entered this view with this prepared value.
    Change(Prepared),
    /// The decided value, which is independent of the view.
    Decided(Order),
}

/// A node's persistent state for an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stand {
    /// The highest view in which the node has participated.
    view: u32,
    /// The pre-prepare accepted in `view`.
    told: Option<Order>,
    prepared: Prepared,
    decided: Option<Order>,
}

/// A log record. Supersedes earlier records for the same instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The consensus instance.
    pub thing: Thing,
    /// The persistent state.
    pub stand: Stand,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A node's state for an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Matter {
    stand: Stand,
    /// The first client proposal received.
    wanted: Order,
    /// The senders of each distinct vote.
    heard: BTreeMap<(u32, Say), BTreeSet<NodeId>>,
    /// Each node's latest view change: its view and prepared value.
    changes: BTreeMap<NodeId, (u32, Prepared)>,
    /// The view changes that justify this node's own pre-prepare.
    because: Vec<(NodeId, Prepared)>,
    /// The start of the view timeout. Reset until a quorum has entered the view.
    since: Duration,
    /// The time of the last retransmission.
    spoke: Duration,
}

impl Matter {
    /// Records a received message.
    fn hear(&mut self, who: NodeId, view: u32, say: &Say) {
        let (view, say) = match say {
            Say::Ask(order) => {
                self.wanted = self.wanted.or(*order);
                return;
            }
            Say::Change(prepared) => {
                let known = self.changes.entry(who).or_default();
                *known = (view, *prepared).max(*known);
                return;
            }
            Say::Propose(order, _) => (view, Say::Prepare(*order)),
            Say::Decided(_) => (0, say.clone()),
            Say::Prepare(_) | Say::Commit(_) => (view, say.clone()),
        };
        self.heard.entry((view, say)).or_default().insert(who);
    }

    /// The view changes received for `view`.
    fn arrived(&self, view: u32) -> Vec<(NodeId, Prepared)> {
        let there = self.changes.iter().filter(|(_, (there, _))| *there == view);
        there.map(|(node, (_, prepared))| (*node, *prepared)).collect()
    }

    /// The highest view that more than `faulty` nodes have reached.
    fn overtaken(&self, faulty: usize) -> Option<u32> {
        let mut views: Vec<u32> = self.changes.values().map(|(view, _)| *view).collect();
        views.sort_unstable_by(|a, b| b.cmp(a));
        views.get(faulty).copied()
    }
}

/// The value that a new primary must propose given these view changes, if any.
fn bound(because: &[(NodeId, Prepared)]) -> Option<Order> {
    because.iter().filter_map(|(_, prepared)| *prepared).max().map(|(_, order)| order)
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pbft {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    waiting: Waiting,
    matters: BTreeMap<Thing, Matter>,
}

impl Machine for Pbft {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Pbft {
            config: config.clone(),
            me,
            journal: Journal::default(),
            waiting: Waiting::default(),
            matters: BTreeMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                for Record { thing, stand } in recovered {
                    self.matter(&thing, at).stand = stand;
                }
                effects.observe(Observation::Status(self.status(now)));
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Message { from, message } if self.lies() => self.lie(from, message, at, effects),
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                if !self.lies() {
                    self.tick(at, effects);
                }
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Request { id, .. } if self.lies() => self.respond(id, Err(Refusal::Unavailable), effects),
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing, value } } => {
                self.waiting.add(id, &thing, at + self.config.wait);
                let matter = self.matter(&thing, at);
                matter.wanted = matter.wanted.or(Some(value));
                let (Stand { view, decided, .. }, order) = (matter.stand, matter.wanted);
                let primary = in_turn(&thing, view, self.config.nodes);
                if primary != self.me && decided.is_none() {
                    effects.send(primary, Message { thing: thing.clone(), view, say: Say::Ask(order) });
                }
                self.go_on(&thing, at, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
    }

    fn could_say(&self, Message { thing, view, say }: &Message) -> bool {
        let Some(matter) = self.matters.get(thing) else { return false };
        // Client proposals and prepared values are signed, so they cannot be forged.
        let proposed = |order: &Order| {
            let said =
                |(_, say): &(u32, Say)| matches!(say, Say::Prepare(o) | Say::Commit(o) | Say::Decided(o) if o == order);
            order.is_none() || matter.wanted == *order || matter.heard.keys().any(said)
        };
        match say {
            Say::Propose(order, because) => {
                let there = matter.arrived(*view);
                proposed(order) && because.iter().all(|one| there.contains(one))
            }
            Say::Ask(order) | Say::Prepare(order) | Say::Commit(order) | Say::Decided(order) => proposed(order),
            Say::Change(prepared) => prepared.is_none() || *prepared == matter.stand.prepared,
        }
    }

    fn decides(message: &Message) -> bool {
        matches!(message.say, Say::Commit(_) | Say::Decided(_))
    }

    fn status(&self, _: Reading) -> Status {
        Status::of(Role::Own(RoleName(if self.lies() { "traitor" } else { "loyal" })))
    }
}

impl Pbft {
    fn tick_after(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn lies(&self) -> bool {
        self.me.0 + self.config.traitors >= self.config.nodes
    }

    fn respond(&mut self, id: RequestId, result: Result<Order, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    /// Returns an instance's state, creating it if necessary.
    fn matter(&mut self, thing: &Thing, at: Duration) -> &mut Matter {
        let new = || Matter { since: at, spoke: at, ..Matter::default() };
        self.matters.entry(thing.clone()).or_insert_with(new)
    }

    /// Broadcasts a message once the log is durable.
    fn tell(&mut self, thing: &Thing, say: &Say, effects: &mut Effects<Self>) {
        let view = self.matters[thing].stand.view;
        for to in (0..self.config.nodes).map(NodeId).filter(|node| *node != self.me) {
            let message = Message { thing: thing.clone(), view, say: say.clone() };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
    }

    /// Persists a new state and broadcasts the corresponding message.
    fn stand(&mut self, thing: &Thing, stand: Stand, say: &Say, effects: &mut Effects<Self>) {
        if let Some(matter) = self.matters.get_mut(thing) {
            matter.stand = stand;
            matter.hear(self.me, stand.view, say);
        }
        self.journal.append(Record { thing: thing.clone(), stand }, effects);
        self.tell(thing, say, effects);
    }

    /// This node's messages for an instance in its current view.
    fn says(&self, thing: &Thing) -> Vec<Say> {
        let Some(Matter { stand, because, .. }) = self.matters.get(thing) else { return Vec::new() };
        let Stand { view, told, prepared, decided } = *stand;
        let told = told.map(|order| match in_turn(thing, view, self.config.nodes) == self.me {
            true => Say::Propose(order, because.clone()),
            false => Say::Prepare(order),
        });
        let commit = prepared.filter(|(when, _)| *when == view).map(|(_, order)| Say::Commit(order));
        let change = (view > 0).then_some(Say::Change(prepared));
        [change, told, commit, decided.map(Say::Decided)].into_iter().flatten().collect()
    }

    fn receive(
        &mut self,
        from: NodeId,
        Message { thing, view, say }: Message,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        if let Say::Ask(_) = say {
            for say in self.says(&thing) {
                let message = Message { thing: thing.clone(), view: self.matters[&thing].stand.view, say };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
            }
        }
        let primary = in_turn(&thing, view, self.config.nodes);
        let quorum = quorum(self.config.nodes);
        let matter = self.matter(&thing, at);
        if let Say::Propose(order, because) = &say {
            let stand = matter.stand;
            let first = view > stand.view || view == stand.view && stand.told.is_none();
            let who: BTreeSet<NodeId> = because.iter().map(|(node, _)| *node).collect();
            let right = view == 0 || who.len() >= quorum && bound(because).is_none_or(|bound| bound == *order);
            if from != primary || !first || !right {
                return;
            }
            if view > stand.view {
                matter.since = at;
            }
            matter.wanted = matter.wanted.or(*order);
            self.stand(&thing, Stand { view, told: Some(*order), ..stand }, &Say::Prepare(*order), effects);
        }
        self.matter(&thing, at).hear(from, view, &say);
        self.go_on(&thing, at, effects);
    }

    /// Enters a later view.
    fn enter(&mut self, thing: &Thing, view: u32, at: Duration, effects: &mut Effects<Self>) {
        let matter = self.matter(thing, at);
        matter.since = at;
        let stand = Stand { view, told: None, ..matter.stand };
        self.stand(thing, stand, &Say::Change(stand.prepared), effects);
    }

    /// Takes every enabled step in order: view change, pre-prepare, commit and decision.
    fn go_on(&mut self, thing: &Thing, at: Duration, effects: &mut Effects<Self>) {
        let (faulty, quorum) = (faulty(self.config.nodes), quorum(self.config.nodes));
        let Some(matter) = self.matters.get(thing) else { return };
        if let Some(view) = matter.overtaken(faulty).filter(|view| *view > matter.stand.view) {
            self.enter(thing, view, at, effects);
        }

        let Some(matter) = self.matters.get_mut(thing) else { return };
        let view = matter.stand.view;
        let because = matter.arrived(view);
        let order = bound(&because).or(matter.wanted.map(Some));
        if let (None, Some(order)) = (matter.stand.told, order)
            && (view == 0 || because.len() >= quorum)
            && in_turn(thing, view, self.config.nodes) == self.me
        {
            matter.because = because.clone();
            let stand = Stand { told: Some(order), ..matter.stand };
            self.stand(thing, stand, &Say::Propose(order, because), effects);
        }

        let Some(Matter { stand, heard, .. }) = self.matters.get(thing) else { return };
        if let Some(order) = stand.told.filter(|_| stand.prepared.is_none_or(|(when, _)| when < view))
            && heard.get(&(view, Say::Prepare(order))).is_some_and(|who| who.len() >= quorum)
        {
            let stand = Stand { prepared: Some((view, order)), ..*stand };
            self.stand(thing, stand, &Say::Commit(order), effects);
        }

        let Some(Matter { stand, heard, .. }) = self.matters.get_mut(thing) else { return };
        if stand.decided.is_none() {
            stand.decided = heard.iter().find_map(|((_, say), who)| match say {
                Say::Commit(order) if who.len() >= quorum => Some(*order),
                Say::Prepare(order) if who.len() >= quorum && !self.config.commit => Some(*order),
                Say::Decided(order) if who.len() > faulty => Some(*order),
                _ => None,
            });
            if stand.decided.is_some() {
                effects.observe(decided_in(view + 1));
                self.journal.append(Record { thing: thing.clone(), stand: *stand }, effects);
            }
        }
        if let Some(order) = stand.decided {
            for id in self.waiting.of(thing) {
                let response = Response { node: self.me, result: Ok(order) };
                self.journal.when_durable(Effect::Respond { id, response }, effects);
            }
        }
    }

    /// Retransmits, and changes view on a timeout. The timeout doubles with each view.
    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        for id in self.waiting.over(at) {
            self.respond(id, Err(Refusal::Undecided), effects);
        }
        let (retry, quorum) = (self.config.retry_after, quorum(self.config.nodes));
        let (mut again, mut over) = (Vec::new(), Vec::new());
        for (thing, matter) in self.matters.iter_mut().filter(|(_, matter)| matter.stand.decided.is_none()) {
            let view = matter.stand.view;
            if view > 0 && matter.changes.values().filter(|(there, _)| *there >= view).count() < quorum {
                matter.since = at;
            }
            if at >= matter.since + retry * (2 << view.min(6)) {
                over.push((thing.clone(), view.saturating_add(1)));
            } else if at >= matter.spoke + retry {
                matter.spoke = at;
                again.push((thing.clone(), Say::Ask(matter.wanted)));
            }
        }
        for (thing, view) in over {
            self.enter(&thing, view, at, effects);
            self.go_on(&thing, at, effects);
        }
        for (thing, ask) in again {
            self.says(&thing).iter().chain([&ask]).for_each(|say| self.tell(&thing, say, effects));
        }
    }

    /// Handles a message as a traitor.
    fn lie(&mut self, from: NodeId, Message { thing, view, say }: Message, at: Duration, effects: &mut Effects<Self>) {
        let Config { nodes, seed, .. } = self.config;
        let quorum = quorum(nodes);
        let primary = in_turn(&thing, view, nodes) == self.me;
        let matter = self.matter(&thing, at);
        if let Say::Propose(order, _) | Say::Prepare(order) | Say::Commit(order) = &say {
            matter.wanted = matter.wanted.or(*order);
        }
        matter.hear(from, view, &say);
        if view > matter.stand.view {
            self.stand(&thing, Stand { view, ..Stand::default() }, &Say::Change(None), effects);
        }
        let Some(matter) = self.matters.get_mut(&thing) else { return };
        // Prefer view changes without a prepared value, which leave the traitor free to choose.
        let mut because = matter.arrived(view);
        because.sort_by_key(|(_, prepared)| *prepared);
        because.truncate(quorum);
        let ready = !primary || view == 0 || because.len() == quorum;
        if view < matter.stand.view || matter.stand.told.is_some() || matter.wanted.is_none() || !ready {
            return;
        }
        matter.stand.told = Some(matter.wanted);
        for to in (0..nodes).map(NodeId).filter(|node| *node != self.me) {
            let order = match Seed(seed).derive(&thing).decide(&[view.into(), to.0.into()]).below(3) {
                0 => matter.wanted,
                1 => None,
                _ => continue,
            };
            let propose = primary.then(|| Say::Propose(order, because.clone()));
            for say in propose.into_iter().chain([Say::Prepare(order), Say::Commit(order)]) {
                effects.send(to, Message { thing: thing.clone(), view, say });
            }
        }
    }
}
