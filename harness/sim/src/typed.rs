//! The generic implementation of the type-erased nodes: the only part of the simulator that is compiled for each
//! machine.

use std::fmt::Debug;
use std::hash::Hash;

use duress_core::history::{Op, Process};
use duress_core::seed::Seed;
use duress_target_api::client::{Answer, Disposition, Outcome, Policy};
use duress_target_api::wal::{self, Damage, Recovered};
use duress_target_api::{self as machine, CloneFn, Effects, Machine, NodeId, Reading, Status, Tamper, Tampering};
use serde::Serialize;

use crate::erased::{Effect, Fleet, Held, Input, Logs, Store};
use crate::{Digest, Done, Service};

/// The machines of one type and configuration, with their client service. Allocations are reused between runs.
#[derive(Debug)]
pub struct Typed<M: Machine, S> {
    config: M::Config,
    service: S,
    clone: CloneFn<M>,
    nodes: Vec<Node<M>>,
    messages: Slab<M::Message>,
    requests: Slab<M::Request>,
    responses: Slab<M::Response>,
    records: Slab<M::Record>,
    effects: Effects<M>,
}

#[derive(Debug)]
struct Node<M: Machine> {
    machine: Option<M>,
    /// The timers that are set, by their numbers.
    timers: Vec<Option<M::Timer>>,
    tampering: Tampering,
}

impl<M: Machine, S: Service<M>> Typed<M, S>
where
    M::Response: Answer,
{
    /// Creates a cluster whose nodes all have this configuration.
    pub fn new(config: M::Config, service: S) -> Typed<M, S>
    where
        M: Clone,
    {
        Typed::with_clone_fn(config, service, Some(M::clone))
    }

    /// Like [`new`](Self::new), for a machine that may not be `Clone`.
    pub fn with_clone_fn(config: M::Config, service: S, clone: CloneFn<M>) -> Typed<M, S> {
        Typed {
            config,
            service,
            clone,
            nodes: Vec::new(),
            messages: Slab::default(),
            requests: Slab::default(),
            responses: Slab::default(),
            records: Slab::default(),
            effects: Effects::default(),
        }
    }

    /// Replaces the configuration and service for later runs.
    pub fn configure(&mut self, config: M::Config, service: S) {
        self.config = config;
        self.service = service;
    }

    /// The number of messages, requests and responses in flight now, or when the last run ended. Log records are not
    /// counted.
    pub fn under_way(&self) -> usize {
        self.messages.len() + self.requests.len() + self.responses.len()
    }

    /// Converts the effects of a step to their type-erased form.
    fn hand_on(&mut self, node: NodeId, into: &mut Vec<Effect>) {
        let Node { machine, timers, tampering } = &mut self.nodes[usize::from(node.0)];
        let records = &mut self.records;
        for effect in self.effects.drain() {
            into.push(match effect {
                machine::Effect::Send { to, message } => {
                    let message = match machine.as_ref().filter(|_| tampering.is_on()) {
                        None => message,
                        Some(machine) => match tampering.say(machine, to, message) {
                            Some(message) => message,
                            None => continue,
                        },
                    };
                    Effect::Send { to, message: self.messages.hold(Kind::Message, message) }
                }
                machine::Effect::SetTimer { timer, after } => Effect::SetTimer { timer: number(timers, timer), after },
                machine::Effect::CancelTimer { timer } => {
                    let Some(at) = timers.iter().position(|set| *set == Some(timer)) else { continue };
                    timers[at] = None;
                    Effect::CancelTimer { timer: at as u32 }
                }
                machine::Effect::Append { record } => Effect::Append { record: records.hold(Kind::Record, record) },
                machine::Effect::Rewrite { records: new } => {
                    let new = new.into_iter().map(|record| records.hold(Kind::Record, record));
                    Effect::Rewrite { records: new.collect() }
                }
                machine::Effect::Sync => Effect::Sync,
                machine::Effect::Respond { id, response } => {
                    Effect::Respond { id, response: self.responses.hold(Kind::Response, response) }
                }
                machine::Effect::Observe(observation) => Effect::Observe(observation),
                machine::Effect::Fence { node } => Effect::Fence { node },
            });
        }
    }
}

/// The number of a timer that is being set.
fn number<T: PartialEq>(timers: &mut Vec<Option<T>>, timer: T) -> u32 {
    let timer = Some(timer);
    let at = timers.iter().position(|set| *set == timer).or_else(|| timers.iter().position(Option::is_none));
    let at = at.unwrap_or(timers.len());
    match timers.get_mut(at) {
        Some(place) => *place = timer,
        None => timers.push(timer),
    }
    at as u32
}

