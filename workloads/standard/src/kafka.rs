//! Kafka-style logs: clients send messages to a log, and poll from their offsets.
//!
//! The generator tracks each consumer's offsets and puts them into its polls. A new process first fetches the committed
//! offsets (`assign`) and starts there. The final phase polls every log on every node from the beginning, until it has
//! caught up.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Outcome, Process, Value};
use duress_core::plugin::{KeySpace, Opt, Opts, Shrink};
use duress_core::seed::Seed;
use duress_invariants::kafka::KafkaReadBack;
use duress_workload_api::{FinalOp, Generator, Next, Slot, Workload, WorkloadSize};

use crate::checkers_named;

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=1_000, 4, "Number of logs in use at a time.").shrunk(Shrink::Few),
    Opt::integer(
        "writes_per_key",
        1..=1_000_000,
        16,
        "Sends to a log before a fresh one replaces it; no limit if empty.",
    )
    .unset(),
    Opt::percent("reassign", 0.0, "Percentage of operations that fetch the committed offsets again."),
    Opt::flag("retain", true, "Whether the final polls must also return messages that were polled before."),
];

/// How many logs one final poll asks for.
const LOGS_PER_FINAL_POLL: usize = 16;
/// How many final polls of the same logs may succeed without a new message. Stale stores converge by repeated reads.
const MAX_EMPTY_POLLS: u32 = 50;
/// How many final polls of the same logs may fail.
const MAX_FAILED_POLLS: u32 = 3;

/// The workload.
pub struct KafkaWorkload;

impl duress_core::plugin::Workload for KafkaWorkload {
    fn name(&self) -> &'static str {
        "kafka"
    }

    fn about(&self) -> &'static str {
        "sends messages to logs and polls them by offset; none may be lost, duplicated or reordered"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Unkeyed
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["assign", "send", "poll"]
    }
}

impl Workload for KafkaWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let keys = options.integer("keys") as usize;
        Box::new(Kafka {
            seed,
            nodes: size.nodes,
            writes_per_key: options.maybe_integer("writes_per_key").unwrap_or(u64::MAX),
            reassign: options.number("reassign") / 100.0,
            logs: vec![Log::default(); keys],
            active: (0..keys).collect(),
            consumers: vec![Consumer::default(); size.concurrency],
            stalls: BTreeMap::new(),
        })
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        let mut checkers = checkers_named(&["kafka"]);
        checkers.push(Box::new(KafkaReadBack { retain: options.flag("retain") }));
        checkers
    }
}

/// The next offset to poll, by key.
type Offsets = BTreeMap<i64, i64>;

#[derive(Clone, Default)]
struct Log {
    sends: u64,
    /// The highest offset that a send returned.
    highest: Option<i64>,
}

#[derive(Clone, Default)]
struct Consumer {
    process: Option<Process>,
    /// How many operations the slot has invoked.
    invoked: i64,
    /// `None` until the process has completed an `assign`.
    offsets: Option<Offsets>,
}

/// Final polls that made no progress.
#[derive(Default)]
struct Stalls {
    empty: u32,
    failed: u32,
}

struct Kafka {
    seed: Seed,
    nodes: usize,
    writes_per_key: u64,
    /// The probability of an `assign` by a process that already has offsets.
    reassign: f64,
    /// Every log so far. Its key is its index.
    logs: Vec<Log>,
    /// The keys that sends go to.
    active: Vec<usize>,
    consumers: Vec<Consumer>,
    /// By node and by the lowest key of the poll.
    stalls: BTreeMap<(usize, i64), Stalls>,
}

fn poll(offsets: &Offsets) -> Op {
    let from = offsets.iter().map(|(key, offset)| ((*key).into(), (*offset).into())).collect();
    Op::new(Function::other("poll"), vec![Value::Vector(vec![Value::keyword("poll"), Value::Map(from)])])
}

/// The only micro-operation of a `send` or `poll`.
fn micro_op(value: &Value) -> &[Value] {
    value.as_sequence().and_then(|steps| steps.first()?.as_sequence()).unwrap_or_default()
}

/// The map in a poll: offsets by key in a request, messages by key in a result.
fn poll_entries(value: &Value) -> impl Iterator<Item = (i64, &Value)> {
    let entries = if let [_, Value::Map(entries)] = micro_op(value) { &entries[..] } else { &[] };
    entries.iter().filter_map(|(key, value)| Some((key.as_int()?, value)))
}

/// The offset of `[offset message]`.
fn offset_of(entry: &Value) -> Option<i64> {
    entry.as_sequence()?.first()?.as_int()
}

/// Moves `offsets` past the messages in the result of a poll. Returns whether any of them moved.
fn advance(offsets: &mut Offsets, result: &Value) -> bool {
    let mut moved = false;
    for (key, messages) in poll_entries(result) {
        let highest = messages.as_sequence().unwrap_or_default().iter().filter_map(offset_of).max();
        if let (Some(next), Some(highest)) = (offsets.get_mut(&key), highest)
            && highest.saturating_add(1) > *next
        {
            (*next, moved) = (highest.saturating_add(1), true);
        }
    }
    moved
}

