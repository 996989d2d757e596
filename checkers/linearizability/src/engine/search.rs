//! The forward search, which feeds a problem's events to a [`Frontier`].
//!
//! Pending operations make the search expensive, so with them it runs in passes, cheapest first:
//!
//! 1. An [under-approximation](Accounting::UnderApproximate) that uses pending operations [lazily](Frontier::lazy_pending). On failure
//!    it restarts and uses them eagerly over twice the prefix reached, because they are scarcest early on. Any
//!    linearization it finds is valid.
//! 2. An [over-approximation](Accounting::OverApproximate), up to the first pass's failure. Failing there too proves a
//!    violation.
//! 3. The exact search.

use duress_core::history::registers::PENDING;

use super::frontier::{BudgetMeter, Frontier};
use super::pending::Accounting;
use super::prepare::KeyProblem;
use crate::search::Outcome;

/// A resumable search that picks the narrowest sufficient mask and reuses its buffers.
#[derive(Default)]
pub(super) struct FrontierSearch {
    one: Option<Box<SearchPasses<1>>>,
    two: Option<Box<SearchPasses<2>>>,
    four: Option<Box<SearchPasses<4>>>,
    sixteen: Option<Box<SearchPasses<16>>>,
}

impl FrontierSearch {
    /// Searches from the start. Returns `None` if no mask is wide enough. Produces a linearization only with `certify`.
    pub(super) fn run(&mut self, problem: &KeyProblem, meter: &mut BudgetMeter, certify: bool) -> Option<Outcome> {
        Some(match problem.max_concurrency.div_ceil(64) {
            0 | 1 => start(&mut self.one, problem, meter, certify),
            2 => start(&mut self.two, problem, meter, certify),
            3 | 4 => start(&mut self.four, problem, meter, certify),
            5..=16 => start(&mut self.sixteen, problem, meter, certify),
            _ => return None,
        })
    }

    /// Continues the last problem's search, which was unknown. `None` if there was none.
    pub(super) fn resume(&mut self, problem: &KeyProblem, meter: &mut BudgetMeter) -> Option<Outcome> {
        match problem.max_concurrency.div_ceil(64) {
            0 | 1 => self.one.as_mut().map(|run| run.resume(problem, meter)),
            2 => self.two.as_mut().map(|run| run.resume(problem, meter)),
            3 | 4 => self.four.as_mut().map(|run| run.resume(problem, meter)),
            5..=16 => self.sixteen.as_mut().map(|run| run.resume(problem, meter)),
            _ => None,
        }
    }
}

fn start<const N: usize>(
    run: &mut Option<Box<SearchPasses<N>>>,
    problem: &KeyProblem,
    meter: &mut BudgetMeter,
    certify: bool,
) -> Outcome {
    let run = run.get_or_insert_with(|| Box::new(SearchPasses::new()));
    (run.certify, run.verified) = (certify, 0);
    run.begin(problem, if problem.pending { Accounting::UnderApproximate } else { Accounting::Exact });
    run.resume(problem, meter)
}

struct SearchPasses<const N: usize> {
    frontier: Frontier<N>,
    /// The next event.
    at: usize,
    /// How many operations have returned.
    returned: usize,
    next_expiry: u32,
    /// The number of returns that an earlier pass linearized.
    verified: usize,
    certify: bool,
}

impl<const N: usize> SearchPasses<N> {
    fn new() -> Self {
        SearchPasses {
            frontier: Frontier::new(),
            at: 0,
            returned: 0,
            next_expiry: u32::MAX,
            verified: 0,
            certify: false,
        }
    }

    fn begin(&mut self, problem: &KeyProblem, accounting: Accounting) {
        self.frontier.reset(problem.initial, problem.values.len(), self.certify);
        self.frontier.pending.accounting = accounting;
        (self.at, self.returned, self.next_expiry) = (0, 0, u32::MAX);
    }

