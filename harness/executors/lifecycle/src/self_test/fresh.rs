//! Shows that fresh updates take effect. A target may acknowledge jobs that no worker runs any more.
//!
//! Each round makes one more update, because a weak target may lose some. It reads the newest one, and the oldest, which
//! has had the most time. Any effect ends the test.

use std::time::Duration;

use duress_core::history::recovery::{Symptom, UnprovenOperation};
use duress_core::history::{Completion, Op, Outcome, Value};

use super::TestedObject;

/// Fewer updates without an effect prove nothing. A transfer may be acknowledged and declined, or two may cancel out.
const MIN_UPDATES: usize = 5;

/// The state after an operation.
pub(super) enum Progress {
    /// The round goes on.
    Pending,
    /// The round has shown no effect.
    Missed,
    /// The test is over, with its failure if it has one.
    Ended(Option<UnprovenOperation>),
}

/// The read-back of one workload's fresh updates.
#[derive(Clone, Debug)]
pub(super) struct FreshUpdates {
    object: TestedObject,
    /// A slot that generates updates.
    pub(super) slot: usize,
    max_lag: Duration,
    /// The generator's next operation, which follows the planned reads.
    next: Option<Op>,
    reads: Vec<Op>,
    /// The acknowledged updates, each with its read.
    updates: Vec<(Op, Op)>,
    /// The first result of each read.
    baselines: Vec<(Op, Value)>,
    /// The invocations of the first unsuccessful operation, and of the first acknowledged update.
    first_failure: Option<Duration>,
    first_update: Duration,
}

impl FreshUpdates {
    pub(super) fn new(object: TestedObject, slot: usize, max_lag: Duration) -> FreshUpdates {
        let (next, reads, updates, baselines, first_failure, first_update) = Default::default();
        FreshUpdates { object, slot, max_lag, next, reads, updates, baselines, first_failure, first_update }
    }

    /// Takes the generator's next operation. The effect on a sum is a difference from an earlier read.
    pub(super) fn plan(&mut self, op: Op) {
        if self.object.is_sum() {
            self.reads.extend(self.object.read_back(&op));
        }
        self.next = Some(op);
    }

    pub(super) fn take_read(&mut self) -> Option<Op> {
        self.reads.pop()
    }

    pub(super) fn take_update(&mut self) -> Option<Op> {
        self.next.take()
    }

    /// Notes the completion of an operation of the generator.
    pub(super) fn updated(&mut self, Completion { op, outcome, .. }: &Completion, invoked: Duration) -> Progress {
        if *outcome != Outcome::Ok {
            return self.unsuccessful(invoked);
        }
        let Some(read) = self.object.read_back(op) else { return Progress::Pending };
        match self.updates.first() {
            None => self.first_update = invoked,
            Some((_, oldest)) if *oldest != read => self.reads.push(oldest.clone()),
            Some(_) => {}
        }
        self.reads.push(read.clone());
        self.updates.push((op.clone(), read));
        Progress::Pending
    }

    /// Notes the completion of a read.
    pub(super) fn read(&mut self, Completion { op, outcome, result, .. }: &Completion, invoked: Duration) -> Progress {
        if *outcome != Outcome::Ok {
            return self.unsuccessful(invoked);
        }
        if self.shows_effect(op, result) {
            return Progress::Ended(None);
        }
        if self.next.is_some() || !self.reads.is_empty() {
            return Progress::Pending;
        }
        let waited = invoked.saturating_sub(self.first_update);
        if waited <= self.max_lag || self.updates.len() < MIN_UPDATES {
            return Progress::Missed;
        }
        Progress::Ended(Some(UnprovenOperation {
            nodes: None,
            function: self.updates[0].0.name().into(),
            symptom: Symptom::NoEffect,
            attempts: self.updates.len(),
            waited_ms: waited.as_millis() as u64,
            error: None,
        }))
    }

    fn shows_effect(&mut self, read: &Op, result: &Value) -> bool {
        let object = self.object;
        match self.baselines.iter().find(|(earlier, _)| earlier == read) {
            Some((_, before)) if object.is_sum() => return before != result,
            // The target is busy with earlier updates, whose outcome was unknown.
            Some((_, before)) if object.listed(result).len() > object.listed(before).len() => return true,
            Some(_) => {}
            None => self.baselines.push((read.clone(), result.clone())),
        }
        let mut updates = self.updates.iter().filter(|(_, own)| own == read);
        !object.is_sum() && updates.any(|(update, _)| object.shows(update, &Value::Nil, result))
    }

    /// Operations that fail say nothing about effects. The final reads and the test of each kind report them.
    fn unsuccessful(&mut self, invoked: Duration) -> Progress {
        let since = *self.first_failure.get_or_insert(invoked);
        if invoked > since + self.max_lag * 2 { Progress::Ended(None) } else { Progress::Pending }
    }
}
