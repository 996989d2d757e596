//! Outputs of commands that operate long-running clusters.

use duress_checker_api::{Results, Unmet, Verdict};
use duress_core::history::{Completion, Event};
use duress_real_run::{FaultEvidence, FaultStatus, RunStatus};
use serde::Serialize;

/// The output of `up`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct UpOutput {
    pub(crate) name: String,
}

/// The output of `down`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct DownOutput {
    pub(crate) clusters: Vec<StoppedRow>,
}

/// A cluster that was stopped.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct StoppedRow {
    pub(crate) name: String,
    /// The run directory.
    pub(crate) run: String,
    /// The HTML report.
    pub(crate) report: Option<String>,
    pub(crate) verdict: Option<Verdict>,
    pub(crate) results: Option<Results>,
    /// The obligations that the run did not meet.
    pub(crate) unmet: Vec<Unmet>,
}

/// The output of `ps`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PsOutput {
    pub(crate) clusters: Vec<ClusterRow>,
}

/// A registered cluster.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ClusterRow {
    pub(crate) name: String,
    pub(crate) up: bool,
    pub(crate) state: String,
    pub(crate) scenario: String,
    /// The run directory.
    pub(crate) run: String,
}

/// The output of `status`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct StatusOutput {
    pub(crate) cluster: String,
    pub(crate) status: RunStatus,
    /// Whether the history so far contains a violation.
    pub(crate) violated: bool,
    /// Whether enough nodes run and reach each other. Null if the target declares no quorum.
    pub(crate) has_quorum: Option<bool>,
    /// Whether a node has just answered a request. Null if some node runs, and the target has no client.
    pub(crate) is_serving: Option<bool>,
}

/// The output of `kv` and `lock`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct OperationOutput {
    /// A completion, as in `history.jsonl`.
    #[cfg_attr(test, schemars(with = "serde_json::Map<String, serde_json::Value>"))]
    pub(crate) completion: Completion,
}

/// The output of `load`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LoadOutput {
    pub(crate) rate: Option<f64>,
}

/// The output of `exec`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ExecOutput {
    /// The exit code, or 128 plus the number of the fatal signal.
    pub(crate) exit: i32,
    /// Standard output and standard error.
    pub(crate) output: String,
}

/// The output of `events`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct EventsOutput {
    pub(crate) cluster: String,
    /// The events of the history, without operations.
    #[cfg_attr(test, schemars(with = "Vec<serde_json::Map<String, serde_json::Value>>"))]
    pub(crate) events: Vec<Event>,
}

/// The output of `logs`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LogsOutput {
    pub(crate) cluster: String,
    pub(crate) node: String,
    pub(crate) lines: Vec<String>,
}

/// The output of commands that inject or list faults.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct FaultOutput {
    /// The injected faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) faults: Option<Vec<FaultEvidence>>,
    /// The active faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) active: Option<Vec<FaultStatus>>,
}

/// The output of commands that heal faults.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct HealOutput {
    pub(crate) faults: Vec<FaultEvidence>,
}

/// The output of `record`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RecordOutput {
    /// The scenario.
    pub(crate) yaml: String,
}
