//! Applies an input to a node, and routes its effects.

use std::time::Duration;

use duress_core::history::{Op, Value};
use duress_target_api::client::Disposition;
use duress_target_api::{ClockReading, NodeId, Reply, RequestId, RequestOrigin};

use crate::cluster::{LONG, ModelCluster};
use crate::describe::describe_response;
use crate::history::ModelOutcome;
use crate::nodes::{ModelEffect, ModelInput, ModelStepResult};
use crate::state::{Envelope, ModelState, Shared};

/// One effect of a step, for a counterexample.
pub(crate) struct Note {
    pub(crate) description: String,
    /// Whether a client received a response.
    pub(crate) is_response: bool,
}

/// How far each node's wall clock is ahead of the one before, when they are skewed.
const SKEW: Duration = Duration::from_secs(3600);

/// The maximum number of deliveries during a warm start.
const MAX_WARM_UP: usize = 10_000;

/// A transition in progress.
pub(crate) struct ModelTransition<'a> {
    pub cluster: &'a ModelCluster,
    pub state: ModelState,
    pub notes: Option<&'a mut Vec<Note>>,
    /// The request that this transition sends.
    pub request_id: Option<RequestId>,
    /// Whether that request got an immediate, definite refusal.
    pub refused: bool,
}

impl ModelTransition<'_> {
    fn note(&mut self, description: impl FnOnce(&ModelCluster) -> String) {
        if let Some(notes) = &mut self.notes {
            notes.push(Note { description: description(self.cluster), is_response: false });
        }
    }

    fn note_response(&mut self, description: String) {
        if let Some(notes) = &mut self.notes {
            notes.push(Note { description, is_response: true });
        }
    }

    fn reading(&self, node: NodeId) -> ClockReading {
        // Wall clocks are constant. Only lock leases, which are not checked, and the tags of `timestamps: wall` depend
        // on them.
        let ahead = if self.cluster.bounds.skewed_clocks { SKEW * u32::from(node.0) } else { Duration::ZERO };
        ClockReading { wall: SKEW + ahead, monotonic: self.state.clock }
    }

    /// Removes a delivered message from the network.
    pub(crate) fn take(&mut self, envelope: &Envelope, again: bool) {
        let network = &mut self.state.network;
        let Some(at) = network.iter().position(|one| one == envelope) else { return };
        let link = |one: &Envelope| (one.from, one.to);
        let first = match self.cluster.bounds.reordering {
            true => at,
            // Earlier messages on the link are lost.
            false => network.partition_point(|one| link(one) < link(envelope)),
        };
        let last = if again { at } else { at + 1 };
        network.drain(first..last);
        self.state.used.duplicates += u8::from(again);
    }

    fn send(&mut self, envelope: Envelope) {
        let from = envelope.from;
        let to = envelope.to;
        if usize::from(to.0) >= self.state.nodes.len() || to == from {
            return;
        }
        let network = &mut self.state.network;
        let at = match self.cluster.bounds.reordering {
            true => network.partition_point(|one| one.sort_key() <= envelope.sort_key()),
            false => network.partition_point(|one| (one.from, one.to) <= (from, to)),
        };
        network.insert(at, envelope);
        if !self.cluster.bounds.reordering {
            let first = network.partition_point(|one| (one.from, one.to) < (from, to));
            if at + 1 - first > self.cluster.bounds.in_flight.max(1).into() {
                network.remove(first);
            }
        }
    }

    /// Applies an input, and returns whether it had any effect.
    pub(crate) fn input(&mut self, node: NodeId, event: ModelInput<'_>) -> bool {
        let mut now = self.reading(node);
        if matches!(event, ModelInput::Started) {
            // A node may tell its incarnations apart by their start times. These precede its other readings, so that its
            // clock does not go back while it runs.
            now.wall -= Duration::from_nanos((self.cluster.bounds.crashes - self.state.used.crashes).into());
        }
        let history = self.state.history.clone();
        let before = self.state.nodes[usize::from(node.0)].status;
        let op_of =
            |id: RequestId| history.op((id.0 >> 16) as u8, (id.0 >> 8) as u8).cloned().unwrap_or_else(placeholder_op);
        let slot = &mut self.state.nodes[usize::from(node.0)];
        let Some(ModelStepResult { node: after, changed, outputs }) =
            self.cluster.machines.input(slot, event, now, &op_of)
        else {
            // The target does not support the operation.
            self.refused = true;
            return false;
        };
        let was = before;
        let is = after.status;
        *slot = after;
        if is.role.leads() && *self.state.led.entry(is.term).or_insert(node) != node {
            self.state.led_twice.get_or_insert(is.term);
        }
        if (was.role, was.term) != (is.role, is.term) {
            self.note(|cluster| match cluster.machines.facts().leads {
                true => format!("{node} is {} in term {}", is.role, is.term),
                false => format!("{node} is {}", is.role),
            });
        }
        if was.commit_index != is.commit_index {
            self.note(|_| format!("{node} has applied the log up to {}", is.commit_index));
        }
        for output in outputs {
            match output {
                ModelEffect::Send { to, message } => self.send(Envelope { from: node, to, message }),
                ModelEffect::Respond { id, reply } => self.respond(id, node, reply),
                ModelEffect::Fence(other) => {
                    self.note(|_| format!("{node} requests fencing of {other}"));
                    self.state.fences.insert((node, other));
                }
            }
        }
        changed
    }

    /// Delivers all messages in order, with instant syncs.
    pub(crate) fn deliver_all(&mut self) {
        for _ in 0..MAX_WARM_UP {
            if self.state.network.is_empty() {
                break;
            }
            let Envelope { from, to, message } = self.state.network.remove(0);
            self.input(to, ModelInput::Message { from, message: &message });
            self.finish_syncs(to);
        }
    }

    /// Fires each of a node's timers once, late, with instant syncs.
    pub(crate) fn fire_all_timers(&mut self, node: NodeId) {
        self.state.clock = self.state.clock.max(LONG);
        let set = |transition: &Self| transition.state.nodes[usize::from(node.0)].timers.len();
        let mut timer = 0;
        for _ in 0..set(self) {
            let before = set(self);
            self.input(node, ModelInput::Timer(timer));
            self.finish_syncs(node);
            // Advance only if the timer was set again.
            timer += usize::from(set(self) >= before);
        }
    }

    pub(crate) fn sync(&mut self, node: NodeId) {
        self.input(node, ModelInput::Synced);
    }

    pub(crate) fn finish_syncs(&mut self, node: NodeId) {
        while self.state.nodes[usize::from(node.0)].syncing {
            self.sync(node);
        }
    }

    /// Completes the syncs that no crash or fencing can interrupt.
    pub(crate) fn finish_safe_syncs(&mut self) {
        let bounds = &self.cluster.bounds;
        if bounds.overlapping_syncs || self.state.used.crashes < bounds.crashes {
            return;
        }
        loop {
            let safe = (0..self.state.nodes.len() as u16).map(NodeId).find(|node| {
                self.state.nodes[usize::from(node.0)].syncing
                    && !self.state.fences.iter().any(|(_, fenced)| fenced == node)
            });
            match safe {
                Some(node) => self.sync(node),
                None => return,
            }
        }
    }

    /// Crashes and restarts a node.
    pub(crate) fn restart(&mut self, node: NodeId, kept: usize) {
        let slot = &mut self.state.nodes[usize::from(node.0)];
        *slot = self.cluster.machines.fresh(node, Some((slot, kept)));
        // The node's own fencing requests die with it.
        self.state.fences.retain(|(by, _)| *by != node);
        self.input(node, ModelInput::Started);
    }

    pub(crate) fn request(&mut self, client: u8, node: NodeId) {
        let Some(op) = self.cluster.operation(client, &self.state) else { return };
        let progress = &mut self.state.clients[usize::from(client)];
        let index = progress.ended;
        let attempt = progress.attempts;
        progress.attempts += 1;
        if attempt == 0 {
            let mut history = (*self.state.history).clone();
            history.invoke(client, op.clone());
            self.state.history = Shared::new(history);
        } else {
            self.state.used.retries += 1;
        }
        let id = RequestId(u64::from(client) << 16 | u64::from(index) << 8 | u64::from(attempt));
        self.request_id = Some(id);
        let origin = RequestOrigin { client: u64::from(client) + 1, sequence: u64::from(index) + 1 };
        self.input(node, ModelInput::Request { id, origin, op: &op });
    }

    /// Sends a response. It is delivered instantly unless a retry could make its delay matter.
    fn respond(&mut self, id: RequestId, node: NodeId, reply: Reply) {
        if reveals_state(&reply) && self.cluster.bounds.retries > 0 {
            self.note(|_| format!("{node} sends a reply to client {}", (id.0 >> 16) + 1));
            self.state.answers.insert(id, (node, reply));
        } else {
            self.receive(id, node, reply);
        }
    }

    /// Delivers a response. Responses to earlier operations are ignored.
    pub(crate) fn receive(&mut self, id: RequestId, node: NodeId, reply: Reply) {
        let client = (id.0 >> 16) as u8;
        let index = (id.0 >> 8) as u8;
        let attempt = id.0 as u8;
        let Some(progress) = self.state.clients.get_mut(usize::from(client)) else { return };
        if progress.ended != index || progress.attempts <= attempt {
            return;
        }
        let reads = self.state.history.op(client, index).is_some_and(|op| op.f.is_read());
        let description = describe_response(client, node, reads, &reply);
        let end = match reply.disposition {
            Disposition::Ok => ModelOutcome::Done(reply.result),
            _ if reveals_state(&reply) => ModelOutcome::Found(reply.result),
            disposition => {
                let definite = disposition != Disposition::Unknown;
                self.refused |= definite && self.request_id == Some(id);
                if !definite || progress.attempts > 1 {
                    // The operation may still take effect, possibly through another attempt.
                    return self.note_response(description);
                }
                ModelOutcome::Refused
            }
        };
        progress.attempts = 0;
        progress.ended += 1;
        // Drop the responses to the other attempts.
        self.state.answers.retain(|id, _| (id.0 >> 16) as u8 != client);
        progress.succeeded += u8::from(end != ModelOutcome::Refused);
        let mut history = (*self.state.history).clone();
        history.end(client, end, &self.cluster.checker);
        self.state.history = Shared::new(history);
        self.note_response(description);
    }
}

/// Whether a response reveals state, as a success or as a failure with the current value.
fn reveals_state(reply: &Reply) -> bool {
    match reply.disposition {
        Disposition::Ok => true,
        Disposition::Fail => !reply.result.is_nil(),
        _ => false,
    }
}

/// A placeholder operation for an unsolicited response.
fn placeholder_op() -> Op {
    Op::new(duress_core::history::Function::Read, Value::Nil)
}
