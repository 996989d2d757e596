//! Independent confirmation of a search's result, for any specification.

use duress_checker_api::Deadline;

use super::entry::{Entry, Outcome};
use super::spec::SequentialSpec;
use super::wgl;

/// Returns the reason why `order` is not a linearization, or `None` if it is one. Linear time.
pub(crate) fn flaw<S: SequentialSpec>(
    mut state: S,
    entries: &[Entry<S::Op, S::Ret>],
    order: &[usize],
) -> Option<&'static str> {
    let mut placed = vec![false; entries.len()];
    let mut latest_call = 0;
    for at in order {
        let Some(entry) = entries.get(*at).filter(|_| !placed[*at]) else { return Some("an operation appears twice") };
        placed[*at] = true;
        latest_call = latest_call.max(entry.invoked);
        if entry.returned.as_ref().is_some_and(|(end, _)| *end < latest_call) {
            return Some("the order contradicts real time");
        }
        match &entry.returned {
            Some((_, ret)) if !state.is_valid_step(&entry.op, ret) => {
                return Some("an operation returns a different result");
            }
            Some(_) => {}
            None => drop(state.invoke(&entry.op)),
        }
    }
    let missing = entries.iter().zip(placed).any(|(entry, placed)| entry.returned.is_some() && !placed);
    missing.then_some("an operation is missing")
}

/// Whether calls have an order according to the general search, which uses no model's shortcuts. `None`: out of budget.
pub(crate) fn search<S>(
    initial: S,
    entries: &[Entry<S::Op, S::Ret>],
    deadline: Deadline,
    memory_bytes: usize,
) -> Option<bool>
where
    S: SequentialSpec<Op: PartialEq> + Clone + Eq + std::hash::Hash,
{
    match wgl::search_until(initial, entries, deadline, memory_bytes) {
        Outcome::Linearizable { .. } => Some(true),
        Outcome::NotLinearizable { .. } => Some(false),
        Outcome::Unknown { .. } => None,
    }
}
