//! The rounds of a scenario, and the scenarios that cannot have several.

use duress_fault::{Kind, Rounds};

use crate::Scenario;
use crate::error::Problem;
use crate::fields::Field;

/// The history is checked after each round, so the cost of a run grows with the square of their number.
const MAX_ROUNDS: usize = 1_000;

impl Scenario {
    /// The rounds of the main phase.
    pub fn rounds(&self) -> Rounds {
        Rounds::new(self.limits.round, self.duration)
    }

    /// The reason why the main phase cannot be divided into rounds, if there is one.
    pub fn obstacle_to_rounds(&self) -> Option<&'static str> {
        if !self.steps.is_empty() {
            return Some("`steps` have fixed times");
        }
        if self.fault_kinds().contains(&Kind::Restore) {
            return Some("`restore` takes its copies at fixed times");
        }
        for part in self.workload.parts() {
            if part.holds() {
                return Some("a client would keep its lock between two rounds");
            }
            if part.ops().is_some() {
                return Some("`workload.ops` ends the workload");
            }
            if part.runs_commands() && !part.has_repeatable_tests() {
                return Some("the workload's commands cannot be repeated");
            }
            if part.has_own_pace() && !part.runs_commands() && !part.is_idle() {
                return Some("the workload has its own pace");
            }
        }
        None
    }

    /// Refuses a `limits.round` that cannot be obeyed.
    pub(crate) fn check_rounds(&self, field: &Field<'_>) -> Result<(), Problem> {
        let count = self.rounds().count();
        if count > MAX_ROUNDS {
            let problem = field.problem(format!("limits.round gives {count} rounds; at most {MAX_ROUNDS} are allowed"));
            return Err(problem.suggest("raise `limits.round`, or lower `duration`"));
        }
        match self.obstacle_to_rounds() {
            Some(reason) if count > 1 => {
                let problem = field.problem(format!("this scenario cannot have several rounds, because {reason}"));
                Err(problem.suggest("remove `limits.round`"))
            }
            _ => Ok(()),
        }
    }
}
