//! O(n log n) monitors for containers in which every element is inserted once.
//!
//! These follow Lee and Mathur, *Efficient Decrease-and-Conquer Linearizability Monitoring* (OOPSLA 2025): repeatedly
//! remove elements whose calls can be linearized regardless of the others. For queues this reduces to the patterns of
//! Bouajjani, Emmi, Enea and Hamza, *On Reducing Linearizability to State Reachability* (ICALP 2015).
//!
//! An element is *definitely present* from the return of its insertion to the invocation of its removal. If the two
//! calls overlap, they can be linearized back to back.
//!
//! An indeterminate insertion took effect if its element was removed, possibly just before that; otherwise it is
//! dropped. Indeterminate removals are dropped if the history is linearizable without them. If not, the elements with a
//! known removal are checked first. If those pass, indeterminate removals are matched to the remaining elements,
//! earliest to earliest. This is optimal for queues and bags, where earlier elements block sooner. For other containers
//! the result counts only if it is valid.

mod cover;
mod priority;
mod queue;
mod stack;

use duress_checker_api::values::{ItemIndex, NONE};

use crate::models::containers::{Container, ContainerOp, ContainerRet, Discipline};
use crate::search::Entry;
use crate::search::entry::{Entries, MonitorVerdict};

/// An element's insertion and removal intervals.
#[derive(Clone, Copy, Debug)]
struct ElementSpan {
    /// The priority or interned value.
    value: i64,
    /// The insertion's invocation time.
    insert_from: u64,
    /// The insertion's return time; [`NEVER`] if indeterminate.
    insert_to: u64,
    /// The removal's invocation time; [`NEVER`] if there is none.
    remove_from: u64,
    /// The removal's return time.
    remove_to: u64,
    insert: u32,
    remove: u32,
}

/// After everything else.
const NEVER: u64 = u64::MAX;

impl ElementSpan {
    /// Whether the element was definitely present at some time.
    fn is_definitely_present(&self) -> bool {
        self.insert_to < self.remove_from
    }

    fn calls(&self) -> impl Iterator<Item = usize> + use<> {
        [self.insert, self.remove].into_iter().filter(|at| *at != NONE).map(|at| at as usize)
    }
}

/// The elements, the empty results as (call, invocation, return), and the indeterminate removals as (invocation, call).
struct ContainerHistory {
    items: Vec<ElementSpan>,
    empties: Vec<(usize, u64, u64)>,
    pending_removals: Vec<(u64, u32)>,
}

impl ContainerHistory {
    /// Matches indeterminate removals to unremoved elements and returns those elements' calls.
    fn assign_pending_removals(&mut self) -> Vec<usize> {
        let mut left: Vec<&mut ElementSpan> = self.items.iter_mut().filter(|item| item.remove == NONE).collect();
        left.sort_unstable_by_key(|item| item.insert_to);
        self.pending_removals.sort_unstable();
        let take = |(item, removal): (&mut ElementSpan, &(u64, u32))| {
            (item.remove_from, item.remove) = *removal;
            item.calls()
        };
        left.into_iter().zip(&self.pending_removals).flat_map(take).collect()
    }
}

/// Checks one container. Returns `None` if an element is inserted twice or indeterminate calls prevent a decision.
pub(crate) fn check(discipline: Discipline, entries: &Entries<Container>) -> Option<MonitorVerdict> {
    let is_supported = |op: &ContainerOp| matches!(op, ContainerOp::Insert(_) | ContainerOp::Remove);
    if discipline == Discipline::Deque || !entries.iter().all(|entry| is_supported(&entry.op)) {
        return None;
    }
    check_calls(discipline, entries.len(), entries.iter().cloned().enumerate())
}

