//! The result of a hunt, as the library returns it, as `--json` prints it and as `hunt.json` stores it.
//!
//! The JSON Schema is generated from these types. A field that is renamed or removed needs a new schema version.

mod rows;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use duress_checker_api::{Class, Conclusion, Verdict};
use duress_hunt::{Divergence, Finding, Totals};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

pub use self::rows::{AsWrittenRow, CoverageRow, KnownFindingRow, OutcomeCounts, RealHuntRow, UndecidedRow};
use super::Search;

/// The result of a hunt, or of all its shards. `Display` prints the counterexamples and the verdict.
#[must_use = "a violation is reported in the verdict, not as an error"]
#[derive(Clone, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct HuntReport {
    /// Invalid if there is a finding. Otherwise unknown if the hunt was stopped, or if the scenario as written or most
    /// runs had no verdict.
    pub verdict: Verdict,
    /// The cause of an invalid or unknown verdict.
    pub class: Option<Class>,
    /// The verdict and its reason.
    pub headline: String,
    /// Whether the user stopped the hunt.
    pub interrupted: bool,
    /// One finding for each anomaly, in the order of their discovery.
    pub findings: Vec<Finding>,
    /// The entries of `known_findings`. Runs whose violations are all known count neither as clean nor as failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known_findings: Vec<KnownFindingRow>,
    /// Sentences about the runs without a verdict, and about everything that was excused.
    pub caveats: Vec<String>,
    /// The target's assumption, and whether the faults respected it.
    pub assumption: Option<String>,
    /// The counts of the search, and the result of the determinism check.
    #[serde(flatten)]
    pub stats: HuntStats,
    /// How often each situation was tested. Situations that were possible but never occurred have a zero.
    pub coverage: Vec<CoverageRow>,
    /// Present for a hunt on real processes or simulated programs, which leaves `events`, `facts` and `coverage` empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub real: Option<RealHuntRow>,
    /// The directory of the hunt, if it stores files.
    #[serde(serialize_with = "duress_hunt::serialize_path")]
    pub directory: Option<PathBuf>,
    /// The repro file of the first run of state machines without a verdict.
    #[serde(serialize_with = "duress_hunt::serialize_path")]
    pub first_unknown_repro: Option<PathBuf>,
    /// The HTML report. `hunt.json` omits this field.
    pub report: Option<String>,
}

/// The counts of a hunt's search.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct HuntStats {
    /// The failure rate, as a sentence.
    pub statistics: String,
    /// `guided` if some runs were derived from others, and otherwise `random`.
    pub search: String,
    /// The number of runs, without reruns.
    pub runs: u64,
    /// The runs with a valid verdict.
    pub clean: u64,
    /// The runs with a violation.
    pub failed: u64,
    /// The runs with an unknown verdict.
    pub unknown: u64,
    /// The seed of the first of those.
    pub first_unknown_seed: Option<u64>,
    /// The number of unknown verdicts by reason.
    pub reasons: BTreeMap<String, u64>,
    /// The runs of the scenario as written. Null if every run is one.
    pub as_written: Option<AsWrittenRow>,
    /// The runs that were not derived from others.
    pub independent_runs: u64,
    /// The upper bound at 95 % confidence, from the independent runs. It is 1 if they bound nothing.
    pub failure_rate_at_most: f64,
    /// The number of distinct features that a guided search reached.
    pub features: Option<usize>,
    /// The number of times that each mark was reached; for programs, the number of runs.
    pub marks: BTreeMap<SmolStr, u64>,
    /// The number of times that nodes reported each fact.
    pub facts: BTreeMap<SmolStr, u64>,
    /// The number of exits and forced stops that were no violation, by process and reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub excused_exits: BTreeMap<SmolStr, u64>,
    /// The operations of all runs.
    pub operations: OutcomeCounts,
    /// The events that the simulator of state machines handled.
    pub events: u64,
    /// The virtual time of all runs.
    pub simulated_s: f64,
    /// The real time; for shards, their sum.
    pub elapsed_s: f64,
    /// The first difference between two simulations of one seed. Shards keep only the seed.
    pub nondeterminism: Option<Divergence>,
}

impl HuntReport {
    /// The result of the runs in `totals`, without any paths.
    pub fn new(totals: &Totals, conclusion: Conclusion, headline: String) -> HuntReport {
        HuntReport {
            verdict: conclusion.verdict,
            class: conclusion.class,
            headline,
            interrupted: false,
            findings: totals.findings.clone(),
            known_findings: KnownFindingRow::all(totals),
            caveats: totals.caveats().into_iter().map(|(label, value)| format!("{label}: {value}")).collect(),
            assumption: totals.assumption.clone(),
            stats: HuntStats::from(totals),
            coverage: CoverageRow::all(totals),
            real: RealHuntRow::of(totals),
            directory: None,
            first_unknown_repro: None,
            report: None,
        }
    }

    /// The reasons for unknown runs, the failure rate and the verdict, as plain text.
    pub fn conclusion(&self) -> String {
        let caveats: String = self.caveats.iter().map(|line| format!("{line}\n")).collect();
        format!("{caveats}{}\n\n{}", self.stats.statistics, self.headline)
    }
}

impl From<&Totals> for HuntStats {
    fn from(totals: &Totals) -> HuntStats {
        let of_shards =
            totals.nondeterministic_seed.map(|seed| Divergence { seed, event: None, first: None, second: None });
        HuntStats {
            statistics: totals.statistics(),
            search: if totals.guided { Search::Guided } else { Search::Random }.to_string(),
            runs: totals.runs,
            clean: totals.clean(),
            failed: totals.failed,
            unknown: totals.unknown,
            first_unknown_seed: totals.first_unknown_seed,
            reasons: totals.reasons.clone(),
            as_written: AsWrittenRow::of(totals),
            independent_runs: totals.independent.map_or(0, |tally| tally.runs()),
            failure_rate_at_most: totals.failure_rate_at_most().unwrap_or(1.0),
            features: totals.guided.then_some(totals.features),
            marks: totals.marks.clone(),
            facts: totals.facts.clone(),
            excused_exits: totals.excused_exits.clone(),
            operations: totals.operations.into(),
            events: totals.events,
            simulated_s: totals.simulated.as_secs_f64(),
            elapsed_s: totals.elapsed.as_secs_f64(),
            nondeterminism: totals.nondeterminism.clone().or(of_shards),
        }
    }
}

impl fmt::Display for HuntReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(divergence) = &self.stats.nondeterminism {
            writeln!(f, "warning: {divergence}\n")?;
        }
        for finding in &self.findings {
            writeln!(f, "{}", finding.describe(self.stats.runs, usize::MAX))?;
            if let Some(path) = &finding.path {
                writeln!(f, "  repro: {}", path.display())?;
            }
            writeln!(f)?;
        }
        f.write_str(&self.conclusion())
    }
}

impl fmt::Debug for HuntReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
