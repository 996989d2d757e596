//! The entries that the shards of a suite have run.

use std::collections::BTreeMap;

use duress_checker_api::Tally;
use duress_engine::fingerprint::UsedFiles;
use duress_report::ci::{CiCheck, CiRun};
use duress_suite::{EntryResult, MAX_ENTRIES};
use serde::{Deserialize, Serialize};

/// The results of a suite.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SuiteResult {
    /// The number of entries in the whole suite.
    pub total: usize,
    /// The entries that have a result, by their position in the whole suite.
    pub entries: BTreeMap<usize, SuiteEntry>,
}

/// The result of one entry.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SuiteEntry {
    /// The result, as `suite --json` prints it.
    pub result: EntryResult,
    /// The text of the repro file, if the entry is a hunt with a finding.
    pub repro: Option<String>,
    /// The hash of the entry's inputs, for resuming.
    pub(crate) fingerprint: Option<String>,
    /// The files that its runs have used, also for resuming.
    #[serde(default)]
    pub(crate) files: UsedFiles,
    /// The name of the entry's check in CI reports.
    pub(crate) check: String,
    /// The scenario's path, for CI reports.
    pub(crate) file: String,
    /// The line of the scenario that declares the target.
    pub(crate) line: usize,
}

impl SuiteEntry {
    /// Describes the entry for CI reports. CI systems upload attachments, so a result file cannot name any.
    pub fn ci_report(&self) -> CiRun {
        let EntryResult { name, verdict, class, summary, seconds, seed, counterexample, source, rerun, .. } =
            self.result.clone();
        let check = CiCheck {
            explanation: counterexample.clone(),
            source,
            ..CiCheck::new(&self.check, verdict, class, &summary)
        };
        CiRun {
            name,
            file: self.file.clone(),
            line: self.line,
            seed,
            summary,
            checks: vec![check],
            counterexample,
            replay: rerun,
            attachments: Vec::new(),
            seconds,
        }
    }
}

impl SuiteResult {
    /// The result of each entry, in the suite's order.
    pub fn results(&self) -> Vec<EntryResult> {
        self.entries.values().map(|entry| entry.result.clone()).collect()
    }

    /// The claim of each entry.
    pub(crate) fn claims(&self) -> Vec<Tally> {
        self.entries.values().map(|entry| entry.result.tally()).collect()
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        if !(1..=MAX_ENTRIES).contains(&self.total) {
            return Err(format!("total: expected 1 to {MAX_ENTRIES}"));
        }
        match self.entries.keys().find(|position| **position >= self.total) {
            Some(position) => Err(format!("entries.{position}: the suite has only {} entries", self.total)),
            None => Ok(()),
        }
    }

    pub(crate) fn add(&mut self, other: SuiteResult) -> Result<(), String> {
        if self.total != other.total {
            return Err(format!("total: the other shards have {} entries", self.total));
        }
        other.entries.into_iter().try_for_each(|(position, entry)| match self.entries.insert(position, entry) {
            Some(_) => Err(format!("entries.{position}: another shard has this entry too")),
            None => Ok(()),
        })
    }
}
