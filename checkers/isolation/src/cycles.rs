//! Classifies dependency cycles and finds the smallest of each kind.
//!
//! Cycles differ in their number of anti-dependencies and in whether two are adjacent (Adya 1999, §4.2; Cerone and
//! Gotsman, *Analysing Snapshot Isolation*, PODC 2016, theorem 10). Most kinds reduce to strongly connected components.
//! Cycles with exactly one anti-dependency need reachability, computed for 64 transactions at a time.

use std::time::Instant;

use duress_checker_api::isolation::Order;

use crate::components::{Components, NodeTimes};
use crate::graph::{DependencyKind, EdgeMask, Graph};
use crate::history::NONE;
use crate::weak::deadline::Deadline;

/// Kinds of cycles, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CycleShape {
    /// Only writes.
    Writes,
    /// No anti-dependency.
    Dependencies,
    /// At most one anti-dependency.
    Single,
    /// No adjacent anti-dependencies.
    Nonadjacent,
    Any,
}

/// Transactions that are on cycles, and the edges between them.
pub(crate) struct CyclicSubgraph {
    pub(crate) graph: Graph,
    /// The nodes' numbers in the whole graph.
    pub(crate) origin: Vec<u32>,
    begins: Vec<u32>,
    ends: Vec<u32>,
    /// The doubled graph whose paths have no adjacent anti-dependencies.
    nonadjacent: Graph,
    /// Node times for the doubled graphs.
    doubled_begins: Vec<u32>,
    doubled_ends: Vec<u32>,
    until: Option<Instant>,
}

/// The nodes of a cycle, each with the kind of its outgoing edge.
pub(crate) type Cycle = Vec<(u32, DependencyKind)>;

/// The deadline passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OutOfTime;

/// The edge kinds allowed for a shape and an order.
fn mask(shape: CycleShape, order: Order) -> EdgeMask {
    let mask = match shape {
        CycleShape::Writes => EdgeMask::from_kinds(&[DependencyKind::Write]),
        CycleShape::Dependencies => EdgeMask::from_kinds(&[DependencyKind::Write, DependencyKind::Read]),
        _ => EdgeMask::from_kinds(&[DependencyKind::Write, DependencyKind::Read, DependencyKind::Anti]),
    };
    match order {
        Order::Session => mask.and(DependencyKind::Session),
        // Real-time order implies session order.
        Order::Free | Order::RealTime => mask,
    }
}

/// How many edges may be followed to find the smallest cycles.
pub(crate) const MAX_EDGE_VISITS: u64 = 100_000_000;

impl CyclicSubgraph {
    /// The subgraph induced by `nodes`. `clock` is indexed by the nodes of `whole`.
    pub(crate) fn new(whole: &Graph, nodes: Vec<u32>, clock: NodeTimes<'_>, until: Option<Instant>) -> CyclicSubgraph {
        let graph = whole.subgraph(&nodes);
        let begins: Vec<u32> = nodes.iter().map(|node| clock.begins[*node as usize]).collect();
        let ends: Vec<u32> = nodes.iter().map(|node| clock.ends[*node as usize]).collect();
        // A real-time edge is not an anti-dependency, so it leads from either copy to the even one.
        let doubled_begins = begins.iter().flat_map(|begin| [*begin, 0]).collect();
        let doubled_ends = ends.iter().flat_map(|end| [*end, *end]).collect();
        let nonadjacent = graph.without_adjacent_anti();
        CyclicSubgraph { graph, origin: nodes, begins, ends, nonadjacent, doubled_begins, doubled_ends, until }
    }

