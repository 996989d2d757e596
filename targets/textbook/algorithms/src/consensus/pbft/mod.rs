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

mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, peers, tick_interval};
use serde::{Deserialize, Serialize};

use self::target::{faulty, quorum};
use crate::consensus::api::{Decisions, InstanceId, decided_in, proposal, rotating_leader};

pub struct Config {
    nodes: u16,
    /// The number of traitors, which are the last nodes.
    traitors: u16,
    /// Without the commit phase, a node decides as soon as it is prepared.
    has_commit_phase: bool,
    /// Seeds the traitors' choices.
    seed: Seed,
    retry_after: Duration,
}

/// A client's proposed value, or the null value.
type Order = Option<i64>;

/// The latest view and value for which a node has a prepare quorum.
type Prepared = Option<(u32, Order)>;

/// The view changes of a quorum.
type Proof = Vec<(NodeId, Prepared)>;

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Message {
    kind: Kind,
    instance: InstanceId,
    view: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Kind {
    /// Forwards a client's proposal, and asks the receiver to retransmit its messages.
    Request(Order),
    /// The proof is empty in view 0.
    PrePrepare(Order, Proof),
    Prepare(Order),
    Commit(Order),
    ViewChange(Prepared),
    /// The decided value, which is independent of the view.
    Decided(Order),
}

/// A node's persistent state for an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Durable {
    /// The highest view in which the node has participated.
    view: u32,
    /// The pre-prepare accepted in `view`.
    accepted: Option<Order>,
    prepared: Prepared,
    decided: Option<Order>,
}

#[derive(Clone, Debug, Default, Hash)]
struct Instance {
    durable: Durable,
    /// The first client proposal received.
    proposal: Order,
    /// The senders of each distinct vote in a view.
    votes: BTreeMap<(u32, Kind), BTreeSet<NodeId>>,
    /// Each node's latest view change: its view and prepared value.
    changes: BTreeMap<NodeId, (u32, Prepared)>,
    /// The justification of this node's own pre-prepare.
    proof: Proof,
    /// The start of the view's timeout. Reset until a quorum has entered the view.
    since: Duration,
    last_sent: Duration,
}

impl Instance {
    fn count(&mut self, from: NodeId, view: u32, kind: &Kind) {
        let vote = match kind {
            Kind::Request(order) => return self.proposal = self.proposal.or(*order),
            Kind::ViewChange(prepared) => {
                let known = self.changes.entry(from).or_default();
                return *known = (view, *prepared).max(*known);
            }
            Kind::PrePrepare(order, _) => (view, Kind::Prepare(*order)),
            Kind::Decided(_) => (0, kind.clone()),
            Kind::Prepare(_) | Kind::Commit(_) => (view, kind.clone()),
        };
        self.votes.entry(vote).or_default().insert(from);
    }

    fn view_changes(&self, view: u32) -> Proof {
        let changes = self.changes.iter().filter(|(_, (entered, _))| *entered == view);
        changes.map(|(node, (_, prepared))| (*node, *prepared)).collect()
    }

    /// The highest view that more than `faulty` nodes have reached.
    fn highest_supported_view(&self, faulty: usize) -> Option<u32> {
        let mut views: Vec<u32> = self.changes.values().map(|(view, _)| *view).collect();
        views.sort();
        views.into_iter().nth_back(faulty)
    }
}

/// The value that a new primary must propose given these view changes, if any.
fn required_value(proof: &Proof) -> Option<Order> {
    proof.iter().filter_map(|(_, prepared)| *prepared).max().map(|(_, order)| order)
}

/// A loyal node or a traitor.
#[derive(Clone, Debug, Hash)]
pub struct Pbft {
    config: Shared<Config>,
    me: NodeId,
    instances: BTreeMap<InstanceId, Instance>,
    decisions: Decisions,
}

impl Pbft {
    fn instance(&mut self, id: &InstanceId, cx: &Cx<Self>) -> &mut Instance {
        let new = || Instance { since: cx.now.monotonic, last_sent: cx.now.monotonic, ..Instance::default() };
        self.instances.entry(id.clone()).or_insert_with(new)
    }

    fn primary(&self, id: &InstanceId, view: u32) -> NodeId {
        rotating_leader(id, view, self.config.nodes)
    }

    fn message(&self, id: &InstanceId, kind: Kind) -> Message {
        Message { kind, instance: id.clone(), view: self.instances[id].durable.view }
    }

    /// Persists a new state, and broadcasts the corresponding message.
    fn vote(&mut self, id: &InstanceId, durable: Durable, kind: Kind, cx: &mut Cx<Self>) {
        let instance = self.instance(id, cx);
        instance.durable = durable;
        instance.count(cx.me, durable.view, &kind);
        cx.log((id.clone(), durable));
        cx.send_all(peers(self.config.nodes, self.me), &self.message(id, kind));
    }

