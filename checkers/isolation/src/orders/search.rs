//! Decides the remaining pairs of writes with a SAT solver and an acyclicity theory.
//!
//! Each assignment adds edges to a graph whose topological order is maintained incrementally (Pearce and Kelly, *A
//! dynamic topological sort algorithm for directed acyclic graphs*, JEA 2006). An edge that closes a cycle yields a
//! conflict clause.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Instant;

use batsat::{Callbacks, Lit, Solver, SolverInterface, Theory, TheoryArg, Var, lbool};

use super::constraints::{Pair, Puzzle};
use super::{Answer, Rule};
use crate::history::NONE;
use crate::weak::deadline::Deadline;

/// An estimate of the memory for one pair: its variable in the solver, and its edges.
pub(super) const BYTES_PER_PAIR: u64 = 128;

/// The literal of an unconditional edge.
const ALWAYS: u32 = u32::MAX;

/// Whether the search has stopped, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ended {
    /// The search continues.
    No,
    /// A conflict arose at decision level zero.
    Refuted,
    /// The deadline passed.
    Late,
}

/// Stops the solver at the deadline or when the theory has finished.
struct Clock {
    until: Option<Instant>,
    ended: Rc<Cell<Ended>>,
}

impl Callbacks for Clock {
    fn stop(&self) -> bool {
        if self.ended.get() == Ended::No && self.until.is_some_and(|until| Instant::now() >= until) {
            self.ended.set(Ended::Late);
        }
        self.ended.get() != Ended::No
    }
}

/// An acyclic graph that follows the solver's assignments.
struct Acyclic<'p, 'f, 'h> {
    puzzle: &'p Puzzle<'f, 'h>,
    pairs: &'p [Pair],
    /// The variable of each pair: true if `one` precedes `other`.
    variables: Vec<Var>,
    /// Each node's position in the topological order.
    place: Vec<u32>,
    /// Edges from and to each node, with the literal that they came with.
    from: Vec<Vec<(u32, u32)>>,
    to: Vec<Vec<(u32, u32)>>,
    /// The undo log of added edges. `levels` saves its length and `seen` at each decision level.
    added: Vec<(u32, u32)>,
    levels: Vec<(usize, usize)>,
    seen: usize,
    /// Per node: (parent, edge literal, number of the traversal that reached it).
    came: Vec<(u32, u32, u32)>,
    search: u32,
    /// The trail position at which each pair was assigned.
    decided: Vec<usize>,
    deadline: Deadline,
    ended: Rc<Cell<Ended>>,
}

fn code(literal: Lit) -> u32 {
    literal.var().idx() * 2 + u32::from(literal.sign())
}

