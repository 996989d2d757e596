//! The results of a validation, as `--json` prints them and `validate.json` stores them.
//!
//! `docs/schema/output.json` is generated from the doc comments.

pub mod config_file;
mod convert;
mod store;

use std::collections::BTreeMap;

use duress_checker_api::Verdict;
use duress_hunt::Finding;
use serde::Serialize;

use self::config_file::{GuaranteeRow, OverrideRow, PatchRow, SettingRow, TestedRow};

/// The output of `validate`.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct ValidateOutput {
    pub verdict: Verdict,
    /// `safe`, `unknown`, `unavailable` or `unsafe`.
    #[cfg_attr(feature = "schemars", schemars(extend("enum" = ["safe", "unknown", "unavailable", "unsafe"])))]
    pub safety: String,
    pub summary: String,
    /// The HTML report.
    pub report: Option<String>,
    #[serde(flatten)]
    pub details: ValidateDetails,
}

/// The fields that depend on the mode of `validate`.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct ValidateDetails {
    /// Findings that follow from the settings alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<RuleRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trials: Option<Vec<TrialRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub levels: Option<Vec<LevelRow>>,
    /// The result of model checking a small cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<Option<String>>,
    /// With `--matrix`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cells: Option<Vec<CellRow>>,
    /// The setting that `--minimize` varies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The safe value next to `unsafe`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub safe: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "unsafe")]
    pub unsafe_value: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tried: Option<Vec<BoundaryRow>>,
    /// The product that reads the configuration file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub product: Option<String>,
    /// The configuration files that were read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guarantees: Option<Vec<GuaranteeRow>>,
    /// Findings beyond the limit of `rules`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted_rules: Option<usize>,
    /// The settings that a rule used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub examined: Option<Vec<SettingRow>>,
    /// The settings that no rule used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unexamined: Option<Vec<SettingRow>>,
    /// The services of the input about which the verdict says nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unexamined_services: Vec<String>,
    /// With `--run`, the result for each guarantee.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tested: Option<Vec<TestedRow>>,
    /// With `--run`, the differences from the configuration files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overrides: Option<Vec<OverrideRow>>,
    /// The part of the topology that the verdict assumes because the files omit it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assumption: Option<String>,
    /// Whether the installed servers started with the configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub startup_checked: Option<bool>,
    /// The releases that accept the configuration, as text, for each server whose product has a catalog of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub releases: Option<Vec<String>>,
    /// The parts of the input that `--trust` settled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted: Option<Vec<String>>,
    /// The verdict on each deployment, if the input has several unrelated ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deployments: Option<Vec<config_file::DeploymentRow>>,
    /// The change of settings for the broken guarantees of a configuration file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patch: Option<PatchRow>,
    /// With `--run`, whether the runs were simulated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub simulated: Option<bool>,
    /// With `--run --backend sim`, the reason that real processes were used instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback: Option<String>,
    /// The runs that tested a configuration file. Empty if nothing was run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub real_runs: Option<Vec<RealRunRow>>,
}

/// One run on real processes.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct RealRunRow {
    pub name: String,
    pub seed: u64,
    pub verdict: Verdict,
    pub summary: String,
    /// The stored run, with its `scenario.yaml`. Null if the run did not start.
    pub directory: Option<String>,
    pub elapsed_s: f64,
}

/// A finding of a static rule. The optional fields apply to configuration files.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct RuleRow {
    /// Whether the finding violates a guarantee.
    pub breaks: bool,
    /// The finding.
    pub what: String,
    /// The explanation.
    pub why: String,
    /// The file and line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    /// `rejected`, `violated`, `undetermined` or `warning`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(extend("enum" = ["rejected", "violated", "undetermined", "warning"])))]
    pub impact: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guarantee: Option<Option<String>>,
    /// Empty for a syntax error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub setting: Option<String>,
}

/// One hunt of a validation.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct TrialRow {
    /// The workload or setting.
    pub name: String,
    pub runs: u64,
    /// `safe`, `unknown`, `unavailable` or `unsafe`.
    #[cfg_attr(feature = "schemars", schemars(extend("enum" = ["safe", "unknown", "unavailable", "unsafe"])))]
    pub safety: String,
    pub guarantees: Vec<PropertyRow>,
    /// The reason why the hunt has no verdict, with the unmet obligation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
    /// How the hunt's runs differ from the scenario, and why some have no verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
    /// The runs, unless they were simulated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub real_runs: Option<Vec<RealRunRow>>,
}

/// The result for one guarantee.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct PropertyRow {
    pub name: String,
    /// Whether the guarantee held, or null if unknown.
    pub held: Option<bool>,
    /// A summary.
    pub summary: String,
    pub finding: Option<Finding>,
}

/// The result for one service level.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LevelRow {
    pub level: String,
    /// Whether the level was met, or null if unknown.
    pub met: Option<bool>,
    /// A summary.
    pub summary: String,
}

/// One combination of settings.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct CellRow {
    pub settings: BTreeMap<String, String>,
    /// `safe`, `unknown`, `unavailable`, `unsafe`, or `-` if the combination was refused.
    #[cfg_attr(feature = "schemars", schemars(extend("enum" = ["safe", "unknown", "unavailable", "unsafe", "-"])))]
    pub safety: String,
    /// A summary.
    pub summary: String,
    pub costs: Option<CostRow>,
    pub trial: Option<TrialRow>,
}

/// Median latencies and the longest outage.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct CostRow {
    pub read_ms: f64,
    pub change_ms: f64,
    pub longest_outage_ms: f64,
}

/// One value that `--minimize` tried.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct BoundaryRow {
    pub value: String,
    pub trial: TrialRow,
}
