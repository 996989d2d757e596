//! Strongly connected components and real-time cycle detection.
//!
//! Uses Pearce, *A space-efficient algorithm for finding strongly connected components* (Information Processing Letters
//! 116, 2016): Tarjan's algorithm with one number per node.
//!
//! Real time needs no explicit edges. If a cycle has real-time edges a → b and c → d, then a → d or c → b also holds
//! and closes a shorter cycle. So a real-time cycle exists exactly if a transaction reaches, through other edges, one
//! that completed before it began. The same traversal computes each node's earliest reachable completion.

use crate::graph::{EdgeMask, Graph};
use crate::history::NONE;

/// When nodes begin and end in real time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeTimes<'a> {
    pub(crate) begins: &'a [u32],
    pub(crate) ends: &'a [u32],
}

/// Per-node traversal state.
#[derive(Clone, Copy, Debug, Default)]
struct NodeMark {
    /// Zero if unvisited. After the traversal, the component number in topological order.
    component: u32,
    /// The earliest completion among reachable nodes, including this one.
    earliest: u32,
}

/// The strongly connected components of a graph.
#[derive(Clone, Debug)]
pub(crate) struct Components {
    marks: Vec<NodeMark>,
    /// How many components of two or more nodes there are.
    pub(crate) cycles: usize,
}

impl Components {
    /// Finds the components over the edge kinds in `reasons`. O(nodes + edges).
    pub(crate) fn new(graph: &Graph, reasons: EdgeMask, clock: Option<NodeTimes<'_>>) -> Components {
        let nodes = graph.nodes();
        let mut marks: Vec<NodeMark> = match clock {
            None => vec![NodeMark { component: 0, earliest: NONE }; nodes],
            Some(clock) => clock.ends.iter().map(|end| NodeMark { component: 0, earliest: *end }).collect(),
        };
        let mut cycles = 0;
        let mut index = 1u32;
        let mut component = nodes as u32;
        let mut waiting: Vec<u32> = Vec::new();
        // (node, next edge index, whether the node is still a component root)
        let mut path: Vec<(u32, u32, bool)> = Vec::new();
        for start in 0..nodes as u32 {
            if marks[start as usize].component != 0 {
                continue;
            }
            marks[start as usize].component = index;
            index += 1;
            path.push((start, 0, true));
            'walk: while let Some((node, next, root)) = path.last_mut() {
                let at = *node as usize;
                let mut own = marks[at];
                let edges = graph.from(*node);
                while let Some(edge) = edges.get(*next as usize) {
                    *next += 1;
                    if !reasons.has(edge.kind()) {
                        continue;
                    }
                    let other = marks[edge.to() as usize];
                    if other.component == 0 {
                        marks[at] = own;
                        // Revisit this edge once the child is finished.
                        *next -= 1;
                        marks[edge.to() as usize].component = index;
                        index += 1;
                        path.push((edge.to(), 0, true));
                        continue 'walk;
                    }
                    own.earliest = own.earliest.min(other.earliest);
                    if other.component < own.component {
                        own.component = other.component;
                        *root = false;
                    }
                }
                marks[at] = own;
                let (node, _, root) = path.pop().unwrap_or_default();
                if !root {
                    waiting.push(node);
                    continue;
                }
                index -= 1;
                let mut size = 1;
                while let Some(other) = waiting.last().copied() {
                    if marks[other as usize].component < own.component {
                        break;
                    }
                    waiting.pop();
                    marks[other as usize] = NodeMark { component, earliest: own.earliest };
                    index -= 1;
                    size += 1;
                }
                marks[at].component = component;
                cycles += usize::from(size > 1);
                component -= 1;
            }
        }
        Components { marks, cycles }
    }

    /// A node's component. Numbers are at least 1 and in topological order.
    #[inline]
    pub(crate) fn component_of(&self, node: u32) -> u32 {
        self.marks[node as usize].component
    }

    /// The earliest completion reachable from a node.
    #[inline]
    pub(crate) fn earliest(&self, node: u32) -> u32 {
        self.marks[node as usize].earliest
    }

    /// Whether some node reaches one that completed before it began.
    pub(crate) fn has_realtime_cycle(&self, clock: NodeTimes<'_>) -> bool {
        clock.begins.iter().zip(&self.marks).any(|(begin, mark)| mark.earliest < *begin)
    }

    /// How many nodes each component has.
    pub(crate) fn sizes(&self) -> Vec<u32> {
        let mut sizes = vec![0; self.marks.len() + 1];
        self.marks.iter().for_each(|mark| sizes[mark.component as usize] += 1);
        sizes
    }

    /// The nodes in topological order, with each component contiguous. O(nodes).
    pub(crate) fn order(&self) -> Vec<u32> {
        let mut offsets = self.sizes();
        let mut sum = 0;
        for offset in &mut offsets {
            (sum, *offset) = (sum + *offset, sum);
        }
        let mut order = vec![0; self.marks.len()];
        for (node, mark) in self.marks.iter().enumerate() {
            let offset = &mut offsets[mark.component as usize];
            order[*offset as usize] = node as u32;
            *offset += 1;
        }
        order
    }

    /// The nodes on any cycle, also on those that real time closes, in ascending order.
    pub(crate) fn cyclic_nodes(&self, graph: &Graph, reasons: EdgeMask, clock: Option<NodeTimes<'_>>) -> Vec<u32> {
        let sizes = self.sizes();
        let cyclic = |node: u32| sizes[self.component_of(node) as usize] > 1;
        let Some(clock) = clock else { return (0..graph.nodes() as u32).filter(|node| cyclic(*node)).collect() };
        // The latest invocation among the nodes that reach each node.
        let mut latest = clock.begins.to_vec();
        let order = self.order();
        for members in order.chunk_by(|a, b| self.component_of(*a) == self.component_of(*b)) {
            let last = members.iter().map(|node| latest[*node as usize]).max().unwrap_or(0);
            for node in members {
                latest[*node as usize] = last;
                for edge in graph.from(*node).iter().filter(|edge| reasons.has(edge.kind())) {
                    let other = &mut latest[edge.to() as usize];
                    *other = last.max(*other);
                }
            }
        }
        let late = |node: u32| self.earliest(node) < latest[node as usize];
        (0..graph.nodes() as u32).filter(|node| cyclic(*node) || late(*node)).collect()
    }
}