    /// This node's messages for an instance in its current view.
    fn current_messages(&self, id: &InstanceId) -> Vec<Message> {
        let Some(Instance { durable, proof, .. }) = self.instances.get(id) else { return Vec::new() };
        let Durable { view, accepted, prepared, decided } = *durable;
        let accepted = accepted.map(|order| match self.primary(id, view) == self.me {
            true => Kind::PrePrepare(order, proof.clone()),
            false => Kind::Prepare(order),
        });
        let commit = prepared.filter(|(prepared_in, _)| *prepared_in == view).map(|(_, order)| Kind::Commit(order));
        let kinds = [(view > 0).then_some(Kind::ViewChange(prepared)), accepted, commit, decided.map(Kind::Decided)];
        kinds.into_iter().flatten().map(|kind| self.message(id, kind)).collect()
    }

    fn enter_view(&mut self, id: &InstanceId, view: u32, cx: &mut Cx<Self>) {
        let instance = self.instance(id, cx);
        instance.since = cx.now.monotonic;
        let durable = Durable { view, accepted: None, ..instance.durable };
        self.vote(id, durable, Kind::ViewChange(durable.prepared), cx);
    }

    /// Takes every enabled step in order: view change, pre-prepare, commit and decision.
    fn take_steps(&mut self, id: &InstanceId, cx: &mut Cx<Self>) {
        let faulty = faulty(self.config.nodes);
        let quorum = quorum(self.config.nodes);
        let instance = &self.instances[id];
        if let Some(view) = instance.highest_supported_view(faulty).filter(|view| *view > instance.durable.view) {
            self.enter_view(id, view, cx);
        }

        let instance @ &Instance { durable, proposal, .. } = &self.instances[id];
        let view = durable.view;
        let proof = instance.view_changes(durable.view);
        if let (None, Some(order)) = (durable.accepted, required_value(&proof).or(proposal.map(Some)))
            && (view == 0 || proof.len() >= quorum)
            && self.primary(id, view) == self.me
        {
            self.instance(id, cx).proof = proof.clone();
            self.vote(id, Durable { accepted: Some(order), ..durable }, Kind::PrePrepare(order, proof), cx);
        }

        let Instance { durable, votes, .. } = &self.instances[id];
        if let Some(order) =
            durable.accepted.filter(|_| durable.prepared.is_none_or(|(prepared_in, _)| prepared_in < view))
            && votes.get(&(view, Kind::Prepare(order))).is_some_and(|senders| senders.len() >= quorum)
        {
            self.vote(id, Durable { prepared: Some((view, order)), ..*durable }, Kind::Commit(order), cx);
        }

        let Instance { durable, votes, .. } = &self.instances[id];
        let decided = votes.iter().find_map(|((_, kind), senders)| match kind {
            Kind::Commit(order) if senders.len() >= quorum => Some(*order),
            Kind::Prepare(order) if senders.len() >= quorum && !self.config.has_commit_phase => Some(*order),
            Kind::Decided(order) if senders.len() > faulty => Some(*order),
            _ => None,
        });
        if let (None, Some(order)) = (durable.decided, decided) {
            cx.observe(decided_in(view + 1));
            cx.log((id.clone(), Durable { decided, ..*durable }));
            self.instance(id, cx).durable.decided = decided;
            self.decisions.decide(id, order, cx);
        }
    }

    fn receive_as_traitor(&mut self, from: NodeId, Message { kind, instance: id, view }: Message, cx: &mut Cx<Self>) {
        let Config { nodes, seed, .. } = &*self.config.clone();
        let is_primary = self.primary(&id, view) == self.me;
        let instance = self.instance(&id, cx);
        if let Kind::PrePrepare(order, _) | Kind::Prepare(order) | Kind::Commit(order) = &kind {
            instance.proposal = instance.proposal.or(*order);
        }
        instance.count(from, view, &kind);
        if view > instance.durable.view {
            self.vote(&id, Durable { view, ..Durable::default() }, Kind::ViewChange(None), cx);
        }
        let instance = self.instance(&id, cx);
        // View changes without a prepared value leave the traitor free to choose.
        let mut proof = instance.view_changes(view);
        proof.sort_by_key(|(_, prepared)| *prepared);
        proof.truncate(quorum(*nodes));
        let is_ready = !is_primary || view == 0 || proof.len() == quorum(*nodes);
        if view < instance.durable.view
            || instance.durable.accepted.is_some()
            || instance.proposal.is_none()
            || !is_ready
        {
            return;
        }
        instance.durable.accepted = Some(instance.proposal);
        for to in peers(*nodes, cx.me) {
            let choice = seed.derive(&id).decide(&[view.into(), to.0.into()]).below(3);
            let Some(order) = [instance.proposal, None].get(choice as usize).copied() else { continue };
            let pre_prepare = is_primary.then(|| Kind::PrePrepare(order, proof.clone()));
            for kind in pre_prepare.into_iter().chain([Kind::Prepare(order), Kind::Commit(order)]) {
                cx.send(to, Message { kind, instance: id.clone(), view });
            }
        }
    }
}

