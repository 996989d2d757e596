//! A type-erased state machine: messages and log records are bytes, and requests and replies are history values.
//!
//! The network, disk and HTTP code is therefore compiled once. Only this module is monomorphized per protocol, which
//! keeps builds fast.

use std::collections::VecDeque;
use std::time::Duration;

use duress_core::history::Op;
use duress_target_api::wal::{LogCorruption, Recovered, Tail};
use duress_target_api::{
    ClockReading, CloneFn, Effect, Effects, Input, NodeId, Protocol, RequestId, RequestOrigin, Status, Tampering,
};

use crate::disk::DiskTask;
use crate::outputs::EffectSinks;
use crate::timers::Timers;

/// A type-erased input.
pub(crate) enum ErasedInput<'a> {
    /// The node starts with the records that [`DynMachine::recover`] read.
    Started,
    /// A message arrived.
    Message { from: NodeId, bytes: &'a [u8] },
    /// The earliest timer may have expired.
    Time,
    /// A client request arrived.
    Request { id: RequestId, origin: RequestOrigin, op: &'a Op },
    /// The first `through` writes of this incarnation are durable.
    Durable { through: u64 },
    /// Another node has been fenced.
    Fenced { node: NodeId },
}

/// The object-safe interface of a node's state machine.
pub(crate) trait DynMachine: Send {
    /// Decodes the log. Returns the number of records, their total length in bytes, and the state of the tail.
    fn recover(&mut self, bytes: &[u8]) -> Result<(usize, usize, Tail), LogCorruption>;

    /// Handles one event. Returns `false` if no timer had expired, the message could not be decoded, or the operation
    /// is unsupported.
    fn step(&mut self, event: ErasedInput<'_>, now: ClockReading, out: &mut EffectSinks) -> bool;

    /// The next timer's deadline on the monotonic clock.
    fn next_timer(&self) -> Option<Duration>;

    /// The machine's current status.
    fn status(&self, now: ClockReading) -> Status;

    /// The message tampering state.
    fn tampering(&mut self) -> &mut Tampering;
}

/// Implements [`DynMachine`] for any protocol.
pub(crate) struct HostedMachine<P: Protocol> {
    config: P::Config,
    machine: P,
    clone: CloneFn<P>,
    recovered: Vec<P::Record>,
    effects: Effects<P>,
    timers: Timers<P::Timer>,
    tampering: Tampering,
    /// Delayed messages, each with the time of its next delivery attempt.
    delayed: VecDeque<(Duration, NodeId, P::Message)>,
}

impl<P: Protocol> HostedMachine<P> {
    pub(crate) fn new(config: P::Config, me: NodeId, generation: u32, clone: CloneFn<P>) -> HostedMachine<P> {
        HostedMachine {
            machine: if generation == 0 { P::new(&config, me) } else { P::joining(&config, me, generation) },
            config,
            clone,
            recovered: Vec::new(),
            effects: Effects::default(),
            timers: Timers::default(),
            tampering: Tampering::default(),
            delayed: VecDeque::new(),
        }
    }

    /// Converts an event to the machine's typed input.
    fn input(&mut self, event: ErasedInput<'_>, now: ClockReading) -> Option<Input<P>> {
        Some(match event {
            ErasedInput::Started => Input::Started { recovered: std::mem::take(&mut self.recovered) },
            ErasedInput::Message { from, bytes } => Input::Message { from, message: postcard::from_bytes(bytes).ok()? },
            ErasedInput::Time => match self.timers.pop(now.monotonic) {
                Some(timer) => Input::Timer(timer),
                None => {
                    self.delayed.front().filter(|(when, ..)| *when <= now.monotonic)?;
                    let (_, from, message) = self.delayed.pop_front()?;
                    Input::Message { from, message }
                }
            },
            ErasedInput::Request { id, origin, op } => Input::Request { id, request: P::request(origin, op)? },
            ErasedInput::Durable { through } => Input::Durable { through },
            ErasedInput::Fenced { node } => Input::Fenced { node },
        })
    }

    fn perform(&mut self, effect: Effect<P>, now: ClockReading, out: &mut EffectSinks) {
        match effect {
            Effect::Send { to, message } if self.tampering.is_active() => {
                if let Some(message) = self.tampering.filter_outgoing(&self.machine, to, message) {
                    out.links.send(to, &message);
                }
            }
            Effect::Send { to, message } => out.links.send(to, &message),
            Effect::SetTimer { timer, after } => self.timers.set(timer, now.monotonic + after),
            Effect::CancelTimer { timer } => self.timers.cancel(timer),
            Effect::Append { record } => out.disk.push(DiskTask::Append(Box::new(record))),
            Effect::Rewrite { records } => {
                out.disk.push(DiskTask::Rewrite(records.into_iter().map(|record| Box::new(record) as _).collect()));
            }
            Effect::Sync => out.disk.push(DiskTask::Sync),
            Effect::Respond { id, response } => out.respond(id, &|op| P::reply(op, &response)),
            Effect::Observe(observation) => out.observe(observation),
            Effect::Fence { node } => out.fence(node),
        }
    }
}

impl<P: Protocol> DynMachine for HostedMachine<P> {
    fn recover(&mut self, bytes: &[u8]) -> Result<(usize, usize, Tail), LogCorruption> {
        let Recovered { records, length, tail } = P::read_log(&self.config, bytes)?;
        self.recovered = records;
        Ok((self.recovered.len(), length, tail))
    }

    fn step(&mut self, event: ErasedInput<'_>, now: ClockReading, out: &mut EffectSinks) -> bool {
        let waited = matches!(event, ErasedInput::Time);
        let Some(input) = self.input(event, now) else { return false };
        if let Input::Message { from, message } = &input
            && self.tampering.is_active()
            && !self.tampering.should_deliver_with(self.clone, &self.machine, (*from, message), now, waited)
        {
            self.delayed.push_back((now.monotonic + self.tampering.stalls(), *from, message.clone()));
            return true;
        }
        self.machine.step(input, now, &mut self.effects);
        // Take the buffer so that `perform` can borrow `self`, and put it back to reuse the allocation.
        let mut effects = std::mem::take(&mut self.effects);
        for effect in effects.drain() {
            self.perform(effect, now, out);
        }
        self.effects = effects;
        true
    }

    fn next_timer(&self) -> Option<Duration> {
        self.timers.next().into_iter().chain(self.delayed.front().map(|(when, ..)| *when)).min()
    }

    fn status(&self, now: ClockReading) -> Status {
        self.machine.status(now)
    }

    fn tampering(&mut self) -> &mut Tampering {
        &mut self.tampering
    }
}