impl Acyclic<'_, '_, '_> {
    /// Accounts for `work`, and ends the search if the deadline has passed.
    fn is_late(&mut self, work: usize) -> bool {
        if self.ended.get() == Ended::No && self.deadline.passed(work) {
            self.ended.set(Ended::Late);
        }
        self.ended.get() != Ended::No
    }

    /// Adds an edge, or returns the literals of the cycle that it closes.
    fn add(&mut self, from: u32, to: u32, literal: u32) -> Result<(), Vec<u32>> {
        if from == to {
            return Err(vec![literal]);
        }
        if self.place[from as usize] > self.place[to as usize] {
            // The nodes between the two positions bound the work.
            if self.is_late((self.place[from as usize] - self.place[to as usize]) as usize) {
                return Ok(());
            }
            self.mend(from, to, literal)?;
        }
        self.from[from as usize].push((to, literal));
        self.to[to as usize].push((from, literal));
        self.added.push((from, to));
        Ok(())
    }

    /// Moves the descendants of `to` after the ancestors of `from`.
    fn mend(&mut self, from: u32, to: u32, literal: u32) -> Result<(), Vec<u32>> {
        let (low, high) = (self.place[to as usize], self.place[from as usize]);
        self.search += 1;
        self.came[to as usize] = (to, literal, self.search);
        let mut after = vec![to];
        let mut at = 0;
        while let Some(node) = after.get(at).copied() {
            at += 1;
            for (next, literal) in &self.from[node as usize] {
                if self.place[*next as usize] > high || self.came[*next as usize].2 == self.search {
                    continue;
                }
                self.came[*next as usize] = (node, *literal, self.search);
                if *next == from {
                    return Err(self.cycle(from, to, literal_of(&self.came, to)));
                }
                after.push(*next);
            }
        }
        self.search += 1;
        self.came[from as usize].2 = self.search;
        let mut before = vec![from];
        let mut at = 0;
        while let Some(node) = before.get(at).copied() {
            at += 1;
            for (next, _) in &self.to[node as usize] {
                if self.place[*next as usize] >= low && self.came[*next as usize].2 != self.search {
                    self.came[*next as usize].2 = self.search;
                    before.push(*next);
                }
            }
        }
        before.sort_unstable_by_key(|node| self.place[*node as usize]);
        after.sort_unstable_by_key(|node| self.place[*node as usize]);
        let mut places: Vec<u32> = before.iter().chain(&after).map(|node| self.place[*node as usize]).collect();
        places.sort_unstable();
        for (node, place) in before.iter().chain(&after).zip(places) {
            self.place[*node as usize] = place;
        }
        Ok(())
    }

    /// The literals on the path from `to` to `from`, plus that of the closing edge.
    fn cycle(&self, from: u32, to: u32, closing: u32) -> Vec<u32> {
        let mut literals = vec![closing];
        let mut at = from;
        while at != to {
            let (earlier, literal, _) = self.came[at as usize];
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
        let Some(Pair { one, other, versions }) = self.pairs.get(literal.var().idx() as usize).copied() else {
            return Ok(());
        };
        let (earlier, version, later) =
            if literal.sign() { (one, versions.0, other) } else { (other, versions.1, one) };
        let mut edges = Vec::new();
        self.puzzle.follows(earlier, version, later, |from, to, lasting| {
            if lasting {
                edges.push((from, to));
            }
        });
        edges.into_iter().try_for_each(|(from, to)| self.add(from, to, code(literal)))
    }
}

