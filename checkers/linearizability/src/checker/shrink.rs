//! Shrinks an invalid history to a small counterexample.
//!
//! Only removals that preserve validity are allowed: calls invoked after the return at which every order failed, and
//! the classes of [`crate::object::Object::classes`]. The remaining calls are therefore non-linearizable regardless of
//! the removed ones.
//!
//! A call in progress at that return may owe its result to a later, removed call. Only failures up to that return, the
//! horizon, count.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::Deadline;
use duress_core::ddmin;

use super::calls::{Calls, Interval};
use crate::object::SYNTHETIC;
use crate::search::entry::{MonitorVerdict, Outcome};

/// The time limit for shrinking.
pub(super) const SHRINK_TIMEOUT: Duration = Duration::from_secs(3);

/// A larger counterexample is searched for a failing suffix.
const SMALL_CORE: usize = 12;

/// The maximum number of operations listed.
pub(super) const MAX_LISTED: usize = 24;

/// Calls that can't be ordered.
pub(crate) struct Core {
    /// The calls, as indices, in the order of their invocations.
    pub(crate) calls: Vec<usize>,
    /// The call at whose return every order fails.
    pub(crate) blocking: Option<usize>,
    /// The violated rule, if there is a concise one.
    pub(crate) rule: Option<String>,
    /// Whether no further class can be removed. False if shrinking timed out.
    pub(crate) minimal: bool,
}

/// Shrinks a non-linearizable partition, starting from all its calls or from a known counterexample.
pub(crate) fn minimize(subject: &dyn Calls, mut from: Core, deadline: Deadline, memory: usize, unknown: bool) -> Core {
    let entries = &Vec::from_iter(subject.intervals());
    let limit = || Deadline::after(SHRINK_TIMEOUT.min(deadline.remaining()));
    let by_rule = from.rule.is_some();
    let mut reduction = Reduction { subject, entries, limit: limit(), memory, by_rule, unknown, horizon: u64::MAX };
    match from.blocking.map(|at| end(&entries[at])) {
        Some(stuck) if subject.looks_ahead() => from = reduction.shortest_prefix(from, stuck),
        Some(stuck) => {
            reduction.horizon = stuck;
            from.calls.retain(|at| is_relevant_at(&entries[*at], stuck));
        }
        None => {}
    }
    let core = reduce(&reduction, from);
    let failing_suffix = if core.calls.len() > SMALL_CORE && !unknown && core.rule.is_none() {
        failing_suffix(&Reduction { limit: limit(), ..reduction }, &core)
    } else {
        None
    };
    failing_suffix.unwrap_or(core)
}

/// Finds a suffix that fails from every initial state. Earlier completed calls matter only through that state; calls in
/// progress become indeterminate.
fn failing_suffix(whole: &Reduction<'_>, core: &Core) -> Option<Core> {
    let entries = whole.entries;
    let sizes = std::iter::successors(Some(2), |size| Some(size * 2));
    for size in sizes.take_while(|size| *size < core.calls.len() && !whole.limit.passed()) {
        let since = entries[core.calls[core.calls.len() - size]].invoked;
        let mut part = Vec::new();
        let mut sources = Vec::new();
        for at in &core.calls {
            let mut entry = entries[*at].clone();
            let completed = entry.returned.as_ref().is_some_and(|(end, _)| *end < since);
            if entry.invoked < since {
                if completed || entry.passive {
                    continue;
                }
                (entry.invoked, entry.returned) = (0, None);
            }
            part.push(entry);
            sources.push(*at);
        }
        let reduction = Reduction { entries: &part, by_rule: false, unknown: true, ..*whole };
        if let Some(found) = reduction.refute((0..part.len()).collect()) {
            let found = reduce(&reduction, found);
            let calls: Vec<usize> = found.calls.into_iter().map(|at| sources[at]).collect();
            let blocking = core.blocking.filter(|at| calls.contains(at));
            return Some(Core { calls, blocking, rule: None, minimal: found.minimal });
        }
    }
    None
}

/// Removes unnecessary calls.
fn reduce(reduction: &Reduction<'_>, mut core: Core) -> Core {
    let Reduction { subject, entries, limit, .. } = *reduction;
    if limit.passed() {
        return Core { minimal: false, ..core };
    }
    let cuts = subject.select(entries).cuts(&core.calls);
    for cut in cuts {
        if let Some(smaller) = reduction.refute(cut) {
            core = smaller;
            break;
        }
    }
    let classes = subject.select(entries).classes();
    let mut groups: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for at in &core.calls {
        if let Some(class) = classes[*at] {
            groups.entry(class).or_default().push(*at);
        }
    }
    // Remove the oldest groups first: a failure usually depends on nearby calls.
    let mut groups: Vec<Vec<usize>> = groups.into_values().collect();
    groups.sort_by_key(|group| group.first().copied());
    ddmin::minimize(groups, |cuts| {
        cuts.take_while(|_| !limit.passed()).position(|cut| {
            let smaller = reduction.refute(without(&core.calls, cut.removed().concat()));
            smaller.map(|smaller| core = smaller).is_some()
        })
    });
    if limit.passed() {
        core.minimal = false;
        return core;
    }
    // Read-only calls in the remaining classes can be removed individually.
    for at in core.calls.clone().into_iter().filter(|at| entries[*at].passive).take(MAX_LISTED) {
        core = reduction.refute(without(&core.calls, vec![at])).unwrap_or(core);
    }
    core
}

