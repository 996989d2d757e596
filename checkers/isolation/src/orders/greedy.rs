//! Greedy scheduling: repeatedly runs the earliest transaction that overwrites no version with pending readers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Instant;

use super::constraints::Puzzle;
use super::{Answer, Rule};
use crate::components::Components;
use crate::graph::{Graph, Mask, Why};
use crate::history::NONE;
use crate::weak::deadline::Deadline;

/// An order of all nodes.
pub(super) struct Rehearsed {
    pub(super) order: Vec<u32>,
    /// No blocked node had to be forced, so the order explains every read.
    pub(super) proven: bool,
}

/// The scheduling state of a key.
#[derive(Clone, Copy)]
struct Key {
    /// The number of pending readers of the current version.
    pending: u32,
    /// The running transaction that will write the key.
    held: u32,
    /// The latest candidate transaction that reads the key.
    reader: u32,
    /// The last reader counted, since a transaction may read a key twice.
    counted: u32,
}

struct Stage<'p, 'f, 'h> {
    puzzle: &'p Puzzle<'f, 'h>,
    keys: Vec<Key>,
    /// The nodes blocked on each key.
    waiting: Vec<Vec<u32>>,
    ready: BinaryHeap<Reverse<(u64, u32)>>,
}

/// Builds a greedy order. Fails if the known edges have a cycle, or at the deadline.
pub(super) fn rehearse(puzzle: &Puzzle<'_, '_>, until: Option<Instant>) -> Result<Rehearsed, Answer> {
    let mut deadline = Deadline::new(until);
    let facts = puzzle.facts;
    let graph = puzzle.graph();
    let components = Components::new(&graph, Mask::of(&[Why::Forced]), None);
    if components.cycles > 0 {
        return Err(Answer::Fails(Vec::new()));
    }
    drop(components);
    let mut before = vec![0u32; puzzle.nodes];
    puzzle.edges.iter().filter(|(from, to)| from != to).for_each(|(_, to)| before[*to as usize] += 1);
    let mut keys = vec![Key { pending: 0, held: NONE, reader: NONE, counted: NONE }; facts.history.keys as usize];
    for reader in 0..facts.history.len() as u32 {
        for read in facts.reads.of(reader).iter().filter(|read| read.version == NONE) {
            let key = &mut keys[read.key as usize];
            key.pending += u32::from(std::mem::replace(&mut key.counted, reader) != reader);
        }
    }
    keys.iter_mut().for_each(|key| key.counted = NONE);
    let waiting = vec![Vec::new(); keys.len()];
    let mut stage = Stage { puzzle, keys, waiting, ready: BinaryHeap::new() };
    let hints = hints(puzzle);
    let mut done = vec![false; puzzle.nodes];
    let mut order = Vec::with_capacity(puzzle.nodes);
    for node in (0..puzzle.nodes as u32).filter(|node| before[*node as usize] == 0) {
        stage.ready.push(Reverse((hints[node as usize], node)));
    }
    let mut proven = true;
    // Every node that has ever had to wait, once.
    let (mut blocked, mut was_blocked) = (BinaryHeap::new(), vec![false; puzzle.nodes]);
    while order.len() < puzzle.nodes {
        if deadline.passed(16) {
            return Err(Answer::OutOfTime);
        }
        let node = match stage.ready.pop() {
            Some(Reverse((_, node))) if done[node as usize] => continue,
            Some(Reverse((_, node))) => {
                if let Some(key) = stage.obstacle(node) {
                    stage.waiting[key as usize].push(node);
                    if !std::mem::replace(&mut was_blocked[node as usize], true) {
                        blocked.push(Reverse((hints[node as usize], node)));
                    }
                    continue;
                }
                node
            }
            None => {
                // All nodes are blocked, so force the earliest.
                proven = false;
                let mut earliest = std::iter::from_fn(|| blocked.pop()).map(|Reverse((_, node))| node);
                earliest.find(|node| !done[*node as usize]).ok_or(Answer::Fails(Vec::new()))?
            }
        };
        done[node as usize] = true;
        order.push(node);
        stage.run(node, &hints);
        release(&graph, node, &mut before, |next| stage.ready.push(Reverse((hints[next as usize], next))));
    }
    Ok(Rehearsed { order, proven })
}

