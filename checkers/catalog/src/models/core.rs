//! What is left of an invalid history when everything is taken away that isn't needed for it to
//! be invalid; and how that is told, with the lines of the input.
//!
//! Only what keeps validity may be taken away: what was invoked after the return at which every
//! order failed, and classes of calls without which a valid history of the object stays valid
//! ([`super::object::Object::classes`]). So what is left has no order whatever the rest did.
//!
//! What was in progress at that return may owe its result to a call that came later and is gone. So only a failure up to
//! that return, the horizon, counts.

use crate::Run;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::history::Outcome as Ended;
use duress_core::history::{Function, Operation, Value};

use super::object::{Entries, Found, NOBODY, Object, after};
use crate::budget::Deadline;
use crate::wgl::{Entry, Outcome};
use crate::words;

/// How long taking away may last.
const LIMIT: Duration = Duration::from_secs(3);

/// How many cuts are tried.
pub(super) const CUTS: usize = 64;

/// A core of more calls than this is looked at for one that is recent.
const FEW: usize = 12;

/// How many operations are listed.
const LISTED: usize = 24;

/// Calls that can't be ordered.
pub(super) struct Core {
    /// The calls, as indices, in the order of their invocations.
    pub(super) calls: Vec<usize>,
    /// The call at whose return every order fails.
    pub(super) blocking: Option<usize>,
    /// The rule that they break, if there is a short one.
    pub(super) rule: Option<String>,
    /// Whether no class of calls can be taken away any more; otherwise there was no time left.
    pub(super) minimal: bool,
}

