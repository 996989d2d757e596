//! The forward search, which feeds a problem's events to a [`Frontier`].
//!
//! Pending operations make the search expensive, so with them it runs in passes, cheapest first:
//!
//! 1. An [under-approximation](Accounting::Thrifty) that uses pending operations [lazily](Frontier::hasty). On failure
//!    it restarts and uses them eagerly over twice the prefix reached, because they are scarcest early on. Any
//!    linearization it finds is valid.
//! 2. An [over-approximation](Accounting::Generous), up to the first pass's failure. Failing there too proves a
//!    violation.
//! 3. The exact search.

use duress_core::history::registers::PENDING;

use super::frontier::{Frontier, Meter};
use super::pending::Accounting;
use super::prepare::Problem;
use crate::search::Outcome;

/// A resumable search that picks the narrowest sufficient mask and reuses its buffers.
#[derive(Default)]
pub(super) struct Search {
    one: Option<Box<Run<1>>>,
    two: Option<Box<Run<2>>>,
    four: Option<Box<Run<4>>>,
    sixteen: Option<Box<Run<16>>>,
}

impl Search {
    /// Searches from the start. Returns `None` if no mask is wide enough. Produces a linearization only with `certify`.
    pub(super) fn run(&mut self, problem: &Problem, meter: &mut Meter, certify: bool) -> Option<Outcome> {
        Some(match problem.widest.div_ceil(64) {
            0 | 1 => start(&mut self.one, problem, meter, certify),
            2 => start(&mut self.two, problem, meter, certify),
            3 | 4 => start(&mut self.four, problem, meter, certify),
            5..=16 => start(&mut self.sixteen, problem, meter, certify),
            _ => return None,
        })
    }

    /// Continues the last problem's search, which was unknown. `None` if there was none.
    pub(super) fn resume(&mut self, problem: &Problem, meter: &mut Meter) -> Option<Outcome> {
        match problem.widest.div_ceil(64) {
            0 | 1 => self.one.as_mut().map(|run| run.resume(problem, meter)),
            2 => self.two.as_mut().map(|run| run.resume(problem, meter)),
            3 | 4 => self.four.as_mut().map(|run| run.resume(problem, meter)),
            5..=16 => self.sixteen.as_mut().map(|run| run.resume(problem, meter)),
            _ => None,
        }
    }
}

fn start<const N: usize>(
    run: &mut Option<Box<Run<N>>>,
    problem: &Problem,
    meter: &mut Meter,
    certify: bool,
) -> Outcome {
    let run = run.get_or_insert_with(|| Box::new(Run::new()));
    (run.certify, run.proven) = (certify, 0);
    run.begin(problem, if problem.pending { Accounting::Thrifty } else { Accounting::Exact });
    run.resume(problem, meter)
}

struct Run<const N: usize> {
    frontier: Frontier<N>,
    /// The next event.
    at: usize,
    /// How many operations have returned.
    returned: usize,
    next_expiry: u32,
    /// The number of returns that an earlier pass linearized.
    proven: usize,
    certify: bool,
}

impl<const N: usize> Run<N> {
    fn new() -> Self {
        Run { frontier: Frontier::new(), at: 0, returned: 0, next_expiry: u32::MAX, proven: 0, certify: false }
    }

    fn begin(&mut self, problem: &Problem, accounting: Accounting) {
        self.frontier.reset(problem.initial, problem.values.len(), self.certify);
        self.frontier.pending.accounting = accounting;
        (self.at, self.returned, self.next_expiry) = (0, 0, u32::MAX);
    }

    fn resume(&mut self, problem: &Problem, meter: &mut Meter) -> Outcome {
        loop {
            let next = match (self.frontier.pending.accounting, self.pass(problem, meter)) {
                (_, Some(Outcome::Unknown { valid_up_to, limit })) => {
                    return Outcome::Unknown { valid_up_to: valid_up_to.max(self.proven), limit };
                }
                (Accounting::Thrifty, Some(Outcome::NotLinearizable { .. })) => {
                    self.proven = self.proven.max(self.returned);
                    if self.frontier.hasty { Accounting::Thrifty } else { Accounting::Generous }
                }
                (_, Some(outcome)) => return outcome,
                (_, None) => Accounting::Exact,
            };
            self.begin(problem, next);
        }
    }

