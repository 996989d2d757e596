//! A heuristic depth-first search for one linearization.
//!
//! The forward search tracks every configuration, which is expensive under high concurrency. A linearizable history
//! usually has many linearizations, and one suffices. This search takes the steps of [`super::frontier`], most
//! promising first, with bounded backtracking. The prefix it reaches is linearizable. Giving up proves nothing, because
//! it discards old choices and skips steps that rarely help.

use std::collections::{BTreeMap, VecDeque};

use duress_core::history::registers::{Action, PENDING};

use super::antichain::{Antichain, Configuration, SlotKinds};
use super::frontier::BudgetMeter;
use super::mask::Mask;
use super::pending::PendingOps;
use super::prepare::{KeyProblem, PreparedOp};

type Slots = Mask<1>;

const NO_KINDS: SlotKinds<1> = SlotKinds { reads: Slots::EMPTY, writes: Slots::EMPTY, cas: Slots::EMPTY };

/// The backtracking distance, in events per concurrency slot.
const EVENTS_PER_SLOT: usize = 128;
/// An operation is urgent if it returns within this many events per concurrency slot.
const SOON_PER_SLOT: u32 = 2;
/// The maximum number of steps without progress: about one second.
const MAX_STALLED_STEPS: usize = 1 << 22;
/// A lower limit for histories with pending operations, where bounded backtracking cannot recover one that was consumed
/// long ago. Counted per operation, to match the cost of the forward search.
const MAX_STALLED_STEPS_PER_OP: usize = 32;
/// The maximum number of target values for detours.
const MAX_GOALS: usize = 64;
/// The number of steps between deadline checks.
const CLOCK_INTERVAL: u64 = 1 << 12;

/// The search state before an event; see [`Configuration`].
#[derive(Clone, Copy)]
struct DepthFirstState {
    at: usize,
    value: u32,
    done: Slots,
    absorbed: Slots,
}

/// A choice point: the return of an operation that is not yet linearized, and the steps tried there.
struct ChoicePoint {
    state: DepthFirstState,
    tried: Slots,
    tried_absorbing: bool,
    /// How many [detours](DepthFirstSearch::detours) were tried.
    detours: usize,
    /// The pending operation that the step from here has used up.
    used: Option<Action>,
}

#[derive(Clone, Copy)]
enum DepthFirstStep {
    /// The operation in this slot takes effect.
    Slot(usize),
    /// The returning write took effect just before another one.
    Absorbed,
    Pending(Action),
}

/// The in-flight operations that involve one value.
#[derive(Clone, Copy)]
struct ValueMasks {
    reads: Slots,
    differs: Slots,
    cas_from: Slots,
    /// Writes and CAS operations that set the value.
    sets: Slots,
}

/// Counts of unused pending operations, keyed by the value that they set.
#[derive(Default)]
struct UnusedPending(BTreeMap<(u32, Action), u32>);

impl UnusedPending {
    fn key(action: Action) -> (u32, Action) {
        let (Action::Write(to) | Action::Cas { to, .. } | Action::Read(to) | Action::Differs(to)) = action;
        (to, action)
    }

    fn put(&mut self, action: Action) {
        *self.0.entry(UnusedPending::key(action)).or_default() += 1;
    }

    fn take(&mut self, action: Action) {
        let count = self.0.remove(&UnusedPending::key(action)).expect("the pending operation is available");
        self.0.extend((count > 1).then_some((UnusedPending::key(action), count - 1)));
    }

    /// The operations that set `value`. CAS comes first because it is applicable less often than a write.
    fn setting(&self, value: u32) -> impl Iterator<Item = Action> {
        self.0.range((value, Action::Read(0))..(value + 1, Action::Read(0))).rev().map(|((_, action), _)| *action)
    }
}

