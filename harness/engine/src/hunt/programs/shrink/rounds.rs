//! Reduces a failing run of several rounds to one. Most violations need only the round in which they happen.

use std::time::Duration;

use duress_core::ddmin;
use duress_fault::{Rounds, TimedFault};

use super::Reduction;
use super::candidate::{Aim, Candidate};

/// The round in which the best run fails after a pass.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    SameRound,
    EarlierRound,
}

impl Reduction<'_> {
    pub(super) fn round_count(&self) -> usize {
        self.current().scenario.rounds().count()
    }

    /// Tries the round of the violation alone, which takes only short runs if the violation has a time.
    pub(super) fn keep_one_round(&mut self) {
        if self.best.scenario.rounds().count() == 1 || self.keep_last_round() {
            return;
        }
        // Final reads may have revealed a loss from an earlier round.
        let last = self.last_round();
        self.cut_end();
        if self.round_count() > 1 && self.last_round() < last {
            self.keep_last_round();
        }
    }

    /// Removes the rounds that the violation does not need, and merges the others.
    pub(super) fn remove_rounds(&mut self) {
        // Each repetition starts with fewer rounds.
        while self.round_count() > 1 {
            self.keep_last_rounds();
            match self.remove_earlier_rounds() {
                Ending::SameRound => break,
                Ending::EarlierRound => self.keep_one_round(),
            }
        }
        if self.round_count() > 1 {
            self.merge_rounds();
        }
    }

    /// The round of the violation, or else the last one that has run.
    fn last_round(&self) -> usize {
        let rounds = self.current().scenario.rounds();
        rounds.containing(self.landmarks.violation.unwrap_or(rounds.total))
    }

    /// Tries the last round alone, and returns whether it fails. The cluster is younger then, so its events differ, and it
    /// is unknown whether the faults should keep their times or their triggers.
    fn keep_last_round(&mut self) -> bool {
        let last = [self.last_round()];
        let movable = self.movable();
        // A fault in the start-up has no time in the main phase.
        let timed =
            movable.detached(&self.landmarks, |timed| self.landmarks.start(timed).is_some_and(|at| !at.is_zero()));
        let mut candidates = Vec::new();
        for candidate in [timed, movable] {
            candidates.push(self.with_first_leader(candidate.with_rounds(&last)));
        }
        let unchanged = self.current().with_rounds(&last);
        self.improve_with(candidates, &[Aim::Pinned], self.shrinker.tries.min(2)).is_some()
            || (self.is_exact && self.improve_with(vec![unchanged], &[Aim::Unchanged], 1).is_some())
    }

    /// Tries the last few rounds, which is cheaper than the halves with which delta debugging begins.
    fn keep_last_rounds(&mut self) {
        let count = self.round_count();
        let movable = self.movable();
        let mut candidates = Vec::new();
        for kept in [2, 4].into_iter().filter(|kept| kept * 2 < count) {
            candidates.push(self.with_first_leader(movable.with_rounds(&Vec::from_iter(count - kept..count))));
        }
        self.improve_with(candidates, &[Aim::Pinned], 1);
    }

    /// Delta debugging of the rounds before the last. It stops at a candidate that fails before its last round.
    fn remove_earlier_rounds(&mut self) -> Ending {
        // Accepting a candidate renumbers its rounds, so track them by their original indexes.
        let mut left: Vec<usize> = (0..self.round_count() - 1).collect();
        let mut ending = Ending::SameRound;
        ddmin::minimize(left.clone(), |cuts| {
            if ending == Ending::EarlierRound {
                return None;
            }
            let mut rests: Vec<Vec<usize>> = cuts.map(|cut| cut.rest()).filter(|rest| !rest.is_empty()).collect();
            let current = self.movable();
            let mut candidates = Vec::new();
            for rest in &rests {
                let mut kept: Vec<usize> = (0..left.len()).filter(|index| rest.contains(&left[*index])).collect();
                kept.push(left.len());
                candidates.push(self.with_first_leader(current.with_rounds(&kept)));
            }
            // These runs are long, so each candidate gets one try.
            let index = self.improve_with(candidates, &[Aim::Pinned], 1)?;
            left = rests.swap_remove(index);
            if self.round_count() != left.len() + 1 {
                ending = Ending::EarlierRound;
            }
            Some(index)
        });
        ending
    }

    /// Tries one round that has a rest in place of each recovery. The other passes can shorten that.
    fn merge_rounds(&mut self) {
        let Some(clock) = &self.landmarks.clock else { return };
        let mut merged = self.movable();
        let rounds = merged.scenario.rounds();
        for (round, faults) in split_and_clip(rounds, &std::mem::take(&mut merged.faults)).into_iter().enumerate() {
            let start = clock.real_start(round).unwrap_or(rounds.start(round));
            let start = Duration::from_millis(start.as_millis() as u64);
            for mut timed in faults {
                if let Some(time) = timed.fixed_time_mut() {
                    *time += start;
                }
                merged.faults.push(timed);
            }
            merged.scenario.duration = start + rounds.duration(round);
        }
        merged.scenario.limits.round = None;
        self.improve(vec![merged]);
    }

    /// The best run as a candidate whose rounds can be moved, because no time in it comes from the landmarks any more.
    fn movable(&self) -> Candidate {
        let injections = &self.best.outcome.injections;
        let injected = self.pinned().with_faults(|timed| injections.iter().any(|one| one.event.fault == timed.number));
        injected.detached(&self.landmarks, |timed| self.landmarks.has_timed_out(timed))
    }
}

impl Candidate {
    /// A copy with only these rounds, in ascending order.
    fn with_rounds(&self, kept: &[usize]) -> Candidate {
        let rounds = self.scenario.rounds();
        let mut candidate = self.clone();
        let mut faults = split_and_clip(rounds, &self.faults);
        let faults = kept.iter().map(|round| std::mem::take(&mut faults[*round])).collect();
        candidate.faults = rounds.join(faults);
        candidate.faults.sort_by_key(|timed| timed.number);
        candidate.scenario.duration = kept.iter().map(|round| rounds.duration(*round)).sum();
        candidate
    }
}

/// The faults of each round. Those with a fixed time end with their round at the latest.
fn split_and_clip(rounds: Rounds, faults: &[TimedFault]) -> Vec<Vec<TimedFault>> {
    let mut split = rounds.split(faults);
    for (round, faults) in split.iter_mut().enumerate() {
        faults.retain_mut(|timed| {
            let left = rounds.duration(round).saturating_sub(timed.min_wait());
            timed.duration = timed.duration.min(left);
            left >= Duration::from_millis(1)
        });
    }
    split
}
