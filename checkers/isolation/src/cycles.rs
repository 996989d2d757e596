//! Classifies dependency cycles and finds the smallest of each kind.
//!
//! Cycles differ in their number of anti-dependencies and in whether two are adjacent (Adya 1999, §4.2; Cerone and
//! Gotsman, *Analysing Snapshot Isolation*, PODC 2016, theorem 10). Most kinds reduce to strongly connected components.
//! Cycles with exactly one anti-dependency need reachability, computed for 64 transactions at a time.

use std::time::Instant;

use duress_checker_api::isolation::Order;

use crate::components::{Clock, Components};
use crate::graph::{Graph, Mask, Why};
use crate::history::NONE;
use crate::weak::deadline::Deadline;

/// Kinds of cycles, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shape {
    /// Only writes.
    Writes,
    /// No anti-dependency.
    Dependencies,
    /// At most one anti-dependency.
    Single,
    /// No adjacent anti-dependencies.
    Nonadjacent,
    /// Any cycle.
    Any,
}

/// Transactions that are on cycles, and the edges between them.
pub(crate) struct Tangle {
    pub(crate) graph: Graph,
    /// The nodes' numbers in the whole graph.
    pub(crate) origin: Vec<u32>,
    begins: Vec<u32>,
    ends: Vec<u32>,
    /// The doubled graph whose paths have no adjacent anti-dependencies.
    apart: Graph,
    /// Node times for the doubled graphs.
    halved_begins: Vec<u32>,
    halved_ends: Vec<u32>,
    until: Option<Instant>,
}

/// The nodes of a cycle, each with the kind of its outgoing edge.
pub(crate) type Cycle = Vec<(u32, Why)>;

/// The deadline passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OutOfTime;

/// The edge kinds allowed for a shape and an order.
fn mask(shape: Shape, order: Order) -> Mask {
    let mask = match shape {
        Shape::Writes => Mask::of(&[Why::Write]),
        Shape::Dependencies => Mask::of(&[Why::Write, Why::Read]),
        _ => Mask::of(&[Why::Write, Why::Read, Why::Anti]),
    };
    match order {
        Order::Session => mask.and(Why::Session),
        // Real-time order implies session order.
        Order::Free | Order::RealTime => mask,
    }
}

/// How many edges may be followed to find the smallest cycles.
pub(crate) const EFFORT: u64 = 100_000_000;

impl Tangle {
    /// The subgraph induced by `nodes`. `clock` is indexed by the nodes of `whole`.
    pub(crate) fn new(whole: &Graph, nodes: Vec<u32>, clock: Clock<'_>, until: Option<Instant>) -> Tangle {
        let graph = whole.among(&nodes);
        let begins: Vec<u32> = nodes.iter().map(|node| clock.begins[*node as usize]).collect();
        let ends: Vec<u32> = nodes.iter().map(|node| clock.ends[*node as usize]).collect();
        // A real-time edge is not an anti-dependency, so it leads from either copy to the even one.
        let halved_begins = begins.iter().flat_map(|begin| [*begin, 0]).collect();
        let halved_ends = ends.iter().flat_map(|end| [*end, *end]).collect();
        let apart = graph.without_neighbours();
        Tangle { graph, origin: nodes, begins, ends, apart, halved_begins, halved_ends, until }
    }

