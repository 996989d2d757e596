//! Greedy scheduling: repeatedly runs the earliest transaction that overwrites no version with pending readers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Instant;

use super::constraints::OrderConstraints;
use super::{OrderResult, OrderRule};
use crate::components::Components;
use crate::graph::{DependencyKind, EdgeMask, Graph};
use crate::history::NONE;
use crate::weak::deadline::Deadline;

/// An order of all nodes.
pub(super) struct GreedyOrder {
    pub(super) order: Vec<u32>,
    /// No blocked node had to be forced, so the order explains every read.
    pub(super) is_valid: bool,
}

/// The scheduling state of a key.
#[derive(Clone, Copy)]
struct KeySchedule {
    /// The number of pending readers of the current version.
    pending: u32,
    /// The running transaction that will write the key.
    held: u32,
    /// The latest candidate transaction that reads the key.
    reader: u32,
    /// The last reader counted, since a transaction may read a key twice.
    counted: u32,
}

struct GreedyScheduler<'p, 'f, 'h> {
    constraints: &'p OrderConstraints<'f, 'h>,
    keys: Vec<KeySchedule>,
    /// The nodes blocked on each key.
    waiting: Vec<Vec<u32>>,
    ready: BinaryHeap<Reverse<(u64, u32)>>,
}

/// Builds a greedy order. Fails if the known edges have a cycle, or at the deadline.
pub(super) fn schedule(
    constraints: &OrderConstraints<'_, '_>,
    until: Option<Instant>,
) -> Result<GreedyOrder, OrderResult> {
    let mut deadline = Deadline::new(until);
    let facts = constraints.facts;
    let graph = constraints.graph();
    let components = Components::new(&graph, EdgeMask::from_kinds(&[DependencyKind::Forced]), None);
    if components.cycles > 0 {
        return Err(OrderResult::Fails(Vec::new()));
    }
    drop(components);
    let mut before = vec![0u32; constraints.nodes];
    constraints.edges.iter().filter(|(from, to)| from != to).for_each(|(_, to)| before[*to as usize] += 1);
    let mut keys =
        vec![KeySchedule { pending: 0, held: NONE, reader: NONE, counted: NONE }; facts.history.keys as usize];
    for reader in 0..facts.history.len() as u32 {
        for read in facts.reads.row(reader).iter().filter(|read| read.version == NONE) {
            let key = &mut keys[read.key as usize];
            key.pending += u32::from(std::mem::replace(&mut key.counted, reader) != reader);
        }
    }
    keys.iter_mut().for_each(|key| key.counted = NONE);
    let waiting = vec![Vec::new(); keys.len()];
    let mut scheduler = GreedyScheduler { constraints, keys, waiting, ready: BinaryHeap::new() };
    let hints = hints(constraints);
    let mut done = vec![false; constraints.nodes];
    let mut order = Vec::with_capacity(constraints.nodes);
    for node in (0..constraints.nodes as u32).filter(|node| before[*node as usize] == 0) {
        scheduler.ready.push(Reverse((hints[node as usize], node)));
    }
    let mut is_valid = true;
    // Every node that has ever had to wait, once.
    let mut blocked = BinaryHeap::new();
    let mut was_blocked = vec![false; constraints.nodes];
    while order.len() < constraints.nodes {
        if deadline.passed(16) {
            return Err(OrderResult::OutOfTime);
        }
        let node = match scheduler.ready.pop() {
            Some(Reverse((_, node))) if done[node as usize] => continue,
            Some(Reverse((_, node))) => {
                if let Some(key) = scheduler.blocking_key(node) {
                    scheduler.waiting[key as usize].push(node);
                    if !std::mem::replace(&mut was_blocked[node as usize], true) {
                        blocked.push(Reverse((hints[node as usize], node)));
                    }
                    continue;
                }
                node
            }
            None => {
                // All nodes are blocked, so force the earliest.
                is_valid = false;
                let mut earliest = std::iter::from_fn(|| blocked.pop()).map(|Reverse((_, node))| node);
                earliest.find(|node| !done[*node as usize]).ok_or(OrderResult::Fails(Vec::new()))?
            }
        };
        done[node as usize] = true;
        order.push(node);
        scheduler.run(node, &hints);
        release(&graph, node, &mut before, |next| scheduler.ready.push(Reverse((hints[next as usize], next))));
    }
    Ok(GreedyOrder { order, is_valid })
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
fn hints(constraints: &OrderConstraints<'_, '_>) -> Vec<u64> {
    let history = constraints.facts.history;
    let mut hints = vec![0; constraints.nodes];
    let mut lengths = vec![0u64; history.sessions as usize];
    history.transactions.iter().for_each(|transaction| lengths[transaction.session as usize] += 1);
    let mut positions = vec![0u64; history.sessions as usize];
    for (at, transaction) in history.transactions.iter().enumerate() {
        let position = &mut positions[transaction.session as usize];
        *position += 1;
        let progress = (*position << 32) / lengths[transaction.session as usize];
        let (begins, ends) = match history.timed {
            true if transaction.completed == NONE => (transaction.invoked.into(), u64::from(transaction.invoked) + 1),
            true => (transaction.invoked.into(), transaction.completed.into()),
            false => (progress, progress),
        };
        hints[constraints.begin(at as u32) as usize] = begins;
        hints[constraints.commit(at as u32) as usize] = ends;
    }
    hints
}

impl GreedyScheduler<'_, '_, '_> {
    /// For a committed transaction's node: (transaction, is begin, is commit).
    fn parts(&self, node: u32) -> Option<(u32, bool, bool)> {
        let transaction = self.constraints.transaction(node)?;
        let committed = self.constraints.facts.committed[transaction as usize];
        let serial = self.constraints.rule != OrderRule::Snapshot;
        committed.then_some((transaction, serial || node.is_multiple_of(2), serial || !node.is_multiple_of(2)))
    }

    /// The key for which a node has to wait.
    fn blocking_key(&mut self, node: u32) -> Option<u32> {
        let (transaction, begins, commits) = self.parts(node)?;
        let facts = self.constraints.facts;
        let writes = facts.writes.row(transaction);
        if !commits {
            return writes.iter().map(|write| write.key).find(|key| self.keys[*key as usize].held != NONE);
        }
        if begins {
            facts.reads.row(transaction).iter().for_each(|read| self.keys[read.key as usize].reader = transaction);
        }
        writes.iter().map(|write| write.key).find(|key| {
            let key = self.keys[*key as usize];
            key.pending > u32::from(begins && key.reader == transaction)
        })
    }

    fn run(&mut self, node: u32, hints: &[u64]) {
        let Some((transaction, begins, commits)) = self.parts(node) else { return };
        let facts = self.constraints.facts;
        if begins {
            for read in facts.reads.row(transaction) {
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
        for write in facts.writes.row(transaction) {
            let key = &mut self.keys[write.key as usize];
            if commits {
                key.pending = self.constraints.readers(write.version).len() as u32;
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
