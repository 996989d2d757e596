//! The events before a return as a history by itself, which may have begun in any way.
//!
//! What is wrong with a history mostly shows within a few operations. Take an order of the whole and cut it where the
//! window begins. Some of the operations that are in progress there have taken effect, and the register holds something.
//! So the window gets a prelude of writes, all at once: one for each of those operations, of the value that it needs, and one
//! for each value that may be held. The operations that had taken effect can do so again among these. If the window has
//! no order up to its last return, then, neither has the whole.

use duress_core::history::registers::{Action, PENDING};

use super::prepare::{Op, Problem};
use super::sort::Record;

/// A value that no operation of a problem speaks of. A window begins with it.
pub(super) const OTHER: u32 = u32::MAX;

/// The operations that may take effect between two events, in the order of their calls, after the prelude. Their ids are
/// their places in the problem. O(n).
pub(super) fn of(problem: &Problem, from: u32, to: u32) -> Vec<Record> {
    let called = &problem.ops[..problem.ops.partition_point(|op| op.call < to)];
    let within = || (0..).zip(called).filter(|(_, op)| op.ret >= from);
    let needs = |op: &Op| op.action.needs().or(matches!(op.action, Action::Differs(_)).then_some(OTHER));
    let mut was_set = vec![false; problem.values.len()];
    was_set[problem.initial as usize] = true;
    for op in called.iter().take_while(|op| op.call < from) {
        if let Action::Write(to) | Action::Cas { to, .. } = op.action {
            was_set[to as usize] = true;
        }
    }
    // To hold what nobody needs is as good as to hold OTHER.
    let held = within().filter_map(|(_, op)| needs(op)).filter(|value| *value != OTHER);
    let held = held.filter(|value| std::mem::take(&mut was_set[*value as usize])).chain([OTHER]);
    let in_progress = within().filter(|(_, op)| op.call < from && op.ret != PENDING);
    let prelude: Vec<u32> = in_progress.filter_map(|(_, op)| needs(op)).chain(held).collect();

    // The prelude comes between the last event before the window and the first in it.
    let count = prelude.len() as u32;
    let place = |event: u32| if event < from { event } else { event.saturating_add(2 * count) };
    let writes = (from..).zip(prelude).map(|(invoked, value)| Record {
        action: Action::Write(value),
        invoked,
        returned: invoked + count,
        id: u32::MAX,
    });
    let own = |(id, op): (u32, &Op)| Record { action: op.action, invoked: place(op.call), returned: place(op.ret), id };
    let mut records: Vec<Record> = within().map(own).chain(writes).collect();
    records.sort_by_key(|record| record.invoked);
    records
}
