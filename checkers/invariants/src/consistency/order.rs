//! A partial order of accesses, with vector clocks: session order, reads-from and edges that a checker infers.

use std::collections::{BTreeSet, HashSet, VecDeque};

use duress_checker_api::Deadline;

use super::versions::RegisterHistory;

/// Maximum number of steps shown in a counterexample.
const MAX_LINES: usize = 40;

/// The reason for an edge that is neither session order nor reads-from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EdgeReason {
    /// Both accesses write, and the first precedes this read of the second's value.
    SeenBy(usize),
    /// The first access read from this write, which precedes the second access's write.
    Overwritten(usize),
    /// The first access read the initial value, and the second writes.
    Unset,
}

/// An inferred edge and the saturation round that added it.
#[derive(Clone, Copy)]
struct InferredEdge {
    to: usize,
    reason: EdgeReason,
    round: u32,
}

/// A partial order of accesses, as a graph and as vector clocks. An access's clock counts its predecessors in each
/// session, including itself.
pub(super) struct Order<'v, 'h> {
    pub(super) versions: &'v RegisterHistory<'h>,
    /// Inferred edges by source. `added_before` indexes them by target, as (source, round).
    added: Vec<Vec<InferredEdge>>,
    added_before: Vec<Vec<(usize, u32)>>,
    round: u32,
    /// Row-major: one row per access, one column per session.
    clocks: Vec<u32>,
    width: usize,
    deadline: Deadline,
}

impl<'v, 'h> Order<'v, 'h> {
    /// Estimated memory use in bytes.
    pub(super) fn bytes(versions: &RegisterHistory<'_>) -> usize {
        versions.accesses.len().saturating_mul(versions.sessions.len() * 4 + 64)
    }

    /// Builds the order from session order and reads-from, without computing clocks.
    pub(super) fn new(versions: &'v RegisterHistory<'h>, deadline: Deadline) -> Order<'v, 'h> {
        let n = versions.accesses.len();
        let width = versions.sessions.len();
        Order {
            versions,
            added: vec![Vec::new(); n],
            added_before: vec![Vec::new(); n],
            round: 0,
            clocks: vec![0; n * width],
            width,
            deadline,
        }
    }

    /// Adds an edge without updating the clocks.
    pub(super) fn add(&mut self, before: usize, after: usize, reason: EdgeReason) {
        self.added[before].push(InferredEdge { to: after, reason, round: self.round });
        self.added_before[after].push((before, self.round));
    }

    /// Whether `before` precedes or equals `after`, according to the clocks.
    pub(super) fn precedes(&self, before: usize, after: usize) -> bool {
        let access = &self.versions.accesses[before];
        self.clock_entry(after, access.session) > access.position
    }

    /// The number of accesses in `session` that precede or equal `access`.
    pub(super) fn clock_entry(&self, access: usize, session: usize) -> usize {
        self.clocks[access * self.width + session] as usize
    }

    /// The direct predecessors of an access.
    pub(super) fn before(&self, at: usize) -> impl Iterator<Item = usize> {
        self.before_in(at, u32::MAX)
    }

    /// The direct predecessors, using only edges added before `round`.
    fn before_in(&self, at: usize, round: u32) -> impl Iterator<Item = usize> {
        let access = &self.versions.accesses[at];
        let previous = access.position.checked_sub(1).map(|position| self.versions.sessions[access.session][position]);
        let added =
            self.added_before[at].iter().filter(move |(_, added_in)| *added_in < round).map(|(before, _)| *before);
        previous.into_iter().chain(access.source).chain(added)
    }

    /// Computes all clocks, or returns a cycle. O(edges × sessions). The clocks are incomplete if the deadline passes,
    /// so callers must check it afterwards.
    pub(super) fn compute_clocks(&mut self) -> Result<(), Vec<usize>> {
        self.round += 1;
        let n = self.versions.accesses.len();
        let mut in_degree: Vec<usize> = (0..n).map(|at| self.before(at).count()).collect();
        let mut readers: Vec<Vec<usize>> = vec![Vec::new(); n];
        for (at, access) in self.versions.accesses.iter().enumerate() {
            if let Some(source) = access.source {
                readers[source].push(at);
            }
        }
        let mut ready: Vec<usize> = (0..n).filter(|at| in_degree[*at] == 0).collect();
        let mut done = 0;
        while let Some(at) = ready.pop() {
            done += 1;
            if done % 1024 == 0 && self.deadline.passed() {
                return Ok(());
            }
            let access = self.versions.accesses[at];
            let mut clock = vec![0; self.width];
            for before in self.before(at) {
                for (mine, theirs) in clock.iter_mut().zip(&self.clocks[before * self.width..][..self.width]) {
                    *mine = (*mine).max(*theirs);
                }
            }
            clock[access.session] = access.position as u32 + 1;
            self.clocks[at * self.width..][..self.width].copy_from_slice(&clock);
            let next = self.versions.sessions[access.session].get(access.position + 1).copied();
            for after in
                next.into_iter().chain(readers[at].iter().copied()).chain(self.added[at].iter().map(|added| added.to))
            {
                in_degree[after] -= 1;
                if in_degree[after] == 0 {
                    ready.push(after);
                }
            }
        }
        if done == n { Ok(()) } else { Err(self.cycle(&in_degree)) }
    }

