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

use std::time::Duration;

use duress_collections::{SharedSort, SortedMap, SortedSet};
use duress_core::seed::Seed;
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{InstanceId, Refusal, Request, Response, decided_in, rotating_leader};
use crate::waiting::DecisionWaiters;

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
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The consensus instance.
    pub thing: InstanceId,
    pub view: u32,
    pub say: Payload,
}

/// The payload of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Payload {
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
    pub thing: InstanceId,
    /// The persistent state.
    pub stand: Stand,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A node's state for an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct InstanceState {
    stand: Stand,
    /// The first client proposal received.
    proposal: Order,
    /// The senders of each distinct vote.
    votes: SortedMap<(u32, Payload), SortedSet<NodeId>>,
    /// Each node's latest view change: its view and prepared value.
    changes: SortedMap<NodeId, (u32, Prepared)>,
    /// The view changes that justify this node's own pre-prepare.
    proof: Vec<(NodeId, Prepared)>,
    /// The start of the view timeout. Reset until a quorum has entered the view.
    since: Duration,
    /// The time of the last retransmission.
    last_sent: Duration,
}

impl InstanceState {
    /// Records a received message.
    fn record(&mut self, from: NodeId, view: u32, payload: &Payload) {
        let (view, payload) = match payload {
            Payload::Ask(order) => {
                self.proposal = self.proposal.or(*order);
                return;
            }
            Payload::Change(prepared) => {
                let known = self.changes.entry(from).or_default();
                *known = (view, *prepared).max(*known);
                return;
            }
            Payload::Propose(order, _) => (view, Payload::Prepare(*order)),
            Payload::Decided(_) => (0, payload.clone()),
            Payload::Prepare(_) | Payload::Commit(_) => (view, payload.clone()),
        };
        self.votes.entry((view, payload)).or_default().insert(from);
    }

    /// The view changes received for `view`.
    fn view_changes(&self, view: u32) -> Vec<(NodeId, Prepared)> {
        let there = self.changes.iter().filter(|(_, (there, _))| *there == view);
        there.map(|(node, (_, prepared))| (*node, *prepared)).collect()
    }

    /// The highest view that more than `faulty` nodes have reached.
    fn highest_supported_view(&self, faulty: usize) -> Option<u32> {
        let mut views: Vec<u32> = self.changes.values().map(|(view, _)| *view).collect();
        views.sort_unstable_by(|a, b| b.cmp(a));
        views.get(faulty).copied()
    }
}

