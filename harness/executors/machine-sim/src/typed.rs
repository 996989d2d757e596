//! The generic implementation of the type-erased nodes: the only part of the simulator that is compiled for each
//! machine.

use std::fmt::Debug;
use std::hash::Hash;

use duress_core::history::{Op, Process};
use duress_core::seed::Seed;
use duress_target_api::client::{Answer, Disposition, Outcome, RetryPolicy};
use duress_target_api::wal::{self, LogCorruption, Recovered};
use duress_target_api::{self as machine, ClockReading, CloneFn, Effects, Machine, NodeId, Status, Tamper, Tampering};
use serde::Serialize;

use crate::erased::{Effect, ErasedNodes, Input, Logs, Store, ValueHandle};
use crate::{Digest, Done, Service};

/// The machines of one type and configuration, with their client service. Allocations are reused between runs.
#[derive(Debug)]
pub struct TypedNodes<M: Machine, S> {
    config: M::Config,
    service: S,
    clone: CloneFn<M>,
    nodes: Vec<Node<M>>,
    messages: Slab<M::Message>,
    requests: Slab<M::Request>,
    responses: Slab<M::Response>,
    records: Slab<M::Record>,
    effects: Effects<M>,
    saved: Option<Box<Snapshot<M>>>,
}

/// The nodes and the stored messages, requests, responses and records.
type Snapshot<M> = (
    Vec<Node<M>>,
    Slab<<M as Machine>::Message>,
    Slab<<M as Machine>::Request>,
    Slab<<M as Machine>::Response>,
    Slab<<M as Machine>::Record>,
);

#[derive(Debug)]
struct Node<M: Machine> {
    machine: Option<M>,
    /// The timers that are set, by their numbers.
    timers: Vec<Option<M::Timer>>,
    tampering: Tampering,
}

fn clone_nodes<M: Machine>(nodes: &[Node<M>], clone: fn(&M) -> M) -> Vec<Node<M>> {
    let copy = |Node { machine, timers, tampering }: &Node<M>| Node {
        machine: machine.as_ref().map(clone),
        timers: timers.clone(),
        tampering: tampering.clone(),
    };
    nodes.iter().map(copy).collect()
}

