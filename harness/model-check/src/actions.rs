//! The initial state, the enabled actions and the transition function.

use std::time::Duration;

use duress_core::history::Op;
use duress_target_api::{NodeId, Pace};

use crate::cluster::{Action, Cluster, LONG};
use crate::history::History;
use crate::nodes::Given;
use crate::state::{Client, Envelope, Shared, State, Used};
use crate::transition::Turn;

impl Cluster {
    pub(crate) fn start(&self) -> State {
        let ids = (0..self.machines.facts().nodes()).map(NodeId);
        let state = State {
            nodes: ids.clone().map(|id| self.machines.fresh(id, None)).collect(),
            network: Vec::new(),
            fences: Default::default(),
            clock: Duration::ZERO,
            clients: vec![Client::default(); self.bounds.clients.len()],
            answers: Default::default(),
            history: Shared::new(History::new(self.bounds.clients.len())),
            led: Default::default(),
            led_twice: None,
            used: Used::default(),
        };
        let mut turn = Turn { cluster: self, state, notes: None, asked: None, refused: false };
        for node in ids.clone() {
            turn.input(node, Given::Started);
            turn.finish_syncs(node);
        }
        if self.bounds.warm {
            turn.deliver_all();
            if self.machines.wound_up() {
                for node in ids {
                    turn.wind_up(node);
                    turn.deliver_all();
                }
            }
        }
        turn.state
    }

    /// Collects the actions that are enabled within the bounds. Some may turn out to be no-ops.
    pub(crate) fn possible(&self, state: &State, actions: &mut Vec<Action>) {
        let ids = || (0..state.nodes.len() as u16).map(NodeId);
        // Partial-order reduction: a node that waits for its disk can only finish the sync or crash, and both commute
        // with the other nodes' actions.
        if !self.bounds.overlapping_syncs
            && let Some(node) = ids().find(|id| state.nodes[usize::from(id.0)].syncing)
        {
            actions.push(Action::Synced { node });
            self.crashes(state, node, actions);
            self.fences(state, Some(node), actions);
            return;
        }
        for (i, envelope) in state.network.iter().enumerate() {
            if i > 0 && *envelope == state.network[i - 1] {
                continue;
            }
            actions.push(Action::Deliver { envelope: envelope.clone(), again: false });
            if state.used.duplicates < self.bounds.duplicates {
                actions.push(Action::Deliver { envelope: envelope.clone(), again: true });
            }
        }
        actions.extend(state.answers.keys().map(|id| Action::Hear { id: *id }));
        for (client, script) in state.clients.iter().zip(&self.bounds.clients).enumerate() {
            let (client, (progress, script)) = (client as u8, script);
            let next = progress.tried == 0 && usize::from(progress.ended) < script.len();
            let again = progress.tried > 0 && state.used.retries < self.bounds.retries;
            if next || again {
                actions.extend(ids().map(|node| Action::Ask { client, node }));
            }
        }
        for node in ids() {
            let at = &state.nodes[usize::from(node.0)];
            if at.syncing {
                actions.push(Action::Synced { node });
            }
            if state.used.timeouts < self.bounds.timeouts {
                for timer in 0..at.timers.len() {
                    let paces = self.machines.paces(at, timer);
                    actions.extend(paces.iter().map(|pace| Action::TimeOut { node, timer, pace: *pace }));
                }
            }
            self.crashes(state, node, actions);
        }
        self.fences(state, None, actions);
    }

    fn crashes(&self, state: &State, node: NodeId, actions: &mut Vec<Action>) {
        if state.used.crashes < self.bounds.crashes {
            let unsynced = state.nodes[usize::from(node.0)].unsynced;
            actions.extend((0..=unsynced).map(|kept| Action::Crash { node, kept }));
        }
    }

    fn fences(&self, state: &State, only: Option<NodeId>, actions: &mut Vec<Action>) {
        for (by, node) in state.fences.iter().copied().filter(|(_, node)| only.is_none_or(|only| only == *node)) {
            let unsynced = state.nodes[usize::from(node.0)].unsynced;
            actions.extend((0..=unsynced).map(|kept| Action::Fence { by, node, kept }));
        }
    }

    /// The state after an action, or `None` for a no-op. The effects are described in `notes`.
    pub(crate) fn follow(&self, state: &State, action: &Action, notes: Option<&mut Vec<String>>) -> Option<State> {
        let mut turn = Turn { cluster: self, state: state.clone(), notes, asked: None, refused: false };
        match action {
            Action::Deliver { envelope, again } => {
                turn.take(envelope, *again);
                let Envelope { from, to, message } = envelope;
                // Delivering an ignored message is equivalent to never delivering it.
                turn.input(*to, Given::Message { from: *from, message }).then_some(())?;
            }
            Action::TimeOut { node, timer, pace } => {
                let at = &turn.state.nodes[usize::from(node.0)];
                turn.state.clock = turn.state.clock.max(*at.timers.get(*timer)?);
                if *pace == Pace::Late {
                    turn.state.clock += LONG;
                }
                turn.state.used.timeouts += 1;
                turn.input(*node, Given::Timer(*timer)).then_some(())?;
            }
            Action::Synced { node } => turn.sync(*node),
            Action::Crash { node, kept } => {
                turn.state.used.crashes += 1;
                turn.restart(*node, *kept);
            }
            Action::Fence { by, node, kept } => {
                turn.state.fences.remove(&(*by, *node));
                turn.input(*by, Given::Fenced(*node));
                turn.restart(*node, *kept);
            }
            Action::Ask { client, node } => {
                turn.ask(*client, *node);
                // An immediate, definite refusal is equivalent to not having sent the request.
                (!turn.refused).then_some(())?;
            }
            Action::Hear { id } => {
                let (node, reply) = turn.state.answers.remove(id)?;
                turn.hear(*id, node, reply);
            }
        }
        turn.finish_dull_syncs();
        Some(turn.state)
    }

    /// The client's current or next operation.
    pub(crate) fn operation(&self, client: u8, state: &State) -> Option<Op> {
        let index = state.clients.get(usize::from(client))?.ended;
        if let Some(asked) = state.history.op(client, index) {
            return Some(asked.clone());
        }
        let before: usize = self.bounds.clients.iter().take(client.into()).map(Vec::len).sum();
        let name = self.bounds.clients.get(usize::from(client))?.get(usize::from(index))?;
        Some((self.judged.small.op)(name, before + usize::from(index), &state.history.last(client)))
    }
}
