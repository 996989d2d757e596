//! A heuristic depth-first search for one linearization.
//!
//! The forward search tracks every configuration, which is expensive under high concurrency. A linearizable history
//! usually has many linearizations, and one suffices. This search takes the steps of [`super::frontier`], most
//! promising first, with bounded backtracking. The prefix it reaches is linearizable. Giving up proves nothing, because
//! it discards old choices and skips steps that rarely help.

use std::collections::{BTreeMap, VecDeque};

use duress_core::history::registers::{Action, PENDING};

use super::antichain::{Antichain, Configuration, Kinds};
use super::frontier::Meter;
use super::mask::Mask;
use super::pending::Pending;
use super::prepare::{Op, Problem};

type Slots = Mask<1>;

const NO_KINDS: Kinds<1> = Kinds { reads: Slots::EMPTY, writes: Slots::EMPTY, cas: Slots::EMPTY };

/// The backtracking distance, in events per concurrency slot.
const EVENTS_PER_SLOT: usize = 128;
/// An operation is urgent if it returns within this many events per concurrency slot.
const SOON_PER_SLOT: u32 = 2;
/// The maximum number of steps without progress: about one second.
const PATIENCE: usize = 1 << 22;
/// A lower limit for histories with pending operations, where bounded backtracking cannot recover one that was consumed
/// long ago. Counted per operation, to match the cost of the forward search.
const PATIENCE_WITH_PENDING: usize = 32;
/// The maximum number of target values for detours.
const GOALS: usize = 64;
/// The number of steps between deadline checks.
const CLOCK_INTERVAL: u64 = 1 << 12;

/// The search state before an event; see [`Configuration`].
#[derive(Clone, Copy)]
struct State {
    at: usize,
    value: u32,
    done: Slots,
    absorbed: Slots,
}

/// A choice point: the return of an operation that is not yet linearized, and the steps tried there.
struct Choice {
    state: State,
    tried: Slots,
    tried_absorbing: bool,
    /// How many [detours](Dive::detours) were tried.
    detours: usize,
    /// The pending operation that the step from here has used up.
    used: Option<Action>,
}

#[derive(Clone, Copy)]
enum Step {
    /// The operation in this slot takes effect.
    Slot(usize),
    /// The returning write took effect just before another one.
    Absorbed,
    Pending(Action),
}

/// The in-flight operations that involve one value.
#[derive(Clone, Copy)]
struct About {
    reads: Slots,
    differs: Slots,
    cas_from: Slots,
    /// Writes and CAS operations that set the value.
    sets: Slots,
}

/// Counts of unused pending operations, keyed by the value that they set.
#[derive(Default)]
struct Spare(BTreeMap<(u32, Action), u32>);

impl Spare {
    fn key(action: Action) -> (u32, Action) {
        let (Action::Write(to) | Action::Cas { to, .. } | Action::Read(to) | Action::Differs(to)) = action;
        (to, action)
    }

    fn put(&mut self, action: Action) {
        *self.0.entry(Spare::key(action)).or_default() += 1;
    }

    fn take(&mut self, action: Action) {
        let count = self.0.remove(&Spare::key(action)).expect("the pending operation is available");
        self.0.extend((count > 1).then_some((Spare::key(action), count - 1)));
    }

    /// The operations that set `value`. CAS comes first because it is applicable less often than a write.
    fn setting(&self, value: u32) -> impl Iterator<Item = Action> {
        self.0.range((value, Action::Read(0))..(value + 1, Action::Read(0))).rev().map(|((_, action), _)| *action)
    }
}

/// A depth-first search with reusable buffers.
pub(super) struct Dive {
    /// The next event; the operations in progress are those before it.
    at: usize,
    slots: [Op; Slots::SLOTS],
    about: Vec<About>,
    kinds: Kinds<1>,
    differs: Slots,
    /// Pending operations that were called and are not used.
    spare: Spare,
    choices: VecDeque<Choice>,
    /// Visited configurations at revisited returns, within the backtracking distance.
    visited: BTreeMap<usize, Antichain<1>>,
    /// Always empty: `visited` ignores which pending operations were consumed.
    nothing_pending: Pending,
}

impl Dive {
    pub(super) fn new() -> Dive {
        Dive {
            at: 0,
            slots: [Op { action: Action::Read(0), call: 0, ret: 0, slot: 0 }; Slots::SLOTS],
            about: Vec::new(),
            kinds: NO_KINDS,
            differs: Slots::EMPTY,
            spare: Spare::default(),
            choices: VecDeque::new(),
            visited: BTreeMap::new(),
            nothing_pending: Pending::new(),
        }
    }