/// A call's return time, or `u64::MAX` if it is indeterminate.
fn end(entry: &Interval) -> u64 {
    entry.returned.as_ref().map_or(u64::MAX, |(end, _)| *end)
}

/// Whether a call constrains orders up to `moment`: it has returned or may have changed the state.
fn is_relevant_at(entry: &Interval, moment: u64) -> bool {
    entry.invoked < moment && (!entry.passive || end(entry) <= moment)
}

fn without(calls: &[usize], mut removed: Vec<usize>) -> Vec<usize> {
    removed.sort_unstable();
    calls.iter().copied().filter(|at| removed.binary_search(at).is_err()).collect()
}

struct Reduction<'o> {
    subject: &'o dyn Calls,
    entries: &'o [Interval],
    limit: Deadline,
    memory: usize,
    /// Only a monitor may refute the calls, because the starting subset is too incomplete to search.
    by_rule: bool,
    /// The initial state is unknown, so the calls must fail after every candidate prefix.
    unknown: bool,
    /// Failures at later returns are ignored.
    horizon: u64,
}

impl Reduction<'_> {
    /// Finds the shortest non-linearizable prefix, for searches that do not report it, and sets the horizon to its last
    /// return. The history is linearizable before `stuck`.
    fn shortest_prefix(&mut self, mut core: Core, stuck: u64) -> Core {
        let mut ends: Vec<u64> = self.entries.iter().map(end).collect();
        ends.sort_unstable();
        let mut valid = ends.partition_point(|end| *end < stuck);
        let mut invalid = ends.len();
        // The failure is usually close to `stuck`.
        let mut step = 1;
        while valid < invalid && !self.limit.passed() {
            let middle = (valid + step - 1).min((valid + invalid) / 2);
            let calls = (0..self.entries.len()).filter(|at| is_relevant_at(&self.entries[*at], ends[middle])).collect();
            match (Reduction { horizon: ends[middle], ..*self }).refute(calls) {
                Some(smaller) => (core, invalid, self.horizon) = (smaller, middle, ends[middle]),
                None => valid = middle + 1,
            }
            step *= 2;
        }
        Core { blocking: None, ..core }
    }

    /// Returns these calls as a counterexample if they are not linearizable.
    fn refute(&self, calls: Vec<usize>) -> Option<Core> {
        if self.limit.passed() {
            return None;
        }
        let mut entries: Vec<Interval> = calls.iter().map(|at| self.entries[*at].clone()).collect();
        if self.subject.looks_ahead() {
            // Hide results beyond the horizon from the lookahead.
            entries.iter_mut().filter(|entry| end(entry) > self.horizon).for_each(|entry| entry.returned = None);
        }
        let subset = self.subject.select(&entries);
        if !self.unknown {
            let (blocking, rule) = self.violation(&*subset, self.horizon)?;
            let blocking = blocking.map(|at| calls[at]);
            return Some(Core { blocking, calls, rule: rule.map(String::from), minimal: true });
        }
        for prefixed in subset.prefixed(true)? {
            if self.limit.passed() {
                return None;
            }
            // Each call of the prefix shifts the history by two positions.
            self.violation(&*prefixed, self.horizon.saturating_add((prefixed.count() - calls.len()) as u64 * 2))?;
        }
        Some(Core { blocking: None, calls, rule: None, minimal: true })
    }

    /// The blocking call or the broken rule, if `calls` fail from the default initial state no later than `horizon`.
    fn violation(&self, calls: &dyn Calls, horizon: u64) -> Option<(Option<usize>, Option<&'static str>)> {
        let counts = |at: &usize| calls.returned_at(*at).is_none_or(|end| end <= horizon);
        match calls.monitor() {
            Some(MonitorVerdict::Linearizable) => return None,
            Some(MonitorVerdict::Contradiction { rule, calls }) if calls.iter().all(counts) => {
                return Some((None, Some(rule)));
            }
            _ if self.by_rule => return None,
            _ => {}
        }
        match calls.search(self.limit, self.memory, false) {
            Outcome::NotLinearizable { stuck } if counts(&stuck) => {
                Some(((!calls.looks_ahead()).then_some(stuck), None))
            }
            _ => None,
        }
    }
}

/// The operations of a core's calls, ascending.
pub(super) fn operations(sources: &[u32], core: &Core) -> Vec<usize> {
    let sources = core.calls.iter().map(|at| sources[*at]).filter(|source| *source != SYNTHETIC);
    let mut operations: Vec<usize> = sources.map(|source| source as usize).collect();
    operations.sort_unstable();
    operations.dedup();
    operations
}
