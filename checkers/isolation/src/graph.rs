//! Dependency graphs in compressed sparse row form.

use crate::history::NONE;

/// The kind of an edge between transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum DependencyKind {
    /// The target overwrote or appended after the source's write (Adya's write dependency, ww).
    Write = 0,
    /// The target read the source's write (read dependency, wr).
    Read = 1,
    /// The target overwrote a version that the source read (anti-dependency, rw).
    Anti = 2,
    /// The source precedes the target in their session.
    Session = 3,
    /// The source completed before the target began.
    RealTime = 4,
    /// The level forces this order: a reader that observed both read the target's version.
    Forced = 5,
    /// Continues an edge through a proxy node that represents several transactions.
    Via = 6,
}

/// A set of edge kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EdgeMask(u8);

impl EdgeMask {
    pub(crate) const fn from_kinds(kinds: &[DependencyKind]) -> EdgeMask {
        let mut mask = 1 << DependencyKind::Via as u8;
        let mut at = 0;
        while at < kinds.len() {
            mask |= 1 << kinds[at] as u8;
            at += 1;
        }
        EdgeMask(mask)
    }

    #[inline]
    pub(crate) const fn has(self, kind: DependencyKind) -> bool {
        self.0 & (1 << kind as u8) != 0
    }

    pub(crate) const fn and(self, kind: DependencyKind) -> EdgeMask {
        EdgeMask(self.0 | 1 << kind as u8)
    }
}

/// An edge's target, with its kind in the low three bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Edge(u32);

/// How many nodes a graph may have: an edge has 29 bits for them.
pub(crate) const MAX_NODES: usize = 1 << 29;

impl Edge {
    #[inline]
    fn new(to: u32, kind: DependencyKind) -> Edge {
        Edge(to << 3 | kind as u32)
    }

    #[inline]
    pub(crate) fn to(self) -> u32 {
        self.0 >> 3
    }

    #[inline]
    pub(crate) fn kind(self) -> DependencyKind {
        const KINDS: [DependencyKind; 8] = [
            DependencyKind::Write,
            DependencyKind::Read,
            DependencyKind::Anti,
            DependencyKind::Session,
            DependencyKind::RealTime,
            DependencyKind::Forced,
            DependencyKind::Via,
            DependencyKind::Via,
        ];
        KINDS[(self.0 & 7) as usize]
    }
}

/// A repeatable source of edges. A graph iterates it once to count and once to store.
pub(crate) trait Edges {
    /// Emits each edge as (from, to, kind).
    fn each(&self, emit: impl FnMut(u32, u32, DependencyKind));
}

impl Edges for Vec<(u32, u32, DependencyKind)> {
    fn each(&self, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        self.iter().for_each(|(from, to, kind)| emit(*from, *to, *kind));
    }
}

/// The same edges in the opposite direction.
pub(crate) struct Reversed<'e, E>(pub(crate) &'e E);

impl<E: Edges> Edges for Reversed<'_, E> {
    fn each(&self, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        self.0.each(|from, to, kind| emit(to, from, kind));
    }
}

/// A directed graph.
#[derive(Clone, Debug, Default)]
pub(crate) struct Graph {
    first: Vec<u32>,
    edges: Vec<Edge>,
}

impl Graph {
    /// Builds a graph in two passes, omitting self-loops.
    pub(crate) fn new(nodes: usize, edges: &impl Edges) -> Graph {
        assert!(nodes <= MAX_NODES, "more than {MAX_NODES} nodes");
        let mut first = vec![0u32; nodes + 1];
        edges.each(|from, to, _| first[from as usize] += u32::from(from != to));
        let mut sum = 0;
        for offset in &mut first {
            sum += *offset;
            *offset = sum;
        }
        // Filled from the end of each row, so that the ends become the beginnings.
        let mut kept = vec![Edge::default(); sum as usize];
        edges.each(|from, to, kind| {
            if from != to {
                let offset = &mut first[from as usize];
                *offset -= 1;
                kept[*offset as usize] = Edge::new(to, kind);
            }
        });
        Graph { first, edges: kept }
    }

    pub(crate) fn nodes(&self) -> usize {
        self.first.len().saturating_sub(1)
    }

    pub(crate) fn size(&self) -> usize {
        self.edges.len()
    }

    #[inline]
    pub(crate) fn from(&self, node: u32) -> &[Edge] {
        &self.edges[self.first[node as usize] as usize..self.first[node as usize + 1] as usize]
    }

    /// The subgraph induced by `nodes`, renumbered in the given order.
    pub(crate) fn subgraph(&self, nodes: &[u32]) -> Graph {
        let mut number = vec![NONE; self.nodes()];
        for (at, node) in nodes.iter().enumerate() {
            number[*node as usize] = at as u32;
        }
        let mut first = Vec::with_capacity(nodes.len() + 1);
        let mut edges = Vec::new();
        first.push(0);
        for node in nodes {
            let kept = self.from(*node).iter().filter(|edge| number[edge.to() as usize] != NONE);
            edges.extend(kept.map(|edge| Edge::new(number[edge.to() as usize], edge.kind())));
            first.push(edges.len() as u32);
        }
        Graph { first, edges }
    }

    /// The graph of paths without adjacent anti-dependencies. Node 2n + 1 is n reached by an anti-dependency; node 2n
    /// is n reached otherwise.
    pub(crate) fn without_adjacent_anti(&self) -> Graph {
        let mut first = Vec::with_capacity(self.nodes() * 2 + 1);
        let mut edges = Vec::with_capacity(self.size() * 2);
        first.push(0);
        for node in 0..self.nodes() as u32 {
            for after in 0..2 {
                for edge in self.from(node) {
                    match edge.kind() {
                        DependencyKind::Anti if after == 1 => {}
                        DependencyKind::Anti => edges.push(Edge::new(edge.to() * 2 + 1, DependencyKind::Anti)),
                        DependencyKind::Via => edges.push(Edge::new(edge.to() * 2 + after, DependencyKind::Via)),
                        kind => edges.push(Edge::new(edge.to() * 2, kind)),
                    }
                }
                first.push(edges.len() as u32);
            }
        }
        Graph { first, edges }
    }
}
