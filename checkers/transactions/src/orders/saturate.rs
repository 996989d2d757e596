//! Decides pairs of writes of which one order is ruled out by what is known, again and again until nothing
//! new follows. Who reaches whom is kept as a matrix of bits, made anew in every round.

use std::collections::VecDeque;
use std::time::Instant;

use crate::components::Components;
use crate::graph::{Mask, Why};
use crate::history::NONE;

use super::puzzle::{Pair, Puzzle};

/// How large the matrix may be, in bytes.
const MATRIX: usize = 512 << 20;

/// How many pairs may be open.
const PAIRS: u64 = 8_000_000;

/// What came out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// All that follows has been added to the puzzle.
    Fine,
    /// Both orders of a pair are ruled out, by these transactions.
    Contradiction(Vec<u32>),
    /// There are too many transactions or pairs, or there was no time.
    TooLarge,
}

/// Who reaches whom.
struct Matrix {
    words: usize,
    bits: Vec<u64>,
}

impl Matrix {
    /// `None` if what is known contradicts itself. O(edges × nodes / 64).
    fn new(puzzle: &Puzzle<'_, '_>) -> Option<Matrix> {
        let graph = puzzle.graph();
        let components = Components::new(&graph, Mask::of(&[Why::Forced]), None);
        if components.cycles > 0 {
            return None;
        }
        let words = puzzle.nodes.div_ceil(64);
        let mut bits = vec![0u64; words * puzzle.nodes];
        for node in components.order().into_iter().rev() {
            let (place, bit) = (node as usize * words, 1 << (node % 64));
            for edge in graph.from(node) {
                let from = edge.to() as usize * words;
                for word in 0..words {
                    bits[place + word] |= bits[from + word];
                }
            }
            bits[place + node as usize / 64] |= bit;
        }
        Some(Matrix { words, bits })
    }

    #[inline]
    fn reaches(&self, from: u32, to: u32) -> bool {
        self.bits[from as usize * self.words + to as usize / 64] & (1 << (to % 64)) != 0
    }
}

/// An edge that closes a cycle if the first write of a pair came first.
fn ruled_out(puzzle: &Puzzle<'_, '_>, matrix: &Matrix, one: u32, version: u32, other: u32) -> Option<(u32, u32)> {
    let mut closing = None;
    puzzle.follows(one, version, other, |from, to, _| {
        if closing.is_none() && matrix.reaches(to, from) {
            closing = Some((from, to));
        }
    });
    closing
}

/// Adds all that follows.
pub(super) fn saturate(puzzle: &mut Puzzle<'_, '_>, until: Option<Instant>) -> Outcome {
    if puzzle.open() > PAIRS || puzzle.nodes.div_ceil(64) * 8 * puzzle.nodes > MATRIX {
        return Outcome::TooLarge;
    }
    let mut pairs = puzzle.pairs();
    // For each round: how many edges there were before it, and which edges came with which pair.
    let mut reasons: Vec<Reason> = Vec::new();
    let known = puzzle.edges.len();
    loop {
        if until.is_some_and(|until| Instant::now() >= until) {
            return Outcome::TooLarge;
        }
        let Some(matrix) = Matrix::new(puzzle) else {
            return Outcome::Contradiction(explain(puzzle, known, &reasons, None, until));
        };
        let before = puzzle.edges.len();
        let mut contradiction = None;
        pairs.retain(|pair| {
            let Pair { one, other, versions } = *pair;
            let first = ruled_out(puzzle, &matrix, one, versions.0, other);
            let second = ruled_out(puzzle, &matrix, other, versions.1, one);
            let (closing, (earlier, version, later)) = match (first, second) {
                (None, None) => return true,
                (Some(first), Some(second)) => {
                    contradiction.get_or_insert((first, second));
                    return true;
                }
                (Some(closing), None) => (closing, (other, versions.1, one)),
                (None, Some(closing)) => (closing, (one, versions.0, other)),
            };
            let from = puzzle.edges.len();
            let mut edges = std::mem::take(&mut puzzle.edges);
            puzzle.follows(earlier, version, later, |from, to, lasting| {
                // What is known already says nothing new.
                if lasting && !matrix.reaches(from, to) {
                    edges.push((from, to));
                }
            });
            puzzle.edges = edges;
            if puzzle.edges.len() > from {
                reasons.push(Reason { from, before, closing });
            }
            false
        });
        if let Some(both) = contradiction {
            // What this round added is not needed for it.
            puzzle.edges.truncate(before);
            return Outcome::Contradiction(explain(puzzle, known, &reasons, Some(both), until));
        }
        if puzzle.edges.len() == before {
            return Outcome::Fine;
        }
    }
}