    fn clock(&self) -> Clock<'_> {
        Clock { begins: &self.begins, ends: &self.ends }
    }

    fn clock_halved(&self) -> Clock<'_> {
        Clock { begins: &self.halved_begins, ends: &self.halved_ends }
    }

    fn in_time(&self) -> Result<(), OutOfTime> {
        match self.until {
            Some(until) if Instant::now() >= until => Err(OutOfTime),
            _ => Ok(()),
        }
    }

    /// The strongly connected components over all dependency kinds.
    pub(crate) fn whole(&self, order: Order) -> Components {
        Components::new(&self.graph, mask(Shape::Any, order), None)
    }

    /// Whether every cycle has two anti-dependencies in a row, with the order of sessions and, if there is one,
    /// of real time.
    pub(crate) fn keeps_snapshots(&self, timed: bool) -> Result<bool, OutOfTime> {
        self.in_time()?;
        let clock = timed.then(|| self.clock_halved());
        let components = Components::new(&self.apart, mask(Shape::Nonadjacent, Order::Session), clock);
        Ok(components.cycles == 0 && clock.is_none_or(|clock| !components.against_time(clock)))
    }

    /// The ascending nodes of each component with cycles of `shape`. Under real-time order they form one group. For a
    /// single anti-dependency, returns only some nodes of the groups that `include` accepts; those groups must have no
    /// cycle without an anti-dependency.
    pub(crate) fn groups(
        &self,
        shape: Shape,
        order: Order,
        ask: &dyn Fn(&Vec<u32>) -> bool,
    ) -> Result<Vec<Vec<u32>>, OutOfTime> {
        self.in_time()?;
        if shape == Shape::Single && order != Order::RealTime {
            let mut found = Vec::new();
            for group in self.groups(Shape::Nonadjacent, order, &|_| true)?.into_iter().filter(|group| ask(group)) {
                let nodes = self.with_single(&group, order)?;
                if !nodes.is_empty() {
                    found.push(nodes);
                }
            }
            return Ok(found);
        }
        let reasons = mask(shape, order);
        let halved = matches!(shape, Shape::Single | Shape::Nonadjacent);
        let layers;
        let graph = match shape {
            Shape::Single => {
                layers = self.layers();
                &layers
            }
            Shape::Nonadjacent => &self.apart,
            _ => &self.graph,
        };
        let clock = Some(if halved { self.clock_halved() } else { self.clock() });
        let clock = clock.filter(|_| order == Order::RealTime);
        let components = Components::new(graph, reasons, clock);
        if let Some(clock) = clock {
            // Nodes from which a real-time cycle starts.
            let late = |node: &u32| components.earliest(*node) < clock.begins[*node as usize];
            let late: Vec<u32> = (0..graph.nodes() as u32).filter(late).collect();
            let late: Vec<u32> = late.into_iter().map(|node| if halved { node / 2 } else { node }).collect();
            return Ok(if late.is_empty() { Vec::new() } else { vec![late] });
        }
        if components.cycles == 0 {
            return Ok(Vec::new());
        }
        let mut nodes = components.entangled(graph, reasons, None);
        nodes.sort_by_key(|node| components.of(*node));
        let original = |group: &[u32]| {
            let mut group: Vec<u32> = group.iter().map(|node| if halved { node / 2 } else { *node }).collect();
            group.sort_unstable();
            group.dedup();
            group
        };
        let grouped = nodes.chunk_by(|a, b| components.of(*a) == components.of(*b));
        let mut groups: Vec<Vec<u32>> = grouped.map(original).collect();
        groups.sort();
        Ok(groups)
    }

    /// Some nodes whose write was missed by a transaction that depends on them. `group` must have no cycle without an
    /// anti-dependency.
    fn with_single(&self, group: &[u32], order: Order) -> Result<Vec<u32>, OutOfTime> {
        let graph = self.graph.among(group);
        let reasons = mask(Shape::Dependencies, order);
        let sorted = Components::new(&graph, reasons, None).order();
        // Anti-dependencies as (writer, reader).
        let mut missed: Vec<(u32, u32)> = Vec::new();
        for reader in 0..graph.nodes() as u32 {
            let others = graph.from(reader).iter().filter(|edge| edge.why() == Why::Anti);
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
                    for edge in graph.from(*node).iter().filter(|edge| reasons.has(edge.why())) {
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
    pub(crate) fn smallest(&self, group: &[u32], shape: Shape, order: Order, effort: &mut u64) -> Option<Cycle> {
        let reasons = mask(shape, order);
        let timed = order == Order::RealTime;
        let halved = matches!(shape, Shape::Single | Shape::Nonadjacent);
        let clock = if halved { self.clock_halved() } else { self.clock() };
        let in_time = |start: u32, node: u32| {
            let over = timed && clock.ends[node as usize] < clock.begins[start as usize];
            over.then_some(Close::InTime)
        };
        let same = |start: u32, node: u32| (node == start).then_some(Close::Here).or_else(|| in_time(start, node));
        let found = match shape {
            Shape::Single => {
                let starts: Vec<u32> = group.iter().map(|node| node * 2).collect();
                let either = |start: u32, node: u32| {
                    (node | 1 == start | 1).then_some(Close::Here).or_else(|| in_time(start, node))
                };
                Walk::new(&self.layers(), reasons, &starts, effort).until(self.until).shortest(either)
            }
            Shape::Nonadjacent => {
                let starts: Vec<u32> = group.iter().flat_map(|node| [node * 2, node * 2 + 1]).collect();
                Walk::new(&self.apart, reasons, &starts, effort).until(self.until).shortest(same)
            }
            _ => Walk::new(&self.graph, reasons, group, effort).until(self.until).shortest(same),
        };
        let origin = |node: u32| self.origin[if halved { node / 2 } else { node } as usize];
        found.map(|cycle| cycle.into_iter().map(|(node, why)| (origin(node), why)).collect())
    }

    /// The graph whose paths have at most one anti-dependency: node 2n is n before that edge, 2n + 1 is n after it.
    fn layers(&self) -> Graph {
        let graph = &self.graph;
        let mut edges = Vec::with_capacity(graph.size() * 2);
        for node in 0..graph.nodes() as u32 {
            for edge in graph.from(node) {
                let (to, why) = (edge.to() * 2, edge.why());
                if why == Why::Anti {
                    edges.push((node * 2, to + 1, why));
                } else {
                    edges.extend([(node * 2, to, why), (node * 2 + 1, to + 1, why)]);
                }
            }
        }
        Graph::new(graph.nodes() * 2, &edges)
    }
}

/// How a path closes into a cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// The path returns to its start.
    Here,
    /// A real-time edge leads from the path's end to its start.
    InTime,
}

/// Breadth-first cycle search with an increasing depth limit.
pub(crate) struct Walk<'a> {
    graph: &'a Graph,
    reasons: Mask,
    starts: &'a [u32],
    effort: &'a mut u64,
    /// Per node: (parent, edge kind, number of the search that reached it).
    from: Vec<(u32, Why, u32)>,
    search: u32,
    deadline: Deadline,
}

