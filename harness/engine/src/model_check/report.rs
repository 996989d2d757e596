//! The result of a model check.

use std::fmt;
use std::time::Duration;

use duress_checker_api::Verdict;
use duress_hunt::statistics::grouped;
use duress_model_check::{Exploration, StopReason};

/// The result of a model check. `Display` prints the verdict and the counterexample, for assertion messages.
#[must_use = "a violation is reported in the verdict, not as an error"]
pub struct ModelCheckReport {
    /// Valid only if every state within the bounds was reached, and operations succeeded in some of them.
    pub verdict: Verdict,
    /// The bounds, the number of states and the counterexample.
    pub outcome: Exploration,
    /// The duration of the search.
    pub elapsed: Duration,
    /// The checked properties, as plain text.
    pub(super) properties: String,
}

pub(super) fn verdict(outcome: &Exploration) -> Verdict {
    match outcome {
        Exploration { counterexample: Some(_), .. } => Verdict::Invalid,
        // Safety holds vacuously if no operation ever succeeds.
        outcome if outcome.is_complete() && outcome.never_seen.is_empty() => Verdict::Valid,
        _ => Verdict::Unknown,
    }
}

impl ModelCheckReport {
    /// How much was explored.
    pub fn extent(&self) -> &'static str {
        match self.outcome.stopped {
            None => "complete: every state within the bounds was reached",
            Some(StopReason::Found) => "stopped at the first counterexample",
            Some(StopReason::States | StopReason::Steps) => "bounded: not all states were reached; raise --max-states",
            Some(StopReason::Time) => "bounded: not all states were reached in time; raise --time-limit",
        }
    }

    /// The speed of the search.
    pub fn states_per_second(&self) -> u64 {
        (self.outcome.unique_states as f64 / self.elapsed.as_secs_f64().max(1e-6)) as u64
    }
}

impl fmt::Display for ModelCheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = &self.outcome;
        writeln!(
            f,
            "{} states ({} transitions, depth {}) in {:.2} s: {} states/s\n{}",
            grouped(outcome.unique_states as u64),
            grouped(outcome.steps as u64),
            outcome.max_depth,
            self.elapsed.as_secs_f64(),
            grouped(self.states_per_second()),
            self.extent()
        )?;
        if let Some(counterexample) = &outcome.counterexample {
            return write!(f, "\nINVALID\n{counterexample}");
        }
        for never in &outcome.never_seen {
            writeln!(f, "never reached: {never}; the safety properties may hold vacuously")?;
        }
        match self.verdict {
            Verdict::Valid => write!(f, "\nVALID: {}", self.properties),
            _ => f.write_str("\nUNKNOWN: no violation in the explored states"),
        }
    }
}

impl fmt::Debug for ModelCheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