    /// Returns the length of the event prefix found linearizable within half of the remaining time. The next event, if
    /// any, is a return. Returns 0 if the concurrency exceeds the slot count.
    pub(super) fn reach(&mut self, problem: &Problem, meter: &Meter) -> usize {
        if problem.widest > Slots::SLOTS {
            return 0;
        }
        self.reset(problem);
        let mut state = State { at: 0, value: problem.initial, done: Slots::EMPTY, absorbed: Slots::EMPTY };
        let patience = if problem.pending { PATIENCE.min(PATIENCE_WITH_PENDING * problem.ops.len()) } else { PATIENCE };
        let deadline = meter.deadline.halfway();
        let (mut furthest, mut in_vain) = (0, 0);
        for steps in 1u64.. {
            self.advance(problem, &mut state);
            let further = state.at > furthest;
            if further {
                (furthest, in_vain) = (state.at, 0);
                self.forget(furthest.saturating_sub(EVENTS_PER_SLOT * problem.widest));
            }
            let spent =
                || deadline.passed() || self.visited.values().map(Antichain::bytes).sum::<usize>() > meter.memory_bytes;
            if furthest == problem.events.len() || in_vain == patience || (steps % CLOCK_INTERVAL == 0 && spent()) {
                break;
            }
            in_vain += 1;
            if further || self.is_new(&state) {
                self.choices.push_back(Choice {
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

    fn reset(&mut self, problem: &Problem) {
        let none = Slots::EMPTY;
        (self.at, self.kinds, self.differs) = (0, NO_KINDS, none);
        self.about.clear();
        self.about.resize(problem.values.len(), About { reads: none, differs: none, cas_from: none, sets: none });
        self.spare.0.clear();
        self.choices.clear();
    }

    /// Discards backtracking state before an event.
    #[inline]
    fn forget(&mut self, before: usize) {
        while self.choices.front().is_some_and(|choice| choice.state.at < before) {
            self.choices.pop_front();
        }
        while let Some(oldest) = self.visited.first_entry().filter(|oldest| *oldest.key() < before) {
            oldest.remove();
        }
    }

    /// Records a state, unless a visited state dominates it.
    fn is_new(&mut self, state: &State) -> bool {
        let mut configuration = Configuration::new(state.value, 0);
        (configuration.done, configuration.absorbed) = (state.done, state.absorbed);
        let visited = self.visited.entry(state.at).or_insert_with(Antichain::new);
        visited.add(configuration, &self.kinds, &self.nothing_pending)
    }

    /// Advances to the next return of an operation that has not taken effect, or to the end.
    #[inline]
    fn advance(&mut self, problem: &Problem, state: &mut State) {
        while let Some(event) = problem.events.get(self.at) {
            let op = &problem.ops[*event as usize / 2];
            if op.ret == PENDING {
                self.spare.put(op.action);
            } else if event % 2 == 0 {
                self.toggle(op);
                state.done = state.done.or(self.content_with(state.value));
            } else if state.done.has(op.slot as usize) {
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
    fn rewind(&mut self, problem: &Problem, to: usize) {
        for event in problem.events[to..self.at].iter().rev() {
            match &problem.ops[*event as usize / 2] {
                Op { ret: PENDING, action, .. } => self.spare.take(*action),
                op => self.toggle(op),
            }
        }
        self.at = to;
    }

    /// Toggles whether an operation is in flight.
    #[inline]
    fn toggle(&mut self, op: &Op) {
        let slot = op.slot as usize;
        self.slots[slot] = *op;
        match op.action {
            Action::Read(value) => {
                self.about[value as usize].reads.toggle(slot);
                self.kinds.reads.toggle(slot);
            }
            Action::Differs(value) => {
                self.about[value as usize].differs.toggle(slot);
                self.differs.toggle(slot);
                self.kinds.reads.toggle(slot);
            }
            Action::Write(to) => {
                self.about[to as usize].sets.toggle(slot);
                self.kinds.writes.toggle(slot);
            }
            Action::Cas { from, to } => {
                self.about[from as usize].cas_from.toggle(slot);
                self.kinds.cas.toggle(slot);
                self.about[to as usize].sets.toggle(slot);
            }
        }
    }

    /// The read-only operations that `value` satisfies immediately.
    #[inline]
    fn content_with(&self, value: u32) -> Slots {
        let about = &self.about[value as usize];
        about.reads.or(self.differs.without(about.differs))
    }

    /// The state after the next step of the latest choice that has one left.
    #[inline]
    fn next(&mut self, problem: &Problem) -> Option<State> {
        loop {
            let mut choice = self.choices.pop_back()?;
            let mut state = choice.state;
            if let Some(used) = choice.used.take() {
                self.spare.put(used);
            }
            self.rewind(problem, state.at);
            let last = &problem.ops[problem.events[state.at] as usize / 2];
            let step = self.likeliest(&choice, last, SOON_PER_SLOT * problem.widest as u32).or_else(|| {
                choice.detours += 1;
                self.detours(&state, last).get(choice.detours - 1).copied()
            });
            match step {
                None => continue,
                Some(Step::Absorbed) => {
                    choice.tried_absorbing = true;
                    state.done.set(last.slot as usize);
                }
                Some(Step::Slot(slot)) => {
                    // Among identical operations, the first to return takes effect first.
                    choice.tried = choice.tried.or(self.identical(self.slots[slot].action));
                    state.done.set(slot);
                    self.apply(self.slots[slot].action, &mut state);
                }
                Some(Step::Pending(action)) => {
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
    fn apply(&self, action: Action, state: &mut State) {
        state.value = action.of(state.value).expect("the chosen action is applicable");
        state.done = state.done.or(self.content_with(state.value));
        if let Action::Write(_) = action {
            state.absorbed = state.absorbed.or(self.kinds.writes);
        }
    }

    #[inline]
    fn identical(&self, action: Action) -> Slots {
        match action {
            Action::Write(to) => self.about[to as usize].sets.and(self.kinds.writes),
            Action::Cas { from, to } => self.about[to as usize].sets.and(self.about[from as usize].cas_from),
            Action::Read(_) | Action::Differs(_) => Slots::EMPTY,
        }
    }

    /// The most promising untried step at the return of `last`. Prefers a CAS that returns within `soon` events, which
    /// may have no later chance; then the most direct step; then any CAS; then writes that an operation is waiting for.
    #[inline]
    fn likeliest(&self, choice: &Choice, last: &Op, soon: u32) -> Option<Step> {
        let State { value, done, absorbed, .. } = choice.state;
        let open = |slots: Slots| slots.without(done).without(choice.tried);
        let first = |slots: Slots| slots.slots().min_by_key(|slot| self.slots[*slot].ret).map(Step::Slot);
        let wanted = |slot: usize| match self.slots[slot].action {
            Action::Write(to) => !self.content_with(to).or(self.about[to as usize].cas_from).without(done).is_empty(),
            _ => false,
        };
        let serves = last.action.needs().map_or(Slots::EMPTY, |needed| self.about[needed as usize].sets);
        let cas = open(self.about[value as usize].cas_from);
        let urgent = |slot: &usize| serves.has(*slot) || self.slots[*slot].ret < last.ret + soon;
        if let Some(cas) = cas.slots().filter(urgent).min_by_key(|slot| self.slots[*slot].ret) {
            return Some(Step::Slot(cas));
        }
        let (writes, own) = (open(self.kinds.writes), last.slot as usize);
        let absorbs = absorbed.has(own) && !choice.tried_absorbing;
        if writes.has(own) && (!absorbs || wanted(own)) {
            return Some(Step::Slot(own));
        }
        if absorbs {
            return Some(Step::Absorbed);
        }
        let direct = first(writes.and(serves)).or_else(|| first(cas));
        direct.or_else(|| {
            writes.slots().filter(|slot| wanted(*slot)).min_by_key(|slot| self.slots[*slot].ret).map(Step::Slot)
        })
    }

    /// Steps that reach awaited values through pending operations. The value that `last` needs comes first, and short
    /// paths precede long ones.
    fn detours(&self, state: &State, last: &Op) -> Vec<Step> {
        if self.spare.0.is_empty() {
            return Vec::new();
        }
        let waiting = self.kinds.reads.or(self.kinds.cas).without(state.done).slots().map(|slot| &self.slots[slot]);
        let mut goals: Vec<u32> = [last].into_iter().chain(waiting).filter_map(|op| op.action.needs()).collect();
        let (mut steps, mut at) = (Vec::new(), 0);
        while let Some(goal) = goals.get(at).copied().filter(|_| at < GOALS) {
            at += 1;
            if goal == state.value || goals[..at - 1].contains(&goal) {
                continue;
            }
            for action in self.spare.setting(goal) {
                match action.needs().filter(|from| *from != state.value) {
                    None => steps.push(Step::Pending(action)),
                    Some(from) => {
                        goals.push(from);
                        let writes = self.identical(Action::Write(from)).without(state.done);
                        steps.extend(writes.slots().next().map(Step::Slot));
                    }
                }
            }
        }
        steps
    }
}
