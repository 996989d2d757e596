//! The set of configurations reachable after the events so far. If a return empties it, the history is not
//! linearizable.
//!
//! This follows just-in-time linearization (Lowe, *Testing for Linearizability*, 2017, §5). At a return, each
//! configuration that has not applied the operation is expanded by applying in-flight operations, the returning one
//! last. Deferring the others loses nothing, because they can be applied right afterwards. Masks cover only in-flight
//! operations. These rules keep the set small:
//!
//! - *Eager reads*: a read of the current value is applied immediately.
//! - *Lazy writes*: a write in flight when another is applied can be linearized unobserved just before it, and so
//!   becomes optional (absorbed). At its return, only absorption at an earlier return counts: a write applied now could
//!   equally wait until after the returning one.
//! - *Unobserved writes are deferred*: a write other than the returning one is applied only if a waiting read, CAS or
//!   chain of pending CAS operations could observe it. The same holds for pending writes, including one of the current
//!   value, which can absorb other writes before a CAS.
//! - *Identical operations* are applied in return order, if known, with pending ones last.
//! - Dominated configurations are dropped ([`super::antichain`]).

use duress_checker_api::{Deadline, Limit};
use duress_core::history::registers::{Action, PENDING};

use super::antichain::{Antichain, Configuration, SlotKinds};
use super::certificate::{Trail, TrailStep};
use super::mask::Mask;
use super::pending::PendingOps;

/// An operation in progress.
#[derive(Clone, Copy)]
pub(super) struct InFlightSlot<const N: usize> {
    /// The operation's index.
    op: u32,
    pub(super) action: Action,
    /// The return position, or [`PENDING`] if unknown.
    ret: u32,
    /// Identical operations that return before it.
    before: Mask<N>,
}

/// The in-flight operations that involve one value.
#[derive(Clone, Copy)]
pub(super) struct ValueSlots<const N: usize> {
    reads: Mask<N>,
    differs: Mask<N>,
    writes: Mask<N>,
    cas_from: Mask<N>,
}

impl<const N: usize> ValueSlots<N> {
    pub(super) const EMPTY: ValueSlots<N> =
        ValueSlots { reads: Mask::EMPTY, differs: Mask::EMPTY, writes: Mask::EMPTY, cas_from: Mask::EMPTY };
}

/// A search budget and the countdown to its next check.
pub(super) struct BudgetMeter {
    pub(super) deadline: Deadline,
    pub(super) memory_bytes: usize,
    until_clock: u32,
}

impl BudgetMeter {
    pub(super) fn new(deadline: Deadline, memory_bytes: usize) -> BudgetMeter {
        BudgetMeter { deadline, memory_bytes, until_clock: 1 }
    }
}

/// The number of expansions, and of comparisons, between budget checks.
const CLOCK_INTERVAL: u32 = 256;
const CLOCK_COMPARISONS: u64 = 1 << 16;

pub(super) struct Frontier<const N: usize> {
    pub(super) slots: Vec<InFlightSlot<N>>,
    pub(super) occupied: Mask<N>,
    pub(super) by_value: Vec<ValueSlots<N>>,
    pub(super) kinds: SlotKinds<N>,
    differs: Mask<N>,
    pub(super) pending: PendingOps,
    pub(super) configurations: Vec<Configuration<N>>,
    pub(super) next: Antichain<N>,
    intermediate: Antichain<N>,
    /// The number of expanded `intermediate` configurations, if a return was interrupted.
    interrupted: Option<usize>,
    /// Whether the outcomes of in-flight operations are still unknown.
    pub(super) online: bool,
    /// Use pending operations only at returns that nothing else explains. This may miss a linearization.
    pub(super) lazy_pending: bool,
    /// Whether pending operations are excluded at the current return.
    skip_pending: bool,
    /// Scratch buffer for [`Frontier::find_leading`].
    leading: Vec<u32>,
    pub(super) trail: Trail,
}

impl<const N: usize> Frontier<N> {
    /// Creates an empty frontier. Call [`Frontier::reset`] before use.
    pub(super) fn new() -> Self {
        let slot = InFlightSlot { op: 0, action: Action::Read(0), ret: 0, before: Mask::EMPTY };
        Frontier {
            slots: vec![slot; Mask::<N>::SLOTS],
            occupied: Mask::EMPTY,
            by_value: Vec::new(),
            kinds: SlotKinds { reads: Mask::EMPTY, writes: Mask::EMPTY, cas: Mask::EMPTY },
            differs: Mask::EMPTY,
            pending: PendingOps::new(),
            configurations: Vec::new(),
            next: Antichain::new(),
            intermediate: Antichain::new(),
            interrupted: None,
            online: false,
            lazy_pending: false,
            skip_pending: false,
            leading: Vec::new(),
            trail: Trail::new(false),
        }
    }

