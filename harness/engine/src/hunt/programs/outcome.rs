//! The part of a run's results that a hunt journals.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use duress_checker_api::{Class, Decision, Obligation};
use duress_core::history::{Event, EventKind, Outcome};
use duress_fault::Kind;
use duress_hunt::guided::Recipe;
use duress_hunt::{Anomaly, FailedCheck, KeptRun, Origin, Property, RunResult, Undecided};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use super::features::RunFeatures;
use super::pin::{Injection, injections, pinned};
use crate::program_sim::{BlockCoverage, SimulationRecord};

/// The result of one run.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct RunOutcome {
    pub(super) failed: Vec<FailedCheck>,
    /// The cause and the explanation, if the run has no verdict.
    pub(super) undecided: Option<Undecided>,
    /// The invariants without input, if the run lacks nothing else. It then counts as valid.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) unchecked_invariants: Vec<String>,
    pub(super) injections: Vec<Injection>,
    /// The numbers of ok, fail and info operations.
    pub(super) operations: [u32; 3],
    /// The name of the run's directory, if it was kept.
    pub(super) run: Option<String>,
    /// Whether that directory still has the nodes' data.
    #[serde(default)]
    pub(super) has_data: bool,
    /// The record of a simulated run, without its list of files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) simulation: Option<SimulationRecord>,
    /// The coverage of a run of the search.
    #[serde(default)]
    pub(super) features: RunFeatures,
}

impl RunOutcome {
    pub(super) fn new(decision: &Decision, events: &[Event]) -> RunOutcome {
        let operations = [Outcome::Ok, Outcome::Fail, Outcome::Info].map(|outcome| {
            let counts = |event: &&Event| matches!(&event.kind, EventKind::Complete(done) if done.outcome == outcome);
            u32::try_from(events.iter().filter(counts).count()).unwrap_or(u32::MAX)
        });
        RunOutcome {
            failed: decision.violations.iter().map(FailedCheck::from).collect(),
            undecided: Undecided::of(decision),
            injections: injections(events),
            operations,
            ..RunOutcome::default()
        }
        .defer_invariants(decision)
    }

    /// Leaves it to the whole hunt to give each invariant input, because a short run may never reach its situation.
    fn defer_invariants(self, decision: &Decision) -> RunOutcome {
        let names = decision.unmet.iter().map(|unmet| match &unmet.obligation {
            duress_checker_api::Obligation::Invariant { name } => Some(name.clone()),
            _ => None,
        });
        match names.collect::<Option<Vec<_>>>().filter(|names| !names.is_empty()) {
            Some(unchecked_invariants) => RunOutcome { undecided: None, unchecked_invariants, ..self },
            None => self,
        }
    }

    /// Makes a failure to recover a violation. In a simulation, the machine cannot be its cause. A target that never
    /// served may only be misconfigured.
    pub(super) fn blame_target(&mut self, decision: &Decision) {
        let unmet = decision.unmet.iter().find(|unmet| unmet.obligation == Obligation::Recovery);
        if let Some(unmet) = unmet.filter(|_| self.failed.is_empty() && self.operations[0] > 0) {
            let (checker, summary) = (Property::Unavailable.name().into(), unmet.reason.clone());
            self.failed.push(FailedCheck {
                checker,
                signatures: vec![String::new()],
                class: Class::Unavailable,
                summary,
            });
            self.undecided = None;
        }
    }

    /// The run as a search counts it. With its `scenario`, a valid run has features.
    pub(super) fn result(&self, origin: Origin, scenario: Option<&Scenario>) -> RunResult {
        let features = scenario.filter(|_| self.is_valid()).map(|scenario| {
            let recipe = Recipe::new(origin.seed(), scenario.time, pinned(scenario, &self.injections));
            (Arc::new(recipe), self.features.moments(scenario.time))
        });
        let kept = self.run.clone().map(|name| KeptRun::Directory { name, has_data: self.has_data });
        let mut result = RunResult {
            failed: self.failed.clone(),
            undecided: self.undecided.clone(),
            is_aborted: self.simulation.as_ref().is_some_and(|record| record.aborted.is_some()),
            features,
            kept: kept.unwrap_or_default(),
            ..RunResult::new(origin)
        };
        let measured = &mut result.measured;
        measured.unchecked_invariants = self.unchecked_invariants.iter().map(Into::into).collect();
        measured.operations = self.operations.map(u64::from);
        measured.simulated = Duration::from_nanos(self.simulation.as_ref().map_or(0, |record| record.virtual_ns));
        measured.blocks = self.blocks().map(|blocks| (blocks.reached, blocks.known));
        measured.marks = self.features.marks.iter().map(|mark| (mark.into(), 1)).collect();
        for kind in self.injections.iter().filter_map(|injection| Kind::named(&injection.event.kind)) {
            *measured.faults.entry(kind.standard_name().into()).or_default() += 1;
        }
        result
    }

    /// The outcome of a run that the harness could not carry out.
    pub(super) fn infrastructure(reason: String) -> RunOutcome {
        RunOutcome { undecided: Some(Undecided::new(Class::Infrastructure, reason)), ..RunOutcome::default() }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.failed.is_empty() && self.undecided.is_none()
    }

    pub(super) fn is_infrastructure(&self) -> bool {
        matches!(self.undecided, Some(Undecided(Class::Infrastructure, ..)))
    }

    /// The coverage, if the run had any native program with breakpoints.
    pub(super) fn blocks(&self) -> Option<&BlockCoverage> {
        self.simulation.as_ref()?.blocks.as_ref().filter(|blocks| blocks.known > 0)
    }

    pub(super) fn trace_hash(&self) -> Option<&str> {
        self.simulation.as_ref().map(|record| record.trace_hash.as_str())
    }

    /// The report that shows an anomaly.
    pub(super) fn showing(&self, anomaly: &Anomaly) -> Option<&FailedCheck> {
        self.failed.iter().find(|check| check.shows(anomaly))
    }
}

impl fmt::Display for RunOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let anomalies: Vec<String> = self.failed.iter().map(|check| check.anomaly().to_string()).collect();
        match &self.undecided {
            Some(Undecided(class, ..)) => write!(f, "unknown ({class})"),
            None if anomalies.is_empty() => f.write_str("valid"),
            None => write!(f, "invalid: {}", anomalies.join(", ")),
        }
    }
}
