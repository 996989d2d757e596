//! The part of a run's results that a hunt journals.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use duress_checker_api::{Class, Decision};
use duress_core::history::{Event, EventKind, Outcome};
use duress_fault::Kind;
use duress_health::excused_exits;
use duress_hunt::Rate;
use duress_hunt::guided::{Moment, Recipe};
use duress_hunt::{Anomaly, FailedCheck, KeptRun, Origin, RunResult, Undecided};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::events::RunEvents;
use super::experience::RunCost;
use super::features::RunFeatures;
use super::pin::{Injection, injections, pinned, schedule};
use crate::check::failed_checks;
use crate::program_sim::{BlockCoverage, SimulationRecord};
use crate::replay::{Reproduction, Situation, idle_faults};

/// A run is starved if fewer than one in this many operations succeed.
const STARVED_RATIO: u64 = 4;

/// The result of one run.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct RunOutcome {
    pub(super) failed: Vec<FailedCheck>,
    /// The cause and the explanation, if the run has no verdict.
    pub(super) undecided: Option<Undecided>,
    /// Whether any obligation is unmet, whatever the verdict.
    #[serde(default)]
    pub(super) has_unmet: bool,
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
    /// Whether the run was simulated, and no isolated run has confirmed it.
    #[serde(default)]
    pub(super) is_unconfirmed: bool,
    /// Whether its verdict needs a run without faults, which was abandoned.
    #[serde(default)]
    pub(super) lacks_control: bool,
    /// Whether the run had faults, and none of them was verified to take effect.
    #[serde(default)]
    pub(super) is_undisturbed: bool,
    /// The faults that took effect, and the triggers that fired. The journals of earlier releases have no record of them.
    #[serde(default)]
    pub(super) situation: Option<Situation>,
    /// The faults that met none of the target's calls or connections.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) idle_faults: BTreeSet<u64>,
    /// The events of a simulated run that has failed or is a regression.
    #[serde(skip)]
    pub(super) events: Option<Arc<RunEvents>>,
    /// The cost of a run of the search, unless it comes from a journal.
    #[serde(skip)]
    pub(super) cost: Option<RunCost>,
    /// The coverage of a run of the search.
    #[serde(default)]
    pub(super) features: RunFeatures,
    /// The Antithesis assertions that a run of the search declared as marks, and whether it reached each.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) assertions: BTreeMap<String, bool>,
    /// The exits and forced stops that were no violation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) excused_exits: BTreeMap<SmolStr, u64>,
}

impl RunOutcome {
    pub(super) fn new(decision: &Decision, events: &[Event]) -> RunOutcome {
        let operations = [Outcome::Ok, Outcome::Fail, Outcome::Info].map(|outcome| {
            let counts = |event: &&Event| matches!(&event.kind, EventKind::Complete(done) if done.outcome == outcome);
            u32::try_from(events.iter().filter(counts).count()).unwrap_or(u32::MAX)
        });
        RunOutcome {
            failed: failed_checks(decision),
            undecided: Undecided::of(decision),
            has_unmet: !decision.unmet.is_empty(),
            injections: injections(events),
            situation: Some(Situation::of(events)),
            idle_faults: idle_faults(events),
            excused_exits: excused_exits::count_for_hunt(events),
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

    /// The run as a search counts it. With its `scenario`, a complete run has features.
    pub(super) fn result(&self, origin: Origin, scenario: Option<&Scenario>) -> RunResult {
        let features = scenario.filter(|_| self.is_complete()).map(|scenario| {
            // A simulated run makes the same choices again.
            let faults =
                if self.simulation.is_some() { schedule(scenario) } else { pinned(scenario, &self.injections) };
            let recipe = Recipe::new(origin.seed(), scenario.duration, faults).in_rounds(scenario.limits.round);
            // Nothing branches from the case. The corpus prefers the shortest one for each feature.
            let moment = Moment { at: Duration::ZERO, events: scenario.duration.as_millis() as u64 };
            (Arc::new(recipe), self.features.reached.iter().map(|feature| (*feature, moment)).collect())
        });
        let kept = self.run.clone().map(|name| KeptRun::Directory { name, has_data: self.has_data });
        let [ok, fail, info] = self.operations.map(u64::from);
        let mut result = RunResult {
            has_unmet: self.has_unmet,
            is_starved: ok * STARVED_RATIO < ok + fail + info,
            failed: self.failed.clone(),
            undecided: self.undecided.clone(),
            is_aborted: self.failed.is_empty()
                && (self.lacks_control || self.simulation.as_ref().is_some_and(|record| record.aborted.is_some())),
            is_undisturbed: self.is_undisturbed,
            features,
            kept: kept.unwrap_or_default(),
            ..RunResult::new(origin)
        };
        let measured = &mut result.measured;
        measured.unchecked_invariants = self.unchecked_invariants.iter().map(Into::into).collect();
        measured.operations = [ok, fail, info];
        measured.simulated = Duration::from_nanos(self.simulation.as_ref().map_or(0, |record| record.virtual_ns));
        measured.blocks = self.blocks().map(|blocks| (blocks.reached, blocks.known));
        measured.excused_exits = self.excused_exits.clone();
        measured.aimed = self.features.aimed.clone();
        measured.marks = self.features.marks.iter().map(|mark| (mark.into(), 1)).collect();
        for (name, is_reached) in &self.assertions {
            measured.marks.entry(name.into()).or_insert((*is_reached).into());
        }
        for kind in self.injections.iter().filter_map(|injection| Kind::named(&injection.event.kind)) {
            *measured.faults.entry(kind.name().into()).or_default() += 1;
        }
        result
    }

    /// The outcome of a run that the harness could not carry out.
    pub(super) fn infrastructure(reason: String) -> RunOutcome {
        RunOutcome { undecided: Some(Undecided::new(Class::Infrastructure, reason)), ..RunOutcome::default() }
    }

    /// Whether the run reached its end. A frequent violation must not keep a hunt from learning about all others.
    pub(super) fn is_complete(&self) -> bool {
        !self.is_infrastructure() && self.simulation.as_ref().is_none_or(|record| record.aborted.is_none())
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

    /// The record for a repro of this run.
    pub(super) fn reproduction(&self, rate: Option<Rate>) -> Option<Reproduction> {
        let events = self.events.as_ref().map(|events| events.hashes());
        Some(Reproduction { situation: self.situation.clone()?, rate, events, target: None })
    }

    /// The report that shows an anomaly.
    pub(super) fn showing(&self, anomaly: &Anomaly) -> Option<&FailedCheck> {
        self.failed.iter().find_map(|check| check.showing(anomaly))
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