impl System for Pbft {
    type Config = Config;
    type Message = Message;
    type Record = (InstanceId, Durable);
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, seed: Seed) -> Config {
        let [nodes, traitors] = ["nodes", "traitors"].map(|name| options.integer(name) as u16);
        Config {
            nodes,
            traitors,
            has_commit_phase: options.flag("commit"),
            seed,
            retry_after: options.duration("retry_after"),
        }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        Pbft { config: config.into(), me, instances: BTreeMap::new(), decisions: Decisions::default() }
    }

    fn recover(&mut self, (id, durable): (InstanceId, Durable), cx: &Cx<Self>) {
        self.instance(&id, cx).durable = durable;
        self.decisions.decided.extend(durable.decided.map(|order| (id, order)));
    }

    fn snapshot(&self, _cx: &Cx<Self>) -> Option<Vec<(InstanceId, Durable)>> {
        Some(self.instances.iter().map(|(id, instance)| (id.clone(), instance.durable)).collect())
    }

    /// Retransmits, and changes the view on a timeout, which doubles with each view.
    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let now = cx.now.monotonic;
        let retry_after = self.config.retry_after;
        let quorum = quorum(self.config.nodes);
        let open = self.instances.iter().filter(|(_, instance)| instance.durable.decided.is_none() && self.is_ready());
        for id in open.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            let instance = self.instance(&id, cx);
            let view = instance.durable.view;
            let proposal = instance.proposal;
            if view > 0 && instance.changes.values().filter(|(entered, _)| *entered >= view).count() < quorum {
                instance.since = now;
            }
            if now >= instance.since + retry_after * (2 << view.min(6)) {
                self.enter_view(&id, view.saturating_add(1), cx);
                self.take_steps(&id, cx);
            } else if now >= instance.last_sent + retry_after {
                instance.last_sent = now;
                for message in
                    self.current_messages(&id).into_iter().chain([self.message(&id, Kind::Request(proposal))])
                {
                    cx.send_all(peers(self.config.nodes, self.me), &message);
                }
            }
        }
        Some(tick_interval(retry_after))
    }

    fn request(&mut self, request_id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let (id, value) = proposal(request)?;
        if self.decisions.wait(request_id, &id, cx) {
            let instance = self.instance(&id, cx);
            let order = Some(*instance.proposal.get_or_insert(value));
            let view = instance.durable.view;
            if self.primary(&id, view) != self.me {
                cx.send(self.primary(&id, view), self.message(&id, Kind::Request(order)));
            }
            self.take_steps(&id, cx);
        }
        Some(())
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        self.decisions.expire(id, cx);
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        if !self.is_ready() {
            return self.receive_as_traitor(from.node, message, cx);
        }
        let Message { kind, instance: id, view } = message;
        if let Kind::Request(_) = kind {
            self.current_messages(&id).into_iter().for_each(|message| cx.reply(from, message));
        }
        let primary = self.primary(&id, view);
        let quorum = quorum(self.config.nodes);
        let instance = self.instance(&id, cx);
        if let Kind::PrePrepare(order, proof) = &kind {
            let durable = instance.durable;
            let is_first = view > durable.view || view == durable.view && durable.accepted.is_none();
            let senders: BTreeSet<NodeId> = proof.iter().map(|(node, _)| *node).collect();
            let is_justified =
                senders.len() >= quorum && required_value(proof).is_none_or(|required| required == *order);
            if from.node != primary || !is_first || view > 0 && !is_justified {
                return;
            }
            if view > durable.view {
                instance.since = cx.now.monotonic;
            }
            instance.proposal = instance.proposal.or(*order);
            self.vote(&id, Durable { view, accepted: Some(*order), ..durable }, Kind::Prepare(*order), cx);
        }
        self.instance(&id, cx).count(from.node, view, &kind);
        self.take_steps(&id, cx);
    }

    /// Only loyal nodes serve clients.
    fn is_ready(&self) -> bool {
        self.me.0 + self.config.traitors < self.config.nodes
    }

    fn status(&self) -> Status {
        own_role(if self.is_ready() { "loyal" } else { "traitor" })
    }

    fn is_decisive(message: &Message) -> bool {
        matches!(message.kind, Kind::Commit(_) | Kind::Decided(_))
    }

    /// Client proposals and prepared values are signed, so they cannot be forged.
    fn could_forge(&self, Message { kind, instance, view }: &Message) -> bool {
        let Some(instance) = self.instances.get(instance) else { return false };
        let is_proposed = |order: &Order| {
            let is_vote = |(_, kind): &(u32, Kind)| matches!(kind, Kind::Prepare(o) | Kind::Commit(o) | Kind::Decided(o) if o == order);
            order.is_none() || instance.proposal == *order || instance.votes.keys().any(is_vote)
        };
        match kind {
            Kind::PrePrepare(order, proof) => {
                is_proposed(order) && proof.iter().all(|change| instance.view_changes(*view).contains(change))
            }
            Kind::Request(order) | Kind::Prepare(order) | Kind::Commit(order) | Kind::Decided(order) => {
                is_proposed(order)
            }
            Kind::ViewChange(prepared) => prepared.is_none() || *prepared == instance.durable.prepared,
        }
    }
}
