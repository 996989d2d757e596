//! The wall-clock bounds on the phases of a hunt of processes.
//!
//! A simulation is killed at its bound. A real cluster is interrupted, and then removed.

use std::time::Duration;

use duress_hunt::GRACE;
use duress_hunt::checklist::Experiment;

use super::cluster::MAX_REPETITION;
use super::executor::ProgramExecutor;
use crate::hunt::Overtime;

/// The limit on the time for making a simulated repro robust and for measuring its rate.
pub(super) const MAX_HARDENING: Duration = Duration::from_secs(60);
/// The allowance for a simulated rerun of a finding, and for the deployment and the checks of a real cluster.
const RUN_ALLOWANCE: Duration = Duration::from_secs(60);
/// Beside those of `--confirm`, a finding has runs that reduce its variables and measure its window.
const FURTHER_RERUNS: u32 = 2;
/// The allowance for the recovery after an experiment, or for all of a simulated one.
const EXPERIMENT_ALLOWANCE: Duration = Duration::from_secs(15);

impl ProgramExecutor<'_> {
    /// The time that a search without `--time-limit` has at least, so that it finishes its checklist.
    pub(super) fn checklist_allowance(&self) -> Duration {
        let scheduled = if self.swarm.is_simulated { Duration::ZERO } else { self.checklist.slot() };
        (scheduled + EXPERIMENT_ALLOWANCE) * self.checklist.experiments.iter().map(Experiment::slots).sum()
    }

    /// The time by which a hunt can outlast its search's limit.
    pub(super) fn max_overtime(&self) -> Overtime {
        let scenario = &self.swarm.base;
        let shrink = self.request.options.shrink;
        let reruns = FURTHER_RERUNS.saturating_add(self.request.confirm.try_into().unwrap_or(u32::MAX));
        if self.swarm.is_simulated {
            let shrinking = shrink.saturating_add(shrink.min(MAX_HARDENING));
            let finding = shrinking.saturating_add(RUN_ALLOWANCE.saturating_mul(reruns));
            return Overtime { search: GRACE + MAX_REPETITION, finding };
        }
        let run = scenario.target.facts().ready + scenario.duration + scenario.limits.recovery + RUN_ALLOWANCE;
        // The first seed and its run as written start even after the limit.
        Overtime { search: run * 2, finding: shrink.saturating_add(run.saturating_mul(reruns)) }
    }
}
