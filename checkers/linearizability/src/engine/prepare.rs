//! Preprocesses one key's operations in a single pass with reusable buffers: orders the events, interns values, drops
//! irrelevant operations and detects trivial violations.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use duress_checker_api::RegisterOp;
use duress_core::history::registers::{Action, PENDING};

use super::sort::Record;
use super::values::ValueIds;
use crate::models::register::RegisterRet;
use crate::search::Entry;

/// An event: an operation's index times two, and one more for its return.
pub(super) type Event = u32;

/// One operation of a [`KeyProblem`].
#[derive(Clone, Copy, Debug)]
pub(super) struct PreparedOp {
    pub(super) action: Action,
    /// The invocation's position among the problem's events.
    pub(super) call: u32,
    /// The return's position among the problem's events, or [`PENDING`].
    pub(super) ret: u32,
    /// A slot that is unique among in-flight operations; `u32::MAX` if pending.
    pub(super) slot: u32,
}

/// Usage of one value. Positions start at 1; 0 precedes all events.
#[derive(Clone, Copy, Debug)]
pub(super) struct ValueUsage {
    /// Whether a writer of the value has been invoked. Always true for the initial value.
    set: bool,
    /// The last return that may depend on the value: by reading it, by observing a mismatch with another, or through a
    /// pending CAS from it.
    pub(super) needed: u32,
    /// The first return of an operation that sees or sets it, or [`PENDING`]; only if values are
    /// unique.
    pub(super) first_return: u32,
    /// The last call of such an operation.
    pub(super) last_call: u32,
}

/// One key's operations, ready to be ordered. An operation here is an index of `ops`.
#[derive(Default)]
pub(super) struct KeyProblem {
    /// In the order of their calls.
    pub(super) ops: Vec<PreparedOp>,
    /// Each operation's index in the history.
    pub(super) ids: Vec<u32>,
    /// Calls (an operation times two) and returns (one more), in order.
    pub(super) events: Vec<Event>,
    pub(super) values: Vec<ValueUsage>,
    pub(super) initial: u32,
    /// How many operations return.
    pub(super) completed: usize,
    /// The slot count: the peak concurrency among operations that return.
    pub(super) max_concurrency: usize,
    /// Whether some operations have no return.
    pub(super) pending: bool,
    /// The first operation to return a value that cannot have been written.
    pub(super) refuted: Option<u32>,
    /// Nothing but reads and writes, and no two writes of one value, the initial one included.
    pub(super) unique: bool,
    /// Values in the order of their first returns; only if they are unique.
    pub(super) by_return: Vec<u32>,
    numbers: ValueIds,
    /// In-flight operations, packed as (return, index): the earliest to return, and a heap of the rest.
    first: u64,
    others: BinaryHeap<Reverse<u64>>,
    free: Vec<u32>,
    pending_cas: Vec<(u32, u32)>,
    /// The last return of an operation that observed a mismatch.
    differs: u32,
}

/// An operation of the general search.
type RegisterEntry = Entry<RegisterOp<u32>, RegisterRet<u32>>;

/// Nothing is in progress.
const IDLE: u64 = u64::MAX;

impl KeyProblem {
    /// Rebuilds the problem. Calls `records` a second time if they are not in invocation order.
    pub(super) fn fill<I: Iterator<Item = Record>>(&mut self, initial: u32, records: impl Fn() -> I) {
        if !self.fill_sorted(initial, records()) {
            let mut sorted: Vec<Record> = records().collect();
            sorted.sort_unstable_by_key(|record| record.invoked);
            self.fill_sorted(initial, sorted.into_iter());
        }
        self.propagate_needed();
    }

    /// False if the records turn out not to be in order.
    fn fill_sorted(&mut self, initial: u32, records: impl Iterator<Item = Record>) -> bool {
        self.clear(initial);
        let count = records.size_hint().0;
        self.ops.reserve(count);
        self.ids.reserve(count);
        self.events.reserve(count * 2);
        let mut last = 0;
        for record in records {
            if record.invoked < last {
                return false;
            }
            last = record.invoked;
            while self.first >> 32 <= u64::from(record.invoked) {
                self.process_return();
            }
            if self.refuted.is_none() {
                self.call(&record);
            } else if record.returned != PENDING {
                // After a refutation, operations are only counted.
                self.completed += 1;
            }
        }
        while self.first != IDLE {
            self.process_return();
        }
        true
    }

    fn clear(&mut self, initial: u32) {
        self.ops.clear();
        self.ids.clear();
        self.events.clear();
        self.values.clear();
        self.by_return.clear();
        self.first = IDLE;
        self.others.clear();
        self.free.clear();
        self.pending_cas.clear();
        self.differs = 0;
        self.numbers.reset();
        self.initial = self.numbers.number(initial);
        self.values.push(ValueUsage { set: true, needed: 0, first_return: 0, last_call: 0 });
        self.by_return.push(self.initial);
        (self.completed, self.max_concurrency, self.pending) = (0, 0, false);
        (self.refuted, self.unique) = (None, true);
    }

