//! The conditions under which a repro shows its violation, and how often it then does.

use std::collections::BTreeSet;
use std::path::PathBuf;

use duress_core::history::{Event, EventKind, Stage};
use duress_hunt::Rate;
use duress_scenario::{Faults, Scenario};
use duress_scheduler::{TRIGGERS_FAULT, is_precise};
use serde::{Deserialize, Serialize};

/// The faults of a run that a violation may depend on, by their numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Situation {
    /// The faults that were verified to take effect.
    pub faults: BTreeSet<u64>,
    /// The faults that the event of a trap or of a window has started, and not its timeout.
    pub triggers: BTreeSet<u64>,
}

impl Situation {
    /// The situation that a run has reached. A fault that met no call or request shows that only at its end.
    pub fn of(events: &[Event]) -> Situation {
        let mut situation = Situation::default();
        for event in events {
            match &event.kind {
                EventKind::Evidence(one) if one.proven && one.stage == Stage::Start => {
                    _ = situation.faults.insert(one.fault)
                }
                EventKind::Fact(fact) if fact.what == TRIGGERS_FAULT => situation.triggers.extend(fact.value.as_u64()),
                _ => {}
            }
        }
        situation.faults = &situation.faults - &idle_faults(events);
        situation
    }

    /// All faults and triggers of a script, for a repro that has no record of them.
    pub fn whole(scenario: &Scenario) -> Situation {
        let mut situation = Situation::default();
        let Faults::Scripted(faults) = &scenario.faults else { return situation };
        for timed in faults {
            situation.faults.insert(timed.number);
            if is_precise(timed) && timed.when.clone().is_some_and(|mut when| when.node_and_nth_mut().is_some()) {
                situation.triggers.insert(timed.number);
            }
        }
        situation
    }

    /// The faults of this situation that another run lacks, or has only after a timeout.
    pub fn missing_from(&self, run: &Situation) -> BTreeSet<u64> {
        // Faults outside the schedule, such as a node's own exit, are numbered above `u32::MAX`.
        let scheduled = self.faults.difference(&run.faults).filter(|number| u32::try_from(**number).is_ok());
        scheduled.chain(self.triggers.difference(&run.triggers)).copied().collect()
    }
}

/// The faults of a run that met none of the target's calls or connections.
pub(crate) fn idle_faults(events: &[Event]) -> BTreeSet<u64> {
    let idle = |event: &Event| match &event.kind {
        EventKind::Evidence(one) if !one.proven && one.measured.contains_key("idle") => Some(one.fault),
        _ => None,
    };
    events.iter().filter_map(idle).collect()
}

/// The part of a repro by which a later build is checked for a fix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Reproduction {
    /// The situation of the failing run.
    #[serde(flatten)]
    pub situation: Situation,
    /// Absent if it was not measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<Rate>,
    /// The hashes of the classes of events in the failing run. They show which events of a later build are new.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<BTreeSet<u32>>,
    /// Without it, a check uses the recorded target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<TargetOrigin>,
}

/// The file from which the target of a repro has come.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct TargetOrigin {
    /// The scenario file, the Compose file or its directory, relative to the checkout.
    pub(super) source: PathBuf,
    /// The paths of the settings that options or the hunt have changed.
    pub(super) kept: Vec<Vec<String>>,
}

impl Reproduction {
    /// The name of this record in a bundle.
    pub const FILE: &str = "reproduction.json";

    /// The record of a stored run, which has no rate.
    pub fn of_run(directory: &crate::RunDir) -> Option<Reproduction> {
        let situation = Situation::of(&crate::check::history(directory).ok()?.events);
        Some(Reproduction { situation, ..Reproduction::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_met_no_request_is_not_part_of_the_situation() {
        let evidence = |fault: u64, stage: &str, metric: &str| -> Event {
            let event = serde_json::json!({"time": 0, "type": "evidence", "fault": fault, "stage": stage,
                "proven": metric != "idle", "what": "", "measured": {metric: 1.0}});
            serde_json::from_str(&event.to_string()).unwrap()
        };
        let events = [evidence(1, "start", "links"), evidence(1, "end", "idle"), evidence(2, "start", "links")];
        assert_eq!(Situation::of(&events).faults, [2].into());
    }
}
