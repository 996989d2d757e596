//! What is left of an invalid history when everything is taken away that isn't needed for it to
//! be invalid.
//!
//! Only what keeps validity may be taken away: what was invoked after the return at which every
//! order failed, and classes of calls without which a valid history of the object stays valid
//! ([`crate::object::Object::classes`]). So what is left has no order whatever the rest did.
//!
//! What was in progress at that return may owe its result to a call that came later and is gone. So only a failure up to
//! that return, the horizon, counts.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::Deadline;

use super::subject::{Attempt, Interval, Subject, Violation};
use crate::object::NOBODY;

/// How long taking away may last.
pub(super) const LIMIT: Duration = Duration::from_secs(3);

/// A core of more calls than this is looked at for one that is recent.
const FEW: usize = 12;

/// How many operations are listed.
pub(super) const LISTED: usize = 24;

/// Calls that can't be ordered.
pub(crate) struct Core {
    /// The calls, as indices, in the order of their invocations.
    pub(crate) calls: Vec<usize>,
    /// The call at whose return every order fails.
    pub(crate) blocking: Option<usize>,
    /// The rule that they break, if there is a short one.
    pub(crate) rule: Option<String>,
    /// Whether no class of calls can be taken away any more; otherwise there was no time left.
    pub(crate) minimal: bool,
}

/// Reduces a part that has no order: from all of its calls, or from those that are known to have
/// none.
pub(crate) fn of(subject: &dyn Subject, mut from: Core, deadline: Deadline, memory: usize, unknown: bool) -> Core {
    let entries = &subject.intervals()[..];
    let limit = || Deadline::after(LIMIT.min(deadline.remaining()));
    let by_rule = from.rule.is_some();
    let mut reduction = Reduction { subject, entries, limit: limit(), memory, by_rule, unknown, horizon: u64::MAX };
    match from.blocking.map(|at| end(&entries[at])) {
        Some(stuck) if subject.looks_ahead() => from = reduction.shortest(from, stuck),
        Some(stuck) => {
            reduction.horizon = stuck;
            from.calls.retain(|at| matters_by(&entries[*at], stuck));
        }
        None => {}
    }
    let core = reduced(&reduction, from);
    let recent = if core.calls.len() > FEW && !unknown && core.rule.is_none() {
        recent(&Reduction { limit: limit(), ..reduction }, &core)
    } else {
        None
    };
    recent.unwrap_or(core)
}

/// The last calls of a core, if they have no order whatever was before. What was over by then matters only by what it
/// left behind; what was in progress may have come about before, then or never.
fn recent(whole: &Reduction<'_>, core: &Core) -> Option<Core> {
    let entries = whole.entries;
    let sizes = std::iter::successors(Some(2), |size| Some(size * 2));
    for size in sizes.take_while(|size| *size < core.calls.len() && !whole.limit.passed()) {
        let since = entries[core.calls[core.calls.len() - size]].invoked;
        let (mut part, mut sources) = (Vec::new(), Vec::new());
        for at in &core.calls {
            let mut entry = entries[*at].clone();
            let over = entry.returned.as_ref().is_some_and(|(end, _)| *end < since);
            if entry.invoked < since {
                if over || entry.passive {
                    continue;
                }
                (entry.invoked, entry.returned) = (0, None);
            }
            part.push(entry);
            sources.push(*at);
        }
        let reduction = Reduction { entries: &part, by_rule: false, unknown: true, ..*whole };
        if let Some(found) = reduction.fails((0..part.len()).collect()) {
            let found = reduced(&reduction, found);
            let calls: Vec<usize> = found.calls.into_iter().map(|at| sources[at]).collect();
            let blocking = core.blocking.filter(|at| calls.contains(at));
            return Some(Core { calls, blocking, rule: None, minimal: found.minimal });
        }
    }
    None
}