    fn resume(&mut self, problem: &KeyProblem, meter: &mut BudgetMeter) -> Outcome {
        loop {
            let next = match (self.frontier.pending.accounting, self.pass(problem, meter)) {
                (_, Some(Outcome::Unknown { valid_up_to, limit })) => {
                    return Outcome::Unknown { valid_up_to: valid_up_to.max(self.verified), limit };
                }
                (Accounting::UnderApproximate, Some(Outcome::NotLinearizable { .. })) => {
                    self.verified = self.verified.max(self.returned);
                    if self.frontier.lazy_pending { Accounting::UnderApproximate } else { Accounting::OverApproximate }
                }
                (_, Some(outcome)) => return outcome,
                (_, None) => Accounting::Exact,
            };
            self.begin(problem, next);
        }
    }

    /// Continues the current pass. Returns `None` if the over-approximation passes the verified prefix, which is
    /// inconclusive.
    fn pass(&mut self, problem: &KeyProblem, meter: &mut BudgetMeter) -> Option<Outcome> {
        let (lazy_after, furthest) = match self.frontier.pending.accounting {
            Accounting::UnderApproximate => (2 * self.verified, usize::MAX),
            Accounting::OverApproximate => (usize::MAX, self.verified),
            Accounting::Exact => (usize::MAX, usize::MAX),
        };
        let events = &problem.events;
        while let Some(event) = events.get(self.at).filter(|_| self.returned <= furthest) {
            let op = event / 2;
            let operation = &problem.ops[op as usize];
            if event % 2 == 0 {
                // An operation that overlaps no other must take effect here, unless a pending operation helps.
                if operation.ret == self.at as u32 + 1
                    && let Some(current) = self.frontier.settled()
                    && let Some(after) = operation.action.apply(*current)
                {
                    *current = after;
                    self.returned += 1;
                    self.at += 2;
                    continue;
                }
                if operation.ret != PENDING {
                    self.frontier.call(operation.slot as usize, op, operation.action, operation.ret);
                } else if let Some(until) = problem.useful_until(operation) {
                    self.frontier.call_pending(op, operation.action, until);
                    self.next_expiry = self.next_expiry.min(until);
                }
            } else {
                self.frontier.lazy_pending = self.returned > lazy_after;
                if let Err(limit) = self.frontier.on_return(operation.slot as usize, self.at as u32, meter) {
                    return Some(Outcome::Unknown { valid_up_to: self.returned, limit });
                }
                if self.frontier.configurations().is_empty() {
                    return Some(Outcome::NotLinearizable { stuck: op as usize });
                }
                self.returned += 1;
                if self.at as u32 >= self.next_expiry || self.frontier.needs_compaction() {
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
    use duress_synth::{RegisterAnomaly, RegisterOptions, registers};

    #[test]
    fn approximations_agree_with_exact_search() {
        let mut decided = Vec::new();
        for seed in 0..3_000 {
            let anomaly = [None, Some(RegisterAnomaly::StaleRead)][seed as usize % 2];
            let indeterminate = [0.03, 0.08, 0.15][seed as usize % 3];
            let options =
                RegisterOptions { operations: 150, clients: 3, indeterminate, anomaly, ..RegisterOptions::default() };
            let history = registers(Seed(seed), &options).history;
            let mut problem = KeyProblem::default();
            problem.fill(history.initial, || history.operations.iter().zip(0..).map(|(op, id)| Record::new(op, id)));
            let [(exact, _), (bounded, last)] = [Accounting::Exact, Accounting::UnderApproximate].map(|accounting| {
                let mut run = SearchPasses::<1>::new();
                run.begin(&problem, accounting);
                let outcome =
                    run.resume(&problem, &mut BudgetMeter::new(Deadline::after(Duration::from_secs(600)), 1 << 30));
                (outcome, run.frontier.pending.accounting)
            });
            assert_eq!(bounded, exact, "seed {seed}");
            if let Outcome::Linearizable { order } = &check(&history, &Budget::default(), true)[0].outcome {
                assert_eq!(verify(&history, 0, order), Ok(()), "seed {seed}");
            }
            decided.push((last, matches!(exact, Outcome::Linearizable { .. })));
        }
        let under = Accounting::UnderApproximate;
        let over = Accounting::OverApproximate;
        let exact = Accounting::Exact;
        for case in [(under, true), (over, false), (exact, true), (exact, false)] {
            assert!(decided.contains(&case), "no history covers this case: {case:?}");
        }
    }
}
