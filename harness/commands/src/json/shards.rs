//! Outputs of `merge`, of `campaign`, and of a shard of `hunt` or `validate`.

use std::collections::BTreeMap;

use duress_campaign::shards::CellResult;
use duress_checker_api::{Class, Verdict};
use duress_engine::hunt::HuntReport;
use duress_hunt::Finding;
use duress_suite::EntryResult;
use duress_validate::matrix::{Axis, settings_at};
use serde::Serialize;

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
    pub(crate) hunt: Option<HuntReport>,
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

/// One combination of settings that a shard has tested.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MergedCellRow {
    settings: BTreeMap<String, String>,
    /// `safe`, `unknown`, `unavailable`, `unsafe`, or `-` if the combination was refused.
    #[cfg_attr(test, schemars(extend("enum" = ["safe", "unknown", "unavailable", "unsafe", "-"])))]
    safety: String,
    /// A summary.
    summary: String,
    costs: Option<CostRow>,
    runs: u64,
    findings: Vec<Finding>,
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

impl MergedCellRow {
    pub(crate) fn new(axes: &[Axis], at: usize, cell: &CellResult) -> MergedCellRow {
        let costs =
            |[read_ms, change_ms, longest_outage_ms]: [f64; 3]| CostRow { read_ms, change_ms, longest_outage_ms };
        MergedCellRow {
            settings: axes.iter().map(|axis| axis.name.clone()).zip(settings_at(axes, at)).collect(),
            safety: cell.label.clone(),
            summary: cell.summary.clone(),
            costs: cell.costs_ms.map(costs),
            runs: cell.runs,
            findings: cell.findings.clone(),
        }
    }
}
