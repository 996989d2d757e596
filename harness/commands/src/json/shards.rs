//! Outputs of `merge`, of `campaign`, and of a shard of `hunt` or `validate`.

use std::collections::BTreeMap;
use std::path::Path;

use duress_campaign::shards::CellResult;
use duress_checker_api::{Class, Verdict};
use duress_engine::hunt::output::{AsWrittenRow, KnownFindingRow};
use duress_hunt::{FindingRecord, Totals};
use duress_suite::EntryResult;
use duress_validate::matrix::{Axis, settings_at};
use serde::Serialize;
use smol_str::SmolStr;

use super::hunts::{CoverageRow, OutcomeCounts};
use super::validation::CostRow;

/// The output of `merge` and `campaign collect`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MergeOutput {
    pub(crate) verdict: Verdict,
    pub(crate) class: Option<Class>,
    /// The verdict and its reason.
    pub(crate) headline: String,
    /// The totals, as a sentence.
    pub(crate) summary: String,
    /// The name of the scenario or suite.
    pub(crate) name: String,
    /// The seed that all shards were given.
    pub(crate) first_seed: Option<u64>,
    /// The number of shards of the whole command.
    pub(crate) shards: u32,
    /// The shards without a result file.
    pub(crate) missing: Vec<u32>,
    /// The shards that have work left.
    pub(crate) unfinished: Vec<u32>,
    /// The directory of the repro files.
    pub(crate) directory: String,
    /// The HTML report.
    pub(crate) report: Option<String>,
    /// Present for a hunt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hunt: Option<MergedHuntRow>,
    /// Present for a suite.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) entries: Option<Vec<EntryResult>>,
    /// Present for a matrix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cells: Option<Vec<MergedCellRow>>,
}

/// The output of `hunt --shard` and `validate --shard`. Its verdict covers only that shard.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ShardOutput {
    /// The shard's index, starting at 1.
    pub(crate) shard: u32,
    /// The result file.
    pub(crate) file: String,
    #[serde(flatten)]
    pub(crate) results: MergeOutput,
}

/// The totals of a hunt's shards.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MergedHuntRow {
    runs: u64,
    clean: u64,
    failed: u64,
    unknown: u64,
    /// The number of runs on processes that could not be carried out.
    infrastructure: u64,
    first_unknown_seed: Option<u64>,
    /// The number of runs without a verdict, for up to 20 reasons.
    reasons: BTreeMap<String, u64>,
    /// The runs of the scenario as written. Null if every run is one.
    as_written: Option<AsWrittenRow>,
    /// The upper bound at 95 % confidence, from the independent runs. Null without any, and above 10,000 failed runs.
    failure_rate_at_most: Option<f64>,
    /// The number of times that each mark was reached.
    marks: BTreeMap<SmolStr, u64>,
    operations: OutcomeCounts,
    events: u64,
    simulated_s: f64,
    /// The sum over all shards.
    elapsed_s: f64,
    findings: Vec<MergedFindingRow>,
    /// The entries of `known_findings`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    known_findings: Vec<KnownFindingRow>,
    /// The number of times that nodes reported each fact.
    facts: BTreeMap<SmolStr, u64>,
    coverage: Vec<CoverageRow>,
    /// The number of faults of each kind that were injected into processes.
    faults: BTreeMap<SmolStr, u64>,
    /// The target's assumption, and whether the faults respected it.
    assumption: Option<String>,
    /// A seed whose two simulations differed.
    nondeterministic_seed: Option<u64>,
}

/// A violation, with the smallest repro of any shard.
#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MergedFindingRow {
    /// The violated property.
    pub(crate) property: String,
    /// The kind of failure, if the checker distinguishes several.
    pub(crate) signature: String,
    pub(crate) class: Class,
    pub(crate) summary: String,
    pub(crate) explanation: Vec<String>,
    /// The counterexample, step by step.
    #[serde(rename = "story")]
    pub(crate) counterexample: Vec<String>,
    /// For processes, up to 14 lines: the broken promise, and the events that explain the violation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) excerpt: Vec<String>,
    /// The number of runs that showed the violation.
    pub(crate) runs: u64,
    /// The lowest seed of those runs.
    pub(crate) seed: u64,
    /// The seed of the run that was shrunk to the repro.
    pub(crate) repro_seed: u64,
    /// Whether `hunt --seed REPRO_SEED --runs 1` repeats that run.
    pub(crate) seed_repeats: bool,
    pub(crate) faults: usize,
    pub(crate) nodes: u16,
    pub(crate) operations: usize,
    pub(crate) shrunk_completely: bool,
    pub(crate) repeatable: bool,
    /// The repro file.
    pub(crate) repro: String,
    /// The history file of a simulated violation that is not repeatable.
    pub(crate) history: Option<String>,
    /// The command that replays the repro, without `--allow-programs`.
    pub(crate) replay: String,
}

