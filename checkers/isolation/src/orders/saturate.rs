//! Orders pairs of writes whose opposite order would close a cycle, until a fixed point. Each round rebuilds a
//! reachability bit matrix.

use std::collections::VecDeque;
use std::time::Instant;

use super::OrderResult;
use super::constraints::{OrderConstraints, WritePair};
use crate::components::Components;
use crate::graph::{DependencyKind, EdgeMask, Graph};
use crate::history::NONE;
use crate::limits::Bounds;
use crate::weak::deadline::Deadline;

/// Reachability between transactions. Real-time moments have rows but no columns, and proxies have neither: a history
/// with many keys has several times more proxies than transactions.
struct ReachabilityMatrix {
    words: usize,
    bits: Vec<u64>,
}

impl ReachabilityMatrix {
    /// The number of rows, and of words in each.
    fn shape(constraints: &OrderConstraints<'_, '_>) -> (usize, usize) {
        let proxies = constraints.proxies();
        (constraints.nodes - proxies.len(), (proxies.start as usize).div_ceil(64))
    }

    /// `order` is a topological order of `graph`. O(edges × transactions / 64).
    fn new(
        constraints: &OrderConstraints<'_, '_>,
        graph: &Graph,
        order: &[u32],
        deadline: &mut Deadline,
    ) -> Result<ReachabilityMatrix, OrderResult> {
        let (rows, words) = ReachabilityMatrix::shape(constraints);
        let proxies = constraints.proxies();
        let row = |node: u32| {
            let first = (node as usize - if node < proxies.start { 0 } else { proxies.len() }) * words;
            first..first + words
        };
        let mut bits = vec![0u64; rows * words];
        let mut reached = vec![0u64; words];
        for node in order.iter().rev().copied().filter(|node| !proxies.contains(node)) {
            reached.fill(0);
            for edge in graph.from(node) {
                let targets =
                    if proxies.contains(&edge.to()) { graph.from(edge.to()) } else { std::slice::from_ref(edge) };
                for to in targets.iter().map(|edge| edge.to()) {
                    let is_new = to >= proxies.start || reached[to as usize / 64] & (1 << (to % 64)) == 0;
                    if deadline.passed(if is_new { words } else { 0 }) {
                        return Err(OrderResult::OutOfTime);
                    }
                    if is_new {
                        reached.iter_mut().zip(&bits[row(to)]).for_each(|(own, other)| *own |= *other);
                    }
                }
            }
            if node < proxies.start {
                reached[node as usize / 64] |= 1 << (node % 64);
            }
            bits[row(node)].copy_from_slice(&reached);
        }
        Ok(ReachabilityMatrix { words, bits })
    }

    #[inline]
    fn reaches(&self, from: u32, to: u32) -> bool {
        self.bits[from as usize * self.words + to as usize / 64] & (1 << (to % 64)) != 0
    }
}

/// An edge that closes a cycle if the first write of a pair came first.
fn ruled_out(
    constraints: &OrderConstraints<'_, '_>,
    matrix: &ReachabilityMatrix,
    one: u32,
    version: u32,
    other: u32,
) -> Option<(u32, u32)> {
    let mut closing = None;
    constraints.implied_edges(one, version, other, |from, to, _| {
        if closing.is_none() && matrix.reaches(to, from) {
            closing = Some((from, to));
        }
    });
    closing
}

/// Adds all implied edges and returns the undecided pairs. `None` if the matrix would exceed the memory budget, so that
/// no pair was examined.
pub(super) fn saturate(
    constraints: &mut OrderConstraints<'_, '_>,
    bounds: Bounds,
) -> Result<Option<Vec<WritePair>>, OrderResult> {
    let (rows, words) = ReachabilityMatrix::shape(constraints);
    let Some(spare) = bounds.memory.checked_sub(rows.saturating_mul(words * 8)) else { return Ok(None) };
    let mut deadline = Deadline::new(bounds.until);
    // The first round streams the pairs, because it usually decides nearly all of them.
    let mut pairs: Box<dyn Iterator<Item = WritePair>> = Box::new(constraints.pairs());
    let mut reasons: Vec<Derivation> = Vec::new();
    let known = constraints.edges.len();
    loop {
        let graph = constraints.graph();
        let components = Components::new(&graph, EdgeMask::from_kinds(&[DependencyKind::Forced]), None);
        if components.cycles > 0 {
            return Err(OrderResult::Fails(explain(constraints, known, &reasons, None, bounds.until)));
        }
        let matrix = ReachabilityMatrix::new(constraints, &graph, &components.order(), &mut deadline)?;
        let before = constraints.edges.len();
        let mut undecided = Vec::new();
        let mut edges = Vec::new();
        for pair in pairs {
            let WritePair { one, other, versions } = pair;
            if deadline.passed(constraints.readers(versions.0).len() + constraints.readers(versions.1).len()) {
                return Err(OrderResult::OutOfTime);
            }
            if size_of_val(&undecided[..]) + size_of_val(&reasons[..]) + (before + edges.len()) * BYTES_PER_EDGE > spare
            {
                return Err(OrderResult::OutOfMemory);
            }
            let first = ruled_out(constraints, &matrix, one, versions.0, other);
            let second = ruled_out(constraints, &matrix, other, versions.1, one);
            let (closing, (earlier, version, later)) = match (first, second) {
                (None, None) => {
                    undecided.push(pair);
                    continue;
                }
                (Some(first), Some(second)) => {
                    return Err(OrderResult::Fails(explain(
                        constraints,
                        known,
                        &reasons,
                        Some((first, second)),
                        bounds.until,
                    )));
                }
                (Some(closing), None) => (closing, (other, versions.1, one)),
                (None, Some(closing)) => (closing, (one, versions.0, other)),
            };
            let from = before + edges.len();
            constraints.implied_edges(earlier, version, later, |from, to, joins_order| {
                // Skip edges that are already implied.
                if joins_order && !matrix.reaches(from, to) {
                    edges.push((from, to));
                }
            });
            if before + edges.len() > from {
                reasons.push(Derivation { from, before, closing });
            }
        }
        if edges.is_empty() {
            return Ok(Some(undecided));
        }
        constraints.edges.extend(edges);
        pairs = Box::new(undecided.into_iter());
    }
}

