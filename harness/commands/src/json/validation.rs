//! Outputs of `validate`, `compare` and `classify`.

use std::collections::BTreeMap;

use duress_checker_api::Verdict;
use serde::Serialize;

use super::hunts::FindingRow;

/// The output of `validate`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ValidateOutput {
    pub(crate) verdict: Verdict,
    /// `safe`, `unknown`, `unavailable` or `unsafe`.
    #[cfg_attr(test, schemars(extend("enum" = ["safe", "unknown", "unavailable", "unsafe"])))]
    pub(crate) came: String,
    pub(crate) summary: String,
    /// The HTML report.
    pub(crate) report: Option<String>,
    #[serde(flatten)]
    pub(crate) details: ValidateDetails,
}

/// The fields that depend on the mode of `validate`.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ValidateDetails {
    /// Findings that follow from the settings alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rules: Option<Vec<RuleRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) trials: Option<Vec<TrialRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) levels: Option<Vec<LevelRow>>,
    /// The result of model checking a small cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) proof: Option<Option<String>>,
    /// With `--matrix`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cells: Option<Vec<CellRow>>,
    /// The setting that `--minimize` varies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
    /// The safe value next to `broken`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) safe: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) broken: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tried: Option<Vec<BoundaryRow>>,
    /// The product that reads the configuration file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) product: Option<String>,
    /// The configuration files that were read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) files: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guarantees: Option<Vec<GuaranteeRow>>,
    /// Findings beyond the limit of `rules`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) omitted_rules: Option<usize>,
    /// The settings that a rule used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) examined: Option<Vec<SettingRow>>,
    /// The settings that no rule used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unexamined: Option<Vec<SettingRow>>,
    /// With `--run`, the result for each guarantee.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tested: Option<Vec<TestedRow>>,
    /// With `--run`, the differences from the configuration files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) overrides: Option<Vec<OverrideRow>>,
    /// The runs that tested a configuration file. Empty if nothing was run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) real_runs: Option<Vec<RealRunRow>>,
}

/// The result of testing one guarantee on real servers.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct TestedRow {
    pub(crate) name: String,
    pub(crate) statement: String,
    /// `held`, `violated` in a run, `unsafe` by a static rule only, `unknown` or `untested`.
    #[cfg_attr(test, schemars(extend("enum" = ["held", "violated", "unsafe", "unknown", "untested"])))]
    pub(crate) result: String,
    /// Whether the guarantee decides the verdict.
    pub(crate) required: bool,
    /// The faults and the observation, or the reason that there is no result.
    pub(crate) evidence: String,
    pub(crate) writes_lost: Option<usize>,
    pub(crate) writes_acknowledged: Option<usize>,
    /// The longest time without an acknowledged write after the leader was killed.
    pub(crate) failover_ms: Option<f64>,
    pub(crate) counterexample: Vec<String>,
    /// The command that repeats the run of the counterexample.
    pub(crate) rerun: Option<String>,
    /// The settings to change.
    pub(crate) settings: Vec<CauseRow>,
}

/// A setting that breaks a guarantee.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CauseRow {
    pub(crate) setting: String,
    /// The file and line, or null for a default.
    pub(crate) place: Option<String>,
    pub(crate) advice: String,
}

/// A setting that differs in the sandbox.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct OverrideRow {
    pub(crate) setting: String,
    /// The file and line, or null if the setting was added.
    pub(crate) place: Option<String>,
    /// The value in the sandbox, or null if the setting was removed.
    pub(crate) value: Option<String>,
    /// `address`, `path`, `command`, `security`, `process`, `per-node` or `unrecognized`.
    pub(crate) reason: String,
}

/// One run on real processes.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RealRunRow {
    pub(crate) name: String,
    pub(crate) seed: u64,
    pub(crate) verdict: Verdict,
    pub(crate) summary: String,
    /// The stored run, with its `scenario.yaml`. Null if the run did not start.
    pub(crate) directory: Option<String>,
    pub(crate) elapsed_s: f64,
}

/// A finding of a static rule. The optional fields apply to configuration files.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RuleRow {
    /// Whether the finding violates a guarantee.
    pub(crate) breaks: bool,
    /// The finding.
    pub(crate) what: String,
    /// The explanation.
    pub(crate) why: String,
    /// The file and line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) place: Option<String>,
    /// `rejected`, `violated`, `undetermined` or `warning`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("enum" = ["rejected", "violated", "undetermined", "warning"])))]
    pub(crate) impact: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guarantee: Option<Option<String>>,
    /// Empty for a syntax error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) setting: Option<String>,
}

