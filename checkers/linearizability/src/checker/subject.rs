//! A type-erased view of a partition, so that the shrinker is compiled once and not once per model.

use std::borrow::Cow;

use duress_checker_api::Deadline;

use crate::object::{Object, with_prefix};
use crate::search::entry::{Entries, Entry, MonitorVerdict, Outcome};

/// A call without its operation and result. `op` is the call's index in the partition.
pub(crate) type Interval = Entry<usize, ()>;

/// The parameters of one attempt to refute a subset of the calls.
#[derive(Clone, Copy)]
pub(crate) struct ShrinkAttempt {
    pub(super) deadline: Deadline,
    pub(super) memory: usize,
    /// Only a monitor may refute the calls.
    pub(super) by_rule: bool,
    /// The initial state is unknown, so the calls must fail after every candidate prefix.
    pub(super) unknown: bool,
    /// Failures at later returns are ignored.
    pub(super) horizon: u64,
}

/// The reason why some calls are not linearizable.
pub(crate) struct SubsetViolation {
    /// The position, among those calls, of the one at whose return every order fails.
    pub(super) blocking: Option<usize>,
    /// The rule that a monitor found to be broken.
    pub(super) rule: Option<&'static str>,
}

/// The calls to shrink, with the model's methods on them.
pub(crate) trait ShrinkSubject {
    fn intervals(&self) -> Vec<Interval>;

    /// See [`Object::looks_ahead`].
    fn looks_ahead(&self) -> bool;

    /// See [`Object::cuts`].
    fn cuts(&self, intervals: &[Interval], calls: &[usize]) -> Vec<Vec<usize>>;

    /// See [`Object::classes`].
    fn classes(&self, intervals: &[Interval]) -> Vec<Option<u64>>;

    /// `None` if the calls are linearizable or the attempt is inconclusive.
    fn violation(&self, intervals: &[Interval], attempt: ShrinkAttempt) -> Option<SubsetViolation>;
}

/// The calls of one partition of an object.
pub(crate) struct TypedSubject<'p, O: Object> {
    pub(crate) object: &'p O,
    pub(crate) entries: &'p Entries<O::Spec>,
}

impl<O: Object> TypedSubject<'_, O> {
    fn interval(&self, at: usize) -> Interval {
        let Entry { invoked, ref returned, passive, .. } = self.entries[at];
        Entry { op: at, invoked, returned: returned.as_ref().map(|(end, _)| (*end, ())), passive }
    }

    /// Puts the operations and results back into intervals. The whole partition, unchanged, is not copied.
    #[inline(never)]
    fn restore(&self, intervals: &[Interval]) -> Cow<'_, Entries<O::Spec>> {
        if intervals.len() == self.entries.len() && (0..intervals.len()).all(|at| intervals[at] == self.interval(at)) {
            return Cow::Borrowed(self.entries);
        }
        let restore = |interval: &Interval| {
            let entry = self.entries[interval.op].clone();
            Entry { invoked: interval.invoked, returned: interval.returned.and(entry.returned), ..entry }
        };
        intervals.iter().map(restore).collect()
    }

    /// Looks for a violation from the object's default initial state.
    fn refute(&self, entries: &Entries<O::Spec>, attempt: ShrinkAttempt) -> Option<SubsetViolation> {
        let counts = |at: &usize| entries[*at].returned.as_ref().is_none_or(|(end, _)| *end <= attempt.horizon);
        match self.object.monitor(entries) {
            Some(MonitorVerdict::Linearizable) => return None,
            Some(MonitorVerdict::Contradiction { rule, calls }) if calls.iter().all(counts) => {
                return Some(SubsetViolation { blocking: None, rule: Some(rule) });
            }
            _ if attempt.by_rule => return None,
            _ => {}
        }
        match self.object.search(entries, attempt.deadline, attempt.memory, false) {
            Outcome::NotLinearizable { stuck } if counts(&stuck) => {
                Some(SubsetViolation { blocking: (!self.object.looks_ahead()).then_some(stuck), rule: None })
            }
            _ => None,
        }
    }
}

impl<O: Object> ShrinkSubject for TypedSubject<'_, O> {
    fn intervals(&self) -> Vec<Interval> {
        (0..self.entries.len()).map(|at| self.interval(at)).collect()
    }

    fn looks_ahead(&self) -> bool {
        self.object.looks_ahead()
    }

    fn cuts(&self, intervals: &[Interval], calls: &[usize]) -> Vec<Vec<usize>> {
        self.object.cuts(&self.restore(intervals), calls)
    }

    fn classes(&self, intervals: &[Interval]) -> Vec<Option<u64>> {
        self.object.classes(&self.restore(intervals))
    }

    fn violation(&self, intervals: &[Interval], attempt: ShrinkAttempt) -> Option<SubsetViolation> {
        let entries = self.restore(intervals);
        if !attempt.unknown {
            return self.refute(&entries, attempt);
        }
        for prefix in self.object.candidate_prefixes(&entries)? {
            if attempt.deadline.passed() {
                return None;
            }
            // Each call of the prefix shifts the history by two positions.
            let horizon = attempt.horizon.saturating_add(prefix.len() as u64 * 2);
            self.refute(&with_prefix(self.object, &prefix, &entries), ShrinkAttempt { horizon, ..attempt })?;
        }
        Some(SubsetViolation { blocking: None, rule: None })
    }
}