/// A depth-first search with reusable buffers.
pub(super) struct DepthFirstSearch {
    /// The next event; the operations in progress are those before it.
    at: usize,
    slots: [PreparedOp; Slots::SLOTS],
    by_value: Vec<ValueMasks>,
    kinds: SlotKinds<1>,
    differs: Slots,
    /// Pending operations that were called and are not used.
    spare: UnusedPending,
    choices: VecDeque<ChoicePoint>,
    /// Visited configurations at revisited returns, within the backtracking distance.
    visited: BTreeMap<usize, Antichain<1>>,
    /// Always empty: `visited` ignores which pending operations were consumed.
    nothing_pending: PendingOps,
}

impl DepthFirstSearch {
    pub(super) fn new() -> DepthFirstSearch {
        DepthFirstSearch {
            at: 0,
            slots: [PreparedOp { action: Action::Read(0), call: 0, ret: 0, slot: 0 }; Slots::SLOTS],
            by_value: Vec::new(),
            kinds: NO_KINDS,
            differs: Slots::EMPTY,
            spare: UnusedPending::default(),
            choices: VecDeque::new(),
            visited: BTreeMap::new(),
            nothing_pending: PendingOps::new(),
        }
    }

    /// Returns the length of the event prefix found linearizable within half of the remaining time. The next event, if
    /// any, is a return. Returns 0 if the concurrency exceeds the slot count.
    pub(super) fn reach(&mut self, problem: &KeyProblem, meter: &BudgetMeter) -> usize {
        if problem.max_concurrency > Slots::SLOTS {
            return 0;
        }
        self.reset(problem);
        let mut state = DepthFirstState { at: 0, value: problem.initial, done: Slots::EMPTY, absorbed: Slots::EMPTY };
        let max_stalled = if problem.pending {
            MAX_STALLED_STEPS.min(MAX_STALLED_STEPS_PER_OP * problem.ops.len())
        } else {
            MAX_STALLED_STEPS
        };
        let deadline = meter.deadline.halfway();
        let mut furthest = 0;
        let mut stalled = 0;
        for steps in 1u64.. {
            self.advance(problem, &mut state);
            let further = state.at > furthest;
            if further {
                (furthest, stalled) = (state.at, 0);
                self.discard_before(furthest.saturating_sub(EVENTS_PER_SLOT * problem.max_concurrency));
            }
            let exhausted =
                || deadline.passed() || self.visited.values().map(Antichain::bytes).sum::<usize>() > meter.memory_bytes;
            if furthest == problem.events.len()
                || stalled == max_stalled
                || (steps % CLOCK_INTERVAL == 0 && exhausted())
            {
                break;
            }
            stalled += 1;
            if further || self.is_new(&state) {
                self.choices.push_back(ChoicePoint {
                    state,
                    tried: Slots::EMPTY,
                    tried_absorbing: false,
                    detours: 0,
                    used: None,
                });
            }
            let Some(next) = self.next(problem) else { break };
            state = next;
        }
        self.visited.clear();
        furthest
    }

    fn reset(&mut self, problem: &KeyProblem) {
        let none = Slots::EMPTY;
        (self.at, self.kinds, self.differs) = (0, NO_KINDS, none);
        self.by_value.clear();
        self.by_value
            .resize(problem.values.len(), ValueMasks { reads: none, differs: none, cas_from: none, sets: none });
        self.spare.0.clear();
        self.choices.clear();
    }

    /// Discards backtracking state before an event.
    #[inline]
    fn discard_before(&mut self, before: usize) {
        while self.choices.front().is_some_and(|choice| choice.state.at < before) {
            self.choices.pop_front();
        }
        while let Some(oldest) = self.visited.first_entry().filter(|oldest| *oldest.key() < before) {
            oldest.remove();
        }
    }

    /// Records a state, unless a visited state dominates it.
    fn is_new(&mut self, state: &DepthFirstState) -> bool {
        let mut configuration = Configuration::new(state.value, 0);
        (configuration.done, configuration.absorbed) = (state.done, state.absorbed);
        let visited = self.visited.entry(state.at).or_insert_with(Antichain::new);
        visited.add(configuration, &self.kinds, &self.nothing_pending)
    }