fn release(graph: &Graph, node: u32, before: &mut [u32], mut ready: impl FnMut(u32)) {
    for edge in graph.from(node) {
        let left = &mut before[edge.to() as usize];
        *left -= 1;
        if *left == 0 {
            ready(edge.to());
        }
    }
}

/// Scheduling priorities: real time if available, otherwise relative position in the session. Nodes other than
/// transactions run immediately.
fn hints(puzzle: &Puzzle<'_, '_>) -> Vec<u64> {
    let history = puzzle.facts.history;
    let mut hints = vec![0; puzzle.nodes];
    let mut lengths = vec![0u64; history.sessions as usize];
    history.transactions.iter().for_each(|transaction| lengths[transaction.session as usize] += 1);
    let mut places = vec![0u64; history.sessions as usize];
    for (at, transaction) in history.transactions.iter().enumerate() {
        let place = &mut places[transaction.session as usize];
        *place += 1;
        let progress = (*place << 32) / lengths[transaction.session as usize];
        let (begins, ends) = match history.timed {
            true if transaction.completed == NONE => (transaction.invoked.into(), u64::from(transaction.invoked) + 1),
            true => (transaction.invoked.into(), transaction.completed.into()),
            false => (progress, progress),
        };
        hints[puzzle.begin(at as u32) as usize] = begins;
        hints[puzzle.commit(at as u32) as usize] = ends;
    }
    hints
}

impl Stage<'_, '_, '_> {
    /// For a committed transaction's node: (transaction, is begin, is commit).
    fn parts(&self, node: u32) -> Option<(u32, bool, bool)> {
        let transaction = self.puzzle.transaction(node)?;
        let committed = self.puzzle.facts.committed[transaction as usize];
        let serial = self.puzzle.rule != Rule::Snapshot;
        committed.then_some((transaction, serial || node.is_multiple_of(2), serial || !node.is_multiple_of(2)))
    }

    /// The key for which a node has to wait.
    fn obstacle(&mut self, node: u32) -> Option<u32> {
        let (transaction, begins, commits) = self.parts(node)?;
        let facts = self.puzzle.facts;
        let writes = facts.writes.of(transaction);
        if !commits {
            return writes.iter().map(|write| write.key).find(|key| self.keys[*key as usize].held != NONE);
        }
        if begins {
            facts.reads.of(transaction).iter().for_each(|read| self.keys[read.key as usize].reader = transaction);
        }
        writes.iter().map(|write| write.key).find(|key| {
            let key = self.keys[*key as usize];
            key.pending > u32::from(begins && key.reader == transaction)
        })
    }

    fn run(&mut self, node: u32, hints: &[u64]) {
        let Some((transaction, begins, commits)) = self.parts(node) else { return };
        let facts = self.puzzle.facts;
        if begins {
            for read in facts.reads.of(transaction) {
                let key = &mut self.keys[read.key as usize];
                if std::mem::replace(&mut key.counted, transaction) == transaction {
                    continue;
                }
                key.pending = key.pending.saturating_sub(1);
                if key.pending <= 1 {
                    self.wake(read.key, hints);
                }
            }
        }
        for write in facts.writes.of(transaction) {
            let key = &mut self.keys[write.key as usize];
            if commits {
                key.pending = self.puzzle.readers(write.version).len() as u32;
                key.held = NONE;
            } else {
                key.held = transaction;
            }
            if commits {
                self.wake(write.key, hints);
            }
        }
    }

    fn wake(&mut self, key: u32, hints: &[u64]) {
        for node in std::mem::take(&mut self.waiting[key as usize]) {
            self.ready.push(Reverse((hints[node as usize], node)));
        }
    }
}
