//! Depth-first search for a total order that extends an [`Order`] and in which every read returns the last write.
//!
//! Enabled reads are placed eagerly, since that excludes no solution. Values are unique, so a register is overwritten
//! only after all reads of its value are placed. Failed states are memoized.

use std::collections::HashSet;

use duress_checker_api::{Deadline, Limit};

use super::order::Order;

/// The result of a search.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum OrderSearchResult {
    /// An order of all accesses.
    Order(Vec<usize>),
    /// No valid order exists.
    None,
    /// The budget ran out. `placed` is the length of the longest prefix found.
    Limit { limit: Limit, placed: usize },
}

struct OrderSearchState<'o, 'v, 'h> {
    order: &'o Order<'v, 'h>,
    /// How many accesses of each session are placed.
    placed: Vec<u32>,
    /// The last write to each register, if any.
    last_write: Vec<Option<usize>>,
    /// Unplaced reads per write. `unread_initial` counts those of each register's initial value.
    unread: Vec<u32>,
    unread_initial: Vec<u32>,
    /// The placed accesses, each with its register's previous write.
    trail: Vec<(usize, Option<usize>)>,
}

impl<'o, 'v, 'h> OrderSearchState<'o, 'v, 'h> {
    fn new(order: &'o Order<'v, 'h>) -> OrderSearchState<'o, 'v, 'h> {
        let versions = order.versions;
        let mut unread = vec![0; versions.accesses.len()];
        let mut unread_initial = vec![0; versions.keys.len()];
        for access in versions.accesses.iter().filter(|access| access.read.is_some()) {
            match access.source {
                Some(source) => unread[source] += 1,
                None => unread_initial[access.key] += 1,
            }
        }
        let placed = vec![0; versions.sessions.len()];
        let last_write = vec![None; versions.keys.len()];
        OrderSearchState { order, placed, last_write, unread, unread_initial, trail: Vec::new() }
    }

    fn next(&self, session: usize) -> Option<usize> {
        self.order.versions.sessions[session].get(self.placed[session] as usize).copied()
    }

    fn unread(&mut self, key: usize) -> &mut u32 {
        match self.last_write[key] {
            Some(write) => &mut self.unread[write],
            None => &mut self.unread_initial[key],
        }
    }

    /// Whether an access can come next.
    fn can_place(&mut self, at: usize) -> bool {
        let access = self.order.versions.accesses[at];
        let is_placed = |before: usize| {
            let before = &self.order.versions.accesses[before];
            (before.position as u32) < self.placed[before.session]
        };
        if !self.order.before(at).all(is_placed)
            || access.read.is_some() && access.source != self.last_write[access.key]
        {
            return false;
        }
        access.write.is_none() || *self.unread(access.key) == u32::from(access.read.is_some())
    }

    fn place(&mut self, at: usize) {
        let access = self.order.versions.accesses[at];
        let held = self.last_write[access.key];
        if access.read.is_some() {
            *self.unread(access.key) -= 1;
        }
        if access.write.is_some() {
            self.last_write[access.key] = Some(at);
        }
        self.placed[access.session] += 1;
        self.trail.push((at, held));
    }

    fn undo(&mut self) {
        let Some((at, held)) = self.trail.pop() else { return };
        let access = self.order.versions.accesses[at];
        self.last_write[access.key] = held;
        if access.read.is_some() {
            *self.unread(access.key) += 1;
        }
        self.placed[access.session] -= 1;
    }

    /// Places every read that fits, until none does.
    fn read_all(&mut self) {
        let sessions = self.placed.len();
        let mut idle = 0;
        let mut session = 0;
        while idle < sessions {
            let next = self.next(session).filter(|at| self.order.versions.accesses[*at].write.is_none());
            if let Some(at) = next.filter(|at| self.can_place(*at)) {
                self.place(at);
                idle = 0;
            } else {
                session = (session + 1) % sessions;
                idle += 1;
            }
        }
    }

    /// The memoization key: all state that the remaining search depends on.
    fn key(&self) -> (Box<[u32]>, Box<[Option<usize>]>) {
        (self.placed.clone().into(), self.last_write.clone().into())
    }
}

/// Looks for an order.
pub(super) fn order(order: &Order<'_, '_>, deadline: Deadline, memory: usize) -> OrderSearchResult {
    let mut state = OrderSearchState::new(order);
    let all = order.versions.accesses.len();
    let sessions = state.placed.len();
    let entry = sessions * 4 + state.last_write.len() * 16 + 64;
    // States that cannot be completed.
    let mut dead = HashSet::new();
    // Choice points, as (prefix length, next session to try).
    let mut choices: Vec<(usize, usize)> = Vec::new();
    let mut steps = 0u64;
    let mut best = 0;
    state.read_all();
    choices.push((state.trail.len(), 0));
    while let Some((placed, first)) = choices.pop() {
        while state.trail.len() > placed {
            state.undo();
        }
        best = best.max(placed);
        if placed == all {
            return OrderSearchResult::Order(state.trail.into_iter().map(|(at, _)| at).collect());
        }
        steps += 1;
        if dead.len().saturating_mul(entry) > memory {
            return OrderSearchResult::Limit { limit: Limit::Memory, placed: best };
        }
        if steps.is_multiple_of(256) && deadline.passed() {
            return OrderSearchResult::Limit { limit: Limit::Time, placed: best };
        }
        let next = (first..sessions).find_map(|session| {
            let at = state.next(session)?;
            state.can_place(at).then_some((session, at))
        });
        match next {
            Some((session, at)) => {
                choices.push((placed, session + 1));
                state.place(at);
                state.read_all();
                if dead.is_empty() || !dead.contains(&state.key()) {
                    choices.push((state.trail.len(), 0));
                }
            }
            None => drop(dead.insert(state.key())),
        }
    }
    OrderSearchResult::None
}
