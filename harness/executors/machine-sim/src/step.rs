//! Delivers inputs to nodes and executes the effects of their machines.

use duress_core::history::{EventKind, Fact, NodeReport};
use duress_fault::DiskFault;
use duress_target_api::{NodeId, Observation, RequestId, Status};
use smol_str::SmolStr;

use crate::activity::Cause;
use crate::erased::{Effect, Input};
use crate::event::{Event, NodeInput};
use crate::host::{Timer, role_name, time_until_scheduled};
use crate::node::{CONTROL_LATENCY, MAX_CONTROL_LATENCY};
use crate::observer::SimEvent;
use crate::plan::nanos;
use crate::state::{ActiveRun, kind, topic};

impl ActiveRun<'_> {
    /// Delivers an input to a node, or queues it if the node is paused or throttled.
    pub(crate) fn deliver_to_node(&mut self, node: u16, input: NodeInput) {
        let now = self.s.now;
        let state = &mut self.s.nodes[usize::from(node)];
        if !state.up() {
            return self.reject_input(node, input);
        }
        if state.stopped {
            return state.inbox.push_back(input);
        }
        let wait = time_until_scheduled(&state.slow, node, now);
        if wait > 0 || state.waking {
            state.inbox.push_back(input);
            if !state.waking {
                state.waking = true;
                let incarnation = state.incarnation;
                self.after(wait, Event::Wake { node, incarnation });
            }
            return;
        }
        self.s.activity.may_defer = true;
        self.node_input(node, input);
        self.s.activity.may_defer = false;
    }

    fn reject_input(&mut self, node: u16, input: NodeInput) {
        match input {
            NodeInput::Message { message, .. } => {
                self.s.stats.dropped += 1;
                self.machines.free(message);
            }
            NodeInput::Request { slot, attempt, request, .. } => {
                self.machines.free(request);
                self.refuse_connection(node, slot, attempt);
            }
            _ => {}
        }
    }

    /// Processes a node's inbox.
    pub(crate) fn drain_inbox(&mut self, node: u16, incarnation: u32) {
        loop {
            let state = &mut self.s.nodes[usize::from(node)];
            if !state.up() || state.incarnation != incarnation {
                return;
            }
            if state.stopped {
                state.waking = false;
                return;
            }
            let Some(input) = state.inbox.pop_front() else {
                state.waking = false;
                return;
            };
            self.node_input(node, input);
        }
    }

    /// Resumes a paused node.
    pub(crate) fn resume(&mut self, node: u16) {
        let state = &mut self.s.nodes[usize::from(node)];
        if std::mem::take(&mut state.start_paused) {
            let start = state.starts;
            self.after(0, Event::Started { node, start });
        } else if std::mem::take(&mut state.stopped) && !state.waking && !state.inbox.is_empty() {
            state.waking = true;
            let incarnation = state.incarnation;
            self.after(0, Event::Wake { node, incarnation });
        }
    }

    fn node_input(&mut self, node: u16, input: NodeInput) {
        let id = NodeId(node);
        let node_index = usize::from(node);
        let current = self.s.nodes[node_index].incarnation;
        match input {
            NodeInput::Message { from, incarnation, message, waited } => {
                if incarnation != 0 && incarnation != current {
                    self.s.stats.dropped += 1;
                    return self.machines.free(message);
                }
                let from = NodeId(from);
                let stalls = self.s.nodes[node_index].process_faults.stall_time();
                if !stalls.is_zero() {
                    let now = self.s.nodes[node_index].clock.read(self.s.now);
                    if !self.machines.should_deliver(id, from, &message, now, waited) {
                        let input = NodeInput::Message { from: from.0, incarnation, message, waited: true };
                        return self.after(nanos(stalls), Event::Node { node, input });
                    }
                }
                self.trace(kind::MESSAGE, u64::from(from.0) << 16 | u64::from(node));
                self.observe(|machines| SimEvent::Received { from, to: id, message: machines.show(&message) });
                self.step(node, Input::Message { from, message });
            }
            NodeInput::Timer { incarnation, generation } => {
                if incarnation == current {
                    self.timer(node, generation);
                }
            }
            NodeInput::Synced { incarnation, through } => {
                if incarnation != current {
                    return;
                }
                self.trace(kind::SYNCED, u64::from(node));
                self.s.digest.word(through);
                self.s.nodes[node_index].disk.calls.syncs_ended += 1;
                if self.s.nodes[node_index].disk.has_fault(DiskFault::SyncFails) {
                    return self.halt(node, "stopped by a failed sync");
                }
                if let Some(next) = self.s.nodes[node_index].disk.synced(self.machines) {
                    self.begin_sync(node, next);
                }
                self.back_up(node_index);
                self.observe(|_| SimEvent::Synced { node: id, through });
                self.step(node, Input::Durable { through });
            }
            NodeInput::Request { incarnation, slot, attempt, request } => {
                if incarnation != current {
                    self.machines.free(request);
                    return self.refuse_connection(node, slot, attempt);
                }
                self.trace(kind::REQUEST, u64::from(slot) << 16 | u64::from(node));
                self.observe(|machines| SimEvent::Request { node: id, request: machines.show(&request) });
                self.s.next_request = self.s.next_request.wrapping_add(1);
                let id = RequestId(
                    u64::from(self.s.next_request) << 32 | u64::from(slot & 0xffff) << 16 | u64::from(attempt & 0xffff),
                );
                self.step(node, Input::Request { id, request });
            }
            NodeInput::Fenced { incarnation, victim } => {
                if incarnation == current {
                    self.trace(kind::FENCED, u64::from(node));
                    self.step(node, Input::Fenced { node: NodeId(victim) });
                }
            }
        }
    }

    fn timer(&mut self, node: u16, generation: u32) {
        let now = self.s.now;
        let state = &mut self.s.nodes[usize::from(node)];
        let Some(at) = state.timers.iter().position(|timer| timer.generation == generation) else { return };
        let Timer { number, deadline, .. } = state.timers[at];
        if state.clock.monotonic(now) < deadline {
            // The clock has slowed since the timer was scheduled.
            let when = state.clock.true_time_of(deadline, now);
            let incarnation = state.incarnation;
            return self.at(when, Event::Node { node, input: NodeInput::Timer { incarnation, generation } });
        }
        state.timers.swap_remove(at);
        self.trace(kind::TIMER, u64::from(node));
        self.observe(|machines| SimEvent::Timer {
            node: NodeId(node),
            timer: machines.show_timer(NodeId(node), number),
        });
        self.step(node, Input::Timer(number));
    }

    /// Reschedules a node's timers after its clocks changed.
    pub(crate) fn reschedule_timers(&mut self, node: u16) {
        let now = self.s.now;
        let state = &mut self.s.nodes[usize::from(node)];
        let incarnation = state.incarnation;
        for timer in &mut state.timers {
            state.timer_generation += 1;
            timer.generation = state.timer_generation;
            let input = NodeInput::Timer { incarnation, generation: timer.generation };
            self.s.queue.push(state.clock.true_time_of(timer.deadline, now), Event::Node { node, input });
        }
    }

    fn begin_sync(&mut self, node: u16, through: u64) {
        let state = &mut self.s.nodes[usize::from(node)];
        state.disk.calls.syncs_begun += 1;
        let slower = nanos(state.disk.sync_delay());
        let incarnation = state.incarnation;
        let own = self.s.links.link(node.into(), node.into());
        let syncs = self.s.links.number(own);
        let delay = self.s.sync.draw(self.decide(topic::SYNC, u64::from(node), syncs)) + slower;
        self.after(delay, Event::Node { node, input: NodeInput::Synced { incarnation, through } });
    }

    /// Steps a node with an input and executes the effects.
    fn step(&mut self, node: u16, input: Input) {
        let state = &self.s.nodes[usize::from(node)];
        if !state.up() {
            return;
        }
        debug_assert!(self.s.stepping.is_none(), "steps do not nest");
        self.s.stats.steps += 1;
        let mut effects = std::mem::take(&mut self.s.effects);
        let cause = self.s.activity.enabled.then(|| {
            self.s.digest.begin_value();
            match &input {
                Input::Message { from, message } => {
                    Cause::Message { from: from.0.into(), sent_at: self.s.activity.sent_at(message) }
                }
                Input::Timer(_) => Cause::Timer,
                Input::Request { .. } => Cause::Request,
                Input::Durable { .. } => Cause::Sync,
                Input::Fenced { .. } => Cause::Fence,
            }
        });
        self.s.stepping = Some(node);
        self.machines.step(NodeId(node), input, state.clock.read(self.s.now), &mut self.s.digest, &mut effects);
        self.s.stepping = None;
        if let Some(cause) = cause {
            self.record_step(NodeId(node), cause, &effects);
            if self.s.activity.may_defer {
                (self.s.effects, self.s.activity.deferred) = (effects, Some(node));
                return;
            }
        }
        self.perform_all(node, effects);
    }

    /// Performs the effects of a step that an [`Execution`](crate::Execution) has interrupted.
    #[inline]
    pub(crate) fn perform_deferred(&mut self) {
        if let Some(node) = self.s.activity.deferred.take() {
            let effects = std::mem::take(&mut self.s.effects);
            self.perform_all(node, effects);
        }
    }

    /// Performs a node's first step, with the records recovered from its disk.
    pub(crate) fn first_step(&mut self, node: u16, lost_writes: bool) {
        let state = &self.s.nodes[usize::from(node)];
        self.s.stats.steps += 1;
        let mut effects = std::mem::take(&mut self.s.effects);
        self.s.stepping = Some(node);
        let now = state.clock.read(self.s.now);
        self.machines.start(NodeId(node), &mut state.disk.records(), now, &mut effects);
        if self.s.activity.enabled {
            self.record_step(NodeId(node), Cause::Start { lost_writes }, &effects);
        }
        self.s.stepping = None;
        self.perform_all(node, effects);
    }

    #[inline(always)]
    fn perform_all(&mut self, node: u16, mut effects: Vec<Effect>) {
        for effect in effects.drain(..) {
            self.perform(node, effect);
        }
        self.s.effects = effects;
    }

    fn perform(&mut self, node: u16, effect: Effect) {
        let node_index = usize::from(node);
        let now = self.s.now;
        match effect {
            Effect::Send { to, message } => {
                if usize::from(to.0) < self.s.nodes.len() && to.0 != node {
                    self.send(node_index, usize::from(to.0), message);
                } else {
                    self.machines.free(message);
                }
            }
            Effect::SetTimer { timer: number, after } => {
                let state = &mut self.s.nodes[node_index];
                state.timer_generation += 1;
                let generation = state.timer_generation;
                let deadline = state.clock.monotonic(now) + nanos(after);
                let timer = Timer { number, generation, deadline };
                match state.timers.iter_mut().find(|set| set.number == number) {
                    Some(set) => *set = timer,
                    None => state.timers.push(timer),
                }
                let when = state.clock.true_time_of(deadline, now);
                let incarnation = state.incarnation;
                self.at(when, Event::Node { node, input: NodeInput::Timer { incarnation, generation } });
            }
            Effect::CancelTimer { timer } => self.s.nodes[node_index].timers.retain(|set| set.number != timer),
            Effect::Append { record } => match self.may_write(node) {
                true => self.s.nodes[node_index].disk.append(record),
                false => self.machines.free(record),
            },
            Effect::Rewrite { records } => match self.may_write(node) {
                true => {
                    self.cover_snapshot(node_index);
                    self.s.nodes[node_index].disk.rewrite(records);
                }
                false => records.into_iter().for_each(|record| self.machines.free(record)),
            },
            Effect::Sync => {
                if self.s.nodes[node_index].up()
                    && let Some(through) = self.s.nodes[node_index].disk.sync()
                {
                    self.begin_sync(node, through);
                }
            }
            Effect::Respond { id, response } => {
                let slot = (id.0 >> 16 & 0xffff) as u32;
                let attempt = (id.0 & 0xffff) as u32;
                self.observe(|machines| SimEvent::Answer { node: NodeId(node), response: machines.show(&response) });
                self.transmit_response(node, slot, attempt, 0, response);
            }
            Effect::Observe(Observation::Status(status)) => self.handle_status(node, status),
            Effect::Observe(Observation::Committed { index, digest }) => {
                let report = NodeReport {
                    node: self.plan.config.nodes[node_index].clone(),
                    role: None,
                    leads: false,
                    term: None,
                    leader: None,
                    index: Some(index),
                    digest: Some(digest),
                };
                self.record(EventKind::Observation(report));
            }
            Effect::Observe(Observation::Fact { what, value }) => {
                let fact = Fact { node: self.plan.config.nodes[node_index].clone(), what, value };
                self.record(EventKind::Fact(fact));
            }
            Effect::Fence { node: victim } => {
                let incarnation = self.s.nodes[node_index].incarnation;
                self.s.fences += 1;
                let decision = self.decide(topic::FENCE, u64::from(node), self.s.fences);
                // Fencing is usually fast, but occasionally slow.
                let slowest = if decision.chance(0.125) { MAX_CONTROL_LATENCY } else { 4 * CONTROL_LATENCY };
                let delay = self.decide(topic::FENCE, u64::from(node) | 1 << 16, self.s.fences).below(slowest);
                let further = self.decide(topic::FENCE, u64::from(node) | 2 << 16, self.s.fences);
                let delay = delay + self.plan.fence_delay.map_or(0, |latency| latency.compile().draw(further));
                self.after(CONTROL_LATENCY + delay, Event::Fence { requester: node, incarnation, victim: victim.0 });
            }
        }
    }

    /// Whether a node's disk accepts a write. If not, the node halts, as the real one does after a failed write.
    fn may_write(&mut self, node: u16) -> bool {
        let state = &mut self.s.nodes[usize::from(node)];
        state.disk.calls.writes += u64::from(state.up());
        let state = &self.s.nodes[usize::from(node)];
        if state.up() && state.disk.rejects_writes() {
            self.halt(
                node,
                if state.disk.has_fault(DiskFault::Full) {
                    "stopped by a full disk"
                } else if state.disk.has_fault(DiskFault::ReadOnly) {
                    "stopped by a read-only disk"
                } else {
                    "stopped by a failed write"
                },
            );
        }
        self.s.nodes[usize::from(node)].up()
    }

    /// Stores and records a node's status.
    pub(crate) fn handle_status(&mut self, node: u16, status: Status) {
        let state = &mut self.s.nodes[usize::from(node)];
        if !state.up() {
            return;
        }
        let leadership = |status: &Status| (status.role, status.term, status.leader);
        let changed = state.report.as_ref().is_none_or(|last| leadership(last) != leadership(&status));
        state.report = Some(status);
        if changed {
            let report = self.node_report(node, &status);
            self.record(EventKind::Observation(report));
            let role = status.role;
            let now = self.s.now;
            let commands = self.s.scheduler.role(node.into(), role_name(role), role.leads(), status.term, now);
            self.execute_commands(commands);
            self.status_changed(node, &status);
        }
    }

    fn node_report(&self, node: u16, status: &Status) -> NodeReport {
        NodeReport {
            node: self.plan.config.nodes[usize::from(node)].clone(),
            role: Some(SmolStr::new_static(role_name(status.role))),
            leads: status.role.leads(),
            term: Some(status.term),
            leader: status.leader.and_then(|leader| self.plan.config.nodes.get(usize::from(leader.0)).cloned()),
            index: Some(status.commit_index),
            digest: Some(status.digest),
        }
    }
}
