//! Decides the remaining pairs of writes with a SAT solver and an acyclicity theory.
//!
//! Each assignment adds edges to a graph whose topological order is maintained incrementally (Pearce and Kelly, *A
//! dynamic topological sort algorithm for directed acyclic graphs*, JEA 2006). An edge that closes a cycle yields a
//! conflict clause.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Instant;

use batsat::{Callbacks, Lit, Solver, SolverInterface, Theory, TheoryArg, Var, lbool};

use super::constraints::{OrderConstraints, WritePair};
use super::{OrderResult, OrderRule};
use crate::history::NONE;
use crate::weak::deadline::Deadline;

/// An estimate of the memory for one pair: its variable in the solver, and its edges.
pub(super) const BYTES_PER_PAIR: u64 = 128;

/// The literal of an unconditional edge.
const ALWAYS: u32 = u32::MAX;

/// Whether the search has stopped, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SolverStatus {
    /// The search continues.
    Running,
    /// A conflict arose at decision level zero.
    Refuted,
    /// The deadline passed.
    TimedOut,
}

/// Stops the solver at the deadline or when the theory has finished.
struct SolverInterrupt {
    until: Option<Instant>,
    status: Rc<Cell<SolverStatus>>,
}

impl Callbacks for SolverInterrupt {
    fn stop(&self) -> bool {
        if self.status.get() == SolverStatus::Running && self.until.is_some_and(|until| Instant::now() >= until) {
            self.status.set(SolverStatus::TimedOut);
        }
        self.status.get() != SolverStatus::Running
    }
}

/// An acyclic graph that follows the solver's assignments.
struct AcyclicityTheory<'p, 'f, 'h> {
    constraints: &'p OrderConstraints<'f, 'h>,
    pairs: &'p [WritePair],
    /// The variable of each pair: true if `one` precedes `other`.
    variables: Vec<Var>,
    /// Each node's position in the topological order.
    position: Vec<u32>,
    /// Edges from and to each node, with the literal that they came with.
    from: Vec<Vec<(u32, u32)>>,
    to: Vec<Vec<(u32, u32)>>,
    /// The undo log of added edges. `levels` saves its length and `seen` at each decision level.
    added: Vec<(u32, u32)>,
    levels: Vec<(usize, usize)>,
    seen: usize,
    /// Per node: (parent, edge literal, number of the traversal that reached it).
    parent: Vec<(u32, u32, u32)>,
    search: u32,
    /// The trail position at which each pair was assigned.
    decided: Vec<usize>,
    deadline: Deadline,
    status: Rc<Cell<SolverStatus>>,
}

fn code(literal: Lit) -> u32 {
    literal.var().idx() * 2 + u32::from(literal.sign())
}

impl AcyclicityTheory<'_, '_, '_> {
    /// Accounts for `work`, and ends the search if the deadline has passed.
    fn should_stop(&mut self, work: usize) -> bool {
        if self.status.get() == SolverStatus::Running && self.deadline.passed(work) {
            self.status.set(SolverStatus::TimedOut);
        }
        self.status.get() != SolverStatus::Running
    }

    /// Adds an edge, or returns the literals of the cycle that it closes.
    fn add(&mut self, from: u32, to: u32, literal: u32) -> Result<(), Vec<u32>> {
        if from == to {
            return Err(vec![literal]);
        }
        if self.position[from as usize] > self.position[to as usize] {
            // The nodes between the two positions bound the work.
            if self.should_stop((self.position[from as usize] - self.position[to as usize]) as usize) {
                return Ok(());
            }
            self.reorder(from, to, literal)?;
        }
        self.from[from as usize].push((to, literal));
        self.to[to as usize].push((from, literal));
        self.added.push((from, to));
        Ok(())
    }

    /// Moves the descendants of `to` after the ancestors of `from`.
    fn reorder(&mut self, from: u32, to: u32, literal: u32) -> Result<(), Vec<u32>> {
        let low = self.position[to as usize];
        let high = self.position[from as usize];
        self.search += 1;
        self.parent[to as usize] = (to, literal, self.search);
        let mut after = vec![to];
        let mut at = 0;
        while let Some(node) = after.get(at).copied() {
            at += 1;
            for (next, literal) in &self.from[node as usize] {
                if self.position[*next as usize] > high || self.parent[*next as usize].2 == self.search {
                    continue;
                }
                self.parent[*next as usize] = (node, *literal, self.search);
                if *next == from {
                    return Err(self.cycle(from, to, literal_of(&self.parent, to)));
                }
                after.push(*next);
            }
        }
        self.search += 1;
        self.parent[from as usize].2 = self.search;
        let mut before = vec![from];
        let mut at = 0;
        while let Some(node) = before.get(at).copied() {
            at += 1;
            for (next, _) in &self.to[node as usize] {
                if self.position[*next as usize] >= low && self.parent[*next as usize].2 != self.search {
                    self.parent[*next as usize].2 = self.search;
                    before.push(*next);
                }
            }
        }
        before.sort_unstable_by_key(|node| self.position[*node as usize]);
        after.sort_unstable_by_key(|node| self.position[*node as usize]);
        let mut positions: Vec<u32> = before.iter().chain(&after).map(|node| self.position[*node as usize]).collect();
        positions.sort_unstable();
        for (node, position) in before.iter().chain(&after).zip(positions) {
            self.position[*node as usize] = position;
        }
        Ok(())
    }

    /// The literals on the path from `to` to `from`, plus that of the closing edge.
    fn cycle(&self, from: u32, to: u32, closing: u32) -> Vec<u32> {
        let mut literals = vec![closing];
        let mut at = from;
        while at != to {
            let (earlier, literal, _) = self.parent[at as usize];
            literals.push(literal);
            at = earlier;
        }
        literals.retain(|literal| *literal != ALWAYS);
        literals.sort_unstable();
        literals.dedup();
        literals
    }

    /// Adds the edges that a literal implies.
    fn decided(&mut self, literal: Lit) -> Result<(), Vec<u32>> {
        let Some(WritePair { one, other, versions }) = self.pairs.get(literal.var().idx() as usize).copied() else {
            return Ok(());
        };
        let (earlier, version, later) =
            if literal.sign() { (one, versions.0, other) } else { (other, versions.1, one) };
        let mut edges = Vec::new();
        self.constraints.implied_edges(earlier, version, later, |from, to, joins_order| {
            if joins_order {
                edges.push((from, to));
            }
        });
        edges.into_iter().try_for_each(|(from, to)| self.add(from, to, code(literal)))
    }
}

