//! Runs the generator and the checker against a log with concurrent clients, lost replies and compaction.

use std::time::Duration;

use duress_core::history::{Completion, EventKind, Function, Outcome, Phase, Process, Value};
use duress_core::plugin::Opts;
use duress_core::seed::Seed;
use duress_workload_api::{Next, Slot, WorkloadSize};

use super::{History, conclusion};

/// The revision of a value is its index plus one.
#[derive(Default)]
struct Log {
    values: Vec<Value>,
    oldest: i64,
    /// The planted bug: the revision that no subscriber receives.
    dropped: Option<i64>,
    /// Another planted bug: a compaction also discards a deletion at its own revision.
    compacts_deletions: bool,
}

impl Log {
    fn execute(&mut self, call: &mut Completion) {
        if call.op.f == Function::Write {
            return self.values.push(call.op.value.clone());
        }
        if call.op.name() == "compact" {
            return self.oldest = self.oldest.max(call.op.value.as_int().unwrap());
        }
        let from = call.op.value.get("from").and_then(Value::as_int).unwrap();
        let events =
            (1..).zip(&self.values).filter(|(revision, _)| *revision >= from && Some(*revision) != self.dropped);
        let events = events.filter(|(at, value)| !(self.compacts_deletions && *at == self.oldest && value.is_nil()));
        let events = events.take(3).map(|(revision, value)| Value::Vector(vec![Value::Int(revision), value.clone()]));
        call.result = match from < self.oldest {
            true => Value::record([("compacted", self.oldest.into()), ("events", Value::Vector(Vec::new()))]),
            false => Value::record([("events", Value::Vector(events.collect()))]),
        };
    }
}

/// `others` is the percentage of deletions, of compactions and of replays.
fn run(seed: Seed, others: Option<u64>, has_bug: bool) -> String {
    const SLOTS: usize = 10;
    let workload = duress_watch::WORKLOADS[0];
    let size = WorkloadSize { nodes: 3, concurrency: SLOTS, time: Duration::ZERO };
    let mut options = Opts::defaults(workload.options());
    for (name, share) in ["deletes", "compactions", "replays"].into_iter().filter_map(|name| Some((name, others?))) {
        options.set(name, duress_core::plugin::Value::Integer(share)).unwrap();
    }
    let mut generator = workload.generator(&options, &size, seed);
    let drop_last_write = has_bug && others.is_none();
    let mut history = History::default();
    let mut log = Log { compacts_deletions: has_bug, ..Log::default() };
    let slot = |index| Slot { index, process: Process(0) };
    // Each slot's operation in progress, and whether the log has executed it.
    let mut calls = vec![None; SLOTS];
    for step in 0..600 {
        let draw = |topic, bound| seed.decide(&[step, topic, 0]).below(bound);
        let index = draw(0, SLOTS as u64) as usize;
        match calls[index].take() {
            None => {
                let Next::Op(op) = generator.next(slot(index), Duration::ZERO) else { unreachable!() };
                calls[index] = Some((history.invoke(op), false));
            }
            Some((mut call, false)) if draw(1, 10) > 0 => {
                log.execute(&mut call);
                calls[index] = Some((call, true));
            }
            Some((mut call, executed)) => {
                if !executed || draw(2, 10) == 0 {
                    (call.outcome, call.result) = (Outcome::Info, Value::Nil);
                }
                generator.completed(slot(index), &call, Duration::ZERO);
                history.record(EventKind::Complete(call));
            }
        }
        if step < 300 && draw(3, 50) == 0 {
            log.oldest = log.values.len() as i64;
        }
    }
    log.dropped = drop_last_write.then_some(log.values.len() as i64 + 1);
    let mut perform = |history: &mut History, op| {
        let mut call = history.invoke(op);
        log.execute(&mut call);
        history.record(EventKind::Complete(call.clone()));
        call
    };
    let Next::Op(last_write) = generator.next(slot(SLOTS - 1), Duration::ZERO) else { unreachable!() };
    perform(&mut history, last_write);
    history.record(EventKind::Phase { phase: Phase::Final });
    for first in generator.finale() {
        let mut next = Some(first.op);
        while let Some(op) = next {
            next = generator.follow_up(first.node, &perform(&mut history, op));
        }
    }
    conclusion(&history.check())
}

#[test]
fn a_correct_log_is_valid_and_the_loss_of_its_last_event_is_found() {
    for seed in 0..50 {
        assert_eq!([false, true].map(|bug| run(Seed(seed), None, bug)), ["valid", "lost"], "seed {seed}");
    }
}

#[test]
fn replays_find_a_deletion_that_a_compaction_has_discarded() {
    let count = |has_bug, expected| (0..50).filter(|seed| run(Seed(*seed), Some(25), has_bug) == expected).count();
    assert_eq!(count(false, "valid"), 50);
    assert!(count(true, "lost") > 25, "{}", count(true, "lost"));
}