/// The value that a new primary must propose given these view changes, if any.
fn required_value(proof: &[(NodeId, Prepared)]) -> Option<Order> {
    proof.iter().filter_map(|(_, prepared)| *prepared).max().map(|(_, order)| order)
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pbft {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    waiting: DecisionWaiters,
    instances: SortedMap<InstanceId, InstanceState>,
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
            waiting: DecisionWaiters::default(),
            instances: SortedMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                for Record { thing: instance, stand } in recovered {
                    self.state(&instance, at).stand = stand;
                }
                effects.observe(Observation::Status(self.status(now)));
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Message { from, message } if self.is_traitor() => {
                self.receive_as_traitor(from, message, at, effects)
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                if !self.is_traitor() {
                    self.tick(at, effects);
                }
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Request { id, .. } if self.is_traitor() => self.respond(id, Err(Refusal::Unavailable), effects),
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing: instance, value } } => {
                self.waiting.add(id, &instance, at + self.config.wait);
                let state = self.state(&instance, at);
                state.proposal = state.proposal.or(Some(value));
                let (Stand { view, decided, .. }, order) = (state.stand, state.proposal);
                let primary = rotating_leader(&instance, view, self.config.nodes);
                if primary != self.me && decided.is_none() {
                    effects.send(primary, Message { thing: instance.clone(), view, say: Payload::Ask(order) });
                }
                self.advance(&instance, at, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
    }

    fn could_say(&self, Message { thing: instance, view, say: payload }: &Message) -> bool {
        let Some(state) = self.instances.get(instance) else { return false };
        // Client proposals and prepared values are signed, so they cannot be forged.
        let proposed = |order: &Order| {
            let votes_for_order = |(_, payload): &(u32, Payload)| matches!(payload, Payload::Prepare(o) | Payload::Commit(o) | Payload::Decided(o) if o == order);
            order.is_none() || state.proposal == *order || state.votes.keys().any(votes_for_order)
        };
        match payload {
            Payload::Propose(order, proof) => {
                let there = state.view_changes(*view);
                proposed(order) && proof.iter().all(|one| there.contains(one))
            }
            Payload::Ask(order) | Payload::Prepare(order) | Payload::Commit(order) | Payload::Decided(order) => {
                proposed(order)
            }
            Payload::Change(prepared) => prepared.is_none() || *prepared == state.stand.prepared,
        }
    }

    fn decides(message: &Message) -> bool {
        matches!(message.say, Payload::Commit(_) | Payload::Decided(_))
    }

    fn status(&self, _: ClockReading) -> Status {
        Status::from_role(Role::Own(RoleName(if self.is_traitor() { "traitor" } else { "loyal" })))
    }
}

impl Pbft {
    fn tick_interval(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn is_traitor(&self) -> bool {
        self.me.0 + self.config.traitors >= self.config.nodes
    }

    fn respond(&mut self, id: RequestId, result: Result<Order, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    /// Returns an instance's state, creating it if necessary.
    fn state(&mut self, instance: &InstanceId, at: Duration) -> &mut InstanceState {
        let new = || InstanceState { since: at, last_sent: at, ..InstanceState::default() };
        self.instances.entry(instance.clone()).or_insert_with(new)
    }

    /// Broadcasts a message once the log is durable.
    fn broadcast(&mut self, instance: &InstanceId, payload: &Payload, effects: &mut Effects<Self>) {
        let view = self.instances[instance].stand.view;
        for to in duress_textbook_common::peers(self.config.nodes, self.me) {
            let message = Message { thing: instance.clone(), view, say: payload.clone() };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
    }

    /// Persists a new state and broadcasts the corresponding message.
    fn stand(&mut self, instance: &InstanceId, stand: Stand, payload: &Payload, effects: &mut Effects<Self>) {
        if let Some(state) = self.instances.get_mut(instance) {
            state.stand = stand;
            state.record(self.me, stand.view, payload);
        }
        self.journal.append(Record { thing: instance.clone(), stand }, effects);
        self.broadcast(instance, payload, effects);
    }

    /// This node's messages for an instance in its current view.
    fn current_messages(&self, instance: &InstanceId) -> Vec<Payload> {
        let Some(InstanceState { stand, proof, .. }) = self.instances.get(instance) else { return Vec::new() };
        let Stand { view, told: accepted, prepared, decided } = *stand;
        let accepted = accepted.map(|order| match rotating_leader(instance, view, self.config.nodes) == self.me {
            true => Payload::Propose(order, proof.clone()),
            false => Payload::Prepare(order),
        });
        let commit =
            prepared.filter(|(prepared_view, _)| *prepared_view == view).map(|(_, order)| Payload::Commit(order));
        let change = (view > 0).then_some(Payload::Change(prepared));
        [change, accepted, commit, decided.map(Payload::Decided)].into_iter().flatten().collect()
    }

    fn receive(
        &mut self,
        from: NodeId,
        Message { thing: instance, view, say: payload }: Message,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        if let Payload::Ask(_) = payload {
            for payload in self.current_messages(&instance) {
                let message =
                    Message { thing: instance.clone(), view: self.instances[&instance].stand.view, say: payload };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
            }
        }
        let primary = rotating_leader(&instance, view, self.config.nodes);
        let quorum = quorum(self.config.nodes);
        let state = self.state(&instance, at);
        if let Payload::Propose(order, proof) = &payload {
            let stand = state.stand;
            let first = view > stand.view || view == stand.view && stand.told.is_none();
            let senders: SortedSet<NodeId> = proof.iter().map(|(node, _)| *node).collect();
            let justified = view == 0
                || senders.len() >= quorum
                    && required_value(proof).is_none_or(|required_value| required_value == *order);
            if from != primary || !first || !justified {
                return;
            }
            if view > stand.view {
                state.since = at;
            }
            state.proposal = state.proposal.or(*order);
            self.stand(&instance, Stand { view, told: Some(*order), ..stand }, &Payload::Prepare(*order), effects);
        }
        self.state(&instance, at).record(from, view, &payload);
        self.advance(&instance, at, effects);
    }

    /// Enters a later view.
    fn enter_view(&mut self, instance: &InstanceId, view: u32, at: Duration, effects: &mut Effects<Self>) {
        let state = self.state(instance, at);
        state.since = at;
        let stand = Stand { view, told: None, ..state.stand };
        self.stand(instance, stand, &Payload::Change(stand.prepared), effects);
    }

    /// Takes every enabled step in order: view change, pre-prepare, commit and decision.
    fn advance(&mut self, instance: &InstanceId, at: Duration, effects: &mut Effects<Self>) {
        let (faulty, quorum) = (faulty(self.config.nodes), quorum(self.config.nodes));
        let Some(state) = self.instances.get(instance) else { return };
        if let Some(view) = state.highest_supported_view(faulty).filter(|view| *view > state.stand.view) {
            self.enter_view(instance, view, at, effects);
        }

        let Some(state) = self.instances.get_mut(instance) else { return };
        let view = state.stand.view;
        let proof = state.view_changes(view);
        let order = required_value(&proof).or(state.proposal.map(Some));
        if let (None, Some(order)) = (state.stand.told, order)
            && (view == 0 || proof.len() >= quorum)
            && rotating_leader(instance, view, self.config.nodes) == self.me
        {
            state.proof = proof.clone();
            let stand = Stand { told: Some(order), ..state.stand };
            self.stand(instance, stand, &Payload::Propose(order, proof), effects);
        }

        let Some(InstanceState { stand, votes, .. }) = self.instances.get(instance) else { return };
        if let Some(order) = stand.told.filter(|_| stand.prepared.is_none_or(|(prepared_view, _)| prepared_view < view))
            && votes.get(&(view, Payload::Prepare(order))).is_some_and(|senders| senders.len() >= quorum)
        {
            let stand = Stand { prepared: Some((view, order)), ..*stand };
            self.stand(instance, stand, &Payload::Commit(order), effects);
        }

        let Some(InstanceState { stand, votes, .. }) = self.instances.get_mut(instance) else { return };
        if stand.decided.is_none() {
            stand.decided = votes.iter().find_map(|((_, payload), senders)| match payload {
                Payload::Commit(order) if senders.len() >= quorum => Some(*order),
                Payload::Prepare(order) if senders.len() >= quorum && !self.config.commit => Some(*order),
                Payload::Decided(order) if senders.len() > faulty => Some(*order),
                _ => None,
            });
            if stand.decided.is_some() {
                effects.observe(decided_in(view + 1));
                self.journal.append(Record { thing: instance.clone(), stand: *stand }, effects);
            }
        }
        if let Some(order) = stand.decided {
            for id in self.waiting.take_for(instance) {
                let response = Response { node: self.me, result: Ok(order) };
                self.journal.when_durable(Effect::Respond { id, response }, effects);
            }
        }
    }

    /// Retransmits, and changes view on a timeout. The timeout doubles with each view.
    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        for id in self.waiting.take_expired(at) {
            self.respond(id, Err(Refusal::Undecided), effects);
        }
        let (retry, quorum) = (self.config.retry_after, quorum(self.config.nodes));
        let (mut retransmissions, mut timed_out) = (Vec::new(), Vec::new());
        for (instance, state) in self.instances.iter_mut().filter(|(_, state)| state.stand.decided.is_none()) {
            let view = state.stand.view;
            if view > 0 && state.changes.values().filter(|(there, _)| *there >= view).count() < quorum {
                state.since = at;
            }
            if at >= state.since + retry * (2 << view.min(6)) {
                timed_out.push((instance.clone(), view.saturating_add(1)));
            } else if at >= state.last_sent + retry {
                state.last_sent = at;
                retransmissions.push((instance.clone(), Payload::Ask(state.proposal)));
            }
        }
        for (instance, view) in timed_out {
            self.enter_view(&instance, view, at, effects);
            self.advance(&instance, at, effects);
        }
        for (instance, ask) in retransmissions {
            self.current_messages(&instance)
                .iter()
                .chain([&ask])
                .for_each(|payload| self.broadcast(&instance, payload, effects));
        }
    }

    /// Handles a message as a traitor.
    fn receive_as_traitor(
        &mut self,
        from: NodeId,
        Message { thing: instance, view, say: payload }: Message,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let Config { nodes, seed, .. } = self.config;
        let quorum = quorum(nodes);
        let primary = rotating_leader(&instance, view, nodes) == self.me;
        let state = self.state(&instance, at);
        if let Payload::Propose(order, _) | Payload::Prepare(order) | Payload::Commit(order) = &payload {
            state.proposal = state.proposal.or(*order);
        }
        state.record(from, view, &payload);
        if view > state.stand.view {
            self.stand(&instance, Stand { view, ..Stand::default() }, &Payload::Change(None), effects);
        }
        let Some(state) = self.instances.get_mut(&instance) else { return };
        // Prefer view changes without a prepared value, which leave the traitor free to choose.
        let mut proof = state.view_changes(view);
        proof.shared_sort_by_key(|(_, prepared)| *prepared);
        proof.truncate(quorum);
        let ready = !primary || view == 0 || proof.len() == quorum;
        if view < state.stand.view || state.stand.told.is_some() || state.proposal.is_none() || !ready {
            return;
        }
        state.stand.told = Some(state.proposal);
        for to in duress_textbook_common::peers(nodes, self.me) {
            let order = match Seed(seed).derive(&instance).decide(&[view.into(), to.0.into()]).below(3) {
                0 => state.proposal,
                1 => None,
                _ => continue,
            };
            let propose = primary.then(|| Payload::Propose(order, proof.clone()));
            for payload in propose.into_iter().chain([Payload::Prepare(order), Payload::Commit(order)]) {
                effects.send(to, Message { thing: instance.clone(), view, say: payload });
            }
        }
    }
}
