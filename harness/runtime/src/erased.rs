//! A machine as the driver sees it: what it says to others and writes down is bytes, and what clients ask and
//! are told are the words of histories.
//!
//! So sockets, disks, HTTP and the runtime are compiled once, however many machines there are, and a further one
//! costs a build little. Only what stands here is there for each.

use std::collections::VecDeque;
use std::time::Duration;

use duress_core::history::Op;
use duress_target_api::wal::{Damage, Recovered, Tail};
use duress_target_api::{
    Asker, CloneFn, Effect, Effects, Input, NodeId, Protocol, Reading, RequestId, Status, Tampering,
};

use crate::disk::Task;
use crate::outputs::Outputs;
use crate::timers::Timers;

/// What can happen to a member.
pub(crate) enum Event<'a> {
    /// It starts, with what [`Member::recover`] found.
    Started,
    /// A message arrived.
    Message { from: NodeId, bytes: &'a [u8] },
    /// Time has passed: the earliest timer may have run out.
    Time,
    /// A client asks.
    Request { id: RequestId, who: Asker, op: &'a Op },
    /// So many writes of this life are durable.
    Durable { through: u64 },
    /// Another node has been shut off.
    Fenced { node: NodeId },
}

/// A node's machine, whatever it is.
pub(crate) trait Member: Send {
    /// Reads the log's bytes: how many records there are, how long they are together, and what follows them.
    fn recover(&mut self, bytes: &[u8]) -> Result<(usize, usize, Tail), Damage>;

    /// Handles one event. `false` if there was nothing to do: no timer has run out; the message, or what is
    /// asked, means nothing to this machine.
    fn step(&mut self, event: Event<'_>, now: Reading, out: &mut Outputs) -> bool;

    /// When the next timer runs out, by the monotonic clock.
    fn next_timer(&self) -> Option<Duration>;

    /// What it says of itself.
    fn status(&self, now: Reading) -> Status;

    /// What is done to its messages.
    fn tampering(&mut self) -> &mut Tampering;
}

/// The member that a protocol's machine is.
pub(crate) struct Machinery<P: Protocol> {
    config: P::Config,
    machine: P,
    clone: CloneFn<P>,
    recovered: Vec<P::Record>,
    effects: Effects<P>,
    timers: Timers<P::Timer>,
    tampering: Tampering,
    /// Messages that are not shown yet, and when they are to be tried again.
    held: VecDeque<(Duration, NodeId, P::Message)>,
}

impl<P: Protocol> Machinery<P> {
    pub(crate) fn new(config: P::Config, me: NodeId, clone: CloneFn<P>) -> Machinery<P> {
        Machinery {
            machine: P::new(&config, me),
            config,
            clone,
            recovered: Vec::new(),
            effects: Effects::default(),
            timers: Timers::default(),
            tampering: Tampering::default(),
            held: VecDeque::new(),
        }
    }

    /// What an event is to the machine.
    fn input(&mut self, event: Event<'_>, now: Reading) -> Option<Input<P>> {
        Some(match event {
            Event::Started => Input::Started { recovered: std::mem::take(&mut self.recovered) },
            Event::Message { from, bytes } => Input::Message { from, message: postcard::from_bytes(bytes).ok()? },
            Event::Time => match self.timers.pop(now.monotonic) {
                Some(timer) => Input::Timer(timer),
                None => {
                    self.held.front().filter(|(when, ..)| *when <= now.monotonic)?;
                    let (_, from, message) = self.held.pop_front()?;
                    Input::Message { from, message }
                }
            },
            Event::Request { id, who, op } => Input::Request { id, request: P::request(who, op)? },
            Event::Durable { through } => Input::Durable { through },
            Event::Fenced { node } => Input::Fenced { node },
        })
    }

    fn perform(&mut self, effect: Effect<P>, now: Reading, out: &mut Outputs) {
        match effect {
            Effect::Send { to, message } if self.tampering.is_on() => {
                if let Some(message) = self.tampering.say(&self.machine, to, message) {
                    out.links.send(to, &message);
                }
            }
            Effect::Send { to, message } => out.links.send(to, &message),
            Effect::SetTimer { timer, after } => self.timers.set(timer, now.monotonic + after),
            Effect::CancelTimer { timer } => self.timers.cancel(timer),
            Effect::Append { record } => out.disk.push(Task::Append(Box::new(record))),
            Effect::Rewrite { records } => {
                out.disk.push(Task::Rewrite(records.into_iter().map(|record| Box::new(record) as _).collect()));
            }
            Effect::Sync => out.disk.push(Task::Sync),
            Effect::Respond { id, response } => out.respond(id, &|op| P::reply(op, &response)),
            Effect::Observe(observation) => out.observe(observation),
            Effect::Fence { node } => out.fence(node),
        }
    }
}

impl<P: Protocol> Member for Machinery<P> {
    fn recover(&mut self, bytes: &[u8]) -> Result<(usize, usize, Tail), Damage> {
        let Recovered { records, length, tail } = P::read_log(&self.config, bytes)?;
        self.recovered = records;
        Ok((self.recovered.len(), length, tail))
    }

    fn step(&mut self, event: Event<'_>, now: Reading, out: &mut Outputs) -> bool {
        let waited = matches!(event, Event::Time);
        let Some(input) = self.input(event, now) else { return false };
        if let Input::Message { from, message } = &input
            && self.tampering.is_on()
            && !self.tampering.shows_with(self.clone, &self.machine, (*from, message), now, waited)
        {
            self.held.push_back((now.monotonic + self.tampering.stalls(), *from, message.clone()));
            return true;
        }
        self.machine.step(input, now, &mut self.effects);
        // Out of `self`, so that carrying them out may borrow the rest; put back with its memory.
        let mut effects = std::mem::take(&mut self.effects);
        for effect in effects.drain() {
            self.perform(effect, now, out);
        }
        self.effects = effects;
        true
    }

    fn next_timer(&self) -> Option<Duration> {
        self.timers.next().into_iter().chain(self.held.front().map(|(when, ..)| *when)).min()
    }

    fn status(&self, now: Reading) -> Status {
        self.machine.status(now)
    }

    fn tampering(&mut self) -> &mut Tampering {
        &mut self.tampering
    }
}
