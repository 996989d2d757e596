//! The depth-first search for a linearization, for any sequential specification.
//!
//! Wing and Gong, *Testing and Verifying Concurrent Objects* (JPDC 1993), as improved by Lowe, *Testing for
//! Linearizability* (2017): operations are linearized one at a time, and a configuration (the set of linearized
//! operations and the resulting state) is never explored twice. Candidates come from a doubly linked list of calls and
//! returns from which linearized operations are lifted (§4 of Lowe). In addition:
//!
//! - *Passive operations are applied without branching.* An eligible operation that never changes the state and gives
//!   its recorded result can be moved to the front of any remaining linearization. This does not hold for a write of
//!   the current value, which may be needed later.
//! - *Candidates are tried in return order.* Applying a long-running operation too early fails only at its return,
//!   after every order of the intervening operations has been tried.
//! - *Indeterminate operations* may take effect at any time after their invocation, or never. They are kept outside the
//!   list and tried last, only where they change the state. A configuration is dropped if an otherwise equal one
//!   consumed a subset of them. Among identical ones, the earliest is used first.
//!
//! Time and memory are exponential in the concurrency and linear in the length of the history.

use std::collections::HashMap;
use std::collections::hash_map::DefaultHasher;
use std::hash::{BuildHasherDefault, Hash};

use duress_checker_api::{Budget, Deadline, Limit};

use super::entry::{Entry, Outcome};
use super::spec::SequentialSpec;

/// Searches for an order of `operations` that starts from `initial`, agrees with real time, and
/// gives every operation that returned its result.
pub fn search<S>(initial: S, operations: &[Entry<S::Op, S::Ret>], budget: &Budget) -> Outcome
where
    S: SequentialSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    search_until(initial, operations, Deadline::after(budget.time), budget.memory_bytes)
}

pub(crate) fn search_until<S>(
    initial: S,
    operations: &[Entry<S::Op, S::Ret>],
    deadline: Deadline,
    memory_bytes: usize,
) -> Outcome
where
    S: SequentialSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    WglSearch::new(initial, operations).run(deadline, memory_bytes)
}

/// Spends up to half of the remaining time on an incomplete search that merges configurations differing only in their
/// consumed indeterminate operations. Those dominate the cost when many operations are alike. Falls back to `exact` if
/// no linearization is found.
pub(crate) fn approximate_or<S>(
    initial: S,
    operations: &[Entry<S::Op, S::Ret>],
    (deadline, memory_bytes): (Deadline, usize),
    exact: impl FnOnce() -> Outcome,
) -> Outcome
where
    S: SequentialSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    let mut search = WglSearch { approximate: true, ..WglSearch::new(initial, operations) };
    if let found @ Outcome::Linearizable { .. } = search.run(deadline.halfway(), memory_bytes) {
        return found;
    }
    let reached = search.furthest.0;
    drop(search);
    match exact() {
        Outcome::Unknown { valid_up_to, limit } => Outcome::Unknown { valid_up_to: valid_up_to.max(reached), limit },
        known => known,
    }
}

/// The number of configurations explored between deadline checks.
const CLOCK_INTERVAL: u32 = 256;

/// Estimated bytes per remembered configuration beyond its contents: two allocations, the hash
/// table's slot at its usual load, the list of indeterminate sets.
const CONFIGURATION_OVERHEAD: usize = 128;

/// How far back to look for an identical indeterminate operation.
const DUPLICATE_LOOKBACK: usize = 256;

/// A step of the order being built.
#[derive(Clone, Copy)]
enum Step {
    /// A determinate operation, by its rank among them.
    Returned(usize),
    /// An indeterminate operation, by its rank among them.
    Indeterminate(usize),
}

/// A point at which the search chose one of several ways.
struct Branch<S> {
    chosen: Step,
    /// The state before the choice.
    state: S,
    /// The length of the order before the choice.
    length: usize,
}

/// Where to look for the next candidate.
#[derive(Clone, Copy)]
enum Cursor {
    /// At the determinate operation with this return rank.
    Returned(usize),
    /// At this indeterminate operation.
    Indeterminate(usize),
}

/// The state and the set of linearized determinate operations. The bit set omits leading full and trailing empty words,
/// which make up most of a long history.
#[derive(PartialEq, Eq, Hash)]
struct Configuration<S> {
    skipped: usize,
    words: Box<[u64]>,
    state: S,
}