impl<M: Machine, S> Store for Typed<M, S> {
    fn copy(&mut self, what: &Held) -> Held {
        match what.kind() {
            Kind::Message => self.messages.copy(what),
            Kind::Request => self.requests.copy(what),
            Kind::Response => self.responses.copy(what),
            Kind::Record => self.records.copy(what),
        }
    }

    fn free(&mut self, what: Held) {
        match what.kind() {
            Kind::Message => drop(self.messages.take(what)),
            Kind::Request => drop(self.requests.take(what)),
            Kind::Response => drop(self.responses.take(what)),
            Kind::Record => drop(self.records.take(what)),
        }
    }

    fn size(&self, what: &Held) -> usize {
        match what.kind() {
            Kind::Message => encoded_size(self.messages.get(what)),
            Kind::Request => encoded_size(self.requests.get(what)),
            Kind::Response => encoded_size(self.responses.get(what)),
            Kind::Record => encoded_size(self.records.get(what)),
        }
    }

    fn show(&self, what: &Held) -> &dyn Debug {
        match what.kind() {
            Kind::Message => self.messages.get(what),
            Kind::Request => self.requests.get(what),
            Kind::Response => self.responses.get(what),
            Kind::Record => self.records.get(what),
        }
    }
}

/// The size in postcard, the wire format of real nodes.
fn encoded_size(what: &impl Serialize) -> usize {
    postcard::experimental::serialized_size(what).expect("messages are serializable")
}

impl<M: Machine, S> Logs for Typed<M, S> {
    fn encode(&self, record: &Held, synced: u64, bytes: &mut Vec<u8>) {
        wal::encode(self.records.get(record), synced, bytes).expect("records are plain data of bounded size");
    }

    fn read_log(&mut self, bytes: &[u8]) -> Result<Recovered<Held>, Damage> {
        let Recovered { records, length, tail } = M::read_log(&self.config, bytes)?;
        let records = records.into_iter().map(|record| self.records.hold(Kind::Record, record)).collect();
        Ok(Recovered { records, length, tail })
    }
}

impl<M: Machine, S: Service<M>> Fleet for Typed<M, S>
where
    M::Response: Answer,
{
    fn reset(&mut self, nodes: usize) {
        self.nodes.truncate(nodes);
        for node in &mut self.nodes {
            node.machine = None;
            node.timers.clear();
            node.tampering = Tampering::default();
        }
        let new = || Node { machine: None, timers: Vec::new(), tampering: Tampering::default() };
        self.nodes.resize_with(nodes, new);
        self.messages.clear();
        self.requests.clear();
        self.responses.clear();
        self.records.clear();
        // A panic may have left effects behind.
        self.effects.drain();
    }

    fn create(&mut self, node: NodeId) {
        self.nodes[usize::from(node.0)].machine = Some(M::new(&self.config, node));
    }

    fn start(
        &mut self,
        node: NodeId,
        log: &mut dyn ExactSizeIterator<Item = &Held>,
        now: Reading,
        effects: &mut Vec<Effect>,
    ) {
        let recovered = log.map(|record| self.records.get(record).clone()).collect();
        if let Some(machine) = &mut self.nodes[usize::from(node.0)].machine {
            machine.step(machine::Input::Started { recovered }, now, &mut self.effects);
            self.hand_on(node, effects);
        }
    }

    fn step(&mut self, node: NodeId, input: Input, now: Reading, digest: &mut Digest, effects: &mut Vec<Effect>) {
        let Node { machine, timers, .. } = &mut self.nodes[usize::from(node.0)];
        let input = match input {
            Input::Message { from, message } => {
                self.messages.get(&message).hash(digest);
                machine::Input::Message { from, message: self.messages.take(message) }
            }
            Input::Timer(number) => {
                let Some(timer) = timers.get_mut(number as usize).and_then(Option::take) else { return };
                timer.hash(digest);
                machine::Input::Timer(timer)
            }
            Input::Request { id, request } => {
                self.requests.get(&request).hash(digest);
                machine::Input::Request { id, request: self.requests.take(request) }
            }
            Input::Durable { through } => machine::Input::Durable { through },
            Input::Fenced { node } => machine::Input::Fenced { node },
        };
        let Some(machine) = machine else { return };
        machine.step(input, now, &mut self.effects);
        self.hand_on(node, effects);
    }

    fn end(&mut self, node: NodeId) {
        let node = &mut self.nodes[usize::from(node.0)];
        node.machine = None;
        node.timers.clear();
    }

    fn tamper(&mut self, node: NodeId, tamper: Tamper, seed: Seed) {
        self.nodes[usize::from(node.0)].tampering.set(tamper, seed);
    }

    fn tampered(&self, node: NodeId) -> (u64, u64) {
        let tampering = &self.nodes[usize::from(node.0)].tampering;
        (tampering.forged, tampering.stalled)
    }

    fn shows(&mut self, node: NodeId, from: NodeId, message: &Held, now: Reading, waited: bool) -> bool {
        let Node { machine, tampering, .. } = &mut self.nodes[usize::from(node.0)];
        let Some(machine) = machine else { return true };
        tampering.shows_with(self.clone, machine, (from, self.messages.get(message)), now, waited)
    }

    fn status(&self, node: NodeId, now: Reading) -> Option<Status> {
        Some(self.nodes[usize::from(node.0)].machine.as_ref()?.status(now))
    }

    fn show_timer(&self, node: NodeId, timer: u32) -> &dyn Debug {
        match self.nodes[usize::from(node.0)].timers.get(timer as usize) {
            Some(Some(timer)) => timer,
            _ => &"none",
        }
    }

    fn request(&mut self, process: Process, sequence: u64, op: &Op) -> Option<Held> {
        let request = self.service.request(process, sequence, op)?;
        Some(self.requests.hold(Kind::Request, request))
    }

    fn answered(&self, response: &Held, digest: &mut Digest) -> Disposition {
        let response = self.responses.get(response);
        response.hash(digest);
        response.disposition()
    }

    fn completion(&mut self, op: &Op, outcome: Outcome<Held>) -> Done {
        let mut answer = |held| self.responses.take(held);
        let outcome = match outcome {
            Outcome::Ok { answer: held, node } => Outcome::Ok { answer: answer(held), node },
            Outcome::Failed { answer: held } => Outcome::Failed { answer: held.map(answer) },
            Outcome::Unknown { answer: held } => Outcome::Unknown { answer: held.map(answer) },
        };
        self.service.completion(op, outcome)
    }

    fn policy(&self) -> Policy {
        self.service.policy()
    }

    fn sticky(&self) -> bool {
        self.service.sticky()
    }

    fn has_log(&self) -> bool {
        self.service.has_log()
    }
}

