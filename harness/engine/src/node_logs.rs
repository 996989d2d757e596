//! The log files of a stored run's nodes and sidecars, and the `log-patterns` and `antithesis` checks over them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::Duration;

use duress_checker_api::evidence::{Evidence, Examination};
use duress_checker_api::{Checker, Class, Decision, Obligation, Report, Run, Settings};
use duress_core::history::Phase;
use duress_health::antithesis::{self, Assertions};
use duress_health::liveness;
use duress_health::log_patterns::{self, Log, Search};
use duress_scenario::Scenario;

use crate::RunDir;

/// The log of a node's main program, in the node's folder. Each sidecar has `NAME.log` next to it.
const MAIN: &str = "log";
/// The log of the harness's own process on a node, which says nothing about the target.
const HARNESS: &str = "attendant.log";
/// How much of the end of each log is loaded for the HTML report, in bytes.
const TAIL_BYTES: u64 = 16 << 20;

/// One log of a run. The file may be missing.
pub struct LogFile {
    pub node: String,
    /// The file's name in the node's folder.
    pub file: String,
    /// The absolute path.
    pub path: PathBuf,
}

impl LogFile {
    /// `n1` for a node's main log, `n1/sentinel.log` for a sidecar's.
    fn name(&self) -> String {
        if self.file == MAIN { self.node.clone() } else { format!("{}/{}", self.node, self.file) }
    }

    /// Whether an Antithesis SDK wrote the file. No sidecar can have such a name.
    fn has_assertions(&self) -> bool {
        self.file.starts_with("antithesis@")
    }

    /// Opens the log and returns its size. A pipe or a device is refused, because reading one may never end.
    fn open(&self) -> io::Result<(File, u64)> {
        let metadata = self.path.metadata()?;
        if !metadata.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        Ok((File::open(&self.path)?, metadata.len()))
    }
}

/// The logs of `required` nodes, and of any other node that has a folder in the run directory.
pub fn list(directory: &RunDir, required: impl IntoIterator<Item = String>) -> Vec<LogFile> {
    let names_in = |folder: &PathBuf| -> BTreeSet<String> {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
    };
    let root = directory.path().join("nodes");
    let mut nodes = names_in(&root);
    nodes.retain(|node| root.join(node).join(MAIN).symlink_metadata().is_ok());
    nodes.extend(required);
    let mut logs = Vec::new();
    for node in nodes {
        let folder = root.join(&node);
        let sidecars = names_in(&folder).into_iter().filter(|file| file.ends_with(".log") && file != HARNESS);
        for file in std::iter::once(MAIN.to_owned()).chain(sidecars) {
            logs.push(LogFile { node: node.clone(), path: folder.join(&file), file });
        }
    }
    logs
}

/// The examination of a run's files, in the form of a checker.
#[derive(Clone)]
pub(crate) struct FileCheck {
    name: &'static str,
    examination: Examination,
    /// The signatures of all distinct failures.
    signatures: Vec<String>,
}

impl FileCheck {
    pub(crate) fn new(name: &'static str, examination: Examination) -> FileCheck {
        FileCheck { name, examination, signatures: Vec::new() }
    }

    /// Gives the check's violation the signatures of its further failures.
    pub(crate) fn add_signatures(&self, decision: &mut Decision) {
        for violation in decision.violations.iter_mut().filter(|violation| violation.checker == self.name) {
            violation.other_signatures = self.signatures.iter().skip(1).cloned().collect();
        }
    }
}

impl Checker for FileCheck {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        "no log has a crash message or a failed assertion: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Logs]
    }

    fn judge(&self, _: &Run<'_>, _: &Settings) -> Report {
        self.examination.clone().into_report()
    }

    fn examine(&self, _: &Run<'_>, _: &Settings) -> Examination {
        self.examination.clone()
    }
}

/// Checks the logs and the assertions of a run. Each check gets all of `time`, so that a slow linearizability search
/// cannot hide a crash.
pub(crate) fn examine(directory: &RunDir, scenario: &Scenario, run: &Run<'_>, time: Duration) -> Vec<FileCheck> {
    let (examination, signatures) = search(directory, scenario, run, time).unwrap_or_else(|| {
        (Examination::silent(log_patterns::NAME).with(Evidence::new(Obligation::Logs, None)), Vec::new())
    });
    let mut checks = vec![FileCheck { name: log_patterns::NAME, examination, signatures }];
    if let Some(assertions) = assertions(directory, time) {
        let signatures = assertions.signatures();
        checks.push(FileCheck { name: antithesis::NAME, examination: assertions.examination(), signatures });
    }
    checks.extend(liveness::quiescence(run).map(|one| FileCheck::new(liveness::QUIESCENCE, Examination::new(one))));
    checks
}

/// The Antithesis assertions of a run, read within `time`. `None` if no program used an SDK.
pub(crate) fn assertions(directory: &RunDir, time: Duration) -> Option<Assertions> {
    let mut assertions = None;
    for log in list(directory, []).iter().filter(|log| log.has_assertions()) {
        let contents = log.open().map(|(file, size)| file.take(size));
        assertions.get_or_insert_with(|| Assertions::new(time)).read(&log.node, &log.file, contents);
    }
    assertions
}

/// Searches all logs of a run within `time`. `None` if the run has none: it was simulated, or no node was started.
fn search(
    directory: &RunDir,
    scenario: &Scenario,
    run: &Run<'_>,
    time: Duration,
) -> Option<(Examination, Vec<String>)> {
    // Every node of a real run has a log by the time that the workload starts, so a missing one was lost.
    let all_started = !directory.is_simulated() && run.phase_start(Phase::Main).is_some();
    let logs = list(directory, scenario.node_names().iter().filter(|_| all_started).map(ToString::to_string));
    if logs.is_empty() {
        return None;
    }
    let patterns = &scenario.log_patterns;
    let mut search = match Search::new(&patterns.add, &patterns.ignore, &run.faults, time) {
        Ok(search) => search,
        Err(error) => {
            let evidence = Evidence::new(Obligation::Logs, Some(error)).with_class(Class::Infrastructure);
            return Some((Examination::silent(log_patterns::NAME).with(evidence), Vec::new()));
        }
    };
    search.expect_crashes(duress_core::history::admin::ProvokedCrash::all(run.events));
    search.locate_faults(duress_core::history::admin::LogPosition::all(run.events));
    for log in logs.iter().filter(|log| !log.has_assertions()) {
        let opened = log.open();
        let size = opened.as_ref().map_or(0, |(_, size)| *size);
        // The log of a cluster that is still up keeps growing.
        let contents = opened.map(|(file, size)| file.take(size));
        search.search(Log { node: &log.node, name: &log.name(), size, contents });
    }
    let signatures = search.signatures();
    Some((search.examination(), signatures))
}

/// The name and the end of each readable log, for display.
pub fn tails(directory: &RunDir) -> Vec<(String, String)> {
    let tail = |log: &LogFile| {
        let (mut file, size) = log.open().ok()?;
        file.seek(SeekFrom::Start(size.saturating_sub(TAIL_BYTES))).ok()?;
        let mut bytes = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut bytes).ok()?;
        Some((log.name(), String::from_utf8_lossy(&bytes).into_owned()))
    };
    list(directory, []).iter().filter(|log| !log.has_assertions()).filter_map(tail).collect()
}
