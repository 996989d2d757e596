//! A finding, as the library returns it, as JSON prints it and as result files store it.

pub mod stored;
mod text;

use std::path::PathBuf;

use duress_checker_api::Class;
use duress_core::history::fault_details::StackFrame;
use serde::{Deserialize, Serialize};

use crate::kept::KeptRun;
use crate::{Anomaly, FailedCheck, Property, Repro};

/// The maximum number of seeds that are listed for a group of runs.
pub(crate) const MAX_SEEDS: usize = 1_000;

/// All runs with one anomaly, and the smallest repro of any of them.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct Finding {
    /// The violated property.
    #[cfg_attr(feature = "schemars", schemars(with = "String"))]
    pub property: Property,
    /// The kind of failure, if the checker distinguishes several.
    pub signature: String,
    /// Whether the violation is one of safety or of availability.
    pub class: Class,
    /// The violation in one sentence.
    pub summary: String,
    /// The violations that followed from this one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<Consequence>,
    /// For a single test, whether it has passed under another schedule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flaky: Option<bool>,

    /// The checker's explanation.
    pub explanation: Vec<String>,
    /// The counterexample, step by step.
    pub counterexample: Vec<String>,
    /// For processes, up to 14 lines: the broken promise, and the events that explain the violation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub excerpt: Vec<String>,
    /// The stack of the thread that crashed, hung or was struck by the fault, innermost frame first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schemars", schemars(with = "Vec<std::collections::BTreeMap<String, Option<String>>>"))]
    pub stack: Vec<StackFrame>,
    /// For processes, the faults after shrinking. A counterexample of state machines has them among its steps.
    pub schedule: Vec<String>,
    /// The options of the target and the workload that differ from the scenario's.
    pub options: Vec<String>,
    /// Sentences about the shrinking and the reruns.
    pub remarks: Vec<String>,

    /// The number of runs that showed the violation.
    pub runs: u64,
    /// The seeds of the first of those runs, at most 1,000.
    pub seeds: Vec<u64>,
    /// The lowest seed of those runs.
    pub first_seed: u64,
    /// The seed of the run that was shrunk. If `seed_repeats` is set, `hunt --seed SEED --runs 1` repeats it.
    pub seed: u64,
    /// False for some runs that a guided search derived from others.
    pub seed_repeats: bool,

    /// The size of the run before shrinking.
    pub before: CaseSize,
    /// The size of the repro.
    pub after: CaseSize,
    /// The number of candidates that the shrinker ran.
    pub tried: u64,
    /// Whether shrinking ended before its time limit.
    pub shrunk_completely: bool,
    /// The duration of shrinking, in seconds.
    pub shrunk_in_s: f64,
    /// Whether the violation occurred again in a rerun. The recorded history is a counterexample in either case.
    pub repeatable: bool,
    /// Sixteen hexadecimal digits. Empty for real processes.
    pub trace_hash: String,
    /// For processes, the number of runs that reject a smaller schedule.
    pub tries: usize,
    /// For processes, the number of fresh runs of the repro.
    pub reruns: usize,
    /// The number of `reruns` that showed the violation.
    pub reproduced: usize,

    /// The repro file, if the hunt stores files.
    #[serde(rename = "repro", serialize_with = "serialize_path")]
    pub path: Option<PathBuf>,
    /// The history file. State machines have one only if the violation is not repeatable.
    #[serde(rename = "history", serialize_with = "serialize_path")]
    pub history_path: Option<PathBuf>,
    /// For processes, the directory of the run that was shrunk.
    #[serde(serialize_with = "serialize_path")]
    pub first_run: Option<PathBuf>,
    /// For processes, the directory of a failing run of the repro.
    #[serde(serialize_with = "serialize_path")]
    pub run: Option<PathBuf>,
    /// The shell command that replays the repro file. Empty if there is no file.
    pub replay: String,

    /// The options that `replay` needs, each with a leading space.
    #[doc(hidden)]
    #[serde(skip)]
    pub replay_options: String,
    #[doc(hidden)]
    #[serde(skip)]
    pub repro: Repro,
    /// The contents of the history file, for a violation in state machines that is not repeatable.
    #[doc(hidden)]
    #[serde(skip)]
    pub history_text: Option<String>,
    /// The run of the repro, if this process has simulated it.
    #[doc(hidden)]
    #[serde(skip)]
    pub kept: KeptRun,
}

