//! The calls of one partition without their types, so that only decoding and searching are compiled once per model.

use std::borrow::Cow;

use duress_checker_api::{DeadEnd, Deadline};
use duress_core::history::Value;

use crate::object::{CallOf, Object, with_prefix};
use crate::proofs::ViolationProof;
use crate::search::entry::{Entries, Entry, MonitorVerdict, Outcome};
use crate::search::{certify, dead_ends};

/// An [`ObjectPartition`](crate::object::ObjectPartition) of any object.
pub(super) struct Partition<'h> {
    pub(super) key: &'h Option<Value>,
    pub(super) sources: &'h [u32],
    pub(super) calls: &'h dyn Calls,
}

/// A call without its operation and result. `op` is the call's index.
pub(crate) type Interval = Entry<usize, ()>;

pub(crate) type BoxedCalls<'c> = Box<dyn Calls + 'c>;

/// Calls of an object, in the order of their invocations. A method without a comment is that of [`Object`].
pub(crate) trait Calls: Sync {
    fn count(&self) -> usize;

    fn interval(&self, at: usize) -> Interval;

    /// The calls that `intervals` refer to, with their invocation times. Those without a return become indeterminate.
    fn select(&self, intervals: &[Interval]) -> BoxedCalls<'_>;

    /// These calls after each of [`Object::candidate_prefixes`] if the initial state is `unknown`, or else after none.
    fn prefixed(&self, unknown: bool) -> Option<Box<dyn Iterator<Item = BoxedCalls<'_>> + '_>>;

    /// The calls up to the return of `call`, with each of its [`Object::alternative_results`].
    fn alternatives(&self, call: usize) -> Box<dyn ExactSizeIterator<Item = (BoxedCalls<'_>, Option<usize>)> + '_>;

    /// These calls after the [`Object::missing_operation`] of each of `blocking`, and the name of the last one.
    fn with_missing(&self, blocking: &[usize]) -> Option<(BoxedCalls<'_>, &'static str)>;

    /// See [`certify::flaw`].
    fn flaw(&self, order: &[usize]) -> Option<&'static str>;

    /// See [`certify::search`].
    fn has_order(&self, deadline: Deadline, memory: usize) -> Option<bool>;

    /// See [`dead_ends::dead_ends`].
    fn dead_ends(&self) -> Vec<DeadEnd>;

    fn monitor(&self) -> Option<MonitorVerdict>;

    fn search(&self, deadline: Deadline, memory: usize, certify: bool) -> Outcome;

    fn proof(&self) -> Option<ViolationProof>;

    fn cuts(&self, calls: &[usize]) -> Vec<Vec<usize>>;

    fn classes(&self) -> Vec<Option<u64>>;

    fn looks_ahead(&self) -> bool;

    fn is_open(&self) -> bool;
}

impl dyn Calls + '_ {
    pub(crate) fn intervals(&self) -> impl Iterator<Item = Interval> {
        (0..self.count()).map(|at| self.interval(at))
    }

    pub(crate) fn returned_at(&self, at: usize) -> Option<u64> {
        self.interval(at).returned.map(|(end, ())| end)
    }

    /// See [`crate::object::early_count`].
    pub(crate) fn early_count(&self) -> usize {
        self.intervals().take_while(|interval| interval.invoked == 0).count()
    }
}

pub(crate) struct TypedCalls<'c, O: Object> {
    object: &'c O,
    entries: Cow<'c, Entries<O::Spec>>,
}

impl<'c, O: Object> TypedCalls<'c, O> {
    pub(crate) fn new(object: &'c O, entries: &'c Entries<O::Spec>) -> Self {
        TypedCalls { object, entries: Cow::Borrowed(entries) }
    }

    fn with_entries(&self, entries: Vec<CallOf<O>>) -> BoxedCalls<'_> {
        Box::new(TypedCalls { object: self.object, entries: Cow::Owned(entries) })
    }
}

impl<O: Object> Calls for TypedCalls<'_, O> {
    fn count(&self) -> usize {
        self.entries.len()
    }

    fn interval(&self, at: usize) -> Interval {
        let Entry { invoked, ref returned, passive, .. } = self.entries[at];
        Entry { op: at, invoked, returned: returned.as_ref().map(|(end, _)| (*end, ())), passive }
    }

    fn select(&self, intervals: &[Interval]) -> BoxedCalls<'_> {
        if intervals.len() == self.count() && (0..intervals.len()).all(|at| intervals[at] == self.interval(at)) {
            return Box::new(TypedCalls::new(self.object, &self.entries));
        }
        let restore = |interval: &Interval| {
            let entry = self.entries[interval.op].clone();
            Entry { invoked: interval.invoked, returned: interval.returned.and(entry.returned), ..entry }
        };
        self.with_entries(intervals.iter().map(restore).collect())
    }

    fn prefixed(&self, unknown: bool) -> Option<Box<dyn Iterator<Item = BoxedCalls<'_>> + '_>> {
        let prefixes = if unknown { self.object.candidate_prefixes(&self.entries)? } else { vec![Vec::new()] };
        let prefixed = |prefix: Vec<_>| self.with_entries(with_prefix(self.object, &prefix, &self.entries));
        Some(Box::new(prefixes.into_iter().map(prefixed)))
    }

    fn alternatives(&self, call: usize) -> Box<dyn ExactSizeIterator<Item = (BoxedCalls<'_>, Option<usize>)> + '_> {
        let end = self.interval(call).returned.map_or(u64::MAX, |(end, ())| end);
        Box::new(self.object.alternative_results(&self.entries, call).into_iter().map(move |(ret, writer)| {
            let mut entries = self.entries.to_vec();
            entries[call].returned = Some((end, ret));
            entries.retain(|entry| entry.invoked <= end);
            (self.with_entries(entries), writer)
        }))
    }

    fn with_missing(&self, blocking: &[usize]) -> Option<(BoxedCalls<'_>, &'static str)> {
        let mut entries = self.entries.to_vec();
        let mut name = "";
        for at in blocking {
            let op;
            (op, name) = self.object.missing_operation(&self.entries[*at])?;
            entries.insert(0, Entry { op, invoked: 0, returned: None, passive: false });
        }
        Some((self.with_entries(entries), name))
    }

    fn flaw(&self, order: &[usize]) -> Option<&'static str> {
        certify::flaw(self.object.initial(), &self.entries, order)
    }

    fn has_order(&self, deadline: Deadline, memory: usize) -> Option<bool> {
        certify::search(self.object.initial(), &self.entries, deadline, memory)
    }

    fn dead_ends(&self) -> Vec<DeadEnd> {
        dead_ends::dead_ends(self.object.initial(), &self.entries, |_, _| None)
    }

    fn monitor(&self) -> Option<MonitorVerdict> {
        self.object.monitor(&self.entries)
    }

    fn search(&self, deadline: Deadline, memory: usize, certify: bool) -> Outcome {
        self.object.search(&self.entries, deadline, memory, certify)
    }

    fn proof(&self) -> Option<ViolationProof> {
        self.object.proof(&self.entries)
    }

    fn cuts(&self, calls: &[usize]) -> Vec<Vec<usize>> {
        self.object.cuts(&self.entries, calls)
    }

    fn classes(&self) -> Vec<Option<u64>> {
        self.object.classes(&self.entries)
    }

    fn looks_ahead(&self) -> bool {
        self.object.looks_ahead()
    }

    fn is_open(&self) -> bool {
        self.object.is_open()
    }
}
