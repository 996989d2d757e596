//! Divides the work of a guided search among its strategies, by the new features that each has lately yielded.
//!
//! Work is counted in simulated events, so the division depends neither on the machine nor on the number of threads.

use crate::Tuning;

/// A way to choose a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// Returns to a case of the corpus.
    Revisit,
    /// Aims faults at a new case that has none.
    Explore,
    /// Runs a case of a random search.
    Random,
}

impl Strategy {
    const ALL: [Strategy; 3] = [Strategy::Revisit, Strategy::Explore, Strategy::Random];
}

/// The weight that the results so far keep with each new generation.
const DECAY: f64 = 0.9;
/// The cost of preparing and checking a run, in events.
const RUN_OVERHEAD: f64 = 200.0;

/// The recent results of one strategy.
#[derive(Clone, Copy, Debug, Default)]
struct Account {
    tasks: f64,
    cost: f64,
    features: f64,
}

impl Account {
    /// The mean cost of a task. Until there are results, all strategies have the same.
    fn cost_per_task(self) -> f64 {
        (self.cost + RUN_OVERHEAD) / (self.tasks + 0.1)
    }

    /// The new features per event. The added one favours the least tried strategy once none finds any.
    fn yield_rate(self) -> f64 {
        (self.features + 1.0) / (self.cost + RUN_OVERHEAD)
    }
}

/// The accounts of all strategies.
#[derive(Debug)]
pub(crate) struct Budget {
    accounts: [Account; Strategy::ALL.len()],
    /// The share of the work that each strategy keeps without any yield.
    min_shares: [f64; Strategy::ALL.len()],
}

impl Budget {
    pub(crate) fn new(tuning: &Tuning) -> Budget {
        let min_shares = [tuning.branch_share, tuning.informed_share, tuning.random_share];
        Budget { accounts: Default::default(), min_shares }
    }

    /// Counts a finished task, with the events of each of its runs and the new features that they reached.
    pub(crate) fn record(&mut self, strategy: Strategy, events: impl Iterator<Item = u64>, features: usize) {
        let account = &mut self.accounts[strategy as usize];
        account.tasks += 1.0;
        account.cost += events.map(|events| events as f64 + RUN_OVERHEAD).sum::<f64>();
        account.features += features as f64;
    }

    /// Divides a generation of about `tasks` tasks, in the order of [`Strategy`]. Each available strategy gets at least
    /// one.
    pub(crate) fn divide(&mut self, tasks: usize, is_available: impl Fn(Strategy) -> bool) -> [usize; 3] {
        let each = |value: &dyn Fn(Strategy, Account) -> f64| {
            Strategy::ALL.map(|strategy| {
                if is_available(strategy) { value(strategy, self.accounts[strategy as usize]) } else { 0.0 }
            })
        };
        let free =
            (1.0 - each(&|strategy, _| self.min_shares[strategy as usize]).iter().sum::<f64>()).max(f64::EPSILON);
        let yields: f64 = each(&|_, account| account.yield_rate()).iter().sum();
        let share = |strategy: Strategy, account: Account| {
            self.min_shares[strategy as usize] + free * account.yield_rate() / yields
        };
        let weights = each(&|strategy, account| share(strategy, account) / account.cost_per_task());
        for Account { tasks, cost, features } in &mut self.accounts {
            (*tasks, *cost, *features) = (*tasks * DECAY, *cost * DECAY, *features * DECAY);
        }
        let total: f64 = weights.iter().sum();
        weights.map(|weight| (tasks as f64 * weight / total).ceil() as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The share of the events that each strategy gets in the end, if tasks cost and yield this much.
    fn shares(events: [u64; 3], features: [usize; 3]) -> [f64; 3] {
        let (mut budget, mut counts) = (Budget::new(&Tuning::MACHINES), [0; 3]);
        for _ in 0..50 {
            counts = budget.divide(640, |_| true);
            for (at, strategy) in Strategy::ALL.into_iter().enumerate() {
                (0..counts[at]).for_each(|_| budget.record(strategy, [events[at]].into_iter(), features[at]));
            }
        }
        let work = [0, 1, 2].map(|at| counts[at] as f64 * events[at] as f64);
        work.map(|part| part / work.iter().sum::<f64>())
    }

    #[test]
    fn work_follows_the_yield_and_no_strategy_starves() {
        let min_shares = Budget::new(&Tuning::MACHINES).min_shares;
        let free = 1.0 - min_shares.iter().sum::<f64>();
        for (at, strategy) in Strategy::ALL.into_iter().enumerate() {
            let shares = shares([80_000, 40_000, 10_000], [0, 1, 2].map(|other| usize::from(other == at)));
            for (other, share) in Strategy::ALL.into_iter().zip(shares) {
                let expected = min_shares[other as usize] + if other == strategy { free } else { 0.0 };
                assert!((share - expected).abs() < 0.02, "{strategy:?}: {shares:?}");
            }
        }
    }
}