impl AcyclicityTheory<'_, '_, '_> {
    /// Finds a transaction that missed a write of one of its dependencies, and returns the literals responsible.
    fn find_missed_write(&mut self) -> Option<Vec<u32>> {
        let facts = self.constraints.facts;
        let number = |pair: &WritePair| (pair.one.min(pair.other), pair.one.max(pair.other));
        let mut decided: Vec<((u32, u32), u32)> =
            self.pairs.iter().enumerate().map(|(at, pair)| (number(pair), at as u32)).collect();
        decided.sort_unstable();
        for reader in (0..facts.history.len() as u32).filter(|reader| facts.committed[*reader as usize]) {
            if facts.reads.row(reader).is_empty() {
                continue;
            }
            // Collect the reader's transitive dependencies, nearest first.
            self.search += 1;
            self.parent[reader as usize] = (reader, ALWAYS, self.search);
            let mut before = vec![reader];
            let mut at = 0;
            while let Some(node) = before.get(at).copied() {
                at += 1;
                for (next, literal) in &self.to[node as usize] {
                    if self.parent[*next as usize].2 != self.search {
                        self.parent[*next as usize] = (node, *literal, self.search);
                        before.push(*next);
                    }
                }
            }
            for read in facts.reads.row(reader) {
                if self.should_stop(before.len()) {
                    return None;
                }
                let source = (read.version != NONE).then(|| facts.writer(read.version));
                let writes =
                    |other: u32| facts.writes.row(other).binary_search_by_key(&read.key, |write| write.key).is_ok();
                let later = |other: u32| {
                    source.is_none_or(|source| self.position[source as usize] < self.position[other as usize])
                };
                let others = before[1..].iter().copied().filter(|node| self.constraints.transaction(*node).is_some());
                let Some(other) = others.into_iter().find(|other| later(*other) && writes(*other)) else { continue };
                let mut literals = Vec::new();
                if let Some(source) = source {
                    let pair = (source.min(other), source.max(other));
                    let from = decided.partition_point(|(known, _)| *known < pair);
                    let same = decided[from..].iter().take_while(|(known, _)| *known == pair);
                    literals.extend(same.filter_map(|(_, at)| {
                        let WritePair { one, versions, .. } = self.pairs[*at as usize];
                        let of_key = facts.history.key_of[versions.0 as usize] == read.key;
                        of_key.then_some(self.variables[*at as usize].idx() * 2 + u32::from(one == source))
                    }));
                }
                let mut at = other;
                while at != reader {
                    let (next, literal, _) = self.parent[at as usize];
                    literals.push(literal);
                    at = next;
                }
                literals.retain(|literal| *literal != ALWAYS);
                literals.sort_unstable();
                literals.dedup();
                return Some(literals);
            }
        }
        None
    }

    /// Raises a conflict. The solver cannot accept one at decision level zero, so that ends the search directly.
    fn raise_conflict(&self, literals: Vec<u32>, solver: &mut TheoryArg<'_>) {
        if self.status.get() != SolverStatus::Running {
            return;
        }
        let root_literals = self.levels.first().map_or(usize::MAX, |(_, seen)| *seen);
        if literals.iter().all(|code| self.decided[*code as usize / 2] < root_literals) {
            self.status.set(SolverStatus::Refuted);
            return;
        }
        let decided = |code: u32| Lit::new(self.variables[code as usize / 2], code % 2 == 1);
        let clause: Vec<Lit> = literals.into_iter().map(|code| !decided(code)).collect();
        solver.raise_conflict(&clause, false);
    }
}

