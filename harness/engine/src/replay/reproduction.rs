//! The conditions under which a repro shows its violation, and how often it then does.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use duress_core::history::{Event, EventKind, Stage};
use duress_scenario::{Faults, Scenario};
use duress_scheduler::{TRIGGERS_FAULT, is_precise};
use serde::{Deserialize, Serialize};

/// A check calls a bug fixed once the chance of having missed it is below this.
const MAX_MISS: f64 = 0.01;
/// A rebuild or a partial fix may make a bug rarer, so a check assumes this share of the measured rate.
const REBUILD_FACTOR: f64 = 0.5;
const MAX_RUNS: u32 = 100_000;
/// The number of steps in the integration over all rates.
const STEPS: u32 = 2_000;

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

/// The counts of the runs near a repro, with the program that has the bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Rate {
    /// The runs that showed the violation.
    pub shown: u32,
    /// The runs that reached the situation. Invariant: shown <= reached <= runs.
    pub reached: u32,
    /// All runs.
    pub runs: u32,
}

impl Rate {
    /// The number of runs that must reach the situation without the violation, for the bug to count as fixed. `None` if no
    /// number suffices.
    pub fn runs_for_a_fix(self) -> Option<u32> {
        runs_to_rule_out(self.shown, self.reached)
    }

    /// The number of runs that must all miss the situation, for it to count as gone.
    pub fn runs_for_a_miss(self) -> Option<u32> {
        runs_to_rule_out(self.reached, self.runs)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.shown, self.reached)
    }
}

/// The number of runs that all lack an event with a probability below [`MAX_MISS`], if `hits` of `runs` earlier ones had it.
///
/// The counts only estimate the event's rate, so that probability is averaged over the rate's posterior distribution, from
/// a uniform prior.
fn runs_to_rule_out(hits: u32, runs: u32) -> Option<u32> {
    let misses = runs.checked_sub(hits).filter(|_| hits > 0)?;
    let rates: Vec<f64> = (0..STEPS).map(|step| (f64::from(step) + 0.5) / f64::from(STEPS)).collect();
    let log_weight = |rate: f64| f64::from(hits) * rate.ln() + f64::from(misses) * (1.0 - rate).ln();
    let peak = rates.iter().map(|rate| log_weight(*rate)).fold(f64::NEG_INFINITY, f64::max);
    let miss_probability = |count: u32| {
        let (mut missed, mut total) = (0.0, 0.0);
        for rate in &rates {
            let weight = (log_weight(*rate) - peak).exp();
            missed += weight * (1.0 - REBUILD_FACTOR * rate).powf(count.into());
            total += weight;
        }
        missed / total
    };
    if miss_probability(MAX_RUNS) >= MAX_MISS {
        return None;
    }
    let (mut too_few, mut enough) = (0, MAX_RUNS);
    while enough - too_few > 1 {
        let middle = too_few.midpoint(enough);
        if miss_probability(middle) < MAX_MISS { enough = middle } else { too_few = middle }
    }
    Some(enough)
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
    use duress_core::seed::Seed;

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

    #[test]
    fn a_rarer_bug_needs_more_runs_and_an_unseen_one_has_no_number() {
        let needed = |shown, reached| Rate { shown, reached, runs: reached }.runs_for_a_fix();
        assert_eq!([needed(0, 50), needed(9, 8)], [None, None]);
        // With a known rate of 1, the bound is 0.5 to the power of the count.
        assert_eq!(needed(5_000, 5_000), Some(7));
        assert!(needed(8, 8) < needed(8, 16) && needed(8, 16) < needed(8, 160) && needed(8, 160) < needed(1, 20));
    }

    /// Measures a bug with a known rate as a hunt does, and then checks a rebuild in which it is half as frequent.
    #[test]
    fn a_bug_that_remains_is_rarely_missed() {
        for (rate, stream) in [0.05, 0.3, 0.9].into_iter().zip(0..) {
            let (trials, mut missed) = (200, 0.0);
            for trial in 0..trials {
                let mut counts = Rate::default();
                while counts.shown < 8 {
                    counts.shown += u32::from(Seed(stream).decide(&[trial, counts.reached.into()]).chance(rate));
                    counts.reached += 1;
                }
                missed += (1.0 - rate / 2.0).powf(counts.runs_for_a_fix().unwrap().into());
            }
            assert!(missed / (trials as f64) < 1.5 * MAX_MISS, "{rate}: {missed} of {trials}");
        }
    }
}
