//! Known findings: violations that a hunt counts and reports, but that neither fail nor end it.

use std::collections::{BTreeMap, BTreeSet};

use duress_scenario::KnownFinding;
use serde::{Deserialize, Serialize};

use crate::anomaly::is_instance;
use crate::statistics::count_runs;
use crate::{Anomaly, FailedCheck};

/// The known findings of a hunt, and the runs that showed them.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct KnownTotals {
    /// Each entry of the list, under the text of its [`Anomaly`].
    pub findings: BTreeMap<String, KnownRuns>,
    /// The runs whose violations are all known. They are neither clean nor failed.
    pub runs: u64,
    /// Those of `runs` that met all obligations, and so support `valid`. Invariant: complete <= runs.
    pub complete: u64,
}

/// The runs with one known finding.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct KnownRuns {
    /// The user's reason.
    pub reason: String,
    /// The number of runs.
    pub runs: u64,
}

fn name(known: &KnownFinding) -> String {
    Anomaly { checker: known.property.clone(), signature: known.signature.clone().unwrap_or_default() }.to_string()
}

/// Removes the known violations from the checks of a run, and returns the names of the entries that matched. A check
/// that has any other signature stays, so that a known finding cannot hide a new one.
pub fn remove_known(known: &[KnownFinding], failed: &mut Vec<FailedCheck>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    failed.retain_mut(|check| {
        // A consequence goes with its cause. Accepting it alone does not accept the cause.
        for consequence in &check.consequences {
            names.extend(entries(known, &consequence.checker, &consequence.anomaly().signature));
        }
        let main = check.anomaly().signature;
        if check.signatures.is_empty() {
            check.signatures.push(String::new());
        }
        check.signatures.retain(|signature| {
            let matching = entries(known, &check.checker, signature);
            let is_new = matching.is_empty();
            names.extend(matching);
            is_new
        });
        let Some(first) = check.signatures.first() else { return false };
        if *first != main {
            check.summary = check.summaries.get(first).unwrap_or(&check.summary).clone();
        }
        true
    });
    names
}

/// Whether an anomaly is on a list of known findings.
pub fn is_known(known: &[KnownFinding], anomaly: &Anomaly) -> bool {
    !entries(known, &anomaly.checker, &anomaly.signature).is_empty()
}

/// The names of the entries that match an anomaly.
fn entries(known: &[KnownFinding], checker: &str, signature: &str) -> Vec<String> {
    let matches = |one: &&KnownFinding| {
        one.property == checker && one.signature.as_ref().is_none_or(|listed| is_instance(signature, listed))
    };
    known.iter().filter(matches).map(name).collect()
}

impl KnownTotals {
    /// Whether the hunt has no list of known findings.
    pub fn is_empty(&self) -> bool {
        self.findings.is_empty()
    }

    /// Whether any run showed a known finding.
    pub fn has_occurred(&self) -> bool {
        self.findings.values().any(|one| one.runs > 0)
    }

    /// Adds the entries of a list, so that those that never occur are reported too.
    pub(crate) fn declare(&mut self, known: &[KnownFinding]) {
        for one in known {
            self.findings.entry(name(one)).or_insert_with(|| KnownRuns { reason: one.reason.clone(), runs: 0 });
        }
    }

    /// Counts the known findings of a run, but not the run.
    pub(crate) fn count_findings(&mut self, names: &BTreeSet<String>) {
        for (_, one) in self.findings.iter_mut().filter(|(name, _)| names.contains(*name)) {
            one.runs = one.runs.saturating_add(1);
        }
    }

    pub(crate) fn add(&mut self, other: KnownTotals) {
        (self.runs, self.complete) = (self.runs + other.runs, self.complete + other.complete);
        for (name, KnownRuns { reason, runs }) in other.findings {
            let total = self.findings.entry(name).or_insert(KnownRuns { reason, runs: 0 });
            total.runs = total.runs.saturating_add(runs);
        }
    }

    /// One line for each entry.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        self.findings.iter().map(|(name, KnownRuns { reason, runs })| match runs {
            0 => format!("{name} did not occur, and may be fixed. Reason: {reason}"),
            _ => format!("{name} in {}. Reason: {reason}", count_runs(*runs)),
        })
    }
}
