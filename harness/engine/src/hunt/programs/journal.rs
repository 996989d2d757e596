//! The results of all runs of a hunt, one JSON line each.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use duress_core::migration::hunts::upgrade_journal_line;
use duress_core::seed::Seed;
use duress_hunt::Purpose;
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use super::outcome::RunOutcome;

const MAX_BYTES: u64 = 1 << 30;

/// Identifies a run within a hunt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(super) struct TrialKey {
    pub(super) purpose: Purpose,
    pub(super) seed: u64,
    scenario_hash: u64,
    attempt: usize,
}

impl TrialKey {
    pub(super) fn new(purpose: Purpose, scenario: &Scenario, attempt: usize) -> TrialKey {
        TrialKey {
            purpose,
            seed: scenario.seed.unwrap_or_default(),
            scenario_hash: Seed(0).derive(&scenario.to_yaml()).0,
            attempt,
        }
    }
}

#[derive(Deserialize, Serialize)]
struct JournalLine {
    trial: TrialKey,
    outcome: RunOutcome,
}

/// The default journal has no file.
#[derive(Default)]
pub(super) struct Journal {
    file: Option<File>,
    pub(super) outcomes: BTreeMap<TrialKey, RunOutcome>,
}

impl Journal {
    /// Opens or creates a journal, and locks it. Torn lines and infrastructure failures are left out, so those runs are
    /// repeated.
    pub(super) fn open(path: &Path) -> io::Result<Journal> {
        if path.symlink_metadata().is_ok_and(|found| !found.is_file() || found.len() > MAX_BYTES) {
            return Err(io::Error::other("not a regular file of at most 1 GiB"));
        }
        let mut file = File::options().read(true).append(true).create(true).open(path)?;
        if matches!(file.try_lock(), Err(std::fs::TryLockError::WouldBlock)) {
            return Err(io::Error::other("that hunt is still running"));
        }
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        if bytes.last().is_some_and(|last| *last != b'\n') {
            file.write_all(b"\n")?;
        }
        let lines = bytes
            .split(|byte| *byte == b'\n')
            .filter_map(|line| crate::files::parse_upgraded::<JournalLine>(line, upgrade_journal_line).ok());
        let outcomes = lines.filter(|line| !line.outcome.is_infrastructure()).map(|line| (line.trial, line.outcome));
        Ok(Journal { file: Some(file), outcomes: outcomes.collect() })
    }

    pub(super) fn record(&mut self, trial: TrialKey, outcome: &RunOutcome) -> io::Result<()> {
        self.outcomes.insert(trial, outcome.clone());
        let line = serde_json::to_string(&JournalLine { trial, outcome: outcome.clone() })? + "\n";
        self.file.as_mut().map_or(Ok(()), |file| file.write_all(line.as_bytes()))
    }
}
