//! The parts of a [`HuntReport`](super::HuntReport).

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use duress_checker_api::Class;
use duress_hunt::{KnownRuns, Totals, UndecidedRuns};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The runs that a hunt has executed and checked as `run` does, with all steps and limits.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct AsWrittenRow {
    pub runs: u64,
    pub clean: u64,
    pub failed: u64,
    pub first_unknown_seed: Option<u64>,
    /// The number of unknown verdicts by unmet obligation.
    pub reasons: BTreeMap<String, u64>,
    /// How the other runs differ.
    pub variation: String,
}

impl AsWrittenRow {
    /// The runs as written, if the other runs differ from them.
    pub(super) fn of(totals: &Totals) -> Option<AsWrittenRow> {
        totals.written_claim().map(|written| AsWrittenRow {
            runs: written.tally.runs(),
            clean: written.tally.valid,
            failed: written.tally.invalid,
            first_unknown_seed: written.first_unknown_seed,
            reasons: written.reasons.clone(),
            variation: format!("The other runs {}.", written.variation),
        })
    }
}

/// A violation that the scenario lists as known.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct KnownFindingRow {
    /// The property, and any signature in parentheses.
    pub name: String,
    pub reason: String,
    /// The number of runs that showed the violation.
    pub runs: u64,
}

impl KnownFindingRow {
    /// The known findings of a hunt.
    pub(super) fn all(totals: &Totals) -> Vec<KnownFindingRow> {
        let row = |(name, KnownRuns { reason, runs })| KnownFindingRow { name, reason, runs };
        totals.known.findings.clone().into_iter().map(row).collect()
    }
}

/// The details of a hunt on real processes.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct RealHuntRow {
    pub backend: String,
    /// The number of runs that could not be carried out. They are not part of `unknown`.
    pub infrastructure: u64,
    pub undecided: Vec<UndecidedRow>,
    /// The number of injected faults of each kind.
    pub faults: BTreeMap<SmolStr, u64>,
    /// Whether each experiment of the checklist is done, by fault and victim.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checklist: BTreeMap<SmolStr, BTreeMap<SmolStr, bool>>,
    /// The number of basic blocks that simulated native programs reached.
    pub blocks_reached: Option<u64>,
    /// The number of basic blocks in those programs and their libraries.
    pub blocks_known: Option<u64>,
    /// The kinds of faults that struck at each event of simulated programs, by the event's category and description.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub events: BTreeMap<SmolStr, BTreeMap<String, BTreeSet<SmolStr>>>,
}

impl RealHuntRow {
    pub(super) fn of(totals: &Totals) -> Option<RealHuntRow> {
        let undecided = |(reason, runs): (&String, &UndecidedRuns)| UndecidedRow {
            class: runs.class,
            reason: reason.clone(),
            seeds: runs.seeds.clone(),
            run: None,
        };
        totals.processes.as_ref().map(|counts| RealHuntRow {
            backend: counts.backend.clone(),
            infrastructure: counts.infrastructure,
            undecided: totals.undecided.iter().map(undecided).collect(),
            faults: counts.faults.clone(),
            checklist: totals.checklist.experiments.clone(),
            blocks_reached: counts.blocks.map(|(reached, _)| reached),
            blocks_known: counts.blocks.map(|(_, known)| known),
            events: counts.events.0.clone(),
        })
    }
}

/// Real runs that have no verdict for the same reason.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct UndecidedRow {
    pub class: Class,
    pub reason: String,
    pub seeds: Vec<u64>,
    /// The directory of the first run.
    pub run: Option<PathBuf>,
}

/// The number of operations by outcome.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct OutcomeCounts {
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
}

impl From<[u64; 3]> for OutcomeCounts {
    fn from([ok, fail, info]: [u64; 3]) -> OutcomeCounts {
        OutcomeCounts { ok, fail, info }
    }
}

/// The number of times that a fault hit in one situation.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct CoverageRow {
    /// The fault, or another event.
    pub event: String,
    /// The affected role.
    pub role: String,
    /// The state of the cluster.
    pub state: String,
    pub count: u64,
}

impl CoverageRow {
    /// The situations of a hunt, in alphabetical order.
    pub fn all(totals: &Totals) -> Vec<CoverageRow> {
        let row = |(key, count): (&String, &u64)| {
            let mut parts = key.splitn(3, '/').map(String::from);
            let [event, role, state] = [(); 3].map(|()| parts.next().unwrap_or_default());
            CoverageRow { event, role, state, count: *count }
        };
        let mut rows: Vec<_> = totals.coverage.iter().map(row).collect();
        rows.sort_by(|a, b| (&a.event, &a.role, &a.state).cmp(&(&b.event, &b.role, &b.state)));
        rows
    }
}