impl<M: Machine, S: Service<M>> TypedNodes<M, S>
where
    M::Response: Answer,
{
    /// Creates a cluster whose nodes all have this configuration.
    pub fn new(config: M::Config, service: S) -> TypedNodes<M, S>
    where
        M: Clone,
    {
        TypedNodes::with_clone_fn(config, service, Some(M::clone))
    }

    /// Like [`new`](Self::new), for a machine that may not be `Clone`.
    pub fn with_clone_fn(config: M::Config, service: S, clone: CloneFn<M>) -> TypedNodes<M, S> {
        TypedNodes {
            config,
            service,
            clone,
            nodes: Vec::new(),
            messages: Slab::default(),
            requests: Slab::default(),
            responses: Slab::default(),
            records: Slab::default(),
            effects: Effects::default(),
            saved: None,
        }
    }

    /// Replaces the configuration and service for later runs.
    pub fn configure(&mut self, config: M::Config, service: S) {
        self.config = config;
        self.service = service;
    }

    /// The number of messages, requests and responses in flight now, or when the last run ended. Log records are not
    /// counted.
    pub fn in_flight(&self) -> usize {
        self.messages.len() + self.requests.len() + self.responses.len()
    }

    /// Converts the effects of a step to their type-erased form.
    fn erase_effects(&mut self, node: NodeId, into: &mut Vec<Effect>) {
        let Node { machine, timers, tampering } = &mut self.nodes[usize::from(node.0)];
        let records = &mut self.records;
        for effect in self.effects.drain() {
            into.push(match effect {
                machine::Effect::Send { to, message } => {
                    let message = match machine.as_ref().filter(|_| tampering.is_active()) {
                        None => message,
                        Some(machine) => match tampering.filter_outgoing(machine, to, message) {
                            Some(message) => message,
                            None => continue,
                        },
                    };
                    Effect::Send { to, message: self.messages.insert(Kind::Message, message) }
                }
                machine::Effect::SetTimer { timer, after } => Effect::SetTimer { timer: number(timers, timer), after },
                machine::Effect::CancelTimer { timer } => {
                    let Some(at) = timers.iter().position(|set| *set == Some(timer)) else { continue };
                    timers[at] = None;
                    Effect::CancelTimer { timer: at as u32 }
                }
                machine::Effect::Append { record } => Effect::Append { record: records.insert(Kind::Record, record) },
                machine::Effect::Rewrite { records: new } => {
                    let new = new.into_iter().map(|record| records.insert(Kind::Record, record));
                    Effect::Rewrite { records: new.collect() }
                }
                machine::Effect::Sync => Effect::Sync,
                machine::Effect::Respond { id, response } => {
                    Effect::Respond { id, response: self.responses.insert(Kind::Response, response) }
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
        Some(entry) => *entry = timer,
        None => timers.push(timer),
    }
    at as u32
}

impl<M: Machine, S> Store for TypedNodes<M, S> {
    fn copy(&mut self, handle: &ValueHandle) -> ValueHandle {
        match handle.kind() {
            Kind::Message => self.messages.copy(handle),
            Kind::Request => self.requests.copy(handle),
            Kind::Response => self.responses.copy(handle),
            Kind::Record => self.records.copy(handle),
        }
    }

    fn free(&mut self, handle: ValueHandle) {
        match handle.kind() {
            Kind::Message => drop(self.messages.take(handle)),
            Kind::Request => drop(self.requests.take(handle)),
            Kind::Response => drop(self.responses.take(handle)),
            Kind::Record => drop(self.records.take(handle)),
        }
    }

    fn size(&self, handle: &ValueHandle) -> usize {
        match handle.kind() {
            Kind::Message => encoded_size(self.messages.get(handle)),
            Kind::Request => encoded_size(self.requests.get(handle)),
            Kind::Response => encoded_size(self.responses.get(handle)),
            Kind::Record => encoded_size(self.records.get(handle)),
        }
    }

    fn show(&self, handle: &ValueHandle) -> &dyn Debug {
        match handle.kind() {
            Kind::Message => self.messages.get(handle),
            Kind::Request => self.requests.get(handle),
            Kind::Response => self.responses.get(handle),
            Kind::Record => self.records.get(handle),
        }
    }
}

/// The size in postcard, the wire format of real nodes.
fn encoded_size(value: &impl Serialize) -> usize {
    postcard::experimental::serialized_size(value).expect("messages are serializable")
}

impl<M: Machine, S> Logs for TypedNodes<M, S> {
    fn encode(&self, record: &ValueHandle, synced: u64, bytes: &mut Vec<u8>) {
        wal::encode(self.records.get(record), synced, bytes).expect("records are plain data of bounded size");
    }

    fn read_log(&mut self, bytes: &[u8]) -> Result<Recovered<ValueHandle>, LogCorruption> {
        let Recovered { records, length, tail } = M::read_log(&self.config, bytes)?;
        let records = records.into_iter().map(|record| self.records.insert(Kind::Record, record)).collect();
        Ok(Recovered { records, length, tail })
    }
}

impl<M: Machine, S: Service<M>> ErasedNodes for TypedNodes<M, S>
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

    fn save(&mut self) -> bool {
        let TypedNodes { nodes, messages, requests, responses, records, .. } = &*self;
        self.saved = self.clone.map(|clone| {
            Box::new((
                clone_nodes(nodes, clone),
                messages.clone(),
                requests.clone(),
                responses.clone(),
                records.clone(),
            ))
        });
        self.saved.is_some()
    }

    fn restore(&mut self) {
        let (Some(saved), Some(clone)) = (&self.saved, self.clone) else { return };
        let (nodes, messages, requests, responses, records) = &**saved;
        self.nodes = clone_nodes(nodes, clone);
        (self.messages, self.requests) = (messages.clone(), requests.clone());
        (self.responses, self.records) = (responses.clone(), records.clone());
        self.effects.drain();
    }

    fn create(&mut self, node: NodeId, generation: u32) {
        self.nodes[usize::from(node.0)].machine = Some(match generation {
            0 => M::new(&self.config, node),
            _ => M::joining(&self.config, node, generation),
        });
    }

    fn start(
        &mut self,
        node: NodeId,
        log: &mut dyn ExactSizeIterator<Item = &ValueHandle>,
        now: ClockReading,
        effects: &mut Vec<Effect>,
    ) {
        let recovered = log.map(|record| self.records.get(record).clone()).collect();
        if let Some(machine) = &mut self.nodes[usize::from(node.0)].machine {
            machine.step(machine::Input::Started { recovered }, now, &mut self.effects);
            self.erase_effects(node, effects);
        }
    }

    fn step(&mut self, node: NodeId, input: Input, now: ClockReading, digest: &mut Digest, effects: &mut Vec<Effect>) {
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
        self.erase_effects(node, effects);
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

    fn should_deliver(
        &mut self,
        node: NodeId,
        from: NodeId,
        message: &ValueHandle,
        now: ClockReading,
        waited: bool,
    ) -> bool {
        let Node { machine, tampering, .. } = &mut self.nodes[usize::from(node.0)];
        let Some(machine) = machine else { return true };
        tampering.should_deliver_with(self.clone, machine, (from, self.messages.get(message)), now, waited)
    }

    fn status(&self, node: NodeId, now: ClockReading) -> Option<Status> {
        Some(self.nodes[usize::from(node.0)].machine.as_ref()?.status(now))
    }

    fn show_timer(&self, node: NodeId, timer: u32) -> &dyn Debug {
        match self.nodes[usize::from(node.0)].timers.get(timer as usize) {
            Some(Some(timer)) => timer,
            _ => &"none",
        }
    }

    fn request(&mut self, process: Process, sequence: u64, op: &Op) -> Option<ValueHandle> {
        let request = self.service.request(process, sequence, op)?;
        Some(self.requests.insert(Kind::Request, request))
    }

    fn disposition(&self, response: &ValueHandle, digest: &mut Digest) -> Disposition {
        let response = self.responses.get(response);
        response.hash(digest);
        response.disposition()
    }

    fn completion(&mut self, op: &Op, outcome: Outcome<ValueHandle>) -> Done {
        let mut answer = |handle| self.responses.take(handle);
        let outcome = match outcome {
            Outcome::Ok { answer: handle, node } => Outcome::Ok { answer: answer(handle), node },
            Outcome::Failed { answer: handle } => Outcome::Failed { answer: handle.map(answer) },
            Outcome::Unknown { answer: handle } => Outcome::Unknown { answer: handle.map(answer) },
        };
        self.service.completion(op, outcome)
    }

    fn policy(&self) -> RetryPolicy {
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

impl ValueHandle {
    fn kind(&self) -> Kind {
        match self.0 & 3 {
            0 => Kind::Message,
            1 => Kind::Request,
            2 => Kind::Response,
            _ => Kind::Record,
        }
    }
}

/// A slab allocator that reuses the most recently freed index first.
#[derive(Clone, Debug)]
struct Slab<T> {
    entries: Vec<Option<T>>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Slab { entries: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    fn len(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    fn clear(&mut self) {
        self.entries.clear();
        self.free.clear();
    }

    #[inline]
    fn put(&mut self, value: T) -> u32 {
        let Some(index) = self.free.pop() else {
            assert!(self.entries.len() < 1 << 30, "too many stored values");
            self.entries.push(Some(value));
            return self.entries.len() as u32 - 1;
        };
        // The entry was empty. Forgetting it avoids a drop check for every message.
        std::mem::forget(self.entries[index as usize].replace(value));
        index
    }

    #[inline]
    fn insert(&mut self, kind: Kind, value: T) -> ValueHandle {
        ValueHandle(self.put(value) << 2 | kind as u32)
    }

    #[inline]
    fn get(&self, handle: &ValueHandle) -> &T {
        self.entries[handle.index()].as_ref().expect(DANGLING_HANDLE)
    }

    #[inline]
    fn take(&mut self, handle: ValueHandle) -> T {
        let index = handle.index();
        self.free.push(index as u32);
        self.entries[index].take().expect(DANGLING_HANDLE)
    }
}

impl<T: Clone> Slab<T> {
    fn copy(&mut self, handle: &ValueHandle) -> ValueHandle {
        let value = self.get(handle).clone();
        self.insert(handle.kind(), value)
    }
}

/// The panic message for a dangling handle.
const DANGLING_HANDLE: &str = "a handle is valid until it is freed";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reuses_freed_indices() {
        let mut slab = Slab::default();
        let [a, b] = ["a", "b"].map(|value| slab.insert(Kind::Response, value));
        assert!(matches!(a.kind(), Kind::Response) && a != b);
        let index = a.index();
        assert_eq!((slab.take(a), slab.len()), ("a", 1));
        let c = slab.copy(&b);
        assert_eq!((c.index(), *slab.get(&c), slab.len()), (index, "b", 2));
        slab.clear();
        assert_eq!(slab.len(), 0);
    }

    #[test]
    fn reset_timer_keeps_its_number() {
        let mut timers = Vec::new();
        assert_eq!(["x", "y", "x"].map(|timer| number(&mut timers, timer)), [0, 1, 0]);
        timers[0] = None;
        assert_eq!(["y", "z"].map(|timer| number(&mut timers, timer)), [1, 0]);
    }
}
