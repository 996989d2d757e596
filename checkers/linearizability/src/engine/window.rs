//! Extracts the events before a return as a standalone history with an arbitrary initial state.
//!
//! Most violations involve only a few operations. Cut any linearization at the window's start: some in-flight
//! operations have taken effect, and the register holds some value. The window therefore gets a prelude of concurrent
//! writes: one of the value that each in-flight operation needs, and one of each possible register value. Operations
//! that had already taken effect can do so again within the prelude. If the window is not linearizable up to its last
//! return, neither is the whole history.

use duress_core::history::registers::{Action, PENDING};

use super::prepare::{KeyProblem, PreparedOp};
use super::sort::Record;

/// A window's initial value, which no operation uses.
pub(super) const OTHER: u32 = u32::MAX;

/// The prelude and the operations that may take effect between two events, in invocation order. IDs are indices into
/// the problem. O(n).
pub(super) fn extract(problem: &KeyProblem, from: u32, to: u32) -> Vec<Record> {
    let called = &problem.ops[..problem.ops.partition_point(|op| op.call < to)];
    let within = || (0..).zip(called).filter(|(_, op)| op.ret >= from);
    let needs =
        |op: &PreparedOp| op.action.required_value().or(matches!(op.action, Action::Differs(_)).then_some(OTHER));
    let mut was_set = vec![false; problem.values.len()];
    was_set[problem.initial as usize] = true;
    for op in called.iter().take_while(|op| op.call < from) {
        if let Action::Write(to) | Action::Cas { to, .. } = op.action {
            was_set[to as usize] = true;
        }
    }
    // A value that no operation needs is equivalent to `OTHER`.
    let possible = within().filter_map(|(_, op)| needs(op)).filter(|value| *value != OTHER);
    let possible = possible.filter(|value| std::mem::take(&mut was_set[*value as usize])).chain([OTHER]);
    let in_progress = within().filter(|(_, op)| op.call < from && op.ret != PENDING);
    let prelude: Vec<u32> = in_progress.filter_map(|(_, op)| needs(op)).chain(possible).collect();

    // The prelude comes between the last event before the window and the first in it.
    let count = prelude.len() as u32;
    let position = |event: u32| if event < from { event } else { event.saturating_add(2 * count) };
    let writes = (from..).zip(prelude).map(|(invoked, value)| Record {
        action: Action::Write(value),
        invoked,
        returned: invoked + count,
        id: u32::MAX,
    });
    let own = |(id, op): (u32, &PreparedOp)| Record {
        action: op.action,
        invoked: position(op.call),
        returned: position(op.ret),
        id,
    };
    let mut records: Vec<Record> = within().map(own).chain(writes).collect();
    records.sort_by_key(|record| record.invoked);
    records
}