impl Acyclic<'_, '_, '_> {
    /// Finds a transaction that missed a write of one of its dependencies, and returns the literals responsible.
    fn missed(&mut self) -> Option<Vec<u32>> {
        let facts = self.puzzle.facts;
        let number = |pair: &Pair| (pair.one.min(pair.other), pair.one.max(pair.other));
        let mut decided: Vec<((u32, u32), u32)> =
            self.pairs.iter().enumerate().map(|(at, pair)| (number(pair), at as u32)).collect();
        decided.sort_unstable();
        for reader in (0..facts.history.len() as u32).filter(|reader| facts.committed[*reader as usize]) {
            if facts.reads.of(reader).is_empty() {
                continue;
            }
            // Collect the reader's transitive dependencies, nearest first.
            self.search += 1;
            self.came[reader as usize] = (reader, ALWAYS, self.search);
            let mut before = vec![reader];
            let mut at = 0;
            while let Some(node) = before.get(at).copied() {
                at += 1;
                for (next, literal) in &self.to[node as usize] {
                    if self.came[*next as usize].2 != self.search {
                        self.came[*next as usize] = (node, *literal, self.search);
                        before.push(*next);
                    }
                }
            }
            for read in facts.reads.of(reader) {
                if self.is_late(before.len()) {
                    return None;
                }
                let source = (read.version != NONE).then(|| facts.writer(read.version));
                let writes =
                    |other: u32| facts.writes.of(other).binary_search_by_key(&read.key, |write| write.key).is_ok();
                let later =
                    |other: u32| source.is_none_or(|source| self.place[source as usize] < self.place[other as usize]);
                let others = before[1..].iter().copied().filter(|node| self.puzzle.transaction(*node).is_some());
                let Some(other) = others.into_iter().find(|other| later(*other) && writes(*other)) else { continue };
                let mut literals = Vec::new();
                if let Some(source) = source {
                    let pair = (source.min(other), source.max(other));
                    let from = decided.partition_point(|(known, _)| *known < pair);
                    let same = decided[from..].iter().take_while(|(known, _)| *known == pair);
                    literals.extend(same.filter_map(|(_, at)| {
                        let Pair { one, versions, .. } = self.pairs[*at as usize];
                        let of_key = facts.history.key_of[versions.0 as usize] == read.key;
                        of_key.then_some(self.variables[*at as usize].idx() * 2 + u32::from(one == source))
                    }));
                }
                let mut at = other;
                while at != reader {
                    let (next, literal, _) = self.came[at as usize];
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
    fn refuse(&self, literals: Vec<u32>, solver: &mut TheoryArg<'_>) {
        if self.ended.get() != Ended::No {
            return;
        }
        let lasting = self.levels.first().map_or(usize::MAX, |(_, seen)| *seen);
        if literals.iter().all(|code| self.decided[*code as usize / 2] < lasting) {
            self.ended.set(Ended::Refuted);
            return;
        }
        let decided = |code: u32| Lit::new(self.variables[code as usize / 2], code % 2 == 1);
        let clause: Vec<Lit> = literals.into_iter().map(|code| !decided(code)).collect();
        solver.raise_conflict(&clause, false);
    }
}

fn literal_of(came: &[(u32, u32, u32)], node: u32) -> u32 {
    came[node as usize].1
}

impl Theory for Acyclic<'_, '_, '_> {
    fn final_check(&mut self, solver: &mut TheoryArg<'_>) {
        self.partial_check(solver);
        if self.puzzle.rule == Rule::Dependent
            && solver.is_ok()
            && self.ended.get() == Ended::No
            && let Some(literals) = self.missed()
        {
            self.refuse(literals, solver);
        }
    }

    fn partial_check(&mut self, solver: &mut TheoryArg<'_>) {
        while let Some(literal) = solver.model().get(self.seen).copied() {
            if self.is_late(16) {
                return;
            }
            self.decided[literal.var().idx() as usize] = self.seen;
            self.seen += 1;
            if let Err(cycle) = self.decided(literal) {
                self.refuse(cycle, solver);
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
pub(super) fn search(puzzle: &Puzzle<'_, '_>, pairs: &[Pair], order: &[u32], until: Option<Instant>) -> Answer {
    let mut place = vec![0; puzzle.nodes];
    order.iter().enumerate().for_each(|(at, node)| place[*node as usize] = at as u32);
    let mut theory = Acyclic {
        puzzle,
        pairs,
        variables: Vec::with_capacity(pairs.len()),
        place,
        from: vec![Vec::new(); puzzle.nodes],
        to: vec![Vec::new(); puzzle.nodes],
        added: Vec::new(),
        levels: Vec::new(),
        seen: 0,
        came: vec![(0, 0, 0); puzzle.nodes],
        search: 0,
        decided: vec![0; pairs.len()],
        deadline: Deadline::new(until),
        ended: Rc::new(Cell::new(Ended::No)),
    };
    for (from, to) in &puzzle.edges {
        if from != to && theory.add(*from, *to, ALWAYS).is_err() {
            return Answer::Fails(Vec::new());
        }
    }
    theory.added.clear();
    let clock = Clock { until, ended: Rc::clone(&theory.ended) };
    let mut solver: Solver<Clock> = Solver::new(batsat::SolverOpts::default(), clock);
    for pair in pairs {
        if theory.is_late(16) {
            return Answer::OutOfTime;
        }
        let in_order =
            theory.place[puzzle.commit(pair.one) as usize] < theory.place[puzzle.commit(pair.other) as usize];
        theory.variables.push(solver.new_var(lbool::new(in_order), true));
    }
    let result = solver.solve_limited_preserving_trail_th(&mut theory, &[]);
    let mut nodes: Vec<u32> = (0..puzzle.nodes as u32).collect();
    nodes.sort_unstable_by_key(|node| theory.place[*node as usize]);
    match (theory.ended.get(), result) {
        (Ended::Refuted, _) => Answer::Fails(Vec::new()),
        (Ended::Late, _) => Answer::OutOfTime,
        (Ended::No, result) if result == lbool::TRUE => Answer::Holds(puzzle.transactions(&nodes)),
        (Ended::No, result) if result == lbool::FALSE => Answer::Fails(Vec::new()),
        _ => Answer::OutOfTime,
    }
}