    #[inline]
    fn call(&mut self, record: &Record) {
        let KeyProblem { numbers, values, .. } = self;
        let action = record.action.map(|value| {
            let number = numbers.number(value);
            if number as usize == values.len() {
                values.push(ValueUsage { set: false, needed: 0, first_return: PENDING, last_call: 0 });
            }
            number
        });
        let at = self.events.len() as u32;
        let action = match action {
            // A CAS that leaves the value unchanged is a read.
            Action::Cas { from, to } if from == to => Action::Read(from),
            action => action,
        };
        let is_pending = record.returned == PENDING;
        match action {
            Action::Read(_) | Action::Differs(_) if is_pending => return,
            Action::Read(value) => self.values[value as usize].last_call = at + 1,
            Action::Write(to) => {
                let value = &mut self.values[to as usize];
                self.unique &= !value.set;
                (value.set, value.last_call) = (true, at + 1);
            }
            Action::Cas { from, to } => {
                self.unique = false;
                self.values[to as usize].set = true;
                if is_pending {
                    self.pending_cas.push((from, to));
                }
            }
            Action::Differs(_) => self.unique = false,
        }
        let op = self.ops.len() as u32;
        let mut slot = u32::MAX;
        if is_pending {
            self.pending = true;
        } else {
            slot = self.free.pop().unwrap_or_else(|| {
                self.max_concurrency += 1;
                self.max_concurrency as u32 - 1
            });
            let mut open = u64::from(record.returned) << 32 | u64::from(op);
            if open < self.first {
                std::mem::swap(&mut open, &mut self.first);
            }
            if open != IDLE {
                self.others.push(Reverse(open));
            }
        }
        self.ops.push(PreparedOp { action, call: at, ret: PENDING, slot });
        self.ids.push(record.id);
        self.events.push(op * 2);
    }

    /// Processes the earliest outstanding return.
    #[inline]
    fn process_return(&mut self) {
        let op = self.first as u32;
        self.first = self.others.pop().map_or(IDLE, |Reverse(open)| open);
        self.completed += 1;
        let at = self.events.len() as u32;
        let operation = &mut self.ops[op as usize];
        operation.ret = at;
        self.free.push(operation.slot);
        self.events.push(op * 2 + 1);
        match operation.action {
            Action::Read(value) | Action::Cas { from: value, .. } => {
                let value = &mut self.values[value as usize];
                value.needed = at + 1;
                if !value.set {
                    self.refuted = self.refuted.or(Some(op));
                }
            }
            Action::Differs(_) => self.differs = at + 1,
            Action::Write(_) => {}
        }
        if self.unique
            && let Action::Read(value) | Action::Write(value) = operation.action
            && self.values[value as usize].first_return == PENDING
        {
            self.values[value as usize].first_return = at + 1;
            self.by_return.push(value);
        }
    }

    /// Propagates `needed` backwards through pending CAS operations.
    fn propagate_needed(&mut self) {
        if !self.pending {
            return;
        }
        // Any other value can explain a mismatch.
        if self.differs > 0 {
            self.values.iter_mut().for_each(|value| value.needed = value.needed.max(self.differs));
        }
        let mut changed = true;
        while std::mem::take(&mut changed) {
            for (from, to) in &self.pending_cas {
                let needed = self.values[*to as usize].needed;
                let from = &mut self.values[*from as usize];
                changed |= from.needed < needed;
                from.needed = from.needed.max(needed);
            }
        }
    }

    /// The last event at which a pending operation's value is needed, or `None` if it never is. Removing an unneeded
    /// operation from a linearization changes no result.
    pub(super) fn useful_until(&self, op: &PreparedOp) -> Option<u32> {
        let (Action::Write(to) | Action::Cas { to, .. }) = op.action else { return None };
        let needed = self.values[to as usize].needed;
        (needed > op.call + 1).then(|| needed - 1)
    }

    /// The relevant operations as entries of the general search, with their indices.
    pub(super) fn entries(&self) -> (Vec<RegisterEntry>, Vec<usize>) {
        let entry = |op: &PreparedOp| {
            let (register_op, ret) = match op.action {
                Action::Read(value) => (RegisterOp::Read, RegisterRet::Value(value)),
                Action::Write(value) => (RegisterOp::Write(value), RegisterRet::Done),
                Action::Cas { from, to } => (RegisterOp::Cas { from, to }, RegisterRet::Done),
                // The new value doesn't matter where it didn't match.
                Action::Differs(value) => (RegisterOp::Cas { from: value, to: value }, RegisterRet::Mismatch),
            };
            Entry {
                op: register_op,
                invoked: op.call.into(),
                returned: (op.ret != PENDING).then_some((op.ret.into(), ret)),
                passive: matches!(op.action, Action::Read(_) | Action::Differs(_)),
            }
        };
        let is_relevant = |(_, op): &(usize, &PreparedOp)| op.ret != PENDING || self.useful_until(op).is_some();
        self.ops.iter().enumerate().filter(is_relevant).map(|(i, op)| (entry(op), i)).unzip()
    }
}