fn literal_of(parent: &[(u32, u32, u32)], node: u32) -> u32 {
    parent[node as usize].1
}

impl Theory for AcyclicityTheory<'_, '_, '_> {
    fn final_check(&mut self, solver: &mut TheoryArg<'_>) {
        self.partial_check(solver);
        if self.constraints.rule == OrderRule::Dependent
            && solver.is_ok()
            && self.status.get() == SolverStatus::Running
            && let Some(literals) = self.find_missed_write()
        {
            self.raise_conflict(literals, solver);
        }
    }

    fn partial_check(&mut self, solver: &mut TheoryArg<'_>) {
        while let Some(literal) = solver.model().get(self.seen).copied() {
            if self.should_stop(16) {
                return;
            }
            self.decided[literal.var().idx() as usize] = self.seen;
            self.seen += 1;
            if let Err(cycle) = self.decided(literal) {
                self.raise_conflict(cycle, solver);
                return;
            }
        }
    }

    fn create_level(&mut self) {
        self.levels.push((self.added.len(), self.seen));
    }

    fn pop_levels(&mut self, count: usize) {
        let Some(kept) = self.levels.len().checked_sub(count) else { return };
        if let Some((added, seen)) = self.levels.get(kept).copied() {
            for (from, to) in self.added.drain(added..).rev() {
                self.from[from as usize].pop();
                self.to[to as usize].pop();
            }
            self.seen = self.seen.min(seen);
            self.levels.truncate(kept);
        }
    }

    fn n_levels(&self) -> usize {
        self.levels.len()
    }

    fn explain_propagation(&mut self, _: Lit) -> &[Lit] {
        unreachable!("nothing is propagated")
    }
}

/// Runs the solver. `order` is a topological order of the known edges, used as the initial guess.
pub(super) fn search(
    constraints: &OrderConstraints<'_, '_>,
    pairs: &[WritePair],
    order: &[u32],
    until: Option<Instant>,
) -> OrderResult {
    let mut position = vec![0; constraints.nodes];
    order.iter().enumerate().for_each(|(at, node)| position[*node as usize] = at as u32);
    let mut theory = AcyclicityTheory {
        constraints,
        pairs,
        variables: Vec::with_capacity(pairs.len()),
        position,
        from: vec![Vec::new(); constraints.nodes],
        to: vec![Vec::new(); constraints.nodes],
        added: Vec::new(),
        levels: Vec::new(),
        seen: 0,
        parent: vec![(0, 0, 0); constraints.nodes],
        search: 0,
        decided: vec![0; pairs.len()],
        deadline: Deadline::new(until),
        status: Rc::new(Cell::new(SolverStatus::Running)),
    };
    for (from, to) in &constraints.edges {
        if from != to && theory.add(*from, *to, ALWAYS).is_err() {
            return OrderResult::Fails(Vec::new());
        }
    }
    theory.added.clear();
    let clock = SolverInterrupt { until, status: Rc::clone(&theory.status) };
    let mut solver: Solver<SolverInterrupt> = Solver::new(batsat::SolverOpts::default(), clock);
    for pair in pairs {
        if theory.should_stop(16) {
            return OrderResult::OutOfTime;
        }
        let in_order = theory.position[constraints.commit(pair.one) as usize]
            < theory.position[constraints.commit(pair.other) as usize];
        theory.variables.push(solver.new_var(lbool::new(in_order), true));
    }
    let result = solver.solve_limited_preserving_trail_th(&mut theory, &[]);
    let mut nodes: Vec<u32> = (0..constraints.nodes as u32).collect();
    nodes.sort_unstable_by_key(|node| theory.position[*node as usize]);
    match (theory.status.get(), result) {
        (SolverStatus::Refuted, _) => OrderResult::Fails(Vec::new()),
        (SolverStatus::TimedOut, _) => OrderResult::OutOfTime,
        (SolverStatus::Running, result) if result == lbool::TRUE => {
            OrderResult::Holds(constraints.transactions(&nodes))
        }
        (SolverStatus::Running, result) if result == lbool::FALSE => OrderResult::Fails(Vec::new()),
        _ => OrderResult::OutOfTime,
    }
}
