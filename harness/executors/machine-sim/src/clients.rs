//! Simulated clients: slots that perform operations from client hosts.
//!
//! They mirror the real harness and its client hosts. The same [`Call`] picks nodes and classifies outcomes, and the
//! same [`ClientMachine`] runs the client-side logic. A paused host receives its queued inputs when it resumes. See
//! [`crate::calls`] for the transport.

use std::time::Duration;

use duress_core::history::{EventKind, Op, Outcome, Value};
use duress_lifecycle::{Done, MIN_SLOT_WAIT, Session, lock_holder};
use duress_target_api::NodeId;
use duress_target_api::client::{self, Action, Answer, Call, Disposition};
use duress_workload_api::client::{ClientAction, ClientMachine};
use duress_workload_api::{Next, Slot};
use smol_str::SmolStr;

use crate::erased::ValueHandle;
use crate::event::{ClientInput, Event};
use crate::host::IdleConnections;
use crate::plan::nanos;
use crate::slot::{ClientSlot, PendingOperation, SlotPurpose};
use crate::state::{ActiveRun, kind};

/// A request's ID has 16 bits for its slot.
const MAX_SLOTS: usize = 1 << 16;

/// A response reduced to its disposition, which is all that a call needs.
struct ResponseDisposition(Disposition);

impl Answer for ResponseDisposition {
    fn disposition(&self) -> Disposition {
        self.0
    }
}