    /// Starts a history whose values are below `values`.
    pub(super) fn reset(&mut self, initial: u32, values: usize, certify: bool) {
        self.occupied = Mask::EMPTY;
        self.kinds = SlotKinds { reads: Mask::EMPTY, writes: Mask::EMPTY, cas: Mask::EMPTY };
        self.differs = Mask::EMPTY;
        self.by_value.clear();
        self.by_value.resize(values, ValueSlots::EMPTY);
        self.pending.reset();
        self.configurations.clear();
        self.configurations.push(Configuration::new(initial, Trail::START));
        self.configurations.shrink_to(1 << 14);
        self.next.clear();
        self.next.release();
        self.intermediate.clear();
        self.intermediate.release();
        (self.interrupted, self.online, self.lazy_pending) = (None, false, false);
        self.trail = Trail::new(certify);
    }

    /// The reachable configurations. Empty if the history is not linearizable.
    pub(super) fn configurations(&self) -> &[Configuration<N>] {
        &self.configurations
    }

    /// The register's value, if there is one configuration and nothing is in flight. An applicable operation that
    /// overlaps no other can then update it directly: using a pending operation would only yield dominated
    /// configurations.
    #[inline]
    pub(super) fn settled(&mut self) -> Option<&mut u32> {
        let settled = self.occupied.is_empty() && !self.trail.is_enabled();
        match self.configurations.as_mut_slice() {
            [configuration] if settled => Some(&mut configuration.value),
            _ => None,
        }
    }

    /// Records the invocation of an operation that will return. The slot must be free.
    #[inline]
    pub(super) fn call(&mut self, slot: usize, op: u32, action: Action, ret: u32) {
        let mut before = Mask::EMPTY;
        if ret != PENDING {
            for other in self.identical(action).slots() {
                if self.slots[other].ret < ret {
                    before.set(other);
                } else {
                    self.slots[other].before.set(slot);
                }
            }
        }
        self.occupy(slot, InFlightSlot { op, action, ret, before });
        match action {
            Action::Read(value) => {
                for configuration in self.configurations.iter_mut().filter(|c| c.value == value) {
                    configuration.done.set(slot);
                }
            }
            Action::Differs(value) => {
                for configuration in self.configurations.iter_mut().filter(|c| c.value != value) {
                    configuration.done.set(slot);
                }
            }
            Action::Write(_) | Action::Cas { .. } => {}
        }
    }

    #[inline]
    pub(super) fn occupy(&mut self, slot: usize, entry: InFlightSlot<N>) {
        self.occupied.set(slot);
        match entry.action {
            Action::Read(value) => {
                self.kinds.reads.set(slot);
                self.by_value[value as usize].reads.set(slot);
            }
            Action::Differs(value) => {
                self.kinds.reads.set(slot);
                self.differs.set(slot);
                self.by_value[value as usize].differs.set(slot);
            }
            Action::Write(to) => {
                self.kinds.writes.set(slot);
                self.by_value[to as usize].writes.set(slot);
            }
            Action::Cas { from, .. } => {
                self.kinds.cas.set(slot);
                self.by_value[from as usize].cas_from.set(slot);
            }
        }
        self.slots[slot] = entry;
    }

    /// The operations in progress that set the register in the same way.
    #[inline]
    fn identical(&self, action: Action) -> Mask<N> {
        match action {
            Action::Write(to) => self.by_value[to as usize].writes,
            Action::Cas { from, .. } => {
                let mut same = self.by_value[from as usize].cas_from;
                for slot in same.slots().filter(|slot| self.slots[*slot].action != action) {
                    same.clear(slot);
                }
                same
            }
            Action::Read(_) | Action::Differs(_) => Mask::EMPTY,
        }
    }

    /// Records the invocation of an indeterminate operation that is useful up to event `until`.
    pub(super) fn call_pending(&mut self, op: u32, action: Action, until: u32) {
        let serial = self.pending.call(action, until);
        self.trail.pending(serial, op);
    }