struct WglSearch<'a, S: SequentialSpec> {
    entries: &'a [Entry<S::Op, S::Ret>],
    /// Determinate operations in the order of their invocations, as indices of entries.
    returned: Vec<usize>,
    /// Each determinate operation's rank in return order.
    rank: Vec<usize>,
    /// Indeterminate operations in the order of their invocations, as indices of entries.
    indeterminate: Vec<usize>,
    /// For each indeterminate operation, an earlier identical one.
    duplicate: Vec<Option<usize>>,
    list: EventList,
    linearized: Bits,
    used: Bits,
    state: S,
    order: Vec<Step>,
    branches: Vec<Branch<S>>,
    /// Configurations seen, each with the sets of indeterminate operations that they had used.
    seen: HashMap<Configuration<S>, Vec<Box<[u64]>>, BuildHasherDefault<DefaultHasher>>,
    seen_bytes: usize,
    /// Whether `seen` ignores the sets of consumed indeterminate operations.
    approximate: bool,
    /// The furthest blocking return reached, as (return rank, operation). The history is linearizable before it.
    furthest: (usize, usize),
}

impl<'a, S> WglSearch<'a, S>
where
    S: SequentialSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    fn new(initial: S, entries: &'a [Entry<S::Op, S::Ret>]) -> Self {
        let times = entries.iter().map(|entry| (entry.invoked, entry.returned.as_ref().map(|(at, _)| *at)));
        let Timeline { returned, indeterminate, rank, list } = Timeline::new(times.collect());
        let op_at = |i: usize| &entries[indeterminate[i]].op;
        let duplicate = |i: usize| (0..i).rev().take(DUPLICATE_LOOKBACK).find(|earlier| op_at(*earlier) == op_at(i));
        WglSearch {
            duplicate: (0..indeterminate.len()).map(duplicate).collect(),
            list,
            linearized: Bits::new(returned.len()),
            used: Bits::new(indeterminate.len()),
            entries,
            rank,
            returned,
            indeterminate,
            state: initial,
            order: Vec::new(),
            branches: Vec::new(),
            seen: HashMap::default(),
            seen_bytes: 0,
            approximate: false,
            furthest: (0, 0),
        }
    }

    fn run(&mut self, deadline: Deadline, memory_bytes: usize) -> Outcome {
        if self.apply_passive() {
            return self.found();
        }
        self.remember();
        let mut cursor = Cursor::Returned(0);
        let mut until_clock = CLOCK_INTERVAL;
        loop {
            let Some((step, next)) = self.candidate(cursor) else {
                match self.backtrack() {
                    Some(after) => cursor = after,
                    None => return Outcome::NotLinearizable { stuck: self.returned[self.furthest.1] },
                }
                continue;
            };
            let before = std::mem::replace(&mut self.state, next);
            self.branches.push(Branch { chosen: step, state: before, length: self.order.len() });
            self.take(step);
            if self.apply_passive() {
                return self.found();
            }
            cursor = if self.remember() {
                Cursor::Returned(0)
            } else {
                // Just pushed, so there is a branch to retreat from.
                self.backtrack().unwrap_or(Cursor::Returned(0))
            };
            if self.seen_bytes > memory_bytes {
                return Outcome::Unknown { valid_up_to: self.furthest.0, limit: Limit::Memory };
            }
            until_clock -= 1;
            if until_clock == 0 {
                until_clock = CLOCK_INTERVAL;
                if deadline.passed() {
                    return Outcome::Unknown { valid_up_to: self.furthest.0, limit: Limit::Time };
                }
            }
        }
    }

    /// The next operation at or after the cursor that may come now, and the state it leads to.
    fn candidate(&self, cursor: Cursor) -> Option<(Step, S)> {
        let from = match cursor {
            Cursor::Returned(mut from) => {
                while let Some(i) = self.list.calls().filter(|i| self.rank[*i] >= from).min_by_key(|i| self.rank[*i]) {
                    let entry = &self.entries[self.returned[i]];
                    let mut state = self.state.clone();
                    if entry.returned.as_ref().is_some_and(|(_, ret)| state.is_valid_step(&entry.op, ret)) {
                        return Some((Step::Returned(i), state));
                    }
                    from = self.rank[i] + 1;
                }
                0
            }
            Cursor::Indeterminate(from) => from,
        };
        let horizon = self.first_return().map(|i| &self.entries[self.returned[i]])?;
        let horizon = horizon.returned.as_ref().map_or(horizon.invoked, |(at, _)| *at);
        for i in from..self.indeterminate.len() {
            let entry = &self.entries[self.indeterminate[i]];
            if entry.invoked > horizon {
                break;
            }
            if self.used.has(i) || self.duplicate[i].is_some_and(|duplicate| !self.used.has(duplicate)) {
                continue;
            }
            let mut state = self.state.clone();
            state.invoke(&entry.op);
            // Save an operation that has no effect here for later.
            if state != self.state {
                return Some((Step::Indeterminate(i), state));
            }
        }
        None
    }

    fn first_return(&self) -> Option<usize> {
        let mut node = self.list.first();
        while self.list.call(node).is_some() {
            node = self.list.next[node];
        }
        self.list.returns(node)
    }

    /// Applies every eligible passive operation. Returns whether the linearization is complete.
    fn apply_passive(&mut self) -> bool {
        let mut node = self.list.first();
        while let Some(i) = self.list.call(node) {
            let next = self.list.next[node];
            let entry = &self.entries[self.returned[i]];
            let mut state = self.state.clone();
            let is_legal = entry.returned.as_ref().is_some_and(|(_, ret)| state.is_valid_step(&entry.op, ret));
            if is_legal && entry.passive && state == self.state {
                // The next node may be this operation's return, which is lifted too.
                let next = if self.list.returns(next) == Some(i) { self.list.next[next] } else { next };
                self.take(Step::Returned(i));
                node = next;
            } else {
                node = next;
            }
        }
        match self.list.returns(node) {
            Some(i) => {
                self.furthest = self.furthest.max((self.rank[i], i));
                false
            }
            None => true,
        }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Returned(i) => {
                self.list.lift(i);
                self.linearized.set(i);
            }
            Step::Indeterminate(i) => self.used.set(i),
        }
        self.order.push(step);
    }

    /// Undoes the last choice and its consequences, and returns the cursor to resume from.
    fn backtrack(&mut self) -> Option<Cursor> {
        let branch = self.branches.pop()?;
        for step in self.order.drain(branch.length..).rev() {
            match step {
                Step::Returned(i) => {
                    self.list.put_back(i);
                    self.linearized.clear(i);
                }
                Step::Indeterminate(i) => self.used.clear(i),
            }
        }
        self.state = branch.state;
        Some(match branch.chosen {
            Step::Returned(i) => Cursor::Returned(self.rank[i] + 1),
            Step::Indeterminate(i) => Cursor::Indeterminate(i + 1),
        })
    }

    /// Records the current configuration. Returns false if a visited one equals or dominates it.
    fn remember(&mut self) -> bool {
        let (skipped, words) = self.linearized.window();
        let key = Configuration { skipped, words: words.into(), state: self.state.clone() };
        let used = if self.approximate { &[] } else { self.used.trimmed() };
        let key_bytes =
            words.len() * 8 + size_of::<Configuration<S>>() + self.state.heap_bytes() + CONFIGURATION_OVERHEAD;
        let sets = self.seen.entry(key).or_default();
        if sets.iter().any(|set| is_subset(set, used)) {
            return false;
        }
        self.seen_bytes += used.len() * 8 + size_of::<Box<[u64]>>() + if sets.is_empty() { key_bytes } else { 0 };
        sets.push(used.into());
        true
    }

    fn found(&self) -> Outcome {
        let entry = |step: &Step| match step {
            Step::Returned(i) => self.returned[*i],
            Step::Indeterminate(i) => self.indeterminate[*i],
        };
        Outcome::Linearizable { order: self.order.iter().map(entry).collect() }
    }
}