impl<'a> Walk<'a> {
    pub(crate) fn new(graph: &'a Graph, reasons: Mask, starts: &'a [u32], effort: &'a mut u64) -> Walk<'a> {
        let from = vec![(NONE, Why::Via, 0); graph.nodes()];
        Walk { graph, reasons, starts, effort, from, search: 0, deadline: Deadline::new(None) }
    }

    /// After `until`, the walk settles for the first cycle that it finds.
    pub(crate) fn until(self, until: Option<Instant>) -> Walk<'a> {
        Walk { deadline: Deadline::new(until), ..self }
    }

    /// The shortest cycle through a start node. Tries lengths up to 4 everywhere first, then finds any cycle and
    /// improves on it while the budget lasts.
    pub(crate) fn shortest(mut self, closes: impl Fn(u32, u32) -> Option<Close>) -> Option<Cycle> {
        let starts = self.starts;
        for most in 2..=4 {
            for start in starts {
                if *self.effort == 0 {
                    break;
                }
                if let Some(cycle) = self.back(*start, most, true, &closes) {
                    return Some(cycle);
                }
            }
        }
        let mut best: Option<Cycle> = None;
        for start in starts {
            let most = best.as_ref().map_or(usize::MAX, |best| best.len() - 1);
            best = self.back(*start, most, best.is_some(), &closes).or(best);
            if best.is_some() && *self.effort == 0 {
                break;
            }
        }
        best
    }

    /// A cycle through `start` with at most `max_len` nodes.
    fn back(
        &mut self,
        start: u32,
        most: usize,
        limited: bool,
        closes: &impl Fn(u32, u32) -> Option<Close>,
    ) -> Option<Cycle> {
        self.search += 1;
        let mut level = vec![start];
        let mut next = Vec::new();
        let mut depth = 0;
        while !level.is_empty() && depth < most {
            depth += 1;
            for node in level.drain(..) {
                for edge in self.graph.from(node).iter().filter(|edge| self.reasons.has(edge.why())) {
                    *self.effort = self.effort.saturating_sub(1);
                    let to = edge.to();
                    let closed = closes(start, to);
                    if let Some(close) = closed.filter(|close| depth < most || *close == Close::Here) {
                        return Some(self.cycle(start, node, edge.why(), (to, close)));
                    }
                    if self.from[to as usize].2 != self.search && to != start {
                        self.from[to as usize] = (node, edge.why(), self.search);
                        next.push(to);
                    }
                }
                if *self.effort > 0 && self.deadline.passed(self.graph.from(node).len()) {
                    *self.effort = 0;
                }
                if limited && *self.effort == 0 {
                    return None;
                }
            }
            std::mem::swap(&mut level, &mut next);
        }
        None
    }

    fn cycle(&self, start: u32, node: u32, why: Why, (last, close): (u32, Close)) -> Cycle {
        let mut cycle = Vec::new();
        if close == Close::InTime {
            cycle.push((last, Why::RealTime));
        }
        cycle.push((node, why));
        let mut at = node;
        while at != start {
            let (from, why, _) = self.from[at as usize];
            cycle.push((from, why));
            at = from;
        }
        cycle.reverse();
        cycle
    }
}