    fn clock(&self) -> NodeTimes<'_> {
        NodeTimes { begins: &self.begins, ends: &self.ends }
    }

    fn doubled_clock(&self) -> NodeTimes<'_> {
        NodeTimes { begins: &self.doubled_begins, ends: &self.doubled_ends }
    }

    fn in_time(&self) -> Result<(), OutOfTime> {
        match self.until {
            Some(until) if Instant::now() >= until => Err(OutOfTime),
            _ => Ok(()),
        }
    }

    /// The strongly connected components over all dependency kinds.
    pub(crate) fn whole(&self, order: Order) -> Components {
        Components::new(&self.graph, mask(CycleShape::Any, order), None)
    }

    /// Whether every cycle has two anti-dependencies in a row, with the order of sessions and, if there is one,
    /// of real time.
    pub(crate) fn keeps_snapshots(&self, timed: bool) -> Result<bool, OutOfTime> {
        self.in_time()?;
        let clock = timed.then(|| self.doubled_clock());
        let components = Components::new(&self.nonadjacent, mask(CycleShape::Nonadjacent, Order::Session), clock);
        Ok(components.cycles == 0 && clock.is_none_or(|clock| !components.has_realtime_cycle(clock)))
    }

    /// The ascending nodes of each component with cycles of `shape`. Under real-time order they form one group. For a
    /// single anti-dependency, returns only some nodes of the groups that `include` accepts; those groups must have no
    /// cycle without an anti-dependency.
    pub(crate) fn groups(
        &self,
        shape: CycleShape,
        order: Order,
        include: &dyn Fn(&Vec<u32>) -> bool,
    ) -> Result<Vec<Vec<u32>>, OutOfTime> {
        self.in_time()?;
        if shape == CycleShape::Single && order != Order::RealTime {
            let mut found = Vec::new();
            for group in
                self.groups(CycleShape::Nonadjacent, order, &|_| true)?.into_iter().filter(|group| include(group))
            {
                let nodes = self.with_single(&group, order)?;
                if !nodes.is_empty() {
                    found.push(nodes);
                }
            }
            return Ok(found);
        }
        let reasons = mask(shape, order);
        let doubled = matches!(shape, CycleShape::Single | CycleShape::Nonadjacent);
        let layers;
        let graph = match shape {
            CycleShape::Single => {
                layers = self.layers();
                &layers
            }
            CycleShape::Nonadjacent => &self.nonadjacent,
            _ => &self.graph,
        };
        let clock = Some(if doubled { self.doubled_clock() } else { self.clock() });
        let clock = clock.filter(|_| order == Order::RealTime);
        let components = Components::new(graph, reasons, clock);
        if let Some(clock) = clock {
            // Nodes from which a real-time cycle starts.
            let late = |node: &u32| components.earliest(*node) < clock.begins[*node as usize];
            let late: Vec<u32> = (0..graph.nodes() as u32).filter(late).collect();
            let late: Vec<u32> = late.into_iter().map(|node| if doubled { node / 2 } else { node }).collect();
            return Ok(if late.is_empty() { Vec::new() } else { vec![late] });
        }
        if components.cycles == 0 {
            return Ok(Vec::new());
        }
        let mut nodes = components.cyclic_nodes(graph, reasons, None);
        nodes.sort_by_cached_key(|node| components.component_of(*node));
        let original = |group: &[u32]| {
            let mut group: Vec<u32> = group.iter().map(|node| if doubled { node / 2 } else { *node }).collect();
            group.sort_unstable();
            group.dedup();
            group
        };
        let grouped = nodes.chunk_by(|a, b| components.component_of(*a) == components.component_of(*b));
        let mut groups: Vec<Vec<u32>> = grouped.map(original).collect();
        groups.sort();
        Ok(groups)
    }

    /// Some nodes whose write was missed by a transaction that depends on them. `group` must have no cycle without an
    /// anti-dependency.
    fn with_single(&self, group: &[u32], order: Order) -> Result<Vec<u32>, OutOfTime> {
        let graph = self.graph.subgraph(group);
        let reasons = mask(CycleShape::Dependencies, order);
        let sorted = Components::new(&graph, reasons, None).order();
        // Anti-dependencies as (writer, reader).
        let mut missed: Vec<(u32, u32)> = Vec::new();
        for reader in 0..graph.nodes() as u32 {
            let others = graph.from(reader).iter().filter(|edge| edge.kind() == DependencyKind::Anti);
            missed.extend(others.map(|edge| (edge.to(), reader)));
        }
        missed.sort_unstable();
        let mut reached = vec![0u64; graph.nodes()];
        let mut rest = &missed[..];
        while !rest.is_empty() {
            self.in_time()?;
            reached.fill(0);
            let mut taken = 0;
            for (bit, same) in rest.chunk_by(|a, b| a.0 == b.0).take(64).enumerate() {
                reached[same[0].0 as usize] = 1 << bit;
                taken += same.len();
            }
            for node in &sorted {
                let own = reached[*node as usize];
                if own != 0 {
                    for edge in graph.from(*node).iter().filter(|edge| reasons.has(edge.kind())) {
                        reached[edge.to() as usize] |= own;
                    }
                }
            }
            let closed = rest[..taken]
                .chunk_by(|a, b| a.0 == b.0)
                .enumerate()
                .filter(|(bit, same)| same.iter().any(|(_, reader)| reached[*reader as usize] & (1 << bit) != 0));
            let nodes: Vec<u32> = closed.map(|(_, same)| group[same[0].0 as usize]).collect();
            if !nodes.is_empty() {
                return Ok(nodes);
            }
            rest = &rest[taken..];
        }
        Ok(Vec::new())
    }

    /// The smallest cycle of a shape that goes through one of some nodes, or a small one if finding the
    /// smallest takes too long; its nodes are numbered as in the whole graph.
    pub(crate) fn smallest(&self, group: &[u32], shape: CycleShape, order: Order, budget: &mut u64) -> Option<Cycle> {
        let reasons = mask(shape, order);
        let timed = order == Order::RealTime;
        let doubled = matches!(shape, CycleShape::Single | CycleShape::Nonadjacent);
        let clock = if doubled { self.doubled_clock() } else { self.clock() };
        let in_time = |start: u32, node: u32| {
            let over = timed && clock.ends[node as usize] < clock.begins[start as usize];
            over.then_some(CycleClosure::RealTime)
        };
        let same =
            |start: u32, node: u32| (node == start).then_some(CycleClosure::AtStart).or_else(|| in_time(start, node));
        let found = match shape {
            CycleShape::Single => {
                let starts: Vec<u32> = group.iter().map(|node| node * 2).collect();
                let either = |start: u32, node: u32| {
                    (node | 1 == start | 1).then_some(CycleClosure::AtStart).or_else(|| in_time(start, node))
                };
                CycleSearch::new(&self.layers(), reasons, &starts, budget).until(self.until).shortest(either)
            }
            CycleShape::Nonadjacent => {
                let starts: Vec<u32> = group.iter().flat_map(|node| [node * 2, node * 2 + 1]).collect();
                CycleSearch::new(&self.nonadjacent, reasons, &starts, budget).until(self.until).shortest(same)
            }
            _ => CycleSearch::new(&self.graph, reasons, group, budget).until(self.until).shortest(same),
        };
        let origin = |node: u32| self.origin[if doubled { node / 2 } else { node } as usize];
        found.map(|cycle| cycle.into_iter().map(|(node, kind)| (origin(node), kind)).collect())
    }

    /// The graph whose paths have at most one anti-dependency: node 2n is n before that edge, 2n + 1 is n after it.
    fn layers(&self) -> Graph {
        let graph = &self.graph;
        let mut edges = Vec::with_capacity(graph.size() * 2);
        for node in 0..graph.nodes() as u32 {
            for edge in graph.from(node) {
                let to = edge.to() * 2;
                let kind = edge.kind();
                if kind == DependencyKind::Anti {
                    edges.push((node * 2, to + 1, kind));
                } else {
                    edges.extend([(node * 2, to, kind), (node * 2 + 1, to + 1, kind)]);
                }
            }
        }
        Graph::new(graph.nodes() * 2, &edges)
    }
}