/// Memory per edge, in the constraint list and the graph together.
const BYTES_PER_EDGE: usize = 12;

/// Why edges were added: the other order would have closed a cycle with this edge, through edges that were
/// there before.
struct Derivation {
    /// The first of the edges.
    from: usize,
    /// How many edges there were when it was decided.
    before: usize,
    closing: (u32, u32),
}

/// The transactions from which a contradiction follows: those of its cycles, and of the cycles that had
/// decided their edges. Empty, which stands for all transactions, if the deadline passes first.
fn explain(
    constraints: &OrderConstraints<'_, '_>,
    known: usize,
    reasons: &[Derivation],
    both: Option<((u32, u32), (u32, u32))>,
    until: Option<Instant>,
) -> Vec<u32> {
    let mut rows: Vec<Vec<(u32, u32)>> = vec![Vec::new(); constraints.nodes];
    for (number, (from, to)) in constraints.edges.iter().enumerate() {
        rows[*from as usize].push((*to, number as u32));
    }
    let mut core: Vec<u32> = Vec::new();
    let mut explained = vec![false; reasons.len()];
    let mut open: VecDeque<((u32, u32), usize)> = VecDeque::new();
    match both {
        Some((first, second)) => open.extend([(first, constraints.edges.len()), (second, constraints.edges.len())]),
        None => {
            // Some edge of the last round closes a cycle by itself.
            let last = reasons.last().map_or(0, |reason| reason.before);
            let components =
                Components::new(&constraints.graph(), EdgeMask::from_kinds(&[DependencyKind::Forced]), None);
            let closes = |edge: &&(u32, u32)| {
                edge.0 != edge.1 && components.component_of(edge.0) == components.component_of(edge.1)
            };
            let closing = constraints.edges[last..].iter().find(closes).copied();
            open.extend(closing.map(|edge| (edge, constraints.edges.len())));
            // The closing edge was itself derived, so explain it too.
            let number = closing.and_then(|edge| constraints.edges.iter().rposition(|other| *other == edge));
            open.extend(
                number.and_then(|number| reason(reasons, number)).map(|at| (reasons[at].closing, reasons[at].before)),
            );
        }
    }
    while let Some(((from, to), before)) = open.pop_front() {
        if until.is_some_and(|until| Instant::now() >= until) {
            return Vec::new();
        }
        core.extend([from, to]);
        for (node, edge) in path(&rows, to, from, before) {
            core.push(node);
            if edge as usize >= known
                && let Some(at) = reason(reasons, edge as usize)
                && !std::mem::replace(&mut explained[at], true)
            {
                open.push_back((reasons[at].closing, reasons[at].before));
            }
        }
    }
    let mut core = constraints.transactions(&core);
    core.sort_unstable();
    core.dedup();
    core
}

/// The index of the derivation that added an edge.
fn reason(reasons: &[Derivation], edge: usize) -> Option<usize> {
    reasons.partition_point(|reason| reason.from <= edge).checked_sub(1)
}

/// A shortest path over the first `before` edges, as (node, outgoing edge).
fn path(rows: &[Vec<(u32, u32)>], from: u32, to: u32, before: usize) -> Vec<(u32, u32)> {
    let mut parent = vec![(NONE, NONE); rows.len()];
    let mut next = VecDeque::from([from]);
    while let Some(node) = next.pop_front() {
        for (other, edge) in rows[node as usize].iter().filter(|(_, edge)| (*edge as usize) < before) {
            if parent[*other as usize].0 != NONE || *other == from && *other != to {
                continue;
            }
            parent[*other as usize] = (node, *edge);
            if *other == to {
                let mut path = Vec::new();
                let mut at = to;
                loop {
                    let (earlier, edge) = parent[at as usize];
                    path.push((earlier, edge));
                    at = earlier;
                    if at == from {
                        return path;
                    }
                }
            }
            next.push_back(*other);
        }
    }
    Vec::new()
}