/// Whether log `key` has acknowledged messages at `next` or later.
fn is_behind(logs: &[Log], key: i64, next: i64) -> bool {
    logs.get(key as usize).is_some_and(|log| log.highest >= Some(next))
}

impl Kafka {
    /// Counts a send to the log at `position` in `active`, replaces the log if it is full, and returns its key.
    fn key_for_send(&mut self, position: usize) -> i64 {
        let key = self.active[position];
        self.logs[key].sends += 1;
        if self.logs[key].sends >= self.writes_per_key {
            self.active[position] = self.logs.len();
            self.logs.push(Log::default());
        }
        key as i64
    }
}

impl Generator for Kafka {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let slots = self.consumers.len() as i64;
        let Some(consumer) = self.consumers.get_mut(slot.index) else { return Next::Done };
        consumer.invoked += 1;
        let seed = self.seed;
        let number = consumer.invoked;
        let decide = |topic| seed.decide(&[slot.index as u64, number as u64, topic]);
        if consumer.process != Some(slot.process) || decide(2).unit() < self.reassign {
            (consumer.process, consumer.offsets) = (Some(slot.process), None);
        }
        let Some(offsets) = &mut consumer.offsets else {
            let keys: Vec<Value> = self.active.iter().map(|key| Value::Int(*key as i64)).collect();
            return Next::Op(Op::new(Function::other("assign"), keys));
        };
        if decide(0).below(2) == 0 {
            // A consumer follows the logs in use, and the full ones until it has caught up.
            offsets.retain(|key, next| self.active.contains(&(*key as usize)) || is_behind(&self.logs, *key, *next));
            for key in &self.active {
                offsets.entry(*key as i64).or_insert(0);
            }
            return Next::Op(poll(offsets));
        }
        let key = self.key_for_send(decide(1).below(self.active.len() as u64) as usize);
        let send = vec![Value::keyword("send"), key.into(), (number * slots + slot.index as i64).into()];
        Next::Op(Op::new(Function::other("send"), vec![Value::Vector(send)]))
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, _now: Duration) {
        let Completion { op, outcome: Outcome::Ok, result, .. } = completion else { return };
        let Some(consumer) = self.consumers.get_mut(slot.index) else { return };
        match (op.name(), &mut consumer.offsets) {
            ("assign", offsets) => {
                let committed = if let Value::Map(committed) = result { &committed[..] } else { &[] };
                let start = |key: &Value| {
                    let last = committed.iter().find(|(other, _)| other == key).and_then(|(_, last)| last.as_int());
                    Some((key.as_int()?, last.map_or(0, |last| last.saturating_add(1))))
                };
                *offsets = Some(op.value.as_sequence().unwrap_or_default().iter().filter_map(start).collect());
            }
            ("poll", Some(offsets)) => drop(advance(offsets, result)),
            ("send", _) => {
                if let ([_, Value::Int(key), _], [_, _, entry]) = (micro_op(&op.value), micro_op(result))
                    && let Some(log) = self.logs.get_mut(*key as usize)
                {
                    log.highest = log.highest.max(offset_of(entry));
                }
            }
            _ => {}
        }
    }

    fn finale(&self) -> Vec<FinalOp> {
        let written: Vec<i64> = (0..).zip(&self.logs).filter(|(_, log)| log.sends > 0).map(|(key, _)| key).collect();
        let polls = written.chunks(LOGS_PER_FINAL_POLL).map(|keys| poll(&keys.iter().map(|key| (*key, 0)).collect()));
        polls.flat_map(|op| (0..self.nodes).map(move |node| FinalOp { node, op: op.clone() })).collect()
    }

    /// A final poll states its offsets.
    fn is_repeatable(&self, op: &Op) -> bool {
        op.name() == "poll"
    }

    fn follow_up(&mut self, node: usize, completion: &Completion) -> Option<Op> {
        let requested = poll_entries(&completion.op.value).filter_map(|(key, next)| Some((key, next.as_int()?)));
        let mut offsets: Offsets = requested.collect();
        let stalls = self.stalls.entry((node, *offsets.keys().next()?)).or_default();
        match completion.outcome {
            Outcome::Ok => stalls.empty += u32::from(!advance(&mut offsets, &completion.result)),
            _ => stalls.failed += 1,
        }
        offsets.retain(|key, next| is_behind(&self.logs, *key, *next));
        let keeps_failing = completion.outcome != Outcome::Ok && stalls.failed >= MAX_FAILED_POLLS;
        let gives_up = stalls.empty >= MAX_EMPTY_POLLS || keeps_failing;
        (!offsets.is_empty() && !gives_up).then(|| poll(&offsets))
    }
}

#[cfg(test)]
mod tests;
