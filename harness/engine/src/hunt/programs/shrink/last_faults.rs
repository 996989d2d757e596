//! Tries only the last few faults before a violation, at the start of a run. They often suffice, and such runs are short.

use tracing::debug;

use super::candidate::Candidate;
use super::{AIMS, Reduction, Trial};

/// The numbers of faults that are tried.
const COUNTS: [usize; 4] = [1, 2, 4, 8];
/// A run is fragile if it passes with this many other seeds.
const FRAGILITY_SEEDS: usize = 2;
/// The seeds of each short candidate, for each fault of a fragile run. Delta debugging would waste as many long runs.
const SEEDS_PER_FAULT: usize = 2;
/// The limit on those seeds. With four candidates, it probably repeats a violation that one run in 100 has.
const MAX_SEEDS: usize = 64;

impl Reduction<'_> {
    pub(super) fn keep_last_faults(&mut self) {
        if self.improve_with(self.last_faults(), &AIMS, self.shrinker.tries.min(2)).is_some() {
            return;
        }
        if !self.is_exact || self.shrinker.tries == 1 || self.last_faults().is_empty() || !self.is_fragile() {
            return;
        }
        // Any change undoes the coincidence that the violation needs. A short run is the cheapest way to meet it again.
        let seeds = MAX_SEEDS.min(self.current().faults.len() * SEEDS_PER_FAULT);
        debug!(seeds, "the run passes with other seeds; trying its last faults with many");
        let end = self.shrinker.began.elapsed().saturating_add(self.shrinker.time / 3);
        self.run_until(end, |reduction| {
            // Each accepted candidate has less than half of the faults.
            while reduction.improve_with(reduction.last_faults(), &AIMS, seeds).is_some() {}
        });
    }

    /// Whether the violation disappears with the seed.
    fn is_fragile(&mut self) -> bool {
        let reseeded: Vec<Trial> = self.trials(&self.current(), &[], FRAGILITY_SEEDS);
        self.run(&Vec::from_iter(&reseeded)).is_empty()
    }

    /// The candidates that have less than half of the faults.
    fn last_faults(&self) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for count in COUNTS {
            if count * 2 < self.current().faults.len() {
                candidates.extend(self.with_last_faults(count));
            }
        }
        candidates
    }

    /// One round with the `count` faults that came last before the violation. `None` if there were fewer.
    pub(super) fn with_last_faults(&self, count: usize) -> Option<Candidate> {
        let landmarks = &self.landmarks;
        let mut order = self.order();
        // A trigger that is set before the violation can fire after it, or never.
        order.retain(|number| match landmarks.starts.get(number) {
            Some(start) => landmarks.violation.is_none_or(|violation| *start <= violation),
            None => false,
        });
        let last = &order[order.len().checked_sub(count)?..];
        let mut kept = self.pinned().with_faults(|timed| last.contains(&timed.number));
        kept.scenario.limits.round = None;
        let kept = self.with_first_leader(kept.detached(landmarks, |timed| landmarks.has_timed_out(timed)));
        Some(kept.shifted(self.idle_time(&kept)))
    }
}
