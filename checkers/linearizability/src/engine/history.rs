//! Converts one register's entries to the engine's representation.

use duress_checker_api::RegisterOp;
use duress_core::history::registers::{Action, History, Operation, PENDING};

use crate::models::register::RegisterRet;
use crate::search::Entry;

/// Returns the history and each operation's entry index. Returns `None` if there are too many entries or a result is
/// impossible for a register.
pub(super) fn from_entries(
    initial: u32,
    entries: &[Entry<RegisterOp<u32>, RegisterRet<u32>>],
) -> Option<(History, Vec<usize>)> {
    if entries.len() >= 1 << 30 {
        return None;
    }
    let mut operations = Vec::with_capacity(entries.len());
    let mut ids = Vec::with_capacity(entries.len());
    let mut events = Vec::with_capacity(entries.len() * 2);
    for (i, entry) in entries.iter().enumerate() {
        let action = match (&entry.op, entry.returned.as_ref().map(|(_, ret)| ret)) {
            (RegisterOp::Read, Some(RegisterRet::Value(value))) => Action::Read(*value),
            (RegisterOp::Write(value), Some(RegisterRet::Done) | None) => Action::Write(*value),
            (RegisterOp::Cas { from, to }, Some(RegisterRet::Done) | None) => Action::Cas { from: *from, to: *to },
            (RegisterOp::Cas { from, .. }, Some(RegisterRet::Mismatch)) => Action::Differs(*from),
            (RegisterOp::Read, None) => continue,
            // Leave impossible results to the general search.
            _ => return None,
        };
        let index = operations.len() as u32;
        operations.push(Operation { key: 0, action, invoked: 0, returned: PENDING });
        ids.push(i);
        events.push((entry.invoked, index * 2));
        if let Some((end, _)) = entry.returned {
            // Invocations precede returns at the same time.
            events.push((end.max(entry.invoked), index * 2 + 1));
        }
    }
    events.sort_unstable_by_key(|(at, event)| (*at, event % 2, *event));
    for (position, (_, event)) in events.into_iter().enumerate() {
        let op = &mut operations[event as usize / 2];
        *(if event.is_multiple_of(2) { &mut op.invoked } else { &mut op.returned }) = position as u32;
    }
    Some((History { operations, keys: 1, initial }, ids))
}
