//! Containers judged without a search, in O(n log n), where every element is put in once.
//!
//! In the manner of Lee and Mathur, *Efficient Decrease-and-Conquer Linearizability Monitoring*
//! (OOPSLA 2025): take away elements whose calls can be given a place whatever the others do,
//! until none is left. For queues this comes down to the patterns of Bouajjani, Emmi, Enea and
//! Hamza, *On Reducing Linearizability to State Reachability* (ICALP 2015).
//!
//! All of it is about when an element is *surely inside*: from the return of the call that put it
//! in to the invocation of the one that took it out. An element whose two calls overlap is never
//! surely inside, and can be put in and taken out at once.
//!
//! Calls whose end is not known: an insert happened if its element was taken, and may then have
//! happened as late as that; otherwise it can be left out. Removals can be left out too if there
//! is an order without them; if there is none, they may have taken something that nobody else took,
//! so first only what others took counts against an order. If that has one, they are given what is left, the earliest
//! removal the element that was inside first. In a queue or bag nothing else could do better: the sooner an element
//! is inside, the sooner it is in the way. Of other containers no answer is given unless that leads to an order.

mod cover;
mod priority;
mod queue;
mod stack;

use duress_checker_api::values::{Index, NONE};

use crate::models::containers::{Container, ContainerOp, ContainerRet, Discipline};
use crate::search::Entry;
use crate::search::entry::{Entries, Found};

/// An element: when it was put in and taken out.
#[derive(Clone, Copy, Debug)]
struct Item {
    /// Its priority, or what stands for its value.
    value: i64,
    /// The call that put it in was invoked.
    insert_from: u64,
    /// It returned; [`NEVER`] if nobody saw that.
    insert_to: u64,
    /// The call that took it out was invoked; [`NEVER`] if there was none.
    remove_from: u64,
    /// It returned.
    remove_to: u64,
    insert: u32,
    remove: u32,
}

/// After everything else.
const NEVER: u64 = u64::MAX;

impl Item {
    /// It was surely inside at some time.
    fn is_solid(&self) -> bool {
        self.insert_to < self.remove_from
    }

    fn calls(&self) -> impl Iterator<Item = usize> + use<> {
        [self.insert, self.remove].into_iter().filter(|at| *at != NONE).map(|at| at as usize)
    }
}

/// Elements, those who found the container empty (as call, invocation, return), and those who
/// may have taken something (as invocation, call).
struct History {
    items: Vec<Item>,
    empties: Vec<(usize, u64, u64)>,
    pending_removals: Vec<(u64, u32)>,
}

impl History {
    /// Has removals of unknown outcome take what nobody else took. The calls of those elements.
    fn hand_out(&mut self) -> Vec<usize> {
        let mut left: Vec<&mut Item> = self.items.iter_mut().filter(|item| item.remove == NONE).collect();
        left.sort_unstable_by_key(|item| item.insert_to);
        self.pending_removals.sort_unstable();
        let take = |(item, removal): (&mut Item, &(u64, u32))| {
            (item.remove_from, item.remove) = *removal;
            item.calls()
        };
        left.into_iter().zip(&self.pending_removals).flat_map(take).collect()
    }
}

/// Judges the calls of one container. `None` if an element was put in more than once, or if calls
/// of unknown outcome may matter.
pub(crate) fn judge(discipline: Discipline, entries: &Entries<Container>) -> Option<Found> {
    let known = |op: &ContainerOp| matches!(op, ContainerOp::Insert(_) | ContainerOp::Remove);
    if discipline == Discipline::Deque || !entries.iter().all(|entry| known(&entry.op)) {
        return None;
    }
    judge_calls(discipline, entries.len(), entries.iter().cloned().enumerate())
}

/// [`judge`] for at most `count` insertions and removals, each with the index by which a contradiction names it.
pub(crate) fn judge_calls(
    discipline: Discipline,
    count: usize,
    calls: impl Iterator<Item = (usize, Entry<ContainerOp, ContainerRet>)> + Clone,
) -> Option<Found> {
    let mut history = match read(count, calls)? {
        Ok(history) => history,
        Err(found) => return Some(found),
    };
    let empties = std::mem::take(&mut history.empties);
    let contradiction = |items: &[Item]| {
        let found = match discipline {
            Discipline::Queue => queue::contradiction(items),
            Discipline::Stack => stack::contradiction(items),
            Discipline::Priority => priority::contradiction(items),
            // The smallest of what elements are below zero.
            Discipline::Greatest => priority::contradiction(items)
                .map(|(calls, _)| (calls, "an element was taken while a greater one was inside all the time")),
            // Nothing but what holds for all.
            Discipline::Bag | Discipline::Deque => None,
        };
        found.or_else(|| cover::nonempty(items, &empties))
    };
    let mut found = contradiction(&history.items);
    if found.is_some() && !history.pending_removals.is_empty() {
        // Whatever they took, it was none of what others took; and if there is no order of the calls
        // on some elements there is none of all.
        let taken: Vec<Item> = history.items.iter().filter(|item| item.remove != NONE).copied().collect();
        found = contradiction(&taken);
        if found.is_none() {
            let handed = history.hand_out();
            found = contradiction(&history.items);
            match (&mut found, discipline) {
                (None, _) => {}
                (Some((calls, rule)), Discipline::Queue | Discipline::Bag) => {
                    calls.extend(handed);
                    *rule = "more elements are gone than calls of unknown outcome can have taken by then";
                }
                _ => return None,
            }
        }
    }
    Some(match found {
        None => Found::Order,
        Some((mut calls, rule)) => {
            calls.sort_unstable();
            calls.dedup();
            Found::Contradiction { calls, rule }
        }
    })
}

fn read(
    count: usize,
    calls: impl Iterator<Item = (usize, Entry<ContainerOp, ContainerRet>)> + Clone,
) -> Option<Result<History, Found>> {
    let mut index = Index::new(count);
    let mut items: Vec<Item> = Vec::with_capacity(count / 2);
    let mut history = History { items: Vec::new(), empties: Vec::new(), pending_removals: Vec::new() };
    for (at, entry) in calls.clone() {
        let ContainerOp::Insert(value) = entry.op else { continue };
        let insert_to = entry.returned.as_ref().map_or(NEVER, |(end, _)| *end);
        let slot = index.slot(value);
        if *slot != NONE {
            return None;
        }
        *slot = items.len() as u32;
        items.push(Item {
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
        Some(Err(Found::Contradiction { calls, rule }))
    };
    for (at, entry) in calls {
        match (&entry.op, &entry.returned) {
            (ContainerOp::Remove, Some((end, ContainerRet::Taken(Some(value))))) => {
                let slot = *index.slot(*value);
                let Some(item) = items.get_mut(slot as usize) else {
                    return contradiction(vec![at], "an element was taken that nobody had put in");
                };
                if item.remove != NONE {
                    let calls = item.calls().chain([at]).collect();
                    return contradiction(calls, "an element was taken twice that had been put in once");
                }
                (item.remove, item.remove_from, item.remove_to) = (at as u32, entry.invoked, *end);
                if item.remove_to < item.insert_from {
                    return contradiction(item.calls().collect(), "an element was taken before it was put in");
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
