//! Independent verification of register verdicts. Shares no code with the engine.

use std::collections::HashSet;

use duress_checker_api::{Deadline, RegisterOp};

use super::history::KeyEntry;
use crate::models::register::{Register, RegisterRet};
use crate::search::certify::search;

/// The register's value after an entry, or `None` if its result is impossible.
fn step(entry: &KeyEntry, current: u32) -> Option<u32> {
    match (&entry.op, entry.returned.as_ref().map(|(_, ret)| ret)) {
        (RegisterOp::Read, Some(RegisterRet::Value(value))) => (*value == current).then_some(current),
        (RegisterOp::Read, None) => Some(current),
        (RegisterOp::Write(to), Some(RegisterRet::Done) | None) => Some(*to),
        (RegisterOp::Cas { from, to }, Some(RegisterRet::Done) | None) => (*from == current).then_some(*to),
        (RegisterOp::Cas { from, .. }, Some(RegisterRet::Mismatch)) => (*from != current).then_some(current),
        _ => None,
    }
}

/// The maximum number of memoized dead ends.
const MAX_DEAD_ENDS: usize = 1 << 20;

/// Decides linearizability by brute force, or by the general search for larger inputs. Returns `None` if the budget
/// runs out.
pub(super) fn has_order(initial: u32, entries: &[KeyEntry], deadline: Deadline, memory_bytes: usize) -> Option<bool> {
    if entries.len() <= 64 {
        let all = u64::MAX.checked_shr(64 - entries.len() as u32).unwrap_or(0);
        if let Some(found) = try_all(entries, initial, all, &mut HashSet::new(), deadline) {
            return Some(found);
        }
    }
    search(Register(initial), entries, deadline, memory_bytes)
}

/// Recursively tries every entry that may come next. Returns `None` at the dead-end limit or the deadline.
fn try_all(
    entries: &[KeyEntry],
    current: u32,
    remaining: u64,
    dead: &mut HashSet<(u32, u64)>,
    deadline: Deadline,
) -> Option<bool> {
    let members = || (0..entries.len()).filter(move |i| remaining >> i & 1 == 1);
    let Some(first_end) = members().filter_map(|i| entries[i].returned.as_ref().map(|(end, _)| *end)).min() else {
        return Some(true);
    };
    if dead.contains(&(current, remaining)) {
        return Some(false);
    }
    // Invocations precede returns at the same time.
    for i in members().filter(|i| entries[*i].invoked <= first_end) {
        if let Some(after) = step(&entries[i], current)
            && try_all(entries, after, remaining & !(1 << i), dead, deadline)?
        {
            return Some(true);
        }
    }
    dead.insert((current, remaining));
    (dead.len() < MAX_DEAD_ENDS && !(dead.len().is_multiple_of(256) && deadline.passed())).then_some(false)
}