/// How a path closes into a cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CycleClosure {
    /// The path returns to its start.
    AtStart,
    /// A real-time edge leads from the path's end to its start.
    RealTime,
}

/// Breadth-first cycle search with an increasing depth limit.
pub(crate) struct CycleSearch<'a> {
    graph: &'a Graph,
    reasons: EdgeMask,
    starts: &'a [u32],
    budget: &'a mut u64,
    /// Per node: (parent, edge kind, number of the search that reached it).
    from: Vec<(u32, DependencyKind, u32)>,
    search: u32,
    deadline: Deadline,
}

impl<'a> CycleSearch<'a> {
    pub(crate) fn new(graph: &'a Graph, reasons: EdgeMask, starts: &'a [u32], budget: &'a mut u64) -> CycleSearch<'a> {
        let from = vec![(NONE, DependencyKind::Via, 0); graph.nodes()];
        CycleSearch { graph, reasons, starts, budget, from, search: 0, deadline: Deadline::new(None) }
    }

    /// After `until`, the walk settles for the first cycle that it finds.
    pub(crate) fn until(self, until: Option<Instant>) -> CycleSearch<'a> {
        CycleSearch { deadline: Deadline::new(until), ..self }
    }

    /// The shortest cycle through a start node. Tries lengths up to 4 everywhere first, then finds any cycle and
    /// improves on it while the budget lasts.
    pub(crate) fn shortest(mut self, closes: impl Fn(u32, u32) -> Option<CycleClosure>) -> Option<Cycle> {
        let starts = self.starts;
        for max_len in 2..=4 {
            for start in starts {
                if *self.budget == 0 {
                    break;
                }
                if let Some(cycle) = self.search_from(*start, max_len, true, &closes) {
                    return Some(cycle);
                }
            }
        }
        let mut best: Option<Cycle> = None;
        for start in starts {
            let max_len = best.as_ref().map_or(usize::MAX, |best| best.len() - 1);
            best = self.search_from(*start, max_len, best.is_some(), &closes).or(best);
            if best.is_some() && *self.budget == 0 {
                break;
            }
        }
        best
    }