/// Reduces a part that has no order: from all of its calls, or from those that are known to have
/// none.
pub(super) fn of<O: Object>(
    object: &O,
    entries: &Entries<O::Spec>,
    mut from: Core,
    deadline: Deadline,
    memory: usize,
    unknown: bool,
) -> Core {
    let limit = || Deadline::after(LIMIT.min(deadline.remaining()));
    let by_rule = from.rule.is_some();
    let mut reduction = Reduction { object, entries, limit: limit(), memory, by_rule, unknown, horizon: u64::MAX };
    match from.blocking.map(|at| end(&entries[at])) {
        Some(stuck) if object.looks_ahead() => from = reduction.shortest(from, stuck),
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
fn recent<O: Object>(whole: &Reduction<'_, O>, core: &Core) -> Option<Core> {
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
fn reduced<O: Object>(reduction: &Reduction<'_, O>, mut core: Core) -> Core {
    let Reduction { object, entries, limit, .. } = *reduction;
    if limit.passed() {
        return Core { minimal: false, ..core };
    }
    for cut in object.cuts(entries, &core.calls) {
        if let Some(less) = reduction.fails(cut) {
            core = less;
            break;
        }
    }
    let classes = object.classes(entries);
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
fn end<O, R>(entry: &Entry<O, R>) -> u64 {
    entry.returned.as_ref().map_or(u64::MAX, |(end, _)| *end)
}

/// Whether a call has a bearing on orders up to a moment: it has returned, or may have changed something.
fn matters_by<O, R>(entry: &Entry<O, R>, moment: u64) -> bool {
    entry.invoked < moment && (!entry.passive || end(entry) <= moment)
}

fn without(calls: &[usize], mut gone: Vec<usize>) -> Vec<usize> {
    gone.sort_unstable();
    calls.iter().copied().filter(|at| gone.binary_search(at).is_err()).collect()
}

struct Reduction<'o, O: Object> {
    object: &'o O,
    entries: &'o Entries<O::Spec>,
    limit: Deadline,
    memory: usize,
    /// Only what breaks a rule counts: the calls to start from are too few to be searched.
    by_rule: bool,
    /// Nobody knows how the object was at first, so what fails must fail after each past.
    unknown: bool,
    /// What fails only at a later return doesn't count.
    horizon: u64,
}

impl<O: Object> Reduction<'_, O> {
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
        let mut entries: Vec<Entry<_, _>> = calls.iter().map(|at| self.entries[*at].clone()).collect();
        if self.object.looks_ahead() {
            // It must not see what comes back later.
            entries.iter_mut().filter(|entry| end(entry) > self.horizon).for_each(|entry| entry.returned = None);
        }
        if !self.unknown {
            return self.fails_so(calls, &entries, self.horizon);
        }
        for past in self.object.pasts(&entries)? {
            if self.limit.passed() {
                return None;
            }
            let begun = after(self.object, &past, &entries);
            // Each call of the past has made everything two moments later.
            self.fails_so((0..begun.len()).collect(), &begun, self.horizon.saturating_add(past.len() as u64 * 2))?;
        }
        Some(Core { calls, blocking: None, rule: None, minimal: true })
    }

    /// These calls, which are `entries`, as a core, if they have no order up to the `horizon`.
    fn fails_so(&self, calls: Vec<usize>, entries: &Entries<O::Spec>, horizon: u64) -> Option<Core> {
        let counts = |at: &usize| entries[*at].returned.as_ref().is_none_or(|(end, _)| *end <= horizon);
        match self.object.monitor(entries) {
            Some(Found::Order) => return None,
            Some(Found::Contradiction { rule, calls: blamed }) if blamed.iter().all(counts) => {
                return Some(Core { calls, blocking: None, rule: Some(rule.to_string()), minimal: true });
            }
            _ if self.by_rule => return None,
            _ => {}
        }
        match self.object.search(entries, self.limit, self.memory, false) {
            Outcome::NotLinearizable { stuck } if counts(&stuck) => {
                let blocking = (!self.object.looks_ahead()).then_some(calls[stuck]);
                Some(Core { calls, blocking, rule: None, minimal: true })
            }
            _ => None,
        }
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

/// A core as one sentence and a list of operations, with the lines of the input.
pub(super) fn tell(
    history: &Run<'_>,
    key: &Option<Value>,
    sources: &[u32],
    core: &Core,
    deadline: Deadline,
) -> (String, Vec<String>) {
    let of_core = operations(sources, core);
    let on = key.as_ref().map_or(String::new(), |key| format!(" on {key}"));
    let n = words::count(of_core.len(), "operation");
    let blocking = core.blocking.map(|at| &history.operations[sources[at] as usize]);
    let tried = tried(history, key, &of_core);
    let mut sentence = match (&core.rule, blocking) {
        (Some(rule), _) => {
            let rule = if tried.is_empty() { rule.clone() } else { failed(rule) };
            format!("{}{on}.", words::capital(&rule))
        }
        (None, Some(op)) => {
            let at = match (&op.client, op.ended()) {
                (Some(_), Some(end)) => format!("{end}"),
                _ => op.completed.unwrap_or(op.invoked).place(),
            };
            format!("No order of {n}{on} explains {}, which returned at {at}.", what(op))
        }
        (None, None) => format!("No order of {n}{on} explains every result."),
    };
    let mut lines = Vec::new();
    // Where something was counted the sentence says it all, and takes all of them.
    let counted = core.rule.is_some() && of_core.len() > LISTED;
    let skipped = if counted { of_core.len() } else { of_core.len().saturating_sub(LISTED) };
    let note = match core.minimal {
        true => String::new(),
        false if deadline.passed() => " (there was no time to look for fewer)".into(),
        false => format!(" (minimizing stopped at its limit of {} s)", LIMIT.as_secs()),
    };
    lines.push(match of_core.len() {
        1 => format!("No order explains this operation{on}{note}:"),
        _ if counted => format!("It takes {n}{on} to see that{note}, too many to list."),
        _ => format!("These {n}{on} can't be put in any order{note}:"),
    });
    if skipped > 0 && !counted {
        lines.push(format!("  ({skipped} before these)"));
    }
    for at in &of_core[skipped..] {
        lines.push(format!("  {}", line(&history.operations[*at])));
    }
    lines.extend(tried.iter().map(|at| format!("  but: {}", line(&history.operations[*at]))));
    if let (Some(_), [_, .., last]) = (&core.rule, &of_core[..]) {
        let first = &history.operations[of_core[0]];
        let last = &history.operations[*last];
        let place = match (&first.client, last.ended()) {
            (Some(_), Some(end)) => format!("{} to {end}", first.began()),
            _ => crate::words::lines(first.invoked, last.completed.unwrap_or(last.invoked)),
        };
        sentence = format!("{} ({place})", sentence.trim_end_matches('.'));
        sentence.push('.');
    }
    if let (Some(first), Some(last)) = (of_core.first(), of_core.last()) {
        let (first, last) = (&history.operations[*first], &history.operations[*last]);
        lines.extend(words::faults(history, first.began(), last.ended().unwrap_or(history.end)));
    }
    (sentence, lines)
}

/// Failed operations that would have set what some operation saw, where no other did.
fn tried(history: &Run<'_>, key: &Option<Value>, of_core: &[usize]) -> Vec<usize> {
    let mut seen: BTreeSet<&Value> = BTreeSet::new();
    for operation in of_core.iter().map(|at| &history.operations[*at]) {
        match &operation.result {
            // An offset is no element.
            Some(_) if operation.op.f == Function::Append => {}
            Some(result) if *result != operation.op.value && !result.is_nil() => {
                seen.insert(result);
                seen.extend(result.as_elements().unwrap_or_default());
            }
            _ => {}
        }
    }
    if seen.is_empty() {
        return Vec::new();
    }
    let on_it = |operation: &&Operation| operation.op.key == *key && !operation.op.f.reads();
    for operation in history.operations.iter().filter(on_it).filter(|o| o.outcome != Ended::Fail) {
        seen.remove(sets(operation));
    }
    let all = history.operations.iter().enumerate();
    let failed = all.filter(|(_, o)| o.outcome == Ended::Fail && on_it(o) && seen.contains(sets(o)));
    failed.map(|(at, _)| at).take(3).collect()
}

/// What an operation would leave behind: its argument, and of a cas the new value.
pub(super) fn sets(operation: &Operation) -> &Value {
    match (&operation.op.f, operation.op.value.as_sequence()) {
        (Function::Cas, Some([_, to])) => to,
        _ => &operation.op.value,
    }
}

/// What an operation found: its result, and of a cas what it compared with.
pub(super) fn saw(operation: &Operation) -> &Value {
    match (&operation.op.f, operation.op.value.as_sequence()) {
        (Function::Cas, Some([from, _])) => from,
        _ => operation.result.as_ref().unwrap_or(&Value::Nil),
    }
}

/// A rule that says that nobody did something, where somebody tried.
fn failed(rule: &str) -> String {
    let words = [
        ("that nobody added", "whose add had failed"),
        ("that nobody had put in", "whose insertion had failed"),
        ("that nobody had written", "whose write had failed"),
    ];
    words.iter().fold(rule.to_string(), |rule, (nobody, failed)| rule.replace(nobody, failed))
}

/// How many characters of a value are shown.
const SHOWN: usize = 60;

/// A value as it is written, its middle left out if it is long.
fn short(value: &Value) -> String {
    let whole = value.to_string();
    let length = whole.chars().count();
    if length <= SHOWN {
        return whole;
    }
    let start: String = whole.chars().take(SHOWN / 2).collect();
    let end: String = whole.chars().skip(length - SHOWN / 3).collect();
    format!("{start} ... {end}")
}

/// "the dequeue of process 3 that gave 7".
pub(super) fn what(operation: &Operation) -> String {
    let asked =
        if operation.op.value == Value::Nil { String::new() } else { format!(" {}", short(&operation.op.value)) };
    let gave = match &operation.result {
        Some(result) if *result != operation.op.value => format!(" that gave {}", short(result)),
        _ => String::new(),
    };
    format!("the {}{asked} of process {}{gave}", operation.op.f, operation.process.0)
}

/// "lines 3-7: process 2: enqueue 5 -> ok"; of a run of ours with hosts and times instead of lines.
fn line(operation: &Operation) -> String {
    let lines = words::place(operation).unwrap_or_else(|| operation.place().replace(" to ", "-"));
    let key = operation.op.key.as_ref().map_or(String::new(), |key| format!(" {key}"));
    let asked =
        if operation.op.value == Value::Nil { String::new() } else { format!(" {}", short(&operation.op.value)) };
    let ended = match (&operation.result, operation.outcome) {
        (Some(result), Ended::Ok) if *result == operation.op.value => "ok".into(),
        (Some(result), Ended::Ok) => short(result),
        (None, Ended::Ok) => "ok".into(),
        (_, Ended::Fail) => "failed".into(),
        (_, Ended::Info) => "unknown".into(),
    };
    format!("{lines}: process {}: {}{key}{asked} -> {ended}", operation.process.0, operation.op.f)
}
