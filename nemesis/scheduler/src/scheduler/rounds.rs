//! Schedules with [rounds](Rounds). Each round begins and ends like a main phase, and has only its own faults.

use duress_core::seed::Seed;
use duress_fault::{Rounds, TimedFault};

use super::{Phase, ScheduleState};
use crate::FaultScheduler;

impl FaultScheduler {
    /// Holds back the faults of all rounds but the first. The driver calls [`begin`](Self::begin) and
    /// [`end_main_phase`](Self::end_main_phase) for each round.
    pub fn in_rounds(mut self, rounds: Rounds) -> FaultScheduler {
        assert_eq!(self.phase, Phase::Starting, "a schedule is divided before it begins");
        let schedule: Vec<TimedFault> = self.planned.iter().map(|planned| planned.timed.clone()).collect();
        for (round, faults) in rounds.split(&schedule).into_iter().enumerate().skip(1) {
            for timed in faults {
                let Some(index) = self.index(timed.number) else { continue };
                self.triggers.cancel(timed.number);
                self.planned[index].timed = timed;
                self.planned[index].state = ScheduleState::InRound(round);
            }
        }
        self
    }

    /// Makes the faults of the next round wait for their times and triggers.
    pub(super) fn admit_next_round(&mut self) {
        let round = self.begun_rounds;
        self.begun_rounds += 1;
        if round == 0 {
            return;
        }
        for planned in &mut self.planned {
            match planned.state {
                // The previous round could do without it, and its timer may still be set.
                ScheduleState::Due { .. } => planned.state = ScheduleState::Abandoned,
                ScheduleState::InRound(own) if own == round => {
                    planned.state = ScheduleState::Waiting;
                    if let Some(trigger) = &planned.timed.when {
                        self.triggers.watch_from_start(planned.timed.number, trigger);
                    }
                }
                _ => {}
            }
        }
    }

    /// Whether a round that has not begun has any fault.
    pub(super) fn has_later_faults(&self) -> bool {
        self.planned.iter().any(|planned| matches!(planned.state, ScheduleState::InRound(_)))
    }

    /// Decides which quorum is healed first. Each round has another.
    pub(super) fn quorum_seed(&self) -> Seed {
        let first = self.seed.derive("heal");
        match self.begun_rounds {
            0 | 1 => first,
            later => Seed(first.decide(&[later as u64]).bits()),
        }
    }
}
