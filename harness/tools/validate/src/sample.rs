//! The verdicts of the runs from which `compare` and `classify` take their measurements.

use duress_checker_api::{Tally, Verdict};
use duress_engine::Failure;
use duress_hunt::RunCheck;

/// Simulated runs of one scenario. Violations are part of the measurement, but runs without a verdict measure nothing.
#[derive(Default)]
pub(crate) struct Sample {
    /// Counts every run that has a verdict as valid.
    conclusive: Tally,
    pub(crate) violations: u64,
    /// The reason of the first run without a verdict.
    reason: Option<String>,
}

impl Sample {
    /// Counts a run, and returns whether it has a verdict.
    pub(crate) fn add(&mut self, check: RunCheck) -> bool {
        let undecided = check.unknown.map(|undecided| undecided.to_string());
        let reason = check.harness_failure.or(undecided).filter(|_| check.violations.is_empty());
        let is_conclusive = reason.is_none();
        self.conclusive.count(if is_conclusive { Verdict::Valid } else { Verdict::Unknown }, None, 1);
        self.violations += u64::from(!check.violations.is_empty());
        self.reason = self.reason.take().or(reason);
        is_conclusive
    }

    /// Fails if too few runs have a verdict.
    pub(crate) fn require_conclusive(self) -> Result<Sample, Failure> {
        match self.conclusive.conclusion().doubt {
            Some(doubt) => Err(Failure::Interrupted(format!("{doubt}. {}", self.reason.unwrap_or_default()))),
            None => Ok(self),
        }
    }
}
