//! A suite's journal, `suite.jsonl`, from which `--resume` takes the results that are still current.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::io::Write;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use duress_checker_api::Verdict;
use duress_core::migration::hunts::upgrade_suite_entry;
use duress_engine::Failure;
use duress_engine::files::parse_upgraded;
use duress_engine::fingerprint::UsedFiles;
use duress_engine::versioned::Versioned;
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use crate::entry::EntryResult;
use crate::file::Entry;

const FILE: &str = "suite.jsonl";

/// One line of the journal.
#[derive(Deserialize, Serialize)]
struct Record {
    #[serde(flatten)]
    done: EntryResult,
    /// The hash of the entry's inputs when the suite started. A result without one is never reused.
    #[serde(default)]
    fingerprint: Option<String>,
    #[serde(default)]
    files: UsedFiles,
}

impl Record {
    fn new(mut done: EntryResult, fingerprint: Option<String>) -> Record {
        Record { files: std::mem::take(&mut done.files), done, fingerprint }
    }
}

/// The journal of the running suite.
pub(crate) struct Journal(Mutex<File>);

impl Journal {
    pub(crate) fn create(directory: &Path) -> io::Result<Journal> {
        Ok(Journal(Mutex::new(File::options().create(true).append(true).open(directory.join(FILE))?)))
    }

    pub(crate) fn append(&self, done: &EntryResult, fingerprint: Option<&str>) -> io::Result<()> {
        let line = serde_json::to_string(&Versioned::new(Record::new(done.clone(), fingerprint.map(String::from))))?;
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write_all((line + "\n").as_bytes())
    }
}

/// The definite results of an earlier suite, by entry name.
#[derive(Default)]
pub(crate) struct PreviousResults(BTreeMap<String, Record>);

impl PreviousResults {
    /// Reads the journal in `directory`. A missing file or a line that a crash has cut off only means more to run.
    pub(crate) fn read(directory: &Path) -> Result<PreviousResults, Failure> {
        let path = directory.join(FILE);
        let bytes = match path.metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Ok(found) if !found.is_file() => Err(io::Error::other("not a regular file")),
            _ => std::fs::read(&path),
        };
        let unreadable =
            |e| Failure::Usage(format!("cannot read {}: {e}; omit --resume to start again", path.display()));
        let bytes = bytes.map_err(unreadable)?;
        let records = bytes
            .split(|byte| *byte == b'\n')
            .filter_map(|line| parse_upgraded::<Record>(line, upgrade_suite_entry).ok());
        let definite = records.filter(|record| record.done.verdict != Verdict::Unknown);
        Ok(PreviousResults(definite.map(|record| (record.done.name.clone(), record)).collect()))
    }

    /// Adds definite results with their fingerprints. They replace those from the journal.
    pub(crate) fn add(&mut self, known: &[(EntryResult, Option<String>)]) {
        for (done, fingerprint) in known.iter().filter(|(done, _)| done.verdict != Verdict::Unknown).cloned() {
            self.0.insert(done.name.clone(), Record::new(done, fingerprint));
        }
    }

    /// For each entry the result that can be reused, and the names of the entries whose results are out of date.
    pub(crate) fn reusable(
        mut self,
        entries: &[Entry],
        scenarios: &[Scenario],
        fingerprints: &[Option<String>],
    ) -> (Vec<Option<EntryResult>>, Vec<String>) {
        let mut outdated = Vec::new();
        let reuse = |((entry, scenario), fingerprint): ((&Entry, &Scenario), &Option<String>)| {
            let Record { done, fingerprint: earlier, files } = self.0.remove(&entry.name)?;
            if fingerprint.is_some()
                && earlier == *fingerprint
                && files.is_complete()
                && files.change(scenario).is_none()
            {
                return Some(EntryResult { files, ..done });
            }
            outdated.push(entry.name.clone());
            None
        };
        let reused = entries.iter().zip(scenarios).zip(fingerprints).map(reuse).collect();
        (reused, outdated)
    }
}