    /// A cycle through `start` with at most `max_len` nodes.
    fn search_from(
        &mut self,
        start: u32,
        max_len: usize,
        limited: bool,
        closes: &impl Fn(u32, u32) -> Option<CycleClosure>,
    ) -> Option<Cycle> {
        self.search += 1;
        let mut level = vec![start];
        let mut next = Vec::new();
        let mut depth = 0;
        while !level.is_empty() && depth < max_len {
            depth += 1;
            for node in level.drain(..) {
                for edge in self.graph.from(node).iter().filter(|edge| self.reasons.has(edge.kind())) {
                    *self.budget = self.budget.saturating_sub(1);
                    let to = edge.to();
                    let closed = closes(start, to);
                    if let Some(close) = closed.filter(|close| depth < max_len || *close == CycleClosure::AtStart) {
                        return Some(self.cycle(start, node, edge.kind(), (to, close)));
                    }
                    if self.from[to as usize].2 != self.search && to != start {
                        self.from[to as usize] = (node, edge.kind(), self.search);
                        next.push(to);
                    }
                }
                if *self.budget > 0 && self.deadline.passed(self.graph.from(node).len()) {
                    *self.budget = 0;
                }
                if limited && *self.budget == 0 {
                    return None;
                }
            }
            std::mem::swap(&mut level, &mut next);
        }
        None
    }

    fn cycle(&self, start: u32, node: u32, kind: DependencyKind, (last, close): (u32, CycleClosure)) -> Cycle {
        let mut cycle = Vec::new();
        if close == CycleClosure::RealTime {
            cycle.push((last, DependencyKind::RealTime));
        }
        cycle.push((node, kind));
        let mut at = node;
        while at != start {
            let (from, kind, _) = self.from[at as usize];
            cycle.push((from, kind));
            at = from;
        }
        cycle.reverse();
        cycle
    }
}
