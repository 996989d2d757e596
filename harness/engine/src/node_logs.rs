//! The log files of a stored run's nodes and sidecars, and the `log-patterns` check over them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::Duration;

use duress_checker_api::evidence::{Evidence, Examination};
use duress_checker_api::{Checker, Class, Obligation, Report, Run, Settings};
use duress_core::history::Phase;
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

/// The `log-patterns` checker for one stored run.
pub(crate) struct NodeLogs {
    pub(crate) directory: RunDir,
    pub(crate) scenario: Scenario,
    /// The logs get a time budget of their own, so that a slow linearizability search cannot hide a crash.
    pub(crate) time: Duration,
}

impl Checker for NodeLogs {
    fn name(&self) -> &'static str {
        log_patterns::NAME
    }

    fn about(&self) -> &'static str {
        "no log has a crash message: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Logs]
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.examine(run, settings).into_report()
    }

    fn examine(&self, run: &Run<'_>, _: &Settings) -> Examination {
        search(&self.directory, &self.scenario, run, self.time)
            .unwrap_or_else(|| Examination::silent(self.name()).with(Evidence::new(Obligation::Logs, None)))
    }
}

/// Searches all logs of a run within `time`. `None` if the run has none: it was simulated, or no node was started.
fn search(directory: &RunDir, scenario: &Scenario, run: &Run<'_>, time: Duration) -> Option<Examination> {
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
            return Some(Examination::silent(log_patterns::NAME).with(evidence));
        }
    };
    search.expect_crashes(duress_core::history::admin::ProvokedCrash::all(run.events));
    search.locate_faults(duress_core::history::admin::LogPosition::all(run.events));
    for log in &logs {
        let opened = log.open();
        let size = opened.as_ref().map_or(0, |(_, size)| *size);
        // The log of a cluster that is still up keeps growing.
        let contents = opened.map(|(file, size)| file.take(size));
        search.search(Log { node: &log.node, name: &log.name(), size, contents });
    }
    Some(search.examination())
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
    list(directory, []).iter().filter_map(tail).collect()
}