    /// Processes an operation's return. After a limit is reached, repeating the call resumes the work.
    #[inline]
    pub(super) fn on_return(&mut self, slot: usize, now: u32, meter: &mut BudgetMeter) -> Result<(), Limit> {
        if self.interrupted.is_none() && self.configurations.iter().all(|c| c.done.contains(slot)) {
            // Distinct configurations remain distinct.
            self.free(slot);
            self.configurations.iter_mut().for_each(|c| c.done.clear(slot));
        } else {
            if self.interrupted.is_none() {
                self.skip_pending = self.lazy_pending;
            }
            self.expand(slot, now, meter)?;
            if std::mem::take(&mut self.skip_pending) && self.next.get(0).is_none() {
                self.expand(slot, now, meter)?;
            }
            self.free(slot);
            self.next.take_into(&mut self.configurations);
        }
        self.trail.compact(&mut self.configurations);
        Ok(())
    }

    /// Collects the successor configurations for this return in `next`.
    fn expand(&mut self, slot: usize, now: u32, meter: &mut BudgetMeter) -> Result<(), Limit> {
        let mut at = self.interrupted.take().unwrap_or_else(|| {
            for at in 0..self.configurations.len() {
                let configuration = self.configurations[at];
                if configuration.done.contains(slot) || configuration.absorbed.contains(slot) {
                    self.keep(configuration, slot);
                }
                if !configuration.done.contains(slot) {
                    self.intermediate.add(configuration, &self.kinds, &self.pending);
                }
            }
            0
        });
        while let Some(configuration) = self.intermediate.get(at) {
            if let Some(configuration) = configuration {
                if let Err(limit) = self.check_budget(meter) {
                    self.interrupted = Some(at);
                    return Err(limit);
                }
                self.add_successors(&configuration, slot, now);
            }
            at += 1;
        }
        self.intermediate.clear();
        Ok(())
    }

    #[inline]
    fn check_budget(&mut self, meter: &mut BudgetMeter) -> Result<(), Limit> {
        meter.until_clock -= 1;
        if meter.until_clock > 0 && self.next.work + self.intermediate.work < CLOCK_COMPARISONS {
            return Ok(());
        }
        meter.until_clock = CLOCK_INTERVAL;
        (self.next.work, self.intermediate.work) = (0, 0);
        if self.bytes() > meter.memory_bytes {
            return Err(Limit::Memory);
        }
        if meter.deadline.passed() { Err(Limit::Time) } else { Ok(()) }
    }

    /// Estimated bytes in use. Depends on the contents, not on retained capacity.
    pub(super) fn bytes(&self) -> usize {
        let configurations = self.configurations.len() * 2 * size_of::<Configuration<N>>();
        configurations + self.next.bytes() + self.intermediate.bytes() + self.pending.bytes() + self.trail.bytes()
    }

    /// Frees an operation's slot without clearing its bits in the configurations.
    #[inline]
    pub(super) fn free(&mut self, slot: usize) {
        self.occupied.clear(slot);
        self.kinds.reads.clear(slot);
        self.kinds.writes.clear(slot);
        self.kinds.cas.clear(slot);
        self.differs.clear(slot);
        let InFlightSlot { action, ret, .. } = self.slots[slot];
        match action {
            Action::Read(value) => self.by_value[value as usize].reads.clear(slot),
            Action::Differs(value) => self.by_value[value as usize].differs.clear(slot),
            Action::Write(value) => self.by_value[value as usize].writes.clear(slot),
            Action::Cas { from, .. } => self.by_value[from as usize].cas_from.clear(slot),
        }
        if ret != PENDING {
            for other in self.identical(action).slots() {
                self.slots[other].before.clear(slot);
            }
        }
    }

    /// Adds the direct successors of a configuration that has not applied slot `last`.
    #[inline]
    fn add_successors(&mut self, from: &Configuration<N>, last: usize, now: u32) {
        for slot in self.by_value[from.value as usize].cas_from.without(from.done).slots() {
            let InFlightSlot { op, action, before, .. } = self.slots[slot];
            let Action::Cas { to, .. } = action else { continue };
            if before.without(from.done).is_empty() {
                let mut new = *from;
                new.done.set(slot);
                self.step(new, to, TrailStep::Operation(op), last, now);
            }
        }
        let mut leading = std::mem::take(&mut self.leading);
        // Pending operations can only help an unsatisfied read or CAS.
        let pending = !self.skip_pending
            && !self.pending.is_empty()
            && !self.kinds.reads.or(self.kinds.cas).without(from.done).is_empty();
        leading.clear();
        if pending {
            self.find_leading(from, &mut leading);
        }
        for slot in self.kinds.writes.without(from.done).slots() {
            let InFlightSlot { op, action, before, .. } = self.slots[slot];
            let Action::Write(to) = action else { continue };
            let allowed =
                slot == last || (before.without(from.done).is_empty() && self.is_observable(to, from, &leading));
            if allowed {
                let mut new = *from;
                new.done.set(slot);
                new.absorbed = from.absorbed.or(self.kinds.writes).without(new.done);
                self.step(new, to, TrailStep::Operation(op), last, now);
            }
        }
        if pending {
            self.add_pending_successors(from, last, now, &leading);
        }
        self.leading = leading;
    }