/// [`check`] for at most `count` insertions and removals, each with the index by which a contradiction names it.
pub(crate) fn check_calls(
    discipline: Discipline,
    count: usize,
    calls: impl Iterator<Item = (usize, Entry<ContainerOp, ContainerRet>)> + Clone,
) -> Option<MonitorVerdict> {
    let mut history = match read(count, calls)? {
        Ok(history) => history,
        Err(found) => return Some(found),
    };
    let empties = std::mem::take(&mut history.empties);
    let contradiction = |items: &[ElementSpan]| {
        let found = match discipline {
            Discipline::Queue => queue::contradiction(items),
            Discipline::Stack => stack::contradiction(items),
            Discipline::Priority => priority::contradiction(items),
            // Elements are complemented, so the min-priority monitor applies.
            Discipline::Greatest => priority::contradiction(items)
                .map(|(calls, _)| (calls, "an element was removed while a larger one was present")),
            // Only the rules common to all containers apply.
            Discipline::Bag | Discipline::Deque => None,
        };
        found.or_else(|| cover::nonempty(items, &empties))
    };
    let mut found = contradiction(&history.items);
    if found.is_some() && !history.pending_removals.is_empty() {
        // Indeterminate removals cannot have taken these elements, and a violation on a subset of the elements is a
        // violation of the whole.
        let taken: Vec<ElementSpan> = history.items.iter().filter(|item| item.remove != NONE).copied().collect();
        found = contradiction(&taken);
        if found.is_none() {
            let assigned = history.assign_pending_removals();
            found = contradiction(&history.items);
            match (&mut found, discipline) {
                (None, _) => {}
                (Some((calls, rule)), Discipline::Queue | Discipline::Bag) => {
                    calls.extend(assigned);
                    *rule = "more elements are missing than indeterminate removals can explain";
                }
                _ => return None,
            }
        }
    }
    Some(match found {
        None => MonitorVerdict::Linearizable,
        Some((mut calls, rule)) => {
            calls.sort_unstable();
            calls.dedup();
            MonitorVerdict::Contradiction { calls, rule }
        }
    })
}

fn read(
    count: usize,
    calls: impl Iterator<Item = (usize, Entry<ContainerOp, ContainerRet>)> + Clone,
) -> Option<Result<ContainerHistory, MonitorVerdict>> {
    let mut index = ItemIndex::new(count);
    let mut items: Vec<ElementSpan> = Vec::with_capacity(count / 2);
    let mut history = ContainerHistory { items: Vec::new(), empties: Vec::new(), pending_removals: Vec::new() };
    for (at, entry) in calls.clone() {
        let ContainerOp::Insert(value) = entry.op else { continue };
        let insert_to = entry.returned.as_ref().map_or(NEVER, |(end, _)| *end);
        let slot = index.slot(value);
        if *slot != NONE {
            return None;
        }
        *slot = items.len() as u32;
        items.push(ElementSpan {
            value,
            insert_from: entry.invoked,
            insert_to,
            remove_from: NEVER,
            remove_to: NEVER,
            insert: at as u32,
            remove: NONE,
        });
    }
    let contradiction = |mut calls: Vec<usize>, rule| {
        calls.sort_unstable();
        Some(Err(MonitorVerdict::Contradiction { calls, rule }))
    };
    for (at, entry) in calls {
        match (&entry.op, &entry.returned) {
            (ContainerOp::Remove, Some((end, ContainerRet::Taken(Some(value))))) => {
                let slot = *index.slot(*value);
                let Some(item) = items.get_mut(slot as usize) else {
                    return contradiction(vec![at], "a removal returned an element that was never inserted");
                };
                if item.remove != NONE {
                    let calls = item.calls().chain([at]).collect();
                    return contradiction(calls, "an element was inserted once but removed twice");
                }
                (item.remove, item.remove_from, item.remove_to) = (at as u32, entry.invoked, *end);
                if item.remove_to < item.insert_from {
                    return contradiction(item.calls().collect(), "an element was removed before it was inserted");
                }
            }
            (ContainerOp::Remove, Some((end, _))) => history.empties.push((at, entry.invoked, *end)),
            (ContainerOp::Remove, None) => history.pending_removals.push((entry.invoked, at as u32)),
            _ => {}
        }
    }
    items.retain(|item| item.insert_to != NEVER || item.remove != NONE);
    history.items = items;
    Some(Ok(history))
}