/// One combination of settings that a shard has tested.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MergedCellRow {
    settings: BTreeMap<String, String>,
    /// `safe`, `unknown`, `unavailable`, `unsafe`, or `-` if the combination was refused.
    #[cfg_attr(test, schemars(extend("enum" = ["safe", "unknown", "unavailable", "unsafe", "-"])))]
    came: String,
    /// A summary.
    words: String,
    costs: Option<CostRow>,
    runs: u64,
    findings: Vec<MergedFindingRow>,
}

/// The output of `campaign submit`, `campaign status` and `campaign cancel`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CampaignOutput {
    /// `slurm` or `kubernetes`.
    #[cfg_attr(test, schemars(extend("enum" = ["slurm", "kubernetes"])))]
    pub(crate) engine: String,
    /// The name of the job.
    pub(crate) job: String,
    /// The shared directory.
    pub(crate) directory: String,
    pub(crate) shards: u32,
    /// From `submit`, the script or manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) definition: Option<String>,
    /// From `status`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<CampaignStatusRow>,
}

/// The shards of a campaign by state, and their results so far.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CampaignStatusRow {
    pub(crate) finished: u32,
    pub(crate) running: u32,
    pub(crate) waiting: u32,
    /// The unfinished shards that the engine will not start again.
    pub(crate) stopped: Vec<u32>,
    /// The number of runs, suite entries or matrix combinations.
    pub(crate) results: u64,
    /// The number of those with a violation.
    pub(crate) failed: u64,
}

impl MergeOutput {
    /// The output without any results.
    pub(crate) fn unknown() -> MergeOutput {
        MergeOutput {
            verdict: Verdict::Unknown,
            class: Some(Class::Inconclusive),
            headline: "UNKNOWN: no shard has written a result file".into(),
            summary: String::new(),
            name: String::new(),
            first_seed: None,
            shards: 0,
            missing: Vec::new(),
            unfinished: Vec::new(),
            directory: String::new(),
            report: None,
            hunt: None,
            entries: None,
            cells: None,
        }
    }
}

impl MergedHuntRow {
    pub(crate) fn new(hunt: &Totals, findings: Vec<MergedFindingRow>) -> MergedHuntRow {
        let processes = hunt.processes.clone().unwrap_or_default();
        MergedHuntRow {
            runs: hunt.runs,
            clean: hunt.clean(),
            failed: hunt.failed,
            unknown: hunt.unknown,
            infrastructure: processes.infrastructure,
            first_unknown_seed: hunt.first_unknown_seed,
            reasons: hunt.reasons.clone(),
            as_written: AsWrittenRow::of(hunt),
            failure_rate_at_most: hunt.failure_rate_at_most(),
            marks: hunt.marks.clone(),
            operations: hunt.operations.into(),
            events: hunt.events,
            simulated_s: hunt.simulated.as_secs_f64(),
            elapsed_s: hunt.elapsed.as_secs_f64(),
            findings,
            known_findings: KnownFindingRow::all(hunt),
            facts: hunt.facts.clone(),
            coverage: CoverageRow::all(hunt),
            faults: processes.faults,
            assumption: hunt.assumption.clone(),
            nondeterministic_seed: hunt.nondeterministic_seed,
        }
    }
}

impl MergedFindingRow {
    pub(crate) fn new(
        finding: &FindingRecord,
        repro: &Path,
        history: Option<&Path>,
        replay: String,
    ) -> MergedFindingRow {
        MergedFindingRow {
            property: finding.property.clone(),
            signature: finding.signature.clone(),
            class: finding.class,
            summary: finding.summary.clone(),
            explanation: finding.explanation.clone(),
            counterexample: finding.counterexample.clone(),
            excerpt: finding.excerpt.clone(),
            runs: finding.runs,
            seed: finding.seed,
            repro_seed: finding.repro_seed,
            seed_repeats: !finding.needs_repro,
            faults: finding.faults,
            nodes: finding.nodes,
            operations: finding.operations,
            shrunk_completely: finding.shrunk_completely,
            repeatable: finding.repeatable,
            repro: repro.display().to_string(),
            history: history.map(|path| path.display().to_string()),
            replay,
        }
    }
}

impl MergedCellRow {
    pub(crate) fn new(axes: &[Axis], at: usize, cell: &CellResult, findings: Vec<MergedFindingRow>) -> MergedCellRow {
        let costs =
            |[read_ms, change_ms, longest_outage_ms]: [f64; 3]| CostRow { read_ms, change_ms, longest_outage_ms };
        MergedCellRow {
            settings: axes.iter().map(|axis| axis.name.clone()).zip(settings_at(axes, at)).collect(),
            came: cell.label.clone(),
            words: cell.summary.clone(),
            costs: cell.costs_ms.map(costs),
            runs: cell.runs,
            findings,
        }
    }
}