    fn add_pending_successors(&mut self, from: &Configuration<N>, last: usize, now: u32, leading: &[u32]) {
        for class in 0..self.pending.classes.len() {
            let Some((action, serial)) = self.pending.classes[class].map(|class| (class.action, class.serial)) else {
                continue;
            };
            let to = match action {
                Action::Write(to) => to,
                Action::Cas { from: found, to } if found == from.value => to,
                _ => continue,
            };
            if !self.pending.has_unused(from.used, class)
                || !self.is_observable(to, from, leading)
                || (!self.online && !self.identical(action).without(from.done).is_empty())
            {
                continue;
            }
            let mut new = *from;
            new.used = self.pending.consume(from.used, class);
            if matches!(action, Action::Write(_)) {
                new.absorbed = from.absorbed.or(self.kinds.writes).without(new.done);
            }
            self.step(new, to, TrailStep::Pending(serial), last, now);
        }
    }

    #[inline]
    fn step(&mut self, mut new: Configuration<N>, value: u32, step: TrailStep, last: usize, now: u32) {
        new.value = value;
        let by_value = &self.by_value[value as usize];
        new.done = new.done.or(by_value.reads).or(self.differs.without(by_value.differs));
        let trail = new.trail;
        new.trail = self.trail.next();
        let kept = if new.done.contains(last) {
            self.keep(new, last)
        } else {
            self.intermediate.add(new, &self.kinds, &self.pending)
        };
        if kept {
            self.trail.push(trail, step, now);
        }
    }

    /// Keeps a configuration for after the return of slot `last`, clearing that slot's bits.
    #[inline]
    fn keep(&mut self, mut configuration: Configuration<N>, last: usize) -> bool {
        configuration.done.clear(last);
        configuration.absorbed.clear(last);
        self.next.add(configuration, &self.kinds, &self.pending)
    }

    /// Whether a waiting operation could observe `value`, directly or through pending CAS operations.
    #[inline]
    fn is_observable(&self, value: u32, configuration: &Configuration<N>, leading: &[u32]) -> bool {
        let by_value = &self.by_value[value as usize];
        let observers = by_value.reads.or(by_value.cas_from).or(self.differs.without(by_value.differs));
        !observers.without(configuration.done).is_empty() || leading.contains(&value)
    }

    /// Finds the values from which pending CAS operations lead to an observable value.
    #[inline]
    fn find_leading(&self, configuration: &Configuration<N>, leading: &mut Vec<u32>) {
        let mut more = true;
        while std::mem::take(&mut more) {
            for (class, known) in self.pending.classes.iter().enumerate() {
                if let Some(Action::Cas { from, to }) = known.map(|class| class.action)
                    && self.pending.has_unused(configuration.used, class)
                    && !leading.contains(&from)
                    && self.is_observable(to, configuration, leading)
                {
                    leading.push(from);
                    more = true;
                }
            }
        }
    }

    /// Whether most stored multisets belong to discarded configurations.
    #[inline]
    pub(super) fn needs_compaction(&self) -> bool {
        self.pending.multisets() > 1024 + 16 * self.configurations.len()
    }

    /// Drops pending operations that are useless from `now` on. Returns the next expiry.
    pub(super) fn expire(&mut self, now: u32) -> u32 {
        if self.pending.expire(now) || self.pending.bytes() > 1 << 20 || self.needs_compaction() {
            let old = self.pending.renew();
            for at in 0..self.configurations.len() {
                let mut moved = self.configurations[at];
                moved.used = self.pending.migrate(&old, moved.used);
                self.next.add(moved, &self.kinds, &self.pending);
            }
            self.next.take_into(&mut self.configurations);
        }
        self.pending.classes.iter().flatten().map(|class| class.until).min().unwrap_or(u32::MAX)
    }
}
