//! Records the path to each configuration and reconstructs a linearization from it.
//!
//! Only observed changes of the register are recorded. Other operations are inserted afterwards: a read after the first
//! step in its interval that produced its value, and an absorbed write just before the first write in its interval.

use std::collections::BTreeMap;

use duress_core::history::registers::{Action, PENDING};

use super::antichain::Configuration;
use super::prepare::KeyProblem;

/// A change of the register.
#[derive(Clone, Copy, Debug)]
pub(super) enum TrailStep {
    /// A change by this operation.
    Operation(u32),
    /// A change by a pending operation of this class.
    Pending(u32),
}

struct TrailNode {
    parent: u32,
    step: TrailStep,
    /// The return event at which the step was applied.
    event: u32,
}

/// The steps to every configuration in use, as a tree that grows from its root.
pub(super) struct Trail {
    enabled: bool,
    nodes: Vec<TrailNode>,
    compact_at: usize,
    /// The operations of each class, by serial number, in the order of their calls.
    pending: BTreeMap<u32, Vec<u32>>,
}

/// Smaller trails are not compacted.
const MIN_COMPACTION_NODES: usize = 1 << 14;

impl Trail {
    /// The empty path.
    pub(super) const START: u32 = u32::MAX;

    pub(super) fn new(enabled: bool) -> Trail {
        Trail { enabled, nodes: Vec::new(), compact_at: MIN_COMPACTION_NODES, pending: BTreeMap::new() }
    }

    #[inline]
    pub(super) fn is_enabled(&self) -> bool {
        self.enabled
    }

    pub(super) fn bytes(&self) -> usize {
        self.nodes.len() * 2 * size_of::<TrailNode>()
    }

    pub(super) fn pending(&mut self, serial: u32, op: u32) {
        if self.enabled {
            self.pending.entry(serial).or_default().push(op);
        }
    }

    /// The number of the node that will be pushed next.
    pub(super) fn next(&self) -> u32 {
        if self.enabled { self.nodes.len() as u32 } else { Trail::START }
    }

    pub(super) fn push(&mut self, parent: u32, step: TrailStep, event: u32) {
        if self.enabled {
            self.nodes.push(TrailNode { parent, step, event });
        }
    }

    /// Periodically drops nodes that lead to none of these configurations.
    #[inline]
    pub(super) fn compact<const N: usize>(&mut self, configurations: &mut [Configuration<N>]) {
        if self.nodes.len() >= self.compact_at {
            self.compact_now(configurations);
        }
    }

    fn compact_now<const N: usize>(&mut self, configurations: &mut [Configuration<N>]) {
        let mut number = vec![0u32; self.nodes.len()];
        for configuration in configurations.iter() {
            let mut at = configuration.trail;
            while at != Trail::START && number[at as usize] == 0 {
                number[at as usize] = 1;
                at = self.nodes[at as usize].parent;
            }
        }
        let mut kept = 0;
        // A node's parent comes before it, so it has its new number already.
        for at in 0..self.nodes.len() {
            if number[at] == 1 {
                let node = &self.nodes[at];
                let parent = if node.parent == Trail::START { node.parent } else { number[node.parent as usize] };
                self.nodes[kept as usize] = TrailNode { parent, ..*node };
                number[at] = kept;
                kept += 1;
            }
        }
        self.nodes.truncate(kept as usize);
        for configuration in configurations.iter_mut().filter(|c| c.trail != Trail::START) {
            configuration.trail = number[configuration.trail as usize];
        }
        self.compact_at = (self.nodes.len() * 2).max(MIN_COMPACTION_NODES);
    }

    /// Reconstructs the linearization from the path ending at `last`.
    pub(super) fn order(&mut self, problem: &KeyProblem, last: u32) -> Vec<usize> {
        if !self.enabled {
            return Vec::new();
        }
        let mut steps = Vec::new();
        let mut at = last;
        while at != Trail::START {
            let node = &self.nodes[at as usize];
            steps.push((node.step, node.event));
            at = node.parent;
        }
        steps.reverse();
        for ops in self.pending.values_mut() {
            ops.reverse();
        }
        let mut steps_ops: Vec<(u32, u32)> = Vec::with_capacity(steps.len());
        for (step, event) in steps {
            let op = match step {
                TrailStep::Operation(op) => Some(op),
                TrailStep::Pending(serial) => self.pending.get_mut(&serial).and_then(Vec::pop),
            };
            steps_ops.extend(op.map(|op| (op, event)));
        }
        interleave(problem, &steps_ops)
    }
}

/// Puts reads and absorbed writes between steps, given as operations and events in order.
fn interleave(problem: &KeyProblem, steps: &[(u32, u32)]) -> Vec<usize> {
    // The value after each step count, and the inverse mapping.
    let mut after: Vec<Vec<u32>> = vec![Vec::new(); problem.values.len()];
    let mut value_after = vec![problem.initial];
    after[problem.initial as usize].push(0);
    let mut writes = Vec::new();
    let mut stepped = vec![false; problem.ops.len()];
    for (i, (op, _)) in steps.iter().enumerate() {
        stepped[*op as usize] = true;
        let action = problem.ops[*op as usize].action;
        if matches!(action, Action::Write(_)) {
            writes.push(i);
        }
        if let Action::Write(to) | Action::Cas { to, .. } = action {
            after[to as usize].push(i as u32 + 1);
            value_after.push(to);
        }
    }
    // The absorbed writes and reads to insert before each step.
    let mut absorbed: Vec<Vec<usize>> = vec![Vec::new(); steps.len() + 1];
    let mut reads: Vec<Vec<usize>> = vec![Vec::new(); steps.len() + 1];
    for (i, op) in problem.ops.iter().enumerate() {
        if op.ret == PENDING || stepped[i] {
            continue;
        }
        let from = steps.partition_point(|(_, event)| *event < op.call);
        let position = match op.action {
            Action::Read(value) => {
                let positions = &after[value as usize];
                positions
                    .get(positions.partition_point(|position| (*position as usize) < from))
                    .map(|position| *position as usize)
            }
            // Adjacent values differ unless a write repeats the current value.
            Action::Differs(value) => (from..value_after.len()).find(|position| value_after[*position] != value),
            _ => writes.get(writes.partition_point(|step| *step < from)).copied(),
        };
        let position = position.unwrap_or(steps.len());
        if matches!(op.action, Action::Write(_)) { absorbed[position].push(i) } else { reads[position].push(i) }
    }
    let mut order = Vec::with_capacity(problem.ops.len());
    for position in 0..=steps.len() {
        order.append(&mut reads[position]);
        order.append(&mut absorbed[position]);
        order.extend(steps.get(position).map(|(op, _)| *op as usize));
    }
    order
}