    /// Advances to the next return of an operation that has not taken effect, or to the end.
    #[inline]
    fn advance(&mut self, problem: &KeyProblem, state: &mut DepthFirstState) {
        while let Some(event) = problem.events.get(self.at) {
            let op = &problem.ops[*event as usize / 2];
            if op.ret == PENDING {
                self.spare.put(op.action);
            } else if event % 2 == 0 {
                self.toggle(op);
                state.done = state.done.or(self.satisfied_by(state.value));
            } else if state.done.contains(op.slot as usize) {
                self.toggle(op);
                state.done.clear(op.slot as usize);
            } else {
                break;
            }
            self.at += 1;
        }
        state.at = self.at;
    }

    /// Rewinds to before an event. Pending operations invoked since then must be unused.
    #[inline]
    fn rewind(&mut self, problem: &KeyProblem, to: usize) {
        for event in problem.events[to..self.at].iter().rev() {
            match &problem.ops[*event as usize / 2] {
                PreparedOp { ret: PENDING, action, .. } => self.spare.take(*action),
                op => self.toggle(op),
            }
        }
        self.at = to;
    }

    /// Toggles whether an operation is in flight.
    #[inline]
    fn toggle(&mut self, op: &PreparedOp) {
        let slot = op.slot as usize;
        self.slots[slot] = *op;
        match op.action {
            Action::Read(value) => {
                self.by_value[value as usize].reads.toggle(slot);
                self.kinds.reads.toggle(slot);
            }
            Action::Differs(value) => {
                self.by_value[value as usize].differs.toggle(slot);
                self.differs.toggle(slot);
                self.kinds.reads.toggle(slot);
            }
            Action::Write(to) => {
                self.by_value[to as usize].sets.toggle(slot);
                self.kinds.writes.toggle(slot);
            }
            Action::Cas { from, to } => {
                self.by_value[from as usize].cas_from.toggle(slot);
                self.kinds.cas.toggle(slot);
                self.by_value[to as usize].sets.toggle(slot);
            }
        }
    }

    /// The read-only operations that `value` satisfies immediately.
    #[inline]
    fn satisfied_by(&self, value: u32) -> Slots {
        let by_value = &self.by_value[value as usize];
        by_value.reads.or(self.differs.without(by_value.differs))
    }

    /// The state after the next step of the latest choice that has one left.
    #[inline]
    fn next(&mut self, problem: &KeyProblem) -> Option<DepthFirstState> {
        loop {
            let mut choice = self.choices.pop_back()?;
            let mut state = choice.state;
            if let Some(used) = choice.used.take() {
                self.spare.put(used);
            }
            self.rewind(problem, state.at);
            let last = &problem.ops[problem.events[state.at] as usize / 2];
            let step = self.best_step(&choice, last, SOON_PER_SLOT * problem.max_concurrency as u32).or_else(|| {
                choice.detours += 1;
                self.detours(&state, last).get(choice.detours - 1).copied()
            });
            match step {
                None => continue,
                Some(DepthFirstStep::Absorbed) => {
                    choice.tried_absorbing = true;
                    state.done.set(last.slot as usize);
                }
                Some(DepthFirstStep::Slot(slot)) => {
                    // Among identical operations, the first to return takes effect first.
                    choice.tried = choice.tried.or(self.identical(self.slots[slot].action));
                    state.done.set(slot);
                    self.apply(self.slots[slot].action, &mut state);
                }
                Some(DepthFirstStep::Pending(action)) => {
                    choice.used = Some(action);
                    self.spare.take(action);
                    self.apply(action, &mut state);
                }
            }
            state.absorbed = state.absorbed.without(state.done);
            self.choices.push_back(choice);
            return Some(state);
        }
    }

