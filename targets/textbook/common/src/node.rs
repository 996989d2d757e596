//! Runs a [`System`] as a [`Machine`].

use std::collections::VecDeque;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use duress_core::history::Op;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::client::Disposition;
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, ModelHints, NodeId, Observation, Protocol, Reply,
    RequestId, RequestOrigin, Role, Status,
};

use crate::bytes::{Bytes, bytes_of};
use crate::context::{Caller, Context, Envelope, Kind, Output};
use crate::description::{PING, compacts_atomically};
use crate::{Cx, Inspectable, Measurement, Request, Settings, System};

/// The maximum number of messages that a node sends to itself in one step. Further ones are lost.
const MAX_LOCAL_MESSAGES: usize = 100_000;

/// The timers of a [`Node`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Calls [`System::tick`].
    Tick,
    /// Retransmits calls and checks timeouts.
    Retransmit,
    /// Calls [`System::alarm`].
    Alarm(u32),
}

/// The state machine of a system.
pub struct Node<S: System> {
    system: S,
    cx: Cx<S>,
    journal: Journal<Self>,
    /// The continuations that wait for the log to be durable up to a position.
    unsynced: VecDeque<(u64, S::Continuation)>,
    state: Bookkeeping,
}

#[derive(Clone, Copy, Default, Hash)]
struct Bookkeeping {
    /// The deadline of [`Timer::Retransmit`], if it is set.
    next_sweep: Option<Duration>,
    /// The number of records in the log.
    records: usize,
    /// The number of records that the latest compaction left.
    live_records: usize,
    compact_after: usize,
    compacts_atomically: bool,
    /// The position of the truncation that began a compaction, until the snapshot is written.
    truncated_at: Option<u64>,
    /// The role and the term of the latest status in the history.
    reported: Option<(Role, u64)>,
    is_model: bool,
}

impl<S: System> Node<S> {
    fn tick(&mut self, effects: &mut Effects<Self>) {
        if let Some(delay) = self.system.tick(&mut self.cx) {
            effects.set_timer(Timer::Tick, delay);
        }
    }

    fn receive(&mut self, node: NodeId, Envelope { message, kind }: Envelope<S::Message>) {
        match kind {
            Kind::OneWay => self.system.receive(Caller { node, call: None }, message, &mut self.cx),
            Kind::Call(id) => self.system.receive(Caller { node, call: Some(id) }, message, &mut self.cx),
            Kind::Reply(id) => self.cx.end_call(id, Some(message)),
        }
    }

    fn serve(&mut self, id: RequestId, request: &Request) {
        self.cx.open(id);
        if !self.system.is_ready() {
            self.cx.retry(id, "unavailable");
        } else if request.op.name() == PING {
            self.system.probe(id, &mut self.cx);
        } else if self.system.request(id, request, &mut self.cx).is_none() {
            self.cx.respond(id, Reply::refused(Disposition::Fail, "not-supported"));
        }
    }

    /// Turns the handlers' outputs into effects, or into further calls of handlers.
    fn flush(&mut self, effects: &mut Effects<Self>) {
        let mut local_messages = 0;
        loop {
            if self.cx.outputs.is_empty() {
                self.system.advance(&mut self.cx);
            }
            let Some(output) = self.cx.outputs.pop_front() else { return };
            match output {
                Output::Send(to, message) if to == self.cx.me => {
                    local_messages += 1;
                    if local_messages > MAX_LOCAL_MESSAGES {
                        continue;
                    }
                    self.receive(to, message);
                }
                Output::Send(to, message) => self.journal.when_durable(Effect::Send { to, message }, effects),
                Output::Respond(id, response) => self.journal.when_durable(Effect::Respond { id, response }, effects),
                Output::Append(record) => {
                    self.state.records += 1;
                    self.journal.append(record, effects);
                }
                Output::AfterSync(then) if self.journal.durable_position() == self.journal.written() => {
                    self.system.alarm(then, &mut self.cx);
                }
                Output::AfterSync(then) => {
                    self.journal.sync(effects);
                    self.unsynced.push_back((self.journal.written(), then));
                }
                // A commit can rest on this node's own vote, which a crash may still erase.
                Output::Observe(commit @ Observation::Committed { .. }) => {
                    self.journal.when_durable(Effect::Observe(commit), effects);
                }
                Output::Observe(observation) => effects.observe(observation),
                Output::Alarm(id, delay) => effects.set_timer(Timer::Alarm(id), delay),
                Output::Replied(then, peer, reply) => self.system.replied(then, peer, reply, &mut self.cx),
                Output::Gathered(then, replies) => self.system.gathered(then, replies, &mut self.cx),
                Output::Expired(id) => {
                    self.system.expired(id, &mut self.cx);
                    self.cx.time_out(id);
                }
            }
        }
    }

    /// Replaces a long log with the system's state. Waiting until the log has doubled keeps the cost per record
    /// constant.
    fn compact(&mut self, effects: &mut Effects<Self>) {
        let Bookkeeping { records, live_records, compact_after, truncated_at, .. } = self.state;
        if let Some(position) = truncated_at {
            return self.refill(position, effects);
        }
        if records < compact_after.max(2 * live_records) {
            return;
        }
        if let Some(snapshot) = self.system.snapshot(&self.cx) {
            effects.observe(Measurement::new("log-records", records as f64).into_observation());
            self.state.records = snapshot.len();
            if self.state.compacts_atomically {
                self.journal.rewrite(snapshot, effects);
            } else {
                self.journal.rewrite(Vec::new(), effects);
                self.journal.sync(effects);
                self.state.truncated_at = Some(self.journal.written());
            }
        }
        self.state.live_records = self.state.records;
    }

