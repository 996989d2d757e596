//! Generates the writes, and tracks the position of each subscriber.
//!
//! The first slots subscribe and the others write. In the final phase, subscribers write *markers* and poll until they
//! receive one. A marker follows every earlier write, so it distinguishes a lost event from a late one.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_core::plugin::Opts;
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, WorkloadSize};

use crate::poll::{Batch, COMPACT, Poll, START};

/// Each key is this prefix and a number.
pub(crate) const KEY_PREFIX: &str = "w";
/// How many final polls of one subscriber may fail or return no event.
const MAX_IDLE_POLLS: u32 = 40;
/// How many final polls one subscriber may need in total.
const MAX_FINAL_POLLS: u32 = 10_000;
/// Replays and compactions choose among this many of a key's latest revisions, unless they take a boundary.
const RECENT_REVISIONS: usize = 4;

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
    /// The number of writes of each slot, including the operations that take their place.
    writes: Vec<i64>,
    /// The percentages of deletions, compactions and replays.
    shares: [u64; 3],
    /// The latest revisions of each key.
    revisions: Vec<BTreeSet<i64>>,
    /// The highest revision at which a compaction has succeeded.
    compacted: Option<i64>,
    /// The last subscriber's wait between polls, and the time of its next poll.
    slow: Option<(Duration, Duration)>,
}

impl WatchGenerator {
    pub(crate) fn new(size: &WorkloadSize, subscribers: usize, options: &Opts, seed: Seed) -> WatchGenerator {
        let subscriber = Subscriber { from: START, final_polls: 0, idle_polls: 0 };
        let subscribers = vec![subscriber; subscribers.min(size.concurrency)];
        let keys = options.integer("keys");
        WatchGenerator {
            seed,
            nodes: size.nodes,
            keys,
            subscribers,
            writes: vec![0; size.concurrency],
            shares: ["deletes", "compactions", "replays"].map(|name| options.maybe_integer(name).unwrap_or_default()),
            revisions: vec![BTreeSet::new(); keys as usize],
            compacted: None,
            slow: options.maybe_duration("slow_subscriber").map(|wait| (wait, Duration::ZERO)),
        }
    }

    fn key(&self, number: u64) -> Value {
        format!("{KEY_PREFIX}{}", number % self.keys).as_str().into()
    }

    fn poll(&self, subscriber: usize) -> Op {
        Poll { subscriber, from: self.subscribers[subscriber].from, is_replay: false }.on(self.key(subscriber as u64))
    }

    /// A write of a new value, whose remainder identifies the slot.
    fn write(&mut self, slot: usize, key: u64) -> Op {
        self.writes[slot] += 1;
        Op::on(Function::Write, self.key(key), self.writes[slot] * self.writes.len() as i64 + slot as i64)
    }

    /// The deletion, compaction or replay that takes the place of a slot's next write, if any does.
    fn substitute(&self, slot: usize, key: u64) -> Option<Op> {
        let decide = |topic| self.seed.decide(&[slot as u64, self.writes[slot] as u64, topic]);
        let revisions = &self.revisions[key as usize];
        let revision = revisions.iter().nth(decide(0).below(revisions.len().max(1) as u64) as usize).copied();
        // Half of the compactions take the newest revision, and half of the replays the oldest that remains.
        let choose = |boundary: Option<i64>| boundary.filter(|_| decide(2).chance(0.5)).or(revision);
        let [deletes, compactions, replays] = self.shares;
        let key = self.key(key);
        match decide(1).below(100) {
            point if point < deletes => Some(Op::on(Function::Write, key, Value::Nil)),
            point if point < deletes + compactions => {
                Some(Op::on(Function::other(COMPACT), key, choose(revisions.last().copied())?))
            }
            point if point < deletes + compactions + replays => {
                Some(Poll { subscriber: slot, from: choose(self.compacted)?, is_replay: true }.on(key))
            }
            _ => None,
        }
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
        let revisions = &mut self.revisions[poll.subscriber % self.keys as usize];
        revisions.extend(batch.events.iter().filter_map(|event| event.revision));
        while revisions.len() > RECENT_REVISIONS {
            revisions.pop_first();
        }
        Some(batch)
    }
}

impl Generator for WatchGenerator {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        let Some(writes) = self.writes.get(slot.index) else { return Next::Done };
        match self.slow.as_mut().filter(|_| slot.index + 1 == self.subscribers.len()) {
            Some((_, due)) if now < *due => return Next::Wait(*due),
            Some((wait, due)) => *due = now + *wait,
            None => {}
        }
        if slot.index < self.subscribers.len() {
            return Next::Op(self.poll(slot.index));
        }
        let key = self.seed.decide(&[slot.index as u64, *writes as u64]).below(self.keys);
        let substitute = self.substitute(slot.index, key).inspect(|_| self.writes[slot.index] += 1);
        Next::Op(substitute.unwrap_or_else(|| self.write(slot.index, key)))
    }

    fn completed(&mut self, _slot: Slot, completion: &Completion, _now: Duration) {
        if completion.op.name() == COMPACT && completion.outcome == Outcome::Ok {
            self.compacted = self.compacted.max(completion.op.value.as_int());
        }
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