/// The fields of [`WglSearch`] that depend on times alone.
struct Timeline {
    returned: Vec<usize>,
    indeterminate: Vec<usize>,
    rank: Vec<usize>,
    list: EventList,
}

impl Timeline {
    /// `times` has each entry's invocation and return.
    fn new(times: Vec<(u64, Option<u64>)>) -> Timeline {
        let mut by_invocation: Vec<usize> = (0..times.len()).collect();
        by_invocation.sort_by_key(|i| times[*i].0);
        let (returned, indeterminate): (Vec<usize>, Vec<usize>) =
            by_invocation.into_iter().partition(|i| times[*i].1.is_some());
        // (moment, is a return, rank of the operation)
        let mut events = Vec::with_capacity(returned.len() * 2);
        for (i, (invoked, end)) in returned.iter().map(|entry| times[*entry]).enumerate() {
            events.push((invoked, false, i));
            events.push((end.map_or(invoked, |end| end.max(invoked)), true, i));
        }
        events.sort_unstable();
        let mut rank = vec![0; returned.len()];
        for (r, (_, _, i)) in events.iter().filter(|(_, is_return, _)| *is_return).enumerate() {
            rank[*i] = r;
        }
        let list =
            EventList::new(returned.len(), events.iter().map(|(_, is_return, i)| i * 2 + usize::from(*is_return)));
        Timeline { returned, indeterminate, rank, list }
    }
}

