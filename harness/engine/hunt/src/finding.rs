//! The findings of a hunt on any executor, as reports show them and as result files store them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use duress_checker_api::evidence::{CausalLink, Violation};
use duress_checker_api::{Class, Decision, Verdict, text};
use duress_core::history::fault_details::StackFrame;
use serde::{Deserialize, Serialize};

use crate::statistics::{count_runs, grouped};

/// The maximum number of seeds that are listed for a group of runs.
pub(crate) const MAX_SEEDS: usize = 1_000;

/// A kind of failure. Runs with the same anomaly count as one finding.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Anomaly {
    /// The checker that reported it, or the name of another [`Property`](crate::Property).
    pub checker: String,
    /// The name of the anomaly, or a crash message without its numbers. Empty if the checker draws no distinction.
    pub signature: String,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.signature.as_str() {
            "" => f.write_str(&self.checker),
            signature => write!(f, "{} ({signature})", self.checker),
        }
    }
}

/// A check that found a run invalid. Journals store it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct FailedCheck {
    /// As in [`Anomaly`].
    pub checker: String,
    /// The first signature names the run's group. A rerun reproduces an anomaly if it has its signature anywhere.
    pub signatures: Vec<String>,
    /// Whether the violation is one of safety or of availability.
    pub class: Class,
    /// The violation in one sentence.
    pub summary: String,
    /// A sentence for each signature, if the checker gives several.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub summaries: BTreeMap<String, String>,
    /// The checks that failed only because of this one. They have no consequences of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<FailedCheck>,
}

/// A violation that follows from a finding, such as the exit and the outage after a failed assertion.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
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

impl From<&Violation> for FailedCheck {
    fn from(violation: &Violation) -> FailedCheck {
        let signatures = violation.signatures().map(String::from).collect();
        let check = FailedCheck::new(violation.checker.clone(), signatures, violation.class, violation.summary.clone());
        FailedCheck { summaries: violation.summaries.clone(), ..check }
    }
}

/// The reason why a run has no verdict. Journals store it as a list.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Undecided(
    /// The cause.
    pub Class,
    /// The specific reason in this run.
    pub String,
    /// The unmet obligation and how to meet it, which is the same text in every run. Empty if the run was not checked.
    #[serde(default)]
    pub String,
);

impl Undecided {
    /// The reason for a run that was not checked.
    pub fn new(class: Class, reason: impl Into<String>) -> Undecided {
        Undecided(class, reason.into(), String::new())
    }

    /// The unmet obligation, if the run was checked.
    pub(crate) fn obligation(&self) -> Option<String> {
        Some(self.2.clone()).filter(|text| !text.is_empty())
    }

    /// The main reason for a decision's verdict, if that is unknown.
    pub fn of(decision: &Decision) -> Option<Undecided> {
        let results = Some(&decision.results).filter(|results| results.verdict == Verdict::Unknown)?;
        let class = results.class.unwrap_or(Class::Inconclusive);
        Some(match decision.unmet.iter().find(|unmet| unmet.class == class).or(decision.unmet.first()) {
            Some(one) => {
                Undecided(class, one.reason.clone(), format!("Unmet obligation: {}. {}", one.name, one.remedy))
            }
            None => Undecided::new(class, "Nothing was checked."),
        })
    }
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.1, if self.2.is_empty() { "" } else { " " }, self.2)
    }
}

impl FailedCheck {
    /// A check without consequences.
    pub fn new(checker: String, signatures: Vec<String>, class: Class, summary: String) -> FailedCheck {
        FailedCheck { checker, signatures, class, summary, summaries: BTreeMap::new(), consequences: Vec::new() }
    }

    /// Moves each check that follows from another into the consequences of that one's incident.
    pub fn group(mut checks: Vec<FailedCheck>, links: &[CausalLink]) -> Vec<FailedCheck> {
        for CausalLink { cause, consequence, .. } in links {
            let from = checks.iter().position(|check| check.has(consequence));
            let to = checks.iter().position(|check| check.incident().any(|part| part.has(cause)));
            let Some((from, to)) = from.zip(to).filter(|(from, to)| from != to) else { continue };
            let mut moved = checks[from].clone();
            let further = std::mem::take(&mut moved.consequences);
            checks[to].consequences.extend([moved].into_iter().chain(further));
            checks.remove(from);
        }
        checks
    }

    fn has(&self, (checker, signature): &(String, String)) -> bool {
        self.checker == *checker && self.signatures.contains(signature)
    }

    /// The check and its consequences.
    pub fn incident(&self) -> impl Iterator<Item = &FailedCheck> {
        [self].into_iter().chain(&self.consequences)
    }

    /// The check or its consequence that reproduces an anomaly. An earlier release may have stored a repro for either.
    pub fn showing(&self, anomaly: &Anomaly) -> Option<&FailedCheck> {
        self.incident().find(|check| check.shows(anomaly))
    }