/// The type of a stored value: the two lowest bits of its handle. The other bits are the index.
#[derive(Clone, Copy)]
enum Kind {
    Message,
    Request,
    Response,
    Record,
}

impl Held {
    fn kind(&self) -> Kind {
        match self.0 & 3 {
            0 => Kind::Message,
            1 => Kind::Request,
            2 => Kind::Response,
            _ => Kind::Record,
        }
    }

    fn place(&self) -> usize {
        (self.0 >> 2) as usize
    }
}

/// A slab allocator that reuses the most recently freed index first.
#[derive(Debug)]
struct Slab<T> {
    places: Vec<Option<T>>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Slab { places: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    fn len(&self) -> usize {
        self.places.len() - self.free.len()
    }

    fn clear(&mut self) {
        self.places.clear();
        self.free.clear();
    }

    #[inline]
    fn put(&mut self, thing: T) -> u32 {
        let Some(place) = self.free.pop() else {
            assert!(self.places.len() < 1 << 30, "too many stored values");
            self.places.push(Some(thing));
            return self.places.len() as u32 - 1;
        };
        // The entry was empty. Forgetting it avoids a drop check for every message.
        std::mem::forget(self.places[place as usize].replace(thing));
        place
    }

    #[inline]
    fn hold(&mut self, kind: Kind, thing: T) -> Held {
        Held(self.put(thing) << 2 | kind as u32)
    }

    #[inline]
    fn get(&self, held: &Held) -> &T {
        self.places[held.place()].as_ref().expect(HELD)
    }

    #[inline]
    fn take(&mut self, held: Held) -> T {
        let place = held.place();
        self.free.push(place as u32);
        self.places[place].take().expect(HELD)
    }
}

impl<T: Clone> Slab<T> {
    fn copy(&mut self, held: &Held) -> Held {
        let thing = self.get(held).clone();
        self.hold(held.kind(), thing)
    }
}

/// The panic message for a dangling handle.
const HELD: &str = "a handle is valid until it is freed";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_used_again() {
        let mut slab = Slab::default();
        let [a, b] = ["a", "b"].map(|thing| slab.hold(Kind::Response, thing));
        assert!(matches!(a.kind(), Kind::Response) && a != b);
        let place = a.place();
        assert_eq!((slab.take(a), slab.len()), ("a", 1));
        let c = slab.copy(&b);
        assert_eq!((c.place(), *slab.get(&c), slab.len()), (place, "b", 2));
        slab.clear();
        assert_eq!(slab.len(), 0);
    }

    #[test]
    fn a_timer_that_is_set_anew_keeps_its_number() {
        let mut timers = Vec::new();
        assert_eq!(["x", "y", "x"].map(|timer| number(&mut timers, timer)), [0, 1, 0]);
        timers[0] = None;
        assert_eq!(["y", "z"].map(|timer| number(&mut timers, timer)), [1, 0]);
    }
}