    /// Continues the current pass. Returns `None` if the over-approximation passes the verified prefix, which is
    /// inconclusive.
    fn pass(&mut self, problem: &Problem, meter: &mut Meter) -> Option<Outcome> {
        let (hasty_after, furthest) = match self.frontier.pending.accounting {
            Accounting::Thrifty => (2 * self.proven, usize::MAX),
            Accounting::Generous => (usize::MAX, self.proven),
            Accounting::Exact => (usize::MAX, usize::MAX),
        };
        let events = &problem.events;
        while let Some(event) = events.get(self.at).filter(|_| self.returned <= furthest) {
            let op = event / 2;
            let what = &problem.ops[op as usize];
            if event % 2 == 0 {
                // An operation that overlaps no other must take effect here, unless a pending operation helps.
                if what.ret == self.at as u32 + 1
                    && let Some(held) = self.frontier.settled()
                    && let Some(after) = what.action.of(*held)
                {
                    *held = after;
                    self.returned += 1;
                    self.at += 2;
                    continue;
                }
                if what.ret != PENDING {
                    self.frontier.call(what.slot as usize, op, what.action, what.ret);
                } else if let Some(until) = problem.useful_until(what) {
                    self.frontier.call_pending(op, what.action, until);
                    self.next_expiry = self.next_expiry.min(until);
                }
            } else {
                self.frontier.hasty = self.returned > hasty_after;
                if let Err(limit) = self.frontier.returns(what.slot as usize, self.at as u32, meter) {
                    return Some(Outcome::Unknown { valid_up_to: self.returned, limit });
                }
                if self.frontier.configurations().is_empty() {
                    return Some(Outcome::NotLinearizable { stuck: op as usize });
                }
                self.returned += 1;
                if self.at as u32 >= self.next_expiry || self.frontier.is_littered() {
                    self.next_expiry = self.frontier.expire(self.at as u32 + 1);
                }
            }
            self.at += 1;
        }
        let last = self.frontier.configurations()[0].trail;
        (self.returned <= furthest).then(|| Outcome::Linearizable { order: self.frontier.trail.order(problem, last) })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use duress_core::seed::Seed;

    use super::*;
    use crate::engine::check;
    use crate::engine::sort::Record;
    use crate::engine::verify::verify;
    use duress_checker_api::Budget;
    use duress_checker_api::Deadline;
    use duress_synth::{Anomaly, Options, registers};

    #[test]
    fn the_bounds_change_no_answer() {
        let mut decided = Vec::new();
        for seed in 0..3_000 {
            let anomaly = [None, Some(Anomaly::StaleRead)][seed as usize % 2];
            let indeterminate = [0.03, 0.08, 0.15][seed as usize % 3];
            let options = Options { operations: 150, clients: 3, indeterminate, anomaly, ..Options::default() };
            let history = registers(Seed(seed), &options).history;
            let mut problem = Problem::default();
            problem.fill(history.initial, || history.operations.iter().zip(0..).map(|(op, id)| Record::new(op, id)));
            let [(exact, _), (bounded, last)] = [Accounting::Exact, Accounting::Thrifty].map(|accounting| {
                let mut run = Run::<1>::new();
                run.begin(&problem, accounting);
                let outcome = run.resume(&problem, &mut Meter::new(Deadline::after(Duration::from_secs(600)), 1 << 30));
                (outcome, run.frontier.pending.accounting)
            });
            assert_eq!(bounded, exact, "seed {seed}");
            if let Outcome::Linearizable { order } = &check(&history, &Budget::default(), true)[0].outcome {
                assert_eq!(verify(&history, 0, order), Ok(()), "seed {seed}");
            }
            decided.push((last, matches!(exact, Outcome::Linearizable { .. })));
        }
        let (thrifty, generous, exact) = (Accounting::Thrifty, Accounting::Generous, Accounting::Exact);
        for way in [(thrifty, true), (generous, false), (exact, true), (exact, false)] {
            assert!(decided.contains(&way), "no history covers this case: {way:?}");
        }
    }
}
