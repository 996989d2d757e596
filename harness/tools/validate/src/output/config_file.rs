//! The rows that only the validation of a configuration file has.

use serde::Serialize;

/// The result of testing one guarantee on real servers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct TestedRow {
    pub name: String,
    pub statement: String,
    /// `held`, `violated` in a run, `unsafe` by a static rule only, `unknown` or `untested`.
    #[cfg_attr(feature = "schemars", schemars(extend("enum" = ["held", "violated", "unsafe", "unknown", "untested"])))]
    pub result: String,
    /// Whether the guarantee decides the verdict.
    pub required: bool,
    /// The faults and the observation, or the reason that there is no result.
    pub evidence: String,
    pub writes_lost: Option<usize>,
    pub writes_acknowledged: Option<usize>,
    /// The longest time without an acknowledged write after the leader was killed.
    pub failover_ms: Option<f64>,
    pub counterexample: Vec<String>,
    /// The command that repeats the run of the counterexample.
    pub rerun: Option<String>,
    /// The settings to change.
    pub settings: Vec<CauseRow>,
}

/// A setting that breaks a guarantee.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct CauseRow {
    pub setting: String,
    /// The file and line, or null for a default.
    pub place: Option<String>,
    pub advice: String,
}

/// A setting that differs in the sandbox.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct OverrideRow {
    pub setting: String,
    /// The file and line, or null if the setting was added.
    pub place: Option<String>,
    /// The value in the sandbox, or null if the setting was removed.
    pub value: Option<String>,
    /// `address`, `path`, `command`, `security`, `process`, `per-node` or `unrecognized`.
    pub reason: String,
}

/// The status of one guarantee under a configuration file.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct GuaranteeRow {
    pub name: String,
    pub statement: String,
    /// `provided`, `violated` or `undetermined`.
    #[cfg_attr(feature = "schemars", schemars(extend("enum" = ["provided", "violated", "undetermined"])))]
    pub status: String,
    /// Whether the guarantee decides the verdict.
    pub required: bool,
}

/// A setting in a configuration file.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct SettingRow {
    pub setting: String,
    /// The file and line.
    pub place: String,
}