    /// The sentence about one of the check's anomalies.
    pub fn summary_of(&self, anomaly: &Anomaly) -> &str {
        let is_main = self.signatures.first() == Some(&anomaly.signature);
        self.summaries.get(&anomaly.signature).filter(|_| !is_main).unwrap_or(&self.summary)
    }

    /// The anomaly under which the run is grouped.
    pub fn anomaly(&self) -> Anomaly {
        Anomaly { checker: self.checker.clone(), signature: self.signatures.first().cloned().unwrap_or_default() }
    }

    /// Whether the check reproduces an anomaly.
    pub fn shows(&self, anomaly: &Anomaly) -> bool {
        self.checker == anomaly.checker
            && (anomaly.signature.is_empty() || self.signatures.iter().any(|own| is_instance(own, &anomaly.signature)))
    }
}

/// Whether a signature is `general`, or adds stack frames to it. Real processes and earlier releases give no frames.
pub(crate) fn is_instance(signature: &str, general: &str) -> bool {
    signature
        .strip_prefix(general)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(StackFrame::SIGNATURE_SEPARATOR))
}

/// All runs with one anomaly, and the smallest repro of any of them. The fields are those of shard format 1.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct FindingRecord {
    /// The violated property.
    pub property: String,
    /// The kind of failure, if the checker distinguishes several.
    pub signature: String,
    /// The number of runs.
    pub runs: u64,
    /// The lowest seed of those runs.
    pub seed: u64,
    /// The seed of the run that was shrunk. All following fields describe the result.
    pub repro_seed: u64,
    /// Whether the violation is one of safety or of availability.
    pub class: Class,
    /// The violation in one sentence.
    pub summary: String,
    /// The checker's explanation.
    pub explanation: Vec<String>,
    /// The counterexample, step by step.
    pub counterexample: Vec<String>,
    /// The number of faults.
    pub faults: usize,
    /// The number of operations.
    pub operations: usize,
    /// The number of nodes.
    pub nodes: u16,
    /// Whether the violation occurred again in a rerun.
    pub repeatable: bool,
    /// Whether shrinking ended before its time limit.
    pub shrunk_completely: bool,
    /// The text of the repro file.
    pub repro: String,
    /// The text of the history file, for a violation in state machines that is not repeatable.
    pub history: Option<String>,
    /// The seeds of the first runs.
    #[serde(default)]
    pub seeds: Vec<u64>,
    /// Whether `repro_seed` does not repeat the run, because a guided search derived it from others.
    #[serde(default)]
    pub needs_repro: bool,
    /// Sentences about the shrinking and the reruns.
    #[serde(default)]
    pub remarks: Vec<String>,
    /// The faults of a repro of processes, one per line. A counterexample of state machines has them among its steps.
    #[serde(default)]
    pub schedule: Vec<String>,
    /// For processes, the broken promise and the events that explain the violation, in the order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excerpt: Vec<String>,
    /// The stack of the thread that crashed, hung or was struck by the fault, innermost frame first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stack: Vec<StackFrame>,
    /// The violations that followed from this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<Consequence>,
    /// For a single test, whether it has passed under another schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flaky: Option<bool>,
    /// The details that only the hunt that made the finding has.
    #[serde(skip)]
    pub local: LocalDetails,
}

/// How large a case is, dimension by dimension.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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

/// The parts of a finding that are not stored with it.
#[derive(Clone, Debug, Default)]
pub struct LocalDetails {
    /// The options that differ from the scenario's.
    pub options: Vec<String>,
    /// The sizes before and after shrinking.
    pub sizes: [CaseSize; 2],
    /// The number of candidates that the shrinker ran.
    pub tried: u64,
    /// The duration of shrinking.
    pub shrink_time: Duration,
    /// Empty for real processes.
    pub trace_hash: String,
    /// The number of runs that reject a smaller schedule.
    pub tries: usize,
    /// The number of `reruns` that showed the anomaly.
    pub reproduced: usize,
    /// The number of fresh runs of the shrunk case.
    pub reruns: usize,
    /// The directory of the run that was shrunk.
    pub first_run: Option<PathBuf>,
    /// The directory of a failing run of the shrunk case.
    pub run: Option<PathBuf>,
    /// The repro file, once it is written.
    pub path: Option<PathBuf>,
    /// The history file.
    pub history_path: Option<PathBuf>,
    /// The options that `replay` needs, each with a leading space.
    pub replay_options: String,
}