    #[inline]
    fn apply(&self, action: Action, state: &mut DepthFirstState) {
        state.value = action.apply(state.value).expect("the chosen action is applicable");
        state.done = state.done.or(self.satisfied_by(state.value));
        if let Action::Write(_) = action {
            state.absorbed = state.absorbed.or(self.kinds.writes);
        }
    }

    #[inline]
    fn identical(&self, action: Action) -> Slots {
        match action {
            Action::Write(to) => self.by_value[to as usize].sets.and(self.kinds.writes),
            Action::Cas { from, to } => self.by_value[to as usize].sets.and(self.by_value[from as usize].cas_from),
            Action::Read(_) | Action::Differs(_) => Slots::EMPTY,
        }
    }

    /// The most promising untried step at the return of `last`. Prefers a CAS that returns within `soon` events, which
    /// may have no later chance; then the most direct step; then any CAS; then writes that an operation is waiting for.
    #[inline]
    fn best_step(&self, choice: &ChoicePoint, last: &PreparedOp, soon: u32) -> Option<DepthFirstStep> {
        let DepthFirstState { value, done, absorbed, .. } = choice.state;
        let open = |slots: Slots| slots.without(done).without(choice.tried);
        let first = |slots: Slots| slots.slots().min_by_key(|slot| self.slots[*slot].ret).map(DepthFirstStep::Slot);
        let wanted = |slot: usize| match self.slots[slot].action {
            Action::Write(to) => {
                !self.satisfied_by(to).or(self.by_value[to as usize].cas_from).without(done).is_empty()
            }
            _ => false,
        };
        let serves = last.action.required_value().map_or(Slots::EMPTY, |needed| self.by_value[needed as usize].sets);
        let cas = open(self.by_value[value as usize].cas_from);
        let urgent = |slot: &usize| serves.contains(*slot) || self.slots[*slot].ret < last.ret + soon;
        if let Some(cas) = cas.slots().filter(urgent).min_by_key(|slot| self.slots[*slot].ret) {
            return Some(DepthFirstStep::Slot(cas));
        }
        let writes = open(self.kinds.writes);
        let own = last.slot as usize;
        let absorbs = absorbed.contains(own) && !choice.tried_absorbing;
        if writes.contains(own) && (!absorbs || wanted(own)) {
            return Some(DepthFirstStep::Slot(own));
        }
        if absorbs {
            return Some(DepthFirstStep::Absorbed);
        }
        let direct = first(writes.and(serves)).or_else(|| first(cas));
        direct.or_else(|| {
            writes
                .slots()
                .filter(|slot| wanted(*slot))
                .min_by_key(|slot| self.slots[*slot].ret)
                .map(DepthFirstStep::Slot)
        })
    }

    /// Steps that reach awaited values through pending operations. The value that `last` needs comes first, and short
    /// paths precede long ones.
    fn detours(&self, state: &DepthFirstState, last: &PreparedOp) -> Vec<DepthFirstStep> {
        if self.spare.0.is_empty() {
            return Vec::new();
        }
        let waiting = self.kinds.reads.or(self.kinds.cas).without(state.done).slots().map(|slot| &self.slots[slot]);
        let mut goals: Vec<u32> =
            [last].into_iter().chain(waiting).filter_map(|op| op.action.required_value()).collect();
        let mut steps = Vec::new();
        let mut at = 0;
        while let Some(goal) = goals.get(at).copied().filter(|_| at < MAX_GOALS) {
            at += 1;
            if goal == state.value || goals[..at - 1].contains(&goal) {
                continue;
            }
            for action in self.spare.setting(goal) {
                match action.required_value().filter(|from| *from != state.value) {
                    None => steps.push(DepthFirstStep::Pending(action)),
                    Some(from) => {
                        goals.push(from);
                        let writes = self.identical(Action::Write(from)).without(state.done);
                        steps.extend(writes.slots().next().map(DepthFirstStep::Slot));
                    }
                }
            }
        }
        steps
    }
}