impl ActiveRun<'_> {
    /// Provides a slot with a new process. Once the slots run out, it is one whose operation has ended.
    pub(crate) fn extra_slot(&mut self, purpose: SlotPurpose, client: usize, node: usize) -> u32 {
        let session = self.sessions.open(client, node);
        let is_free = |slot: &ClientSlot| slot.purpose == purpose && slot.pending.is_none();
        if self.s.slots.len() >= MAX_SLOTS
            && let Some(free) = self.s.slots.iter().rposition(is_free)
        {
            self.s.slots[free].session = session;
            return free as u32;
        }
        self.new_slot(purpose, session)
    }

    pub(crate) fn new_slot(&mut self, purpose: SlotPurpose, session: Session) -> u32 {
        self.s.slots.push(ClientSlot {
            purpose,
            session,
            operations: 0,
            attempt: 0,
            pending: None,
            deadline: 0,
            timeout_at: 0,
            alarm_at: None,
            last_error: SmolStr::default(),
        });
        (self.s.slots.len() - 1) as u32
    }

    fn main_time(&self) -> Duration {
        Duration::from_nanos(self.s.now - self.s.main_began)
    }

    /// Gets the next operation for an idle slot from the generator.
    pub(crate) fn poll_generator(&mut self, slot: u32) {
        if !self.in_main() {
            return self.slot_done();
        }
        let now = self.main_time();
        let caller = Slot { index: slot as usize, process: self.s.slots[slot as usize].session.process };
        match self.generator.next(caller, now) {
            Next::Done => self.slot_done(),
            Next::Wait(until) => {
                let until = self.s.main_began + u64::try_from(until.as_nanos()).unwrap_or(u64::MAX >> 2);
                self.at(until.max(self.s.now + nanos(MIN_SLOT_WAIT)), Event::Slot { slot });
            }
            Next::Op(op) => {
                if let Some((client, node)) = self.generator.route(caller) {
                    let session = &mut self.s.slots[slot as usize].session;
                    session.client = client;
                    session.assign(node);
                }
                self.s.busy_slots += 1;
                self.perform_op(slot, op);
            }
        }
    }

    /// Records an invocation and hands it to the client host.
    pub(crate) fn perform_op(&mut self, slot: u32, op: Op) {
        let now = self.s.now;
        let mut session = self.s.slots[slot as usize].session;
        session.redirect(|node| self.member_from(node));
        let state = &mut self.s.slots[slot as usize];
        state.session = session;
        state.session.begin();
        state.operations += 1;
        state.attempt = state.attempt.wrapping_add(1);
        let client = state.session.client;
        let operation = state.operations;
        let attempt = state.attempt;
        state.pending = Some(PendingOperation {
            op: op.clone(),
            invoked: now,
            begun: 0,
            call: None,
            request: None,
            peer: None,
            waiting: false,
        });
        if !matches!(state.purpose, SlotPurpose::Membership { .. }) {
            let invocation = session.invocation(op, &self.plan.config.clients, &self.plan.config.nodes);
            self.record(EventKind::Invoke(invocation));
        }
        if self.s.hosts[client].stopped {
            self.schedule_operation_timeout(slot, now, operation);
        }
        self.deliver_to_client(slot, attempt, ClientInput::Begin);
    }

    fn schedule_operation_timeout(&mut self, slot: u32, invoked: u64, operation: u64) {
        let timeout = u64::try_from(self.plan.config.operation_timeout.as_nanos()).unwrap_or(u64::MAX >> 2);
        self.at((invoked + timeout).max(self.s.now), Event::OperationTimeout { slot, operation });
    }

    /// Times out an operation that its client host has not completed.
    pub(crate) fn operation_timed_out(&mut self, slot: u32, operation: u64) {
        let state = &mut self.s.slots[slot as usize];
        if state.operations == operation && state.pending.is_some() {
            self.finish(slot, Done::client_timeout());
        }
    }

    /// Pauses a client host.
    pub(crate) fn stop_client(&mut self, client: usize) {
        self.s.hosts[client].stopped = true;
        for slot in 0..self.s.slots.len() {
            let state = &self.s.slots[slot];
            if let (true, Some(pending)) = (state.session.client == client, &state.pending) {
                let invoked = pending.invoked;
                let operation = state.operations;
                self.schedule_operation_timeout(slot as u32, invoked, operation);
            }
        }
    }

    /// Kills a client host. It forgets its leases, and the outcome of its pending operations is unknown.
    pub(crate) fn kill_client(&mut self, client: usize) {
        self.s.hosts[client].stopped = true;
        self.s.hosts[client].machine.reset();
        for slot in 0..self.s.slots.len() {
            if self.s.slots[slot].session.client == client {
                self.finish(slot as u32, Done::client_killed());
            }
        }
    }

    /// Resumes a client host and delivers its queued inputs.
    pub(crate) fn resume_client(&mut self, client: usize) {
        self.s.hosts[client].stopped = false;
        while let Some((slot, attempt, input)) = self.s.hosts[client].inbox.pop_front() {
            self.client_input(slot, attempt, input);
        }
    }

    pub(crate) fn deliver_to_client(&mut self, slot: u32, attempt: u32, input: ClientInput) {
        let client = self.s.slots[slot as usize].session.client;
        let host = &mut self.s.hosts[client];
        if host.stopped {
            host.inbox.push_back((slot, attempt, input));
        } else {
            self.client_input(slot, attempt, input);
        }
    }

    fn client_input(&mut self, slot: u32, attempt: u32, input: ClientInput) {
        let now = self.s.now;
        let state = &mut self.s.slots[slot as usize];
        if matches!(input, ClientInput::Timeout) {
            state.alarm_at = None;
        } else if state.attempt != attempt {
            return self.discard(input);
        }
        let Some(pending) = &mut state.pending else { return self.discard(input) };
        let mut answer = None;
        let event = match input {
            ClientInput::Begin => return self.begin(slot),
            ClientInput::WorkDone => return self.finish_work(slot),
            ClientInput::Timeout if !pending.waiting => return,
            ClientInput::Timeout if now < state.timeout_at => return self.arm(slot),
            // The attempt timed out before it was connected.
            ClientInput::Timeout if pending.peer.is_none() => client::Event::NotSent,
            ClientInput::Timeout | ClientInput::Lost => client::Event::Lost,
            ClientInput::NotSent => client::Event::NotSent,
            ClientInput::Paused => client::Event::Paused,
            ClientInput::Answer(held) => {
                if let Some((node, incarnation)) = pending.peer {
                    let nodes = self.plan.config.nodes.len();
                    let idle = &mut self.s.idle[state.session.client * nodes + node];
                    *idle = IdleConnections {
                        count: if idle.incarnation == incarnation { idle.count + 1 } else { 1 },
                        incarnation,
                    };
                }
                let disposition = self.machines.disposition(&held, &mut self.s.digest);
                answer = Some(held);
                client::Event::Answered(ResponseDisposition(disposition))
            }
        };
        pending.waiting = false;
        pending.peer = None;
        let clock = Duration::from_nanos(self.s.hosts[state.session.client].clock.monotonic(now));
        let Some(call) = &mut pending.call else { return };
        let action = call.on(event, clock);
        self.trace(kind::CLIENT, u64::from(slot));
        self.act(slot, action, answer);
    }

    /// Discards a stale input.
    fn discard(&mut self, input: ClientInput) {
        if let ClientInput::Answer(held) = input {
            self.machines.free(held);
        }
    }

    /// The client host begins an operation.
    fn begin(&mut self, slot: u32) {
        let now = self.s.now;
        let state = &mut self.s.slots[slot as usize];
        let Session { process, sequence, contact, .. } = state.session;
        let host = &mut self.s.hosts[state.session.client];
        let clock = host.clock.monotonic(now);
        let Some(pending) = &mut state.pending else { return };
        pending.begun = clock;
        match host.machine.begin(&pending.op, Duration::from_nanos(clock)) {
            ClientAction::Ask => {}
            ClientAction::Refuse(error) => return self.refuse(slot, error),
            ClientAction::Work(work) => {
                let when = host.clock.true_time_of(clock + nanos(work), now);
                let attempt = state.attempt;
                return self.at(when, Event::Client { slot, attempt, input: ClientInput::WorkDone });
            }
        }
        pending.request = self.machines.request(process, sequence, &pending.op);
        if pending.request.is_none() {
            return self.refuse(slot, "not-supported");
        }
        let nodes = self.plan.config.serving_nodes as u16;
        let (call, action) =
            Call::start(self.machines.policy(), nodes, NodeId(contact as u16), Duration::from_nanos(clock));
        pending.call = Some(call);
        self.act(slot, action, None);
    }

    /// Writes to the protected resource once the client's work is done.
    fn finish_work(&mut self, slot: u32) {
        let state = &self.s.slots[slot as usize];
        let Some(pending) = &state.pending else { return };
        let Some(write) = self.s.hosts[state.session.client].machine.worked(&pending.op) else { return };
        match self.s.resource.write(write) {
            Ok(()) => {
                self.finish(
                    slot,
                    Done { outcome: Outcome::Ok, result: Value::Nil, error: None, node: None, term: None },
                );
            }
            Err(error) => self.refuse(slot, error),
        }
    }

    fn refuse(&mut self, slot: u32, error: &'static str) {
        let error = Some(SmolStr::new_static(error));
        self.finish(slot, Done { outcome: Outcome::Fail, result: Value::Nil, error, node: None, term: None });
    }

    /// Executes a call's action. `answer` is the response that the call has just received.
    fn act(&mut self, slot: u32, action: Action<ResponseDisposition>, mut answer: Option<ValueHandle>) {
        let now = self.s.now;
        let state = &mut self.s.slots[slot as usize];
        state.attempt = state.attempt.wrapping_add(1);
        let attempt = state.attempt;
        let clock = &self.s.hosts[state.session.client].clock;
        match action {
            Action::Send { to, within: timeout } => {
                let timeout = nanos(timeout);
                state.deadline = clock.monotonic(now) + timeout;
                state.timeout_at = clock.true_time_of(state.deadline, now);
                self.arm(slot);
                self.send_request(slot, usize::from(to.0), timeout);
            }
            Action::Pause(pause) => {
                let when = clock.true_time_of(clock.monotonic(now) + nanos(pause), now);
                self.at(when, Event::Client { slot, attempt, input: ClientInput::Paused });
            }
            Action::Done(outcome) => {
                let outcome = match outcome {
                    client::Outcome::Ok { node, .. } => {
                        let answer = answer.take().expect("a successful call has a response");
                        client::Outcome::Ok { answer, node }
                    }
                    client::Outcome::Failed { answer: last } => {
                        client::Outcome::Failed { answer: last.and_then(|_| answer.take()) }
                    }
                    client::Outcome::Unknown { answer: last } => {
                        client::Outcome::Unknown { answer: last.and_then(|_| answer.take()) }
                    }
                };
                if let Some(pending) = &state.pending {
                    let done = self.machines.completion(&pending.op, outcome);
                    self.finish(slot, done);
                }
            }
        }
        // Free a response that only caused a retry.
        if let Some(answer) = answer {
            self.machines.free(answer);
        }
    }

    /// Reschedules a client host's timeouts after its clocks changed.
    pub(crate) fn reschedule_client_timeouts(&mut self, client: usize) {
        let now = self.s.now;
        for slot in 0..self.s.slots.len() {
            let state = &mut self.s.slots[slot];
            if state.session.client == client && state.pending.as_ref().is_some_and(|pending| pending.waiting) {
                state.timeout_at = self.s.hosts[client].clock.true_time_of(state.deadline, now);
                self.arm(slot as u32);
            }
        }
    }

    /// Ensures that a timeout event fires by the attempt's deadline. A pending earlier event is reused, because most
    /// attempts finish long before their deadline.
    fn arm(&mut self, slot: u32) {
        let state = &mut self.s.slots[slot as usize];
        if state.alarm_at.is_none_or(|alarm| alarm > state.timeout_at) {
            state.alarm_at = Some(state.timeout_at);
            let at = state.timeout_at;
            let attempt = state.attempt;
            self.at(at, Event::Client { slot, attempt, input: ClientInput::Timeout });
        }
    }

    /// Completes an operation.
    fn finish(&mut self, slot: u32, done: Done) {
        let now = self.main_time();
        let state = &mut self.s.slots[slot as usize];
        state.attempt = state.attempt.wrapping_add(1);
        let Some(pending) = state.pending.take() else { return };
        if let Some(request) = pending.request {
            self.machines.free(request);
        }
        if let SlotPurpose::Membership { node } = state.purpose {
            return self.change_answered(node, done);
        }
        let begun = Duration::from_nanos(pending.begun);
        let leases = &mut self.s.hosts[state.session.client].machine;
        leases.learn_as(state.session.process, &pending.op, done.outcome, &done.result, begun);
        let completion = state.session.complete(pending.op, done, self.machines.sticky(), &self.plan.config.nodes);
        let purpose = state.purpose;
        let outcome = completion.outcome;
        if purpose != SlotPurpose::Workload {
            state.last_error = completion.error.clone().unwrap_or_default();
        }
        self.sessions.renew_if_indeterminate(&mut state.session, outcome);
        self.s.stats.operations += 1;
        self.trace(kind::CLIENT, u64::from(slot) | 1 << 20);
        self.s.digest.word(outcome as u64);
        self.s.digest.contents(&completion.result);
        match purpose {
            SlotPurpose::Workload => {
                let caller = Slot { index: slot as usize, process: completion.process };
                self.generator.completed(caller, &completion, now);
                self.s.working.record(caller.index, &self.s.slots[caller.index].session, &completion);
                self.s.busy_slots -= 1;
                let commands = self.s.scheduler.operation(self.s.now);
                self.execute_commands(commands);
            }
            SlotPurpose::Final => self.s.working.record_final(&completion),
            SlotPurpose::SelfTest => self.self_test_answered(&completion),
            SlotPurpose::Probe { .. } | SlotPurpose::Membership { .. } => {}
        }
        self.record(EventKind::Complete(completion));
        match purpose {
            SlotPurpose::Workload => self.slot_free(slot),
            SlotPurpose::Probe { .. } => self.probe_ended(slot, outcome),
            SlotPurpose::Final => self.final_ended(outcome),
            SlotPurpose::SelfTest | SlotPurpose::Membership { .. } => {}
        }
    }

    /// The client host that is in the middle of using a locked resource at this moment.
    pub(crate) fn holder(&self) -> Option<usize> {
        lock_holder(self.s.slots.iter().filter_map(|slot| {
            let PendingOperation { op, invoked, .. } = slot.pending.as_ref()?;
            Some((slot.session.client, op, Duration::from_nanos(self.s.now - invoked)))
        }))
    }
}
