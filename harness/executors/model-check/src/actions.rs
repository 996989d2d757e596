//! The initial state, the enabled actions and the transition function.

use std::time::Duration;

use duress_core::history::Op;
use duress_target_api::{NodeId, TimerDelay};

use crate::cluster::{LONG, ModelAction, ModelCluster};
use crate::history::ModelHistory;
use crate::nodes::ModelInput;
use crate::state::{ClientProgress, Envelope, ModelState, Shared, Used};
use crate::transition::{ModelTransition, Note};

impl ModelCluster {
    pub(crate) fn start(&self) -> ModelState {
        let ids = (0..self.machines.facts().nodes()).map(NodeId);
        let state = ModelState {
            nodes: ids.clone().map(|id| self.machines.fresh(id, None)).collect(),
            network: Vec::new(),
            fences: Default::default(),
            clock: Duration::ZERO,
            clients: vec![ClientProgress::default(); self.bounds.clients.len()],
            answers: Default::default(),
            history: Shared::new(ModelHistory::new(self.bounds.clients.len())),
            led: Default::default(),
            led_twice: None,
            used: Used::default(),
        };
        let mut transition = ModelTransition { cluster: self, state, notes: None, request_id: None, refused: false };
        for node in ids.clone() {
            transition.input(node, ModelInput::Started);
            transition.finish_syncs(node);
        }
        if self.bounds.warm {
            transition.deliver_all();
            if self.machines.wound_up() {
                for node in ids {
                    transition.fire_all_timers(node);
                    transition.deliver_all();
                }
            }
        }
        transition.state
    }

    /// Collects the actions that are enabled within the bounds. Some may turn out to be no-ops.
    pub(crate) fn enabled_actions(&self, state: &ModelState, actions: &mut Vec<ModelAction>) {
        let ids = || (0..state.nodes.len() as u16).map(NodeId);
        // Partial-order reduction: a node that waits for its disk can only finish the sync or crash, and both commute
        // with the other nodes' actions.
        if !self.bounds.overlapping_syncs
            && let Some(node) = ids().find(|id| state.nodes[usize::from(id.0)].syncing)
        {
            actions.push(ModelAction::Synced { node });
            self.crashes(state, node, actions);
            self.fences(state, Some(node), actions);
            return;
        }
        for (i, envelope) in state.network.iter().enumerate() {
            if i > 0 && *envelope == state.network[i - 1] {
                continue;
            }
            actions.push(ModelAction::Deliver { envelope: envelope.clone(), again: false });
            if state.used.duplicates < self.bounds.duplicates {
                actions.push(ModelAction::Deliver { envelope: envelope.clone(), again: true });
            }
        }
        actions.extend(state.answers.keys().map(|id| ModelAction::Receive { id: *id }));
        for (client, script) in state.clients.iter().zip(&self.bounds.clients).enumerate() {
            let client = client as u8;
            let (progress, script) = script;
            let next = progress.attempts == 0 && usize::from(progress.ended) < script.len();
            let again = progress.attempts > 0 && state.used.retries < self.bounds.retries;
            if next || again {
                let servers = ids().take(self.machines.facts().serving_nodes().into());
                actions.extend(servers.map(|node| ModelAction::Request { client, node }));
            }
        }
        for node in ids() {
            let at = &state.nodes[usize::from(node.0)];
            if at.syncing {
                actions.push(ModelAction::Synced { node });
            }
            if state.used.timeouts < self.bounds.timeouts {
                for timer in 0..at.timers.len() {
                    let paces = self.machines.paces(at, timer);
                    actions.extend(paces.iter().map(|pace| ModelAction::TimeOut { node, timer, pace: *pace }));
                }
            }
            self.crashes(state, node, actions);
        }
        self.fences(state, None, actions);
    }

    fn crashes(&self, state: &ModelState, node: NodeId, actions: &mut Vec<ModelAction>) {
        if state.used.crashes < self.bounds.crashes {
            let unsynced = state.nodes[usize::from(node.0)].unsynced;
            actions.extend((0..=unsynced).map(|kept| ModelAction::Crash { node, kept }));
        }
    }

    fn fences(&self, state: &ModelState, only: Option<NodeId>, actions: &mut Vec<ModelAction>) {
        for (by, node) in state.fences.iter().copied().filter(|(_, node)| only.is_none_or(|only| only == *node)) {
            let unsynced = state.nodes[usize::from(node.0)].unsynced;
            actions.extend((0..=unsynced).map(|kept| ModelAction::Fence { by, node, kept }));
        }
    }

    /// The state after an action, or `None` for a no-op. The effects are described in `notes`.
    pub(crate) fn apply(
        &self,
        state: &ModelState,
        action: &ModelAction,
        notes: Option<&mut Vec<Note>>,
    ) -> Option<ModelState> {
        let mut transition =
            ModelTransition { cluster: self, state: state.clone(), notes, request_id: None, refused: false };
        match action {
            ModelAction::Deliver { envelope, again } => {
                transition.take(envelope, *again);
                let Envelope { from, to, message } = envelope;
                // Delivering an ignored message is equivalent to never delivering it.
                transition.input(*to, ModelInput::Message { from: *from, message }).then_some(())?;
            }
            ModelAction::TimeOut { node, timer, pace } => {
                let at = &transition.state.nodes[usize::from(node.0)];
                transition.state.clock = transition.state.clock.max(*at.timers.get(*timer)?);
                if *pace == TimerDelay::Late {
                    transition.state.clock += LONG;
                }
                transition.state.used.timeouts += 1;
                transition.input(*node, ModelInput::Timer(*timer)).then_some(())?;
            }
            ModelAction::Synced { node } => transition.sync(*node),
            ModelAction::Crash { node, kept } => {
                transition.state.used.crashes += 1;
                transition.restart(*node, *kept);
            }
            ModelAction::Fence { by, node, kept } => {
                transition.state.fences.remove(&(*by, *node));
                transition.input(*by, ModelInput::Fenced(*node));
                transition.restart(*node, *kept);
            }
            ModelAction::Request { client, node } => {
                transition.request(*client, *node);
                // An immediate, definite refusal is equivalent to not having sent the request.
                (!transition.refused).then_some(())?;
            }
            ModelAction::Receive { id } => {
                let (node, reply) = transition.state.answers.remove(id)?;
                transition.receive(*id, node, reply);
            }
        }
        transition.finish_safe_syncs();
        Some(transition.state)
    }

    /// The client's current or next operation.
    pub(crate) fn operation(&self, client: u8, state: &ModelState) -> Option<Op> {
        let index = state.clients.get(usize::from(client))?.ended;
        if let Some(pending) = state.history.op(client, index) {
            return Some(pending.clone());
        }
        let before: usize = self.bounds.clients.iter().take(client.into()).map(Vec::len).sum();
        let name = self.bounds.clients.get(usize::from(client))?.get(usize::from(index))?;
        Some((self.checker.small.op)(name, before + usize::from(index), &state.history.last(client)))
    }
}