/// The status of one guarantee under a configuration file.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct GuaranteeRow {
    pub(crate) name: String,
    pub(crate) statement: String,
    /// `provided`, `violated` or `undetermined`.
    #[cfg_attr(test, schemars(extend("enum" = ["provided", "violated", "undetermined"])))]
    pub(crate) status: String,
    /// Whether the guarantee decides the verdict.
    pub(crate) required: bool,
}

/// A setting in a configuration file.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SettingRow {
    pub(crate) setting: String,
    /// The file and line.
    pub(crate) place: String,
}

/// One hunt of a validation.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct TrialRow {
    /// The workload or setting.
    pub(crate) name: String,
    pub(crate) runs: u64,
    /// `safe`, `unknown`, `unavailable` or `unsafe`.
    #[cfg_attr(test, schemars(extend("enum" = ["safe", "unknown", "unavailable", "unsafe"])))]
    pub(crate) came: String,
    pub(crate) promises: Vec<PropertyRow>,
    /// The runs, unless they were simulated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) real_runs: Option<Vec<RealRunRow>>,
}

/// The result for one guarantee.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PropertyRow {
    pub(crate) name: String,
    /// Whether the guarantee held, or null if unknown.
    pub(crate) kept: Option<bool>,
    /// A summary.
    pub(crate) words: String,
    pub(crate) finding: Option<FindingRow>,
}

/// The result for one service level.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LevelRow {
    pub(crate) level: String,
    /// Whether the level was met, or null if unknown.
    pub(crate) kept: Option<bool>,
    /// A summary.
    pub(crate) words: String,
}

/// One combination of settings.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CellRow {
    pub(crate) settings: BTreeMap<String, String>,
    /// `safe`, `unknown`, `unavailable`, `unsafe`, or `-` if the combination was refused.
    #[cfg_attr(test, schemars(extend("enum" = ["safe", "unknown", "unavailable", "unsafe", "-"])))]
    pub(crate) came: String,
    /// A summary.
    pub(crate) words: String,
    pub(crate) costs: Option<CostRow>,
    pub(crate) trial: Option<TrialRow>,
}

/// Median latencies and the longest outage.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CostRow {
    pub(crate) read_ms: f64,
    pub(crate) change_ms: f64,
    pub(crate) longest_outage_ms: f64,
}

/// One value that `--minimize` tried.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct BoundaryRow {
    pub(crate) value: String,
    pub(crate) trial: TrialRow,
}

/// The output of `compare`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CompareOutput {
    /// The number of runs per configuration.
    pub(crate) runs: u64,
    pub(crate) a: SideRow,
    pub(crate) b: SideRow,
    pub(crate) figures: Vec<MetricRow>,
    /// The runs, unless they were simulated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) real_runs: Option<Vec<RealRunRow>>,
}

/// One of the compared configurations.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SideRow {
    /// A description.
    pub(crate) what: String,
    /// The guarantees.
    pub(crate) promises: String,
    /// Runs that violated a guarantee.
    pub(crate) broke: u64,
}

/// The means of one metric.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MetricRow {
    pub(crate) name: String,
    pub(crate) unit: String,
    pub(crate) a: f64,
    pub(crate) b: f64,
    /// The mean difference between runs of the same seed.
    pub(crate) difference: f64,
    /// The half-width of the 95 % confidence interval.
    pub(crate) bound: f64,
}

/// The output of `classify`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ClassifyOutput {
    /// The PACELC class, such as PC/EC.
    pub(crate) class: String,
    /// The number of runs of each kind.
    pub(crate) runs: u64,
    pub(crate) cut: PartitionedRow,
    pub(crate) whole: ConnectedRow,
}

/// Behaviour during a partition. Shares are those of the worst-served client host.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PartitionedRow {
    pub(crate) reads_served: f64,
    pub(crate) changes_served: f64,
    pub(crate) inconsistent_runs: u64,
}

/// Behaviour over slow links, without a partition.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ConnectedRow {
    pub(crate) read_round_trips: f64,
    pub(crate) change_round_trips: f64,
    pub(crate) inconsistent_runs: u64,
}
