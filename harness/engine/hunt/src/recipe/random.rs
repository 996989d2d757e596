//! The random choices of a guided search.

use std::time::Duration;

use duress_core::seed::{Decision, Seed};

/// A sequence of decisions. The choices end up in a case as explicit faults, so they need no stable keys.
#[derive(Clone, Debug)]
pub(crate) struct Random {
    seed: Seed,
    drawn: u64,
    /// Two bits per decision, which select one of four outcomes. They repeat after [`GENES`] decisions.
    genes: u64,
}

/// The number of decisions that can be changed independently.
const GENES: u64 = 16;

impl Random {
    pub(crate) fn new(seed: Seed) -> Random {
        Random::with_genes(seed, 0)
    }

    /// A sequence that differs from the seed's own only where `genes` is not zero.
    pub(crate) fn with_genes(seed: Seed, genes: u64) -> Random {
        Random { seed, drawn: 0, genes }
    }

    pub(crate) fn next(&mut self) -> Decision {
        self.drawn += 1;
        self.seed.decide(&[self.drawn, self.genes >> (2 * (self.drawn % GENES)) & 3])
    }

    pub(crate) fn fork(&mut self) -> Random {
        Random::new(Seed(self.next().bits()))
    }

    pub(crate) fn chance(&mut self, probability: f64) -> bool {
        self.next().chance(probability)
    }

    /// Like `chance`, but a heuristic that is turned off leaves all later decisions unchanged.
    pub(crate) fn uses(&mut self, share: f64) -> bool {
        share > 0.0 && self.chance(share)
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.next().below(bound as u64) as usize
    }

    pub(crate) fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// The numbers below `count` in random order.
    pub(crate) fn shuffled(&mut self, count: usize) -> Vec<usize> {
        self.drawn += 1;
        duress_core::seed::shuffled(self.seed, &[self.drawn], count)
    }

    /// An index, with a probability proportional to its weight. `None` if all weights are zero.
    pub(crate) fn weighted(&mut self, weights: &[f64]) -> Option<usize> {
        let mut left = self.next().unit() * weights.iter().sum::<f64>();
        weights.iter().position(|weight| {
            left -= weight;
            left < 0.0
        })
    }

    /// One of the items with the lowest count. `None` if there are none.
    pub(crate) fn least<T>(&mut self, items: impl IntoIterator<Item = T>, count: impl Fn(&T) -> u32) -> Option<T> {
        let ranked = items.into_iter().map(|item| ((count(&item), self.next().bits()), item));
        Some(ranked.min_by_key(|(rank, _)| *rank)?.1)
    }

    /// `unit` times a log-uniform factor, in whole milliseconds and at least one.
    pub(crate) fn scaled(&mut self, unit: Duration, low: f64, high: f64) -> Duration {
        let factor = self.next().log_uniform(low.max(f64::EPSILON), high.max(f64::EPSILON));
        Duration::from_millis((unit.mul_f64(factor).as_millis() as u64).max(1))
    }
}
