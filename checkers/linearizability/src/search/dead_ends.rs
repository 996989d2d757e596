//! Enumerates the partial linearizations of a small counterexample and the point where each fails.
//!
//! The enumeration uses none of the searches' shortcuts, so that a reader can see that no order was missed.

use std::collections::HashSet;
use std::hash::Hash;

use duress_checker_api::DeadEnd;

use super::entry::Entry;
use super::spec::SequentialSpec;

/// Larger counterexamples have too many orders to be readable.
const MAX_ENTRIES: usize = 12;

/// The maximum number of dead ends reported, longest first.
const MAX_REPORTED: usize = 8;

/// The maximum number of steps tried.
const MAX_STEPS: usize = 1 << 16;

/// Returns the dead ends, one per distinct operation set and state. Empty if the entries are linearizable or a limit is
/// exceeded. `instead` describes the state in which an operation is impossible.
///
/// Exponential in the number of entries, which is bounded.
pub(crate) fn dead_ends<S>(
    initial: S,
    entries: &[Entry<S::Op, S::Ret>],
    mut instead: impl FnMut(S, &S::Op) -> Option<String>,
) -> Vec<DeadEnd>
where
    S: SequentialSpec + Clone + Eq + Hash,
{
    if entries.len() > MAX_ENTRIES {
        return Vec::new();
    }
    let mut seen = HashSet::new();
    let mut found: Vec<DeadEnd> = Vec::new();
    let mut open = vec![(initial, Vec::new())];
    let mut steps = 0;
    while let Some((state, order)) = open.pop() {
        let left = || (0..entries.len()).filter(|at| !order.contains(at));
        let ends = left().filter_map(|at| entries[at].returned.as_ref().map(|(end, _)| (*end, at)));
        let Some((first_end, due)) = ends.min() else { return Vec::new() };
        let mut extended = false;
        for at in left().filter(|at| entries[*at].invoked <= first_end) {
            steps += 1;
            let mut after = state.clone();
            let is_legal = match &entries[at].returned {
                Some((_, ret)) => after.is_valid_step(&entries[at].op, ret),
                // An indeterminate operation is tried only if it changes the state.
                None => {
                    after.invoke(&entries[at].op);
                    after != state
                }
            };
            if is_legal {
                extended = true;
                let order: Vec<usize> = order.iter().copied().chain([at]).collect();
                let mut members = order.clone();
                members.sort_unstable();
                if seen.insert((members, after.clone())) {
                    open.push((after, order));
                }
            }
        }
        if steps > MAX_STEPS {
            return Vec::new();
        }
        if !extended {
            let instead = instead(state, &entries[due].op);
            found.push(DeadEnd { order, impossible: due, instead });
        }
    }
    longest(found)
}

/// Not generic, so that the sort is compiled once.
fn longest(mut found: Vec<DeadEnd>) -> Vec<DeadEnd> {
    found.sort_by(|a, b| b.order.len().cmp(&a.order.len()).then_with(|| a.order.cmp(&b.order)));
    found.truncate(MAX_REPORTED);
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::models::register::{Register, RegisterRet};
    use duress_checker_api::RegisterOp;

    fn entry(
        op: RegisterOp<u32>,
        from: u64,
        to: u64,
        ret: RegisterRet<u32>,
    ) -> Entry<RegisterOp<u32>, RegisterRet<u32>> {
        Entry { op, invoked: from, returned: Some((to, ret)), passive: false }
    }

    #[test]
    fn reports_each_order_with_its_blocking_operation() {
        let entries = [
            entry(RegisterOp::Write(1), 0, 3, RegisterRet::Done),
            entry(RegisterOp::Write(2), 1, 2, RegisterRet::Done),
            entry(RegisterOp::Read, 4, 5, RegisterRet::Value(1)),
            entry(RegisterOp::Read, 6, 7, RegisterRet::Value(2)),
        ];
        let value = |mut state: Register<u32>, op: &_| Some(format!("{:?}", state.invoke(op)));
        let found = dead_ends(Register(0), &entries, value);
        let reported: Vec<_> =
            found.iter().map(|one| (&one.order[..], one.impossible, one.instead.as_deref())).collect();
        assert_eq!(reported, [(&[1, 0, 2][..], 3, Some("Value(1)")), (&[0, 1], 2, Some("Value(2)"))]);
    }

    #[test]
    fn linearizable_history_has_no_dead_ends() {
        let entries = [
            entry(RegisterOp::Write(1), 0, 3, RegisterRet::Done),
            entry(RegisterOp::Read, 1, 2, RegisterRet::Value(0)),
        ];
        assert!(dead_ends(Register(0), &entries, |_, _| None).is_empty());
    }
}
