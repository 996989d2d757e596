//! The result of verifying a fault.

use std::collections::BTreeMap;

use smol_str::{SmolStr, format_smolstr};

/// The measurements of one stage of a fault.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultFindings {
    /// The observations that contradict the expected state.
    pub problems: Vec<String>,
    /// The observations that confirm the expected state.
    pub confirmed: Vec<String>,
    /// The metrics for the history.
    pub metrics: BTreeMap<SmolStr, f64>,
}

impl FaultFindings {
    /// Records an observation and whether it matches the expected state.
    pub fn record(&mut self, (description, matches): (String, bool)) {
        if matches { &mut self.confirmed } else { &mut self.problems }.push(description);
    }

    /// Records a metric of a host.
    pub fn add_metric(&mut self, name: &str, host: &str, value: f64) {
        self.metrics.insert(format_smolstr!("{name}_{host}"), value);
    }

    /// Whether there is no problem and at least one confirmation. Without any, the fault hit nothing.
    pub fn is_verified(&self) -> bool {
        self.problems.is_empty() && !self.confirmed.is_empty()
    }

    /// Describes the problems or, if there are none, the confirmations.
    pub fn description(&self) -> String {
        match (&self.problems[..], &self.confirmed[..]) {
            ([], []) => "the fault affected no hosts or links".into(),
            ([], confirmed) => confirmed.join(", "),
            (problems, _) => problems.join(", "),
        }
    }
}
