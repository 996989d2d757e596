//! The features of a run of programs, from the roles in its history and the lines in its logs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::text::without_numbers;
use duress_core::history::{Event, EventKind, Phase, Stage};
use duress_core::seed::Seed;
use duress_fault::LogPattern;
use duress_hunt::guided::{Feature, Moment};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use crate::{RunDir, node_logs};

/// The maximum number of features of each source in one run.
const MAX_FEATURES: usize = 300;

/// The coverage of one run.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct RunFeatures {
    /// The hash of each feature, with its first time in the main phase in milliseconds. Log lines have no time.
    pub(super) reached: BTreeMap<u32, Option<u32>>,
    /// The names of the scenario's marks that a log line matched.
    pub(super) marks: BTreeSet<String>,
}

fn hash(text: &str) -> u32 {
    Seed(0).derive(text).0 as u32
}

impl RunFeatures {
    pub(super) fn new(scenario: &Scenario, events: &[Event], directory: Option<&RunDir>) -> RunFeatures {
        let mut features = RunFeatures::default();
        features.add_states(events);
        for (_, log) in directory.map(node_logs::tails).unwrap_or_default() {
            features.add_log(&log, &scenario.log_patterns.marks);
        }
        features
    }

    /// The features with their moments in a run of this length. A log line gets an arbitrary one.
    pub(super) fn moments(&self, length: Duration) -> Vec<(Feature, Moment)> {
        let moment = |(hash, at): (&u32, &Option<u32>)| {
            let millis = at.map_or_else(|| u64::from(*hash) % (length.as_millis() as u64).max(1), u64::from);
            let feature = if at.is_some() { Feature::cluster_state(*hash) } else { Feature::log_line(*hash) };
            (feature, Moment { at: Duration::from_millis(millis), events: millis })
        };
        self.reached.iter().map(moment).collect()
    }

    /// Adds each combination of the nodes' roles and the kinds of active faults. Nodes are interchangeable.
    fn add_states(&mut self, events: &[Event]) {
        let (mut roles, mut faults, mut began) = (BTreeMap::new(), BTreeMap::new(), None);
        for event in events {
            match &event.kind {
                EventKind::Phase { phase } => began = (*phase == Phase::Main).then_some(event.time),
                EventKind::Observation(report) if report.role.is_some() => {
                    roles.insert(&report.node, &report.role);
                }
                EventKind::Fault(fault) if fault.stage == Stage::Start => _ = faults.insert(fault.fault, fault),
                EventKind::Fault(fault) => _ = faults.remove(&fault.fault),
                _ => continue,
            }
            let Some(began) = began.filter(|_| self.reached.len() < MAX_FEATURES) else { continue };
            let hits =
                |node| faults.values().filter(|fault| fault.hosts.contains(node)).map(|fault| &fault.kind).collect();
            let mut state: Vec<(_, BTreeSet<_>)> = roles.iter().map(|(node, role)| (*role, hits(*node))).collect();
            state.sort();
            let kinds: BTreeSet<_> =
                faults.values().map(|fault| (&fault.kind, fault.hosts.len(), fault.links.len())).collect();
            let at = u32::try_from(event.time.0.saturating_sub(began.0) / 1_000_000).ok();
            self.reached.entry(hash(&format!("{state:?} {kinds:?}"))).or_insert(at);
        }
    }

    /// Adds the marks that a log matches, and its lines without their numbers.
    fn add_log(&mut self, log: &str, marks: &[(String, LogPattern)]) {
        for (name, pattern) in marks {
            if log.lines().any(|line| pattern.is_match(line)) {
                self.reached.insert(hash(name), None);
                self.marks.insert(name.clone());
            }
        }
        for line in log.lines() {
            if self.reached.len() < 2 * MAX_FEATURES {
                self.reached.entry(hash(&without_numbers(line))).or_default();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_that_differ_in_numbers_are_one_feature() {
        let marks = [
            ("resync".to_owned(), LogPattern::new("Full resync").unwrap()),
            ("oom".to_owned(), LogPattern::new("OOM").unwrap()),
        ];
        let mut features = RunFeatures::default();
        features.add_log(
            "12:01 Full resync from 10.0.0.1\n12:07 Full resync from 10.0.0.2\n12:09 Connection lost\n",
            &marks,
        );
        assert_eq!(features.reached.len(), 3);
        assert_eq!(Vec::from_iter(&features.marks), ["resync"]);
    }
}