    /// Writes the system's state to a truncated log, once the truncation is durable.
    fn refill(&mut self, truncated_at: u64, effects: &mut Effects<Self>) {
        if self.journal.durable_position() < truncated_at {
            return;
        }
        let Some(snapshot) = self.system.snapshot(&self.cx) else { return };
        (self.state.records, self.state.truncated_at) = (snapshot.len(), None);
        if self.journal.written() == truncated_at {
            snapshot.into_iter().for_each(|record| self.journal.append(record, effects));
        } else {
            // The snapshot already includes the records since the truncation.
            self.journal.rewrite(snapshot, effects);
        }
    }

    fn schedule_sweep(&mut self, effects: &mut Effects<Self>) {
        match (self.cx.next_sweep(), self.state.next_sweep) {
            (Some(delay), None) => {
                self.state.next_sweep = Some(self.cx.now.monotonic + delay);
                effects.set_timer(Timer::Retransmit, delay);
            }
            // An idle timer would multiply the states of a model.
            (None, Some(_)) if self.state.is_model => {
                self.state.next_sweep = None;
                effects.push(Effect::CancelTimer { timer: Timer::Retransmit });
            }
            _ => {}
        }
    }
}

impl<S: System> Machine for Node<S> {
    type Config = Settings<S>;
    type Message = Envelope<S::Message>;
    type Record = S::Record;
    type Timer = Timer;
    type Request = Request;
    type Response = Reply;

    fn new(settings: &Settings<S>, me: NodeId) -> Self {
        Self::joining(settings, me, 0)
    }

    fn joining(settings: &Settings<S>, me: NodeId, generation: u32) -> Self {
        let Settings { options, seed, config, is_model } = settings;
        Node {
            system: S::new(config.clone(), me),
            cx: Context::new(me, generation, *seed, options, S::REQUEST_TIMEOUT_PERCENT),
            journal: Journal::default(),
            unsynced: VecDeque::new(),
            state: Bookkeeping {
                compact_after: settings.compact_after(),
                compacts_atomically: compacts_atomically(options),
                is_model: *is_model,
                ..Default::default()
            },
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        self.cx.now = now;
        match input {
            Input::Started { recovered } => {
                self.cx.start();
                self.state.records = recovered.len();
                recovered.into_iter().for_each(|record| self.system.recover(record, &self.cx));
                self.system.start(&mut self.cx);
                self.tick(effects);
            }
            Input::Message { from, message } => self.receive(from, message),
            Input::Timer(Timer::Tick) => self.tick(effects),
            Input::Timer(Timer::Retransmit) => {
                let deadline = self.state.next_sweep.take().filter(|_| self.state.is_model);
                self.cx.sweep(deadline.map(|deadline| now.monotonic.saturating_sub(deadline)));
            }
            Input::Timer(Timer::Alarm(id)) => {
                if let Some(then) = self.cx.alarms.remove(id) {
                    self.system.alarm(then, &mut self.cx);
                }
            }
            Input::Request { id, request } => self.serve(id, &request),
            Input::Durable { through } => {
                self.journal.durable(through, effects);
                let durable = self.unsynced.partition_point(|(position, _)| *position <= through);
                self.unsynced.drain(..durable).for_each(|(_, then)| self.system.alarm(then, &mut self.cx));
            }
            Input::Fenced { .. } => {}
        }
        self.flush(effects);
        self.compact(effects);
        self.schedule_sweep(effects);
        let status = self.system.status();
        if self.state.reported.replace((status.role, status.term)) != Some((status.role, status.term)) {
            effects.observe(Observation::Status(status));
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        self.system.status()
    }

    fn could_say(&self, envelope: &Self::Message) -> bool {
        self.system.could_forge(&envelope.message)
    }

    fn decides(envelope: &Self::Message) -> bool {
        S::is_decisive(&envelope.message)
    }
}

impl<S: System> Protocol for Node<S> {
    fn target() -> &'static dyn Target {
        S::TARGET
    }

    fn config(options: &Opts, seed: u64) -> Settings<S> {
        Settings::new(options.clone(), Seed(seed))
    }

    fn request(origin: RequestOrigin, op: &Op) -> Option<Request> {
        Some(Request { op: op.clone(), origin })
    }

    fn reply(_op: &Op, response: &Reply) -> Reply {
        response.clone()
    }

    fn explored() -> ModelHints<Self> {
        ModelHints {
            tamed: |settings| Settings { is_model: true, ..settings.clone() },
            round: |settings, term| S::round_of(&settings.config, term),
            wound_up: S::STARTS_ON_TIMEOUT,
            ..ModelHints::default()
        }
    }
}

impl<S: Inspectable> Node<S> {
    fn hash_state(&self, bytes: &mut Bytes) {
        (&self.system, &self.journal, &self.unsynced, self.state).hash(bytes);
        self.cx.hash_state(bytes);
    }
}

impl<S: Inspectable> Hash for Node<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        bytes_of(&|bytes| self.hash_state(bytes)).hash(state);
    }
}

impl<S: Inspectable> PartialEq for Node<S> {
    fn eq(&self, other: &Self) -> bool {
        bytes_of(&|bytes| self.hash_state(bytes)) == bytes_of(&|bytes| other.hash_state(bytes))
    }
}

impl<S: Inspectable> Eq for Node<S> {}

impl<S: Inspectable> Clone for Node<S> {
    fn clone(&self) -> Self {
        let Node { system, cx, journal, unsynced, state } = self;
        Node {
            system: system.clone(),
            cx: cx.clone_state(),
            journal: journal.clone(),
            unsynced: unsynced.clone(),
            state: *state,
        }
    }
}

impl<S: Inspectable> fmt::Debug for Node<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.system.fmt(f)
    }
}