/// A violation that follows from a finding, such as the exit and the outage after a failed assertion.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Consequence {
    /// The violated property.
    pub property: String,
    /// The kind of failure.
    pub signature: String,
    /// The violation in one sentence.
    pub summary: String,
}

impl From<&FailedCheck> for Consequence {
    fn from(check: &FailedCheck) -> Consequence {
        let Anomaly { checker: property, signature } = check.anomaly();
        Consequence { property, signature, summary: check.summary.clone() }
    }
}

/// The size of a case before or after shrinking.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct CaseSize {
    pub faults: usize,
    pub nodes: u16,
    /// Client hosts.
    pub clients: u16,
    /// Registers or locks; one for a set.
    pub keys: u32,
    /// Operations of the main phase.
    pub operations: usize,
    /// Messages whose delivery is randomized.
    pub random_messages: u64,
}

impl Default for Finding {
    fn default() -> Finding {
        Finding {
            property: Property::from_name(""),
            signature: String::new(),
            class: Class::Bug,
            summary: String::new(),
            consequences: Vec::new(),
            flaky: None,
            explanation: Vec::new(),
            counterexample: Vec::new(),
            excerpt: Vec::new(),
            stack: Vec::new(),
            schedule: Vec::new(),
            options: Vec::new(),
            remarks: Vec::new(),
            runs: 1,
            seeds: Vec::new(),
            first_seed: 0,
            seed: 0,
            seed_repeats: true,
            before: CaseSize::default(),
            after: CaseSize::default(),
            tried: 0,
            shrunk_completely: false,
            shrunk_in_s: 0.0,
            repeatable: false,
            trace_hash: String::new(),
            tries: 0,
            reruns: 0,
            reproduced: 0,
            path: None,
            history_path: None,
            first_run: None,
            run: None,
            replay: String::new(),
            replay_options: String::new(),
            repro: Repro::default(),
            history_text: None,
            kept: KeptRun::Nothing,
        }
    }
}

/// Serializes a path whose name need not be UTF-8, which serde refuses.
pub fn serialize_path<S: serde::Serializer>(path: &Option<PathBuf>, serializer: S) -> Result<S::Ok, S::Error> {
    path.as_ref().map(|path| path.to_string_lossy()).serialize(serializer)
}

impl Finding {
    /// The finding of one run that shows `anomaly`, without a repro.
    pub fn new(anomaly: &Anomaly, seed: u64, class: Class, summary: String) -> Finding {
        Finding {
            property: Property::from_name(&anomaly.checker),
            signature: anomaly.signature.clone(),
            class,
            summary,
            seeds: vec![seed],
            first_seed: seed,
            seed,
            ..Finding::default()
        }
    }

    /// The property and the signature.
    pub fn anomaly(&self) -> Anomaly {
        Anomaly { checker: self.property.name().into(), signature: self.signature.clone() }
    }

    /// The inputs of the shrunk run, for replaying it. `Display` gives the text of a repro file.
    pub fn repro(&self) -> Repro {
        self.repro.clone()
    }

    /// Takes the repro and its description from `other`, and keeps the counts.
    #[doc(hidden)]
    pub fn replace_repro(&mut self, other: Finding) {
        *self =
            Finding { runs: self.runs, first_seed: self.first_seed, seeds: std::mem::take(&mut self.seeds), ..other };
    }

    /// Adds the runs of a finding with the same anomaly, and keeps the better repro.
    pub(crate) fn add(&mut self, other: Finding) {
        let rank = |one: &Finding| (!one.repeatable, one.after.faults, one.after.operations, one.after.nodes, one.seed);
        self.runs = self.runs.saturating_add(other.runs);
        self.first_seed = self.first_seed.min(other.first_seed);
        self.seeds.extend(other.seeds.iter().take(MAX_SEEDS.saturating_sub(self.seeds.len())));
        if rank(&other) < rank(self) {
            self.replace_repro(other);
        }
    }

    /// Edits the text that describes the run. The signature and the repro stay as they are.
    #[doc(hidden)]
    pub fn rewrite(&mut self, edit: impl Fn(&str) -> String) {
        let lines = [&mut self.explanation, &mut self.counterexample, &mut self.excerpt].into_iter().flatten();
        let summaries = self.consequences.iter_mut().map(|one| &mut one.summary);
        lines.chain(summaries).chain([&mut self.summary]).for_each(|line| *line = edit(line));
    }
}
