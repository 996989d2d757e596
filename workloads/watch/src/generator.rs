//! Generates the writes, and tracks the position of each subscriber.
//!
//! The first slots subscribe and the others write. In the final phase, subscribers write *markers* and poll until they
//! receive one. A marker follows every earlier write, so it distinguishes a lost event from a late one.

use std::time::Duration;

use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, WorkloadSize};

use crate::poll::{Batch, Poll, START};

/// Each key is this prefix and a number.
pub(crate) const KEY_PREFIX: &str = "w";
/// How many final polls of one subscriber may fail or return no event.
const MAX_IDLE_POLLS: u32 = 40;
/// How many final polls one subscriber may need in total.
const MAX_FINAL_POLLS: u32 = 10_000;

#[derive(Clone)]
struct Subscriber {
    from: i64,
    final_polls: u32,
    idle_polls: u32,
}

pub(crate) struct WatchGenerator {
    seed: Seed,
    nodes: usize,
    keys: u64,
    /// Indexed by slot.
    subscribers: Vec<Subscriber>,
    /// The number of writes of each slot.
    writes: Vec<i64>,
}

impl WatchGenerator {
    pub(crate) fn new(size: &WorkloadSize, subscribers: usize, keys: u64, seed: Seed) -> WatchGenerator {
        let subscriber = Subscriber { from: START, final_polls: 0, idle_polls: 0 };
        let subscribers = vec![subscriber; subscribers.min(size.concurrency)];
        WatchGenerator { seed, nodes: size.nodes, keys, subscribers, writes: vec![0; size.concurrency] }
    }

    fn key(&self, number: u64) -> Value {
        format!("{KEY_PREFIX}{}", number % self.keys).as_str().into()
    }

    fn poll(&self, subscriber: usize) -> Op {
        Poll { subscriber, from: self.subscribers[subscriber].from }.on(self.key(subscriber as u64))
    }

    /// A write of a new value, whose remainder identifies the slot.
    fn write(&mut self, slot: usize, key: u64) -> Op {
        self.writes[slot] += 1;
        Op::on(Function::Write, self.key(key), self.writes[slot] * self.writes.len() as i64 + slot as i64)
    }

    /// The subscriber that wrote `value`, if the value is a marker.
    fn marker_owner(&self, value: &Value) -> Option<usize> {
        let slot = value.as_u64()?.checked_rem(self.writes.len() as u64)? as usize;
        (slot < self.subscribers.len()).then_some(slot)
    }

    /// Moves a subscriber past the result of a successful poll, and returns that result.
    fn advance<'a>(&mut self, completion: &'a Completion) -> Option<Batch<'a>> {
        let poll = Poll::from_op(&completion.op).filter(|_| completion.outcome == Outcome::Ok)?;
        let batch = Batch::parse(&completion.result)?;
        self.subscribers.get_mut(poll.subscriber)?.from =
            batch.after_events(poll.from).max(batch.compacted.unwrap_or(START));
        Some(batch)
    }
}

impl Generator for WatchGenerator {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let Some(writes) = self.writes.get(slot.index) else { return Next::Done };
        if slot.index < self.subscribers.len() {
            return Next::Op(self.poll(slot.index));
        }
        let key = self.seed.decide(&[slot.index as u64, *writes as u64]).below(self.keys);
        Next::Op(self.write(slot.index, key))
    }

    fn completed(&mut self, _slot: Slot, completion: &Completion, _now: Duration) {
        self.advance(completion);
    }

    fn finale(&self) -> Vec<FinalOp> {
        (0..self.subscribers.len()).map(|slot| FinalOp { node: slot % self.nodes, op: self.poll(slot) }).collect()
    }

    fn follow_up(&mut self, _node: usize, completion: &Completion) -> Option<Op> {
        let Some(Poll { subscriber: slot, .. }) = Poll::from_op(&completion.op) else {
            let slot = self.marker_owner(&completion.op.value).filter(|_| completion.op.f == Function::Write)?;
            return Some(self.poll(slot));
        };
        let events = self.advance(completion).map(|batch| batch.events).unwrap_or_default();
        let caught_up = events.iter().any(|event| self.marker_owner(event.value).is_some());
        let subscriber = self.subscribers.get_mut(slot)?;
        subscriber.final_polls += 1;
        subscriber.idle_polls += u32::from(events.is_empty());
        if caught_up || subscriber.idle_polls >= MAX_IDLE_POLLS || subscriber.final_polls >= MAX_FINAL_POLLS {
            return None;
        }
        // Each idle poll gets a new marker, because the previous one may have failed or been lost.
        let is_idle = events.is_empty() && completion.outcome == Outcome::Ok;
        Some(if is_idle { self.write(slot, slot as u64) } else { self.poll(slot) })
    }
}