/// Takes away what isn't needed.
fn reduced(reduction: &Reduction<'_>, mut core: Core) -> Core {
    let Reduction { subject, entries, limit, .. } = *reduction;
    if limit.passed() {
        return Core { minimal: false, ..core };
    }
    for cut in subject.cuts(entries, &core.calls) {
        if let Some(less) = reduction.fails(cut) {
            core = less;
            break;
        }
    }
    let classes = subject.classes(entries);
    let mut groups: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for at in &core.calls {
        if let Some(class) = classes[*at] {
            groups.entry(class).or_default().push(*at);
        }
    }
    // The latest are kept longest: what fails, fails by what is near.
    let mut groups: Vec<Vec<usize>> = groups.into_values().collect();
    groups.sort_by_key(|group| group.first().copied());
    let mut chunk = groups.len();
    while chunk > 0 {
        let mut from = 0;
        while from < groups.len() {
            if limit.passed() {
                core.minimal = false;
                return core;
            }
            let to = (from + chunk).min(groups.len());
            let gone: Vec<usize> = groups[from..to].iter().flatten().copied().collect();
            match reduction.fails(without(&core.calls, gone)) {
                Some(less) => {
                    core = less;
                    groups.drain(from..to);
                }
                None => from = to,
            }
        }
        chunk /= 2;
    }
    // Of the classes that are left, what only looks can go by itself.
    for at in core.calls.clone().into_iter().filter(|at| entries[*at].passive).take(LISTED) {
        core = reduction.fails(without(&core.calls, vec![at])).unwrap_or(core);
    }
    core
}

/// When a call returned; after everything else if it didn't.
fn end(entry: &Interval) -> u64 {
    entry.returned.as_ref().map_or(u64::MAX, |(end, _)| *end)
}

/// Whether a call has a bearing on orders up to a moment: it has returned, or may have changed something.
fn matters_by(entry: &Interval, moment: u64) -> bool {
    entry.invoked < moment && (!entry.passive || end(entry) <= moment)
}

fn without(calls: &[usize], mut gone: Vec<usize>) -> Vec<usize> {
    gone.sort_unstable();
    calls.iter().copied().filter(|at| gone.binary_search(at).is_err()).collect()
}

struct Reduction<'o> {
    subject: &'o dyn Subject,
    entries: &'o [Interval],
    limit: Deadline,
    memory: usize,
    /// Only what breaks a rule counts: the calls to start from are too few to be searched.
    by_rule: bool,
    /// Nobody knows how the object was at first, so what fails must fail after each past.
    unknown: bool,
    /// What fails only at a later return doesn't count.
    horizon: u64,
}

impl Reduction<'_> {
    /// What was invoked before the first return up to which there is no order: for searches that
    /// don't tell it. Before the return of `stuck` there is one. That return becomes the horizon.
    fn shortest(&mut self, mut core: Core, stuck: u64) -> Core {
        let mut ends: Vec<u64> = self.entries.iter().map(end).collect();
        ends.sort_unstable();
        let (mut valid, mut invalid) = (ends.partition_point(|end| *end < stuck), ends.len());
        // It is rarely far from there.
        let mut step = 1;
        while valid < invalid && !self.limit.passed() {
            let middle = (valid + step - 1).min((valid + invalid) / 2);
            let calls = (0..self.entries.len()).filter(|at| matters_by(&self.entries[*at], ends[middle])).collect();
            match (Reduction { horizon: ends[middle], ..*self }).fails(calls) {
                Some(less) => (core, invalid, self.horizon) = (less, middle, ends[middle]),
                None => valid = middle + 1,
            }
            step *= 2;
        }
        Core { blocking: None, ..core }
    }

    /// These calls as a core, if they have no order.
    fn fails(&self, calls: Vec<usize>) -> Option<Core> {
        if self.limit.passed() {
            return None;
        }
        let mut entries: Vec<Interval> = calls.iter().map(|at| self.entries[*at].clone()).collect();
        if self.subject.looks_ahead() {
            // It must not see what comes back later.
            entries.iter_mut().filter(|entry| end(entry) > self.horizon).for_each(|entry| entry.returned = None);
        }
        let Reduction { limit: deadline, memory, by_rule, unknown, horizon, .. } = *self;
        let Violation { blocking, rule } =
            self.subject.violation(&entries, Attempt { deadline, memory, by_rule, unknown, horizon })?;
        Some(Core { blocking: blocking.map(|at| calls[at]), calls, rule: rule.map(String::from), minimal: true })
    }
}

/// The operations of a core's calls, ascending.
pub(super) fn operations(sources: &[u32], core: &Core) -> Vec<usize> {
    let sources = core.calls.iter().map(|at| sources[*at]).filter(|source| *source != NOBODY);
    let mut operations: Vec<usize> = sources.map(|source| source as usize).collect();
    operations.sort_unstable();
    operations.dedup();
    operations
}
