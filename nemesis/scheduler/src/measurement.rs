//! The result of verifying a fault.

use std::collections::BTreeMap;

use smol_str::{SmolStr, format_smolstr};

/// The measurements of one stage of a fault.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Found {
    /// The observations that contradict the expected state.
    pub wrong: Vec<String>,
    /// The observations that confirm the expected state.
    pub seen: Vec<String>,
    /// The metrics for the history.
    pub figures: BTreeMap<SmolStr, f64>,
}

impl Found {
    /// Records an observation and whether it matches the expected state.
    pub fn claim(&mut self, (words, holds): (String, bool)) {
        if holds { &mut self.seen } else { &mut self.wrong }.push(words);
    }

    /// Records a metric of a host.
    pub fn figure(&mut self, name: &str, host: &str, value: f64) {
        self.figures.insert(format_smolstr!("{name}_{host}"), value);
    }

    /// Whether there is no problem and at least one confirmation. Without any, the fault hit nothing.
    pub fn holds(&self) -> bool {
        self.wrong.is_empty() && !self.seen.is_empty()
    }

    /// Describes the problems or, if there are none, the confirmations.
    pub fn words(&self) -> String {
        match (&self.wrong[..], &self.seen[..]) {
            ([], []) => "the fault hit nothing".into(),
            ([], seen) => seen.join(", "),
            (wrong, _) => wrong.join(", "),
        }
    }
}