    /// Finds a cycle among the unsorted accesses by following predecessors until one repeats.
    fn cycle(&self, in_degree: &[usize]) -> Vec<usize> {
        let mut seen = vec![usize::MAX; in_degree.len()];
        let mut path: Vec<usize> = in_degree.iter().position(|in_degree| *in_degree > 0).into_iter().collect();
        while let Some(at) = path.last().copied() {
            if seen[at] != usize::MAX {
                let mut cycle = path.split_off(seen[at] + 1);
                cycle.reverse();
                return self.shortened(cycle);
            }
            seen[at] = path.len() - 1;
            match self.before(at).find(|before| in_degree[*before] > 0) {
                Some(before) => path.push(before),
                None => break,
            }
        }
        path
    }

    /// A shortest cycle through the first access of `cycle`.
    fn shortened(&self, cycle: Vec<usize>) -> Vec<usize> {
        let Some(first) = cycle.first().copied() else { return cycle };
        let last = self
            .before(first)
            .take_while(|_| !self.deadline.passed())
            .filter_map(|last| self.path_in(first, last, u32::MAX))
            .min_by_key(Vec::len);
        last.filter(|shorter| shorter.len() < cycle.len()).unwrap_or(cycle)
    }

    /// A shortest path between two accesses, including both ends.
    pub(super) fn path(&self, from: usize, to: usize) -> Option<Vec<usize>> {
        self.path_in(from, to, u32::MAX)
    }

    fn path_in(&self, from: usize, to: usize, round: u32) -> Option<Vec<usize>> {
        let mut next = vec![usize::MAX; self.versions.accesses.len()];
        next[to] = to;
        let mut queue = VecDeque::from([to]);
        while let Some(at) = queue.pop_front() {
            if at == from {
                let mut path = vec![from];
                let mut at = from;
                while at != to {
                    at = next[at];
                    path.push(at);
                }
                return Some(path);
            }
            for before in self.before_in(at, round) {
                if next[before] == usize::MAX {
                    next[before] = at;
                    queue.push_back(before);
                }
            }
        }
        None
    }

    /// Explains a path, one line per edge, including the premises of inferred edges. `closed` marks a cycle. Also
    /// returns the operations mentioned.
    pub(super) fn explain(&self, path: Vec<usize>, closed: bool) -> (Vec<String>, Vec<usize>) {
        let mut lines = Vec::new();
        let mut core = BTreeSet::new();
        let mut explained = HashSet::new();
        let mut open = VecDeque::from([(path, closed)]);
        while let Some((path, closed)) = open.pop_front() {
            core.extend(path.iter().copied());
            let steps = path.windows(2).map(|pair| (pair[0], pair[1]));
            let last = path.last().copied().zip(path.first().copied()).filter(|_| closed);
            for (from, to) in steps.chain(last) {
                if self.deadline.passed() && lines.len() > MAX_LINES {
                    // The operations found so far may not show the violation by themselves.
                    lines.truncate(MAX_LINES);
                    lines.push("further steps omitted at the time limit".into());
                    return (lines, Vec::new());
                }
                if !explained.insert((from, to)) {
                    continue;
                }
                let first = self.versions.describe(from);
                let second = self.versions.describe(to);
                let before = &self.versions.accesses[from];
                let after = &self.versions.accesses[to];
                let added = self.added[from].iter().find(|added| added.to == to);
                let line = match added {
                    _ if after.source == Some(from) => format!("{first} was read by {second}"),
                    _ if before.session == after.session && before.position < after.position => {
                        format!("{first} precedes {second} in the same session")
                    }
                    Some(InferredEdge { reason: EdgeReason::SeenBy(read), round, .. }) => {
                        open.extend(self.path_in(from, *read, *round).map(|path| (path, false)));
                        core.insert(*read);
                        let read = self.versions.describe(*read);
                        format!("{first} must have been overwritten by {second}, because {read} follows both")
                    }
                    Some(InferredEdge { reason: EdgeReason::Overwritten(source), round, .. }) => {
                        open.extend(self.path_in(*source, to, *round).map(|path| (path, false)));
                        core.insert(*source);
                        let source = self.versions.describe(*source);
                        format!("{first} precedes {second}, because it read the older value from {source}")
                    }
                    Some(InferredEdge { reason: EdgeReason::Unset, .. }) => {
                        format!("{first} precedes {second}, because it read the initial value")
                    }
                    None => format!("{first} precedes {second}"),
                };
                lines.push(line);
            }
        }
        if lines.len() > MAX_LINES {
            let more = lines.len() - MAX_LINES;
            lines.truncate(MAX_LINES);
            lines.push(format!("and {more} more steps"));
        }
        (lines, core.into_iter().map(|at| self.versions.operation(at)).collect())
    }
}