/// Why edges were added: the other order would have closed a cycle with this edge, through edges that were
/// there before.
struct Reason {
    /// The first of the edges.
    from: usize,
    /// How many edges there were when it was decided.
    before: usize,
    closing: (u32, u32),
}

/// The transactions from which a contradiction follows: those of its cycles, and of the cycles that had
/// decided their edges. Empty, which stands for all transactions, if the deadline passes first.
fn explain(
    puzzle: &Puzzle<'_, '_>,
    known: usize,
    reasons: &[Reason],
    both: Option<((u32, u32), (u32, u32))>,
    until: Option<Instant>,
) -> Vec<u32> {
    let mut rows: Vec<Vec<(u32, u32)>> = vec![Vec::new(); puzzle.nodes];
    for (number, (from, to)) in puzzle.edges.iter().enumerate() {
        rows[*from as usize].push((*to, number as u32));
    }
    let mut core: Vec<u32> = Vec::new();
    let mut explained = vec![false; reasons.len()];
    let mut open: VecDeque<((u32, u32), usize)> = VecDeque::new();
    match both {
        Some((first, second)) => open.extend([(first, puzzle.edges.len()), (second, puzzle.edges.len())]),
        None => {
            // Some edge of the last round closes a cycle by itself.
            let last = reasons.last().map_or(0, |reason| reason.before);
            let components = Components::new(&puzzle.graph(), Mask::of(&[Why::Forced]), None);
            let closes = |edge: &&(u32, u32)| edge.0 != edge.1 && components.of(edge.0) == components.of(edge.1);
            let closing = puzzle.edges[last..].iter().find(closes).copied();
            open.extend(closing.map(|edge| (edge, puzzle.edges.len())));
            // It was itself decided by something.
            let number = closing.and_then(|edge| puzzle.edges.iter().rposition(|other| *other == edge));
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
        for (node, edge) in way(&rows, to, from, before) {
            core.push(node);
            if edge as usize >= known
                && let Some(at) = reason(reasons, edge as usize)
                && !std::mem::replace(&mut explained[at], true)
            {
                open.push_back((reasons[at].closing, reasons[at].before));
            }
        }
    }
    let mut core = puzzle.transactions(&core);
    core.sort_unstable();
    core.dedup();
    core
}

/// Which reason an edge has.
fn reason(reasons: &[Reason], edge: usize) -> Option<usize> {
    reasons.partition_point(|reason| reason.from <= edge).checked_sub(1)
}

/// The nodes of a shortest way along the first edges, each with the edge that leads on.
fn way(rows: &[Vec<(u32, u32)>], from: u32, to: u32, before: usize) -> Vec<(u32, u32)> {
    let mut came = vec![(NONE, NONE); rows.len()];
    let mut next = VecDeque::from([from]);
    while let Some(node) = next.pop_front() {
        for (other, edge) in rows[node as usize].iter().filter(|(_, edge)| (*edge as usize) < before) {
            if came[*other as usize].0 != NONE || *other == from && *other != to {
                continue;
            }
            came[*other as usize] = (node, *edge);
            if *other == to {
                let mut way = Vec::new();
                let mut at = to;
                loop {
                    let (earlier, edge) = came[at as usize];
                    way.push((earlier, edge));
                    at = earlier;
                    if at == from {
                        return way;
                    }
                }
            }
            next.push_back(*other);
        }
    }
    Vec::new()
}
