//! Outputs of `hunt`, `replay` and `model`.

use duress_checker_api::Verdict;
pub(crate) use duress_engine::hunt::HuntReport;
use duress_engine::replay::cluster::ReplayTally;
use serde::Serialize;

use super::simulation::SimulatedReplayRow;

/// The output of `replay`. Processes add `counts` and `runs`; the simulator adds the other optional fields.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ReplayOutput {
    pub(crate) verdict: Option<Verdict>,
    /// The property that the repro violates.
    pub(crate) property: String,
    pub(crate) summary: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) explanation: Option<Vec<String>>,
    /// The counterexample, step by step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) counterexample: Option<Vec<String>>,
    /// The number of repetitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) times: Option<u32>,
    /// Whether the trace matches the recorded one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) same_run: Option<bool>,
    /// The reason why the trace differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) difference: Option<Option<String>>,
    /// Sixteen hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) trace_hash: Option<String>,
    /// The version that wrote the repro.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) written_by: Option<String>,
    /// Whether the run or a nearby seed showed the violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) still_occurs: Option<bool>,
    /// Null if no search was needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) search: Option<Option<SearchRow>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) counts: Option<ReplayCounts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) runs: Option<Vec<ReplayRow>>,
    /// Present for simulated programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) simulation: Option<SimulatedReplayRow>,
    /// Present with `--check-fix`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fix: Option<FixRow>,
    /// The checkout whose files ran. Absent if those of a bundle did, or if the input names no project.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) checkout: Option<String>,
    /// Present with `--branch`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) branches: Option<BranchesRow>,
}

/// The answer to whether a repro's bug is fixed.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct FixRow {
    pub(crate) answer: FixAnswerName,
    /// The nearby runs that reached the repro's situation without a violation.
    pub(crate) passed: u64,
    /// The number of such runs that show a fix, for each trigger. Null if the repro has no rate, or if its own run failed.
    pub(crate) needed: Option<u32>,
    /// Sentences about replaced triggers, and the remedy.
    pub(crate) details: Vec<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FixAnswerName {
    /// A run had a violation.
    Broken,
    /// Enough runs passed in the repro's situation.
    Fixed,
    /// Too few runs reached the situation.
    NotReached,
    /// The runs passed in the situation, but the repro has no rate.
    Unmeasured,
}

/// The random futures of a failing run.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct BranchesRow {
    /// The number of futures of each moment.
    pub(crate) futures: u32,
    pub(crate) moments: Vec<MomentRow>,
    /// The first moment from which on every future fails.
    pub(crate) certain_after: Option<MomentRow>,
}

/// A moment of a failing run.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MomentRow {
    /// The time since the start of the run.
    pub(crate) at_s: f64,
    /// The step after which the futures begin.
    pub(crate) step: String,
    /// The number of futures that violate the property.
    pub(crate) failed: u32,
}

/// A search of nearby runs.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SearchRow {
    pub(crate) runs: u64,
    /// Runs that violated another property.
    pub(crate) other: u64,
    pub(crate) unknown: u64,
    pub(crate) elapsed_s: f64,
    /// The seed that shows the violation.
    pub(crate) seed: Option<u64>,
    /// The new repro file.
    pub(crate) repro: Option<String>,
    /// For processes, the repro files of the other violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) other_repros: Vec<String>,
}

/// The number of replays on a real cluster, by result.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ReplayCounts {
    /// Runs that showed the violation.
    pub(crate) shown: u32,
    pub(crate) valid: u32,
    /// Runs that violated another property.
    pub(crate) other: u32,
    pub(crate) unknown: u32,
    /// Runs that could not be carried out.
    pub(crate) failed: u32,
}

impl From<&ReplayTally> for ReplayCounts {
    fn from(&ReplayTally { reproduced, valid, other, unknown, failed, .. }: &ReplayTally) -> ReplayCounts {
        ReplayCounts { shown: reproduced, valid, other, unknown, failed }
    }
}

/// One replay on a real cluster.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ReplayRow {
    /// The run directory.
    pub(crate) run: String,
    /// The result, as a phrase.
    pub(crate) result: String,
}

/// The output of `model`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ModelOutput {
    pub(crate) verdict: Verdict,
    pub(crate) target: String,
    pub(crate) nodes: u16,
    pub(crate) bug: Option<String>,
    pub(crate) bounds: String,
    /// Whether every state was visited.
    pub(crate) complete: bool,
    pub(crate) extent: String,
    pub(crate) unique_states: usize,
    pub(crate) steps: usize,
    pub(crate) depth: usize,
    pub(crate) seconds: f64,
    pub(crate) states_per_second: u64,
    pub(crate) never_seen: Vec<String>,
    pub(crate) counterexample: Option<ModelTrace>,
}

/// A path to a state that violates a property.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ModelTrace {
    /// The violated property.
    pub(crate) property: String,
    pub(crate) start: String,
    pub(crate) steps: Vec<ModelStep>,
    pub(crate) end: String,
}

/// One transition.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ModelStep {
    /// The action.
    pub(crate) what: String,
    /// The effects of the action.
    pub(crate) then: Vec<String>,
}
