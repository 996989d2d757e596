//! Outputs of `compare` and `classify`. Those of `validate` are in [`duress_validate::output`].

pub(crate) use duress_validate::output::config_file::*;
pub(crate) use duress_validate::output::{CostRow, RealRunRow, ValidateDetails, ValidateOutput};
use serde::Serialize;

/// The output of `compare`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CompareOutput {
    /// The number of runs per configuration.
    pub(crate) runs: u64,
    pub(crate) a: SideRow,
    pub(crate) b: SideRow,
    pub(crate) metrics: Vec<MetricRow>,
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
    pub(crate) guarantees: String,
    /// Runs that violated a guarantee.
    pub(crate) violations: u64,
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
    pub(crate) partitioned: PartitionedRow,
    pub(crate) connected: ConnectedRow,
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
