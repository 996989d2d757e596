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
    /// The command that replays a simulated counterexample exactly.
    pub replay: Option<String>,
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
    /// `address`, `path`, `command`, `security`, `process`, `per-node`, `machine` or `unrecognized`.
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

/// One of the unrelated deployments in an input.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct DeploymentRow {
    /// The name of its first workload or service.
    pub name: String,
    pub product: String,
    pub verdict: duress_checker_api::Verdict,
}

/// A setting in a configuration file.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct SettingRow {
    pub setting: String,
    /// The file and line.
    pub place: String,
}

/// The smallest change of settings that provides the required guarantees.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PatchRow {
    /// Empty if no setting helps.
    pub edits: Vec<EditRow>,
    /// The broken guarantees that no rule finds broken after the edits.
    pub fixed: Vec<String>,
    pub unfixed: Vec<UnfixedRow>,
    /// The commands that apply the edits to a running system, and comments that start with `#`.
    pub live_steps: Vec<String>,
    /// With `--run`, the test of the patched configuration. It does not affect the verdict.
    pub test: Option<PatchTestRow>,
}

/// A new value for one setting.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct EditRow {
    pub setting: String,
    pub file: String,
    /// The line that takes effect, or null if the setting must be added.
    pub line: Option<usize>,
    /// The YAML mapping that contains the setting, as a dotted path.
    pub section: Option<String>,
    /// The setting with its new value, in the file's syntax.
    pub text: String,
}

/// A guarantee that the patch does not provide.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct UnfixedRow {
    pub name: String,
    pub reason: String,
}

/// The result of running the patched configuration.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PatchTestRow {
    /// The result, or the reason that there is none.
    pub summary: String,
    /// The guarantees that were tested.
    pub tested: Vec<TestedRow>,
    /// The median write latency before any fault.
    pub write_latency: Option<ChangeRow>,
    /// The conditions under which the latency was measured.
    pub latency_note: Option<String>,
    /// The longest time without an acknowledged write after the leader was killed.
    pub failover_time: Option<ChangeRow>,
    /// The directories of the runs.
    pub runs: Vec<String>,
}

/// A time without and with the patch.
#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct ChangeRow {
    pub original_ms: f64,
    pub patched_ms: f64,
}
