//! Graphs of who comes before whom, in compressed rows.

use crate::history::NONE;

/// Why one transaction comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Why {
    /// The other overwrote, or appended after, what it wrote (Adya's write dependency, ww).
    Write = 0,
    /// The other read what it wrote (read dependency, wr).
    Read = 1,
    /// The other overwrote what it had read (anti-dependency, rw).
    Anti = 2,
    /// Both are of one session, in this order.
    Session = 3,
    /// It was over before the other began.
    RealTime = 4,
    /// A level allows no other order: somebody who saw both read the other's version.
    Forced = 5,
    /// None of its own: goes on from a node that stands for several transactions.
    Via = 6,
}

/// A set of reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Mask(u8);

impl Mask {
    pub(crate) const fn of(reasons: &[Why]) -> Mask {
        let mut mask = 1 << Why::Via as u8;
        let mut at = 0;
        while at < reasons.len() {
            mask |= 1 << reasons[at] as u8;
            at += 1;
        }
        Mask(mask)
    }

    #[inline]
    pub(crate) const fn has(self, why: Why) -> bool {
        self.0 & (1 << why as u8) != 0
    }

    pub(crate) const fn and(self, why: Why) -> Mask {
        Mask(self.0 | 1 << why as u8)
    }
}

/// An edge's end, and its reason in the low bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Edge(u32);

/// How many nodes a graph may have: an edge has 29 bits for them.
pub(crate) const MOST: usize = 1 << 29;

impl Edge {
    #[inline]
    fn new(to: u32, why: Why) -> Edge {
        Edge(to << 3 | why as u32)
    }

    #[inline]
    pub(crate) fn to(self) -> u32 {
        self.0 >> 3
    }

    #[inline]
    pub(crate) fn why(self) -> Why {
        const REASONS: [Why; 8] =
            [Why::Write, Why::Read, Why::Anti, Why::Session, Why::RealTime, Why::Forced, Why::Via, Why::Via];
        REASONS[(self.0 & 7) as usize]
    }
}

/// Something that can tell its edges twice: once to be counted, once to be kept.
pub(crate) trait Edges {
    /// Tells each edge: from, to, why.
    fn each(&self, tell: impl FnMut(u32, u32, Why));
}

impl Edges for Vec<(u32, u32, Why)> {
    fn each(&self, mut tell: impl FnMut(u32, u32, Why)) {
        self.iter().for_each(|(from, to, why)| tell(*from, *to, *why));
    }
}

/// The same edges in the opposite direction.
pub(crate) struct Reversed<'e, E>(pub(crate) &'e E);

impl<E: Edges> Edges for Reversed<'_, E> {
    fn each(&self, mut tell: impl FnMut(u32, u32, Why)) {
        self.0.each(|from, to, why| tell(to, from, why));
    }
}

/// A directed graph.
#[derive(Clone, Debug, Default)]
pub(crate) struct Graph {
    first: Vec<u32>,
    edges: Vec<Edge>,
}

impl Graph {
    /// Builds it in two passes over its edges. Edges from a node to itself are left out.
    pub(crate) fn new(nodes: usize, edges: &impl Edges) -> Graph {
        assert!(nodes <= MOST, "more than {MOST} nodes");
        let mut first = vec![0u32; nodes + 1];
        edges.each(|from, to, _| first[from as usize] += u32::from(from != to));
        let mut sum = 0;
        for place in &mut first {
            sum += *place;
            *place = sum;
        }
        // Filled from the end of each row, so that the ends become the beginnings.
        let mut kept = vec![Edge::default(); sum as usize];
        edges.each(|from, to, why| {
            if from != to {
                let place = &mut first[from as usize];
                *place -= 1;
                kept[*place as usize] = Edge::new(to, why);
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

    /// The graph between some of its nodes, which are numbered anew in the order given.
    pub(crate) fn among(&self, nodes: &[u32]) -> Graph {
        let mut number = vec![NONE; self.nodes()];
        for (at, node) in nodes.iter().enumerate() {
            number[*node as usize] = at as u32;
        }
        let mut first = Vec::with_capacity(nodes.len() + 1);
        let mut edges = Vec::new();
        first.push(0);
        for node in nodes {
            let kept = self.from(*node).iter().filter(|edge| number[edge.to() as usize] != NONE);
            edges.extend(kept.map(|edge| Edge::new(number[edge.to() as usize], edge.why())));
            first.push(edges.len() as u32);
        }
        Graph { first, edges }
    }

    /// The graph whose ways are those of this one that never take two anti-dependencies in a row: node
    /// 2n is n after anything else, node 2n + 1 is n after an anti-dependency.
    pub(crate) fn without_neighbours(&self) -> Graph {
        let mut first = Vec::with_capacity(self.nodes() * 2 + 1);
        let mut edges = Vec::with_capacity(self.size() * 2);
        first.push(0);
        for node in 0..self.nodes() as u32 {
            for after in 0..2 {
                for edge in self.from(node) {
                    match edge.why() {
                        Why::Anti if after == 1 => {}
                        Why::Anti => edges.push(Edge::new(edge.to() * 2 + 1, Why::Anti)),
                        Why::Via => edges.push(Edge::new(edge.to() * 2 + after, Why::Via)),
                        why => edges.push(Edge::new(edge.to() * 2, why)),
                    }
                }
                first.push(edges.len() as u32);
            }
        }
        Graph { first, edges }
    }
}
