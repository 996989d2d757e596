//! A type-erased state machine: messages and log records are bytes, and requests and replies are history values.
//!
//! The network, disk and HTTP code is therefore compiled once. Only this module is monomorphized per protocol, which
//! keeps builds fast.

use duress_core::history::Op;
use duress_target_api::wal::{LogCorruption, Recovered, Tail};
use duress_target_api::{
    ClockReading, CloneFn, Effect, Effects, Input, NodeId, Protocol, RequestId, RequestOrigin, Status,
};

use crate::disk::DiskTask;
use crate::outputs::EffectSinks;

/// A type-erased input.
pub(crate) enum ErasedInput<'a> {
    /// The node starts with the records that [`DynMachine::recover`] read.
    Started,
    /// A message arrived, or is offered again after it `waited` for an adversary.
    Message { from: NodeId, bytes: &'a [u8], waited: bool },
    /// The timer with this [slot](crate::timers::Timers) has expired.
    Timer { slot: usize },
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

    /// Handles one event. Returns `false` if the message could not be decoded or the operation is unsupported.
    fn step(&mut self, event: ErasedInput<'_>, now: ClockReading, out: &mut EffectSinks) -> bool;

    /// The machine's current status.
    fn status(&self, now: ClockReading) -> Status;
}

/// Implements [`DynMachine`] for any protocol.
pub(crate) struct HostedMachine<P: Protocol> {
    config: P::Config,
    machine: P,
    clone: CloneFn<P>,
    recovered: Vec<P::Record>,
    effects: Effects<P>,
    /// The name of the timer in each slot.
    timers: Vec<P::Timer>,
}

impl<P: Protocol> HostedMachine<P> {
    pub(crate) fn new(config: P::Config, me: NodeId, generation: u32, clone: CloneFn<P>) -> HostedMachine<P> {
        HostedMachine {
            machine: if generation == 0 { P::new(&config, me) } else { P::joining(&config, me, generation) },
            config,
            clone,
            recovered: Vec::new(),
            effects: Effects::default(),
            timers: Vec::new(),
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
        let input = match event {
            ErasedInput::Started => Input::Started { recovered: std::mem::take(&mut self.recovered) },
            ErasedInput::Message { from, bytes, waited } => {
                let Ok(message) = postcard::from_bytes(bytes) else { return false };
                if out.tampering.is_active()
                    && !out.tampering.should_deliver_with(self.clone, &self.machine, (from, &message), now, waited)
                {
                    out.delay(from, bytes, now);
                    return true;
                }
                Input::Message { from, message }
            }
            ErasedInput::Timer { slot } => Input::Timer(self.timers[slot]),
            ErasedInput::Request { id, origin, op } => {
                let Some(request) = P::request(origin, op) else { return false };
                Input::Request { id, request }
            }
            ErasedInput::Durable { through } => Input::Durable { through },
            ErasedInput::Fenced { node } => Input::Fenced { node },
        };
        self.machine.step(input, now, &mut self.effects);
        for effect in self.effects.drain() {
            match effect {
                Effect::Send { to, message } if out.tampering.is_active() => {
                    if let Some(message) = out.tampering.filter_outgoing(&self.machine, to, message) {
                        out.links.send(to, &message);
                    }
                }
                Effect::Send { to, message } => out.links.send(to, &message),
                Effect::SetTimer { timer, after } => {
                    let slot = out.timers.set(&|slot| self.timers[slot] == timer, now.monotonic + after);
                    match self.timers.get_mut(slot) {
                        Some(name) => *name = timer,
                        None => self.timers.push(timer),
                    }
                }
                Effect::CancelTimer { timer } => out.timers.cancel(&|slot| self.timers[slot] == timer),
                Effect::Append { record } => out.disk.push(DiskTask::Append(Box::new(record))),
                Effect::Rewrite { records } => out.disk.push(DiskTask::Rewrite(Box::new(records))),
                Effect::Sync => out.disk.push(DiskTask::Sync),
                Effect::Respond { id, response } => out.respond(id, &|op| P::reply(op, &response)),
                Effect::Observe(observation) => out.observe(observation),
                Effect::Fence { node } => out.fence(node),
            }
        }
        true
    }

    fn status(&self, now: ClockReading) -> Status {
        self.machine.status(now)
    }
}