impl FindingRecord {
    /// The record of one run that shows `anomaly`, without a repro.
    pub fn new(anomaly: &Anomaly, seed: u64, class: Class, summary: String) -> FindingRecord {
        FindingRecord {
            property: anomaly.checker.clone(),
            signature: anomaly.signature.clone(),
            runs: 1,
            seed,
            repro_seed: seed,
            class,
            summary,
            explanation: Vec::new(),
            counterexample: Vec::new(),
            faults: 0,
            operations: 0,
            nodes: 0,
            repeatable: false,
            shrunk_completely: false,
            repro: String::new(),
            history: None,
            seeds: vec![seed],
            needs_repro: false,
            remarks: Vec::new(),
            schedule: Vec::new(),
            excerpt: Vec::new(),
            stack: Vec::new(),
            consequences: Vec::new(),
            flaky: None,
            local: LocalDetails::default(),
        }
    }

    /// The property and the signature.
    pub fn anomaly(&self) -> Anomaly {
        Anomaly { checker: self.property.clone(), signature: self.signature.clone() }
    }

    /// Sets the sizes before and after shrinking.
    pub fn set_sizes(&mut self, before: CaseSize, after: CaseSize) {
        (self.faults, self.operations, self.nodes) = (after.faults, after.operations, after.nodes);
        self.local.sizes = [before, after];
    }

    /// Takes the repro and its description from `other`, and keeps the counts.
    pub fn replace_repro(&mut self, other: FindingRecord) {
        *self = FindingRecord { runs: self.runs, seed: self.seed, seeds: std::mem::take(&mut self.seeds), ..other };
    }

    /// Adds the runs of a finding with the same anomaly, and keeps the better repro.
    pub(crate) fn add(&mut self, other: FindingRecord) {
        let rank = |one: &FindingRecord| (!one.repeatable, one.faults, one.operations, one.nodes, one.repro_seed);
        (self.runs, self.seed) = (self.runs.saturating_add(other.runs), self.seed.min(other.seed));
        self.seeds.extend(other.seeds.iter().take(MAX_SEEDS.saturating_sub(self.seeds.len())));
        if rank(&other) < rank(self) {
            self.replace_repro(other);
        }
    }

    /// Edits the text that describes the run. The signature and the repro stay as they are.
    pub fn rewrite(&mut self, edit: impl Fn(&str) -> String) {
        let lines = [&mut self.explanation, &mut self.counterexample, &mut self.excerpt].into_iter().flatten();
        let summaries = self.consequences.iter_mut().map(|one| &mut one.summary);
        lines.chain(summaries).chain([&mut self.summary]).for_each(|line| *line = edit(line));
    }

    /// Sentences about the frequency, the shrinking and the reruns. `runs` is the hunt's total.
    pub fn all_remarks(&self, runs: u64) -> Vec<String> {
        let origin = match self.needs_repro {
            true => " of a search that varies runs; only the repro repeats it".to_owned(),
            false => format!(", first with seed {}", self.repro_seed),
        };
        let mut remarks = vec![format!("In {} of {}{origin}.", grouped(self.runs), count_runs(runs))];
        remarks.extend(self.remarks.iter().cloned());
        if self.remarks.is_empty() {
            let sizes = [(self.faults, "fault"), (self.nodes.into(), "node"), (self.operations, "operation")];
            remarks.push(format!("The repro has {}.", sizes.map(|(n, noun)| text::count(n, noun)).join(", ")));
        }
        remarks.extend(self.consequences.iter().map(|one| format!("Consequence ({}): {}", one.property, one.summary)));
        remarks
    }

    /// The finding as plain text, without a final newline. The middle of a counterexample above `max_steps` is omitted.
    pub fn describe(&self, runs: u64, max_steps: usize) -> String {
        let mut lines = vec![format!("FOUND {}: {}", self.anomaly(), self.summary)];
        lines.extend(self.excerpt.iter().cloned());
        lines.extend(self.all_remarks(runs));
        lines.extend(self.schedule.iter().map(|fault| format!("Fault {fault}")));
        let mut steps = self.counterexample.clone();
        if steps.len().saturating_sub(1) > max_steps {
            let omitted = format!("… {} more steps; -v shows all", steps.len() - max_steps);
            steps.splice(max_steps / 2..steps.len() - max_steps / 2, [omitted]);
        }
        lines.extend(steps);
        // A counterexample without operations consists of the explanation.
        let is_new = |line: &&String| !self.counterexample.iter().any(|step| step == line.trim());
        lines.extend(self.explanation.iter().filter(is_new).take(max_steps).cloned());
        let LocalDetails { first_run, run, history_path, .. } = &self.local;
        let paths = match first_run {
            Some(_) => [("First run", first_run.as_ref()), ("Shrunk run", run.as_ref().filter(|_| run != first_run))],
            None => [("History", history_path.as_ref()), ("Run", run.as_ref())],
        };
        lines.extend(paths.into_iter().filter_map(|(label, path)| Some(format!("{label}: {}", path?.display()))));
        lines.join("\n  ")
    }
}
