//! The forward search for any sequential specification, which tracks all reachable configurations from return to
//! return.
//!
//! This is just-in-time linearization (Lowe, *Testing for Linearizability*, 2017, §5): at a return, each configuration
//! that has not applied the operation is expanded by applying in-flight operations, the returning one last. Unlike
//! [`super::wgl`], it keeps only the current configurations, so it needs far less memory on invalid histories and when
//! states never repeat.

use std::collections::HashMap;
use std::hash::Hash;

use duress_checker_api::{Budget, Deadline, Limit};

use super::entry::{Entry, Outcome};
use super::spec::SequentialSpec;
use super::wgl;

/// The memory, in bytes, that a depth-first search may use before it gives way to a forward one.
pub(crate) const DEPTH_FIRST_BYTES: usize = 64 << 20;

/// The number of expansions between deadline checks.
const CLOCK_INTERVAL: u32 = 256;

/// Searches depth-first, which is fastest on valid histories, and falls back to the forward search if that needs too
/// much memory. A linearization is guaranteed only with `certify`.
pub(crate) fn search_with_fallback<S>(
    initial: S,
    entries: &[Entry<S::Op, S::Ret>],
    deadline: Deadline,
    memory_bytes: usize,
    certify: bool,
) -> Outcome
where
    S: SequentialSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    if certify || memory_bytes <= DEPTH_FIRST_BYTES {
        return wgl::search_until(initial, entries, deadline, memory_bytes);
    }
    let first = wgl::search_until(initial.clone(), entries, deadline, DEPTH_FIRST_BYTES);
    let Outcome::Unknown { valid_up_to, limit: Limit::Memory } = first else { return first };
    match run(initial.clone(), entries, deadline, memory_bytes) {
        Some(Outcome::Unknown { valid_up_to: other, limit }) => {
            Outcome::Unknown { valid_up_to: valid_up_to.max(other), limit }
        }
        Some(outcome) => outcome,
        // The concurrency is too high for the forward search, so retry depth-first with all the memory.
        None => wgl::search_until(initial, entries, deadline, memory_bytes),
    }
}

/// Searches forward. `None` if more operations are in progress, or pending, at once than a mask has
/// bits. The order of [`Outcome::Linearizable`] is empty.
pub fn search<S>(initial: S, entries: &[Entry<S::Op, S::Ret>], budget: &Budget) -> Option<Outcome>
where
    S: SequentialSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    run(initial, entries, Deadline::after(budget.time), budget.memory_bytes)
}

/// The slots of in-flight operations that have taken effect.
type Mask = u128;

#[derive(Clone, PartialEq, Eq, Hash)]
struct Configuration<S> {
    done: Mask,
    state: S,
}

/// Configurations, each with its minimal sets of consumed pending operations.
struct ConfigurationSet<S> {
    used_sets: HashMap<Configuration<S>, Vec<Mask>>,
    list: Vec<(Configuration<S>, Mask)>,
}

impl<S: Clone + Hash + Eq> ConfigurationSet<S> {
    fn new() -> Self {
        ConfigurationSet { used_sets: HashMap::new(), list: Vec::new() }
    }

    fn add(&mut self, configuration: Configuration<S>, used: Mask) {
        let sets = self.used_sets.entry(configuration.clone()).or_default();
        if sets.iter().any(|set| set & !used == 0) {
            return;
        }
        sets.retain(|set| used & !set != 0);
        sets.push(used);
        self.list.push((configuration, used));
    }

    /// Estimated bytes in use.
    fn bytes(&self) -> usize {
        self.list.len() * (size_of::<Configuration<S>>() * 2 + 3 * size_of::<Mask>())
    }
}

