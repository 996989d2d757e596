//! How often the runs near a repro show its violation, and how many must therefore pass to show a fix.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A check calls a bug fixed once the chance of having missed it is below this.
const MAX_MISS: f64 = 0.01;
/// A rebuild or a partial fix may make a bug rarer, so a check assumes this share of the measured rate.
const REBUILD_FACTOR: f64 = 0.5;
const MAX_RUNS: u32 = 100_000;
/// The number of steps in the integration over all rates.
const STEPS: u32 = 2_000;

/// The counts of the runs near a repro, with the program that has the bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Rate {
    /// The runs that showed the violation.
    pub shown: u32,
    /// The runs that reached the situation. Invariant: shown <= reached <= runs.
    pub reached: u32,
    /// All runs.
    pub runs: u32,
}

impl Rate {
    /// The number of runs that must reach the situation without the violation, for the bug to count as fixed. `None` if no
    /// number suffices.
    pub fn runs_for_a_fix(self) -> Option<u32> {
        runs_to_rule_out(self.shown, self.reached)
    }

    /// The number of runs that must all miss the situation, for it to count as gone.
    pub fn runs_for_a_miss(self) -> Option<u32> {
        runs_to_rule_out(self.reached, self.runs)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.shown, self.reached)
    }
}

/// The number of runs that all lack an event with a probability below [`MAX_MISS`], if `hits` of `runs` earlier ones had it.
///
/// The counts only estimate the event's rate, so that probability is averaged over the rate's posterior distribution, from
/// a uniform prior.
fn runs_to_rule_out(hits: u32, runs: u32) -> Option<u32> {
    let misses = runs.checked_sub(hits).filter(|_| hits > 0)?;
    let rates: Vec<f64> = (0..STEPS).map(|step| (f64::from(step) + 0.5) / f64::from(STEPS)).collect();
    let log_weight = |rate: f64| f64::from(hits) * rate.ln() + f64::from(misses) * (1.0 - rate).ln();
    let peak = rates.iter().map(|rate| log_weight(*rate)).fold(f64::NEG_INFINITY, f64::max);
    let miss_probability = |count: u32| {
        let mut missed = 0.0;
        let mut total = 0.0;
        for rate in &rates {
            let weight = (log_weight(*rate) - peak).exp();
            missed += weight * (1.0 - REBUILD_FACTOR * rate).powf(count.into());
            total += weight;
        }
        missed / total
    };
    if miss_probability(MAX_RUNS) >= MAX_MISS {
        return None;
    }
    let mut too_few = 0;
    let mut enough = MAX_RUNS;
    while enough - too_few > 1 {
        let middle = too_few.midpoint(enough);
        if miss_probability(middle) < MAX_MISS { enough = middle } else { too_few = middle }
    }
    Some(enough)
}

#[cfg(test)]
mod tests {
    use duress_core::seed::Seed;

    use super::*;

    #[test]
    fn a_rarer_bug_needs_more_runs_and_an_unseen_one_has_no_number() {
        let needed = |shown, reached| Rate { shown, reached, runs: reached }.runs_for_a_fix();
        assert_eq!([needed(0, 50), needed(9, 8)], [None, None]);
        // With a known rate of 1, the bound is 0.5 to the power of the count.
        assert_eq!(needed(5_000, 5_000), Some(7));
        assert!(needed(8, 8) < needed(8, 16) && needed(8, 16) < needed(8, 160) && needed(8, 160) < needed(1, 20));
    }

    /// Measures a bug with a known rate as a hunt does, and then checks a rebuild in which it is half as frequent.
    #[test]
    fn a_bug_that_remains_is_rarely_missed() {
        for (rate, stream) in [0.05, 0.3, 0.9].into_iter().zip(0..) {
            let trials = 200;
            let mut missed = 0.0;
            for trial in 0..trials {
                let mut counts = Rate::default();
                while counts.shown < 8 {
                    counts.shown += u32::from(Seed(stream).decide(&[trial, counts.reached.into()]).chance(rate));
                    counts.reached += 1;
                }
                missed += (1.0 - rate / 2.0).powf(counts.runs_for_a_fix().unwrap().into());
            }
            assert!(missed / (trials as f64) < 1.5 * MAX_MISS, "{rate}: {missed} of {trials}");
        }
    }
}