fn is_subset(subset: &[u64], whole: &[u64]) -> bool {
    subset.len() <= whole.len() && subset.iter().zip(whole).all(|(a, b)| a & !b == 0)
}

/// Calls (even nodes) and returns (odd nodes) in time order, in a circular list with a sentinel.
struct EventList {
    next: Vec<usize>,
    previous: Vec<usize>,
    end: usize,
}

impl EventList {
    fn new(operations: usize, order: impl Iterator<Item = usize>) -> EventList {
        let end = operations * 2;
        let mut list = EventList { next: vec![end; end + 1], previous: vec![end; end + 1], end };
        let mut last = end;
        for node in order {
            list.next[last] = node;
            list.previous[node] = last;
            last = node;
        }
        list.next[last] = end;
        list.previous[end] = last;
        list
    }

    fn first(&self) -> usize {
        self.next[self.end]
    }

    /// The operations that are called before the first return.
    fn calls(&self) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(self.first()), |node| Some(self.next[*node])).map_while(|node| self.call(node))
    }

    /// The operation that is called at a node.
    fn call(&self, node: usize) -> Option<usize> {
        (node != self.end && node.is_multiple_of(2)).then_some(node / 2)
    }

    /// The operation that returns at a node.
    fn returns(&self, node: usize) -> Option<usize> {
        (node != self.end && !node.is_multiple_of(2)).then_some(node / 2)
    }

    fn lift(&mut self, operation: usize) {
        for node in [operation * 2, operation * 2 + 1] {
            self.next[self.previous[node]] = self.next[node];
            self.previous[self.next[node]] = self.previous[node];
        }
    }

    /// Undoes the last [`EventList::lift`] that has not been undone.
    fn put_back(&mut self, operation: usize) {
        for node in [operation * 2 + 1, operation * 2] {
            self.next[self.previous[node]] = node;
            self.previous[self.next[node]] = node;
        }
    }
}

/// A set of small numbers.
struct Bits {
    words: Vec<u64>,
    /// All words before this index are full.
    low: usize,
    /// All words from this index on are empty.
    high: usize,
}

impl Bits {
    fn new(length: usize) -> Bits {
        Bits { words: vec![0; length.div_ceil(64)], low: 0, high: 0 }
    }

    fn has(&self, bit: usize) -> bool {
        self.words[bit / 64] & (1 << (bit % 64)) != 0
    }

    fn set(&mut self, bit: usize) {
        self.words[bit / 64] |= 1 << (bit % 64);
        self.high = self.high.max(bit / 64 + 1);
        while self.words.get(self.low) == Some(&u64::MAX) {
            self.low += 1;
        }
    }

    fn clear(&mut self, bit: usize) {
        self.words[bit / 64] &= !(1 << (bit % 64));
        self.low = self.low.min(bit / 64);
        while self.high > 0 && self.words[self.high - 1] == 0 {
            self.high -= 1;
        }
    }

    /// The number of leading full words, and the remaining words up to the last non-empty one.
    fn window(&self) -> (usize, &[u64]) {
        (self.low, &self.words[self.low..self.high.max(self.low)])
    }

    /// The words up to the last with a member.
    fn trimmed(&self) -> &[u64] {
        &self.words[..self.high]
    }
}