fn run<S>(initial: S, entries: &[Entry<S::Op, S::Ret>], deadline: Deadline, memory_bytes: usize) -> Option<Outcome>
where
    S: SequentialSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    let mut events: Vec<(u64, bool, usize)> = Vec::with_capacity(entries.len() * 2);
    for (at, entry) in entries.iter().enumerate() {
        events.push((entry.invoked, false, at));
        events.extend(entry.returned.as_ref().map(|(end, _)| (entry.invoked.max(*end), true, at)));
    }
    events.sort_unstable();
    let mut in_flight = InFlightOps { entries, open: vec![None; 128], pending: Vec::new() };
    let mut slots = vec![0; entries.len()];
    let mut now = vec![(Configuration { done: 0, state: initial }, 0)];
    let mut returned = 0;
    let mut until_clock = CLOCK_INTERVAL;
    for (_, returns, at) in events {
        if !returns && entries[at].returned.is_none() {
            in_flight.pending.push(at);
            if in_flight.pending.len() > 128 {
                return None;
            }
            continue;
        }
        if !returns {
            slots[at] = in_flight.open.iter().position(Option::is_none)?;
            in_flight.open[slots[at]] = Some(at);
            continue;
        }
        let last: Mask = 1 << slots[at];
        let mut intermediate = ConfigurationSet::new();
        let mut next = ConfigurationSet::new();
        for (mut configuration, used) in now {
            in_flight.apply_passive(&mut configuration);
            intermediate.add(configuration, used);
        }
        let mut expanded = 0;
        while let Some((configuration, used)) = intermediate.list.get(expanded).cloned() {
            expanded += 1;
            if configuration.done & last != 0 {
                next.add(Configuration { done: configuration.done & !last, ..configuration }, used);
                continue;
            }
            in_flight.successors(&configuration, used, |configuration, used| intermediate.add(configuration, used));
            until_clock -= 1;
            let over_budget = intermediate.bytes() + next.bytes() > memory_bytes;
            if over_budget || until_clock == 0 {
                until_clock = CLOCK_INTERVAL;
                let limit = if over_budget { Some(Limit::Memory) } else { deadline.passed().then_some(Limit::Time) };
                if let Some(limit) = limit {
                    return Some(Outcome::Unknown { valid_up_to: returned, limit });
                }
            }
        }
        if next.list.is_empty() {
            return Some(Outcome::NotLinearizable { stuck: at });
        }
        in_flight.open[slots[at]] = None;
        now = next.list;
        returned += 1;
    }
    Some(Outcome::Linearizable { order: Vec::new() })
}

/// The operations in flight at the current event.
struct InFlightOps<'e, S: SequentialSpec> {
    entries: &'e [Entry<S::Op, S::Ret>],
    /// Operations that will return, by their slots.
    open: Vec<Option<usize>>,
    /// The indeterminate operations invoked so far.
    pending: Vec<usize>,
}

impl<S> InFlightOps<'_, S>
where
    S: SequentialSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    /// Applies every passive operation that is legal in this state.
    fn apply_passive(&self, configuration: &mut Configuration<S>) {
        for (slot, at) in self.open.iter().enumerate() {
            let Some(entry) = at.map(|at| &self.entries[at]).filter(|entry| entry.passive) else { continue };
            let bit = 1 << slot;
            if configuration.done & bit == 0 && self.step(entry, &configuration.state).is_some() {
                configuration.done |= bit;
            }
        }
    }

    /// The state after a completed operation, if its result is legal.
    fn step(&self, entry: &Entry<S::Op, S::Ret>, state: &S) -> Option<S> {
        let (_, ret) = entry.returned.as_ref()?;
        let mut state = state.clone();
        state.is_valid_step(&entry.op, ret).then_some(state)
    }

    /// Emits every configuration reachable by one more operation.
    fn successors(&self, from: &Configuration<S>, used: Mask, mut to: impl FnMut(Configuration<S>, Mask)) {
        for (slot, at) in self.open.iter().enumerate() {
            let Some(entry) = at.map(|at| &self.entries[at]) else { continue };
            let bit = 1 << slot;
            if from.done & bit == 0
                && !entry.passive
                && let Some(state) = self.step(entry, &from.state)
            {
                let mut configuration = Configuration { done: from.done | bit, state };
                self.apply_passive(&mut configuration);
                to(configuration, used);
            }
        }
        for (rank, at) in self.pending.iter().enumerate() {
            let bit = 1 << rank;
            // Among identical operations, the earliest is used first.
            let twin = |earlier: usize| {
                used & (1 << earlier) == 0 && self.entries[self.pending[earlier]].op == self.entries[*at].op
            };
            if used & bit != 0 || (0..rank).rev().any(twin) {
                continue;
            }
            let mut state = from.state.clone();
            state.invoke(&self.entries[*at].op);
            // Save an operation that has no effect here for later.
            if state != from.state {
                let mut configuration = Configuration { done: from.done, state };
                self.apply_passive(&mut configuration);
                to(configuration, used | bit);
            }
        }
    }
}
