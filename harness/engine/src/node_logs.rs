//! The log files of a stored run's nodes and sidecars, and the `log-patterns` and `antithesis` checks over them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Class, Obligation, Reads, Report, Run, Settings};
use duress_core::history::Phase;
use duress_health::antithesis::{self, Assertions, Source};
use duress_health::liveness;
use duress_health::log_patterns::{self, Log, Search};
use duress_logs::assertions::Writer;
use duress_logs::buffering::BufferedOutput;
use duress_logs::without_escapes;
use duress_scenario::Scenario;

use crate::RunDir;

/// The log of a node's main program, in the node's folder. Each sidecar has `NAME.log` next to it.
const MAIN: &str = "log";
/// The log of the harness's own process on a node, which says nothing about the target.
const HARNESS: &str = "attendant.log";
/// How much of the end of each log is loaded for reports, in bytes.
const TAIL_BYTES: u64 = 16 << 20;

/// A position in each log.
pub(crate) type LogOffsets = BTreeMap<PathBuf, u64>;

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
    pub(crate) fn name(&self) -> String {
        if self.file == MAIN { self.node.clone() } else { format!("{}/{}", self.node, self.file) }
    }

    /// The end of the log and its position in the file, if that is readable.
    pub(crate) fn tail(&self) -> Option<(u64, Vec<u8>)> {
        let mut file = open(&self.path).ok()?;
        let mut bytes = Vec::new();
        let start = file.limit().saturating_sub(TAIL_BYTES);
        file.get_mut().seek(SeekFrom::Start(start)).ok()?;
        file.take(TAIL_BYTES).read_to_end(&mut bytes).ok()?;
        Some((start, bytes))
    }
}

/// Opens a file up to its current size, because the logs of a cluster that is still up keep growing. A pipe or a device
/// is refused, because reading one may never end.
fn open(path: &Path) -> io::Result<io::Take<File>> {
    let metadata = path.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    Ok(File::open(path)?.take(metadata.len()))
}

/// The names in a folder. An unreadable folder has none.
fn names_in(folder: &Path) -> BTreeSet<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

/// The logs of `required` nodes, and of any other node that has a folder in the run directory.
pub fn list(directory: &RunDir, required: impl IntoIterator<Item = String>) -> Vec<LogFile> {
    let root = directory.path().join("nodes");
    let mut nodes = names_in(&root);
    nodes.retain(|node| root.join(node).join(MAIN).symlink_metadata().is_ok());
    nodes.extend(required);
    let mut logs = Vec::new();
    for node in nodes {
        let folder = root.join(&node);
        let is_log = |file: &String| file.ends_with(".log") && file != HARNESS && Writer::of_file(file).is_none();
        let sidecars = names_in(&folder).into_iter().filter(is_log);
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
    examination: Report,
}

impl FileCheck {
    pub(crate) fn new(name: &'static str, examination: Report) -> FileCheck {
        FileCheck { name, examination }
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

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, _: &Run<'_>, _: &Settings) -> Report {
        self.examination.clone()
    }
}

/// Checks the logs and the assertions of a run. Each check gets all of `time`, so that a slow linearizability search
/// cannot hide a crash. The search of the logs starts at `offsets`, and advances them.
pub(crate) fn examine(
    directory: &RunDir,
    scenario: &Scenario,
    run: &Run<'_>,
    time: Duration,
    offsets: &mut LogOffsets,
) -> Vec<FileCheck> {
    let logs = search(directory, scenario, run, time, offsets)
        .unwrap_or_else(|| Report::silent(log_patterns::NAME).with(Evidence::new(Obligation::Logs, None)));
    let mut checks = vec![FileCheck::new(log_patterns::NAME, logs.with(output_evidence(run)))];
    checks.extend(assertions(directory, time).map(|all| FileCheck::new(antithesis::NAME, all.examination())));
    checks.extend(liveness::quiescence(run).map(|one| FileCheck::new(liveness::QUIESCENCE, one)));
    checks
}

/// The evidence that no node held back lines on which the verdict depends.
fn output_evidence(run: &Run<'_>) -> Evidence {
    let shortfall = BufferedOutput::all(run.events).next().map(|BufferedOutput { node, incarnation }| {
        format!(
            "The last log lines of {node} may be missing: its incarnation {incarnation} wrote its output in blocks."
        )
    });
    Evidence::new(Obligation::Output, shortfall)
}

/// The files that Antithesis SDKs wrote in a run: those of nodes first, then of clients, commands and generators.
pub fn assertion_files(directory: &RunDir) -> Vec<Source> {
    let hosts = ["nodes", "clients", "actions"].into_iter().flat_map(|kind| {
        names_in(&directory.path().join(kind)).into_iter().map(move |host| (format!("{kind}/{host}/"), host))
    });
    let mut sources = Vec::new();
    for (folder, host) in hosts.chain([Default::default()]) {
        let names = names_in(&directory.path().join(&folder));
        let files: Vec<_> = names.iter().filter_map(|file| Some((file, Writer::of_file(file)?))).collect();
        let start = |writer: &Writer| match writer {
            Writer::Node { incarnation, .. } => Some(*incarnation),
            _ => None,
        };
        let last_start = files.iter().filter_map(|(_, writer)| start(writer)).max();
        sources.extend(files.into_iter().map(|(file, writer)| {
            let (name, was_killed) = match writer {
                Writer::Node { .. } => (host.clone(), start(&writer) == last_start),
                Writer::Command => (format!("a command on {host}"), false),
                Writer::Client => (format!("a client on {host}"), true),
                Writer::Generator => ("the generator".into(), true),
            };
            Source { name, path: format!("{folder}{file}"), writer, was_killed }
        }));
    }
    sources
}

/// The Antithesis assertions of a run, read within `time`. `None` if no program used an SDK.
pub(crate) fn assertions(directory: &RunDir, time: Duration) -> Option<Assertions> {
    let mut assertions = None;
    for source in assertion_files(directory) {
        let contents = open(&directory.path().join(&source.path));
        assertions.get_or_insert_with(|| Assertions::new(time)).read(&source, contents);
    }
    assertions
}

/// Searches all logs of a run within `time`. `None` if the run has none: it was simulated, or no node was started.
fn search(
    directory: &RunDir,
    scenario: &Scenario,
    run: &Run<'_>,
    time: Duration,
    offsets: &mut LogOffsets,
) -> Option<Report> {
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
            let evidence = Evidence::new(Obligation::Logs, Some(error.to_string())).with_class(Class::Infrastructure);
            return Some(Report::silent(log_patterns::NAME).with(evidence));
        }
    };
    search.expect_crashes(duress_core::history::admin::ProvokedCrash::all(run.events));
    search.locate_faults(duress_core::history::admin::LogPosition::all(run.events));
    search.follow_processes(run);
    for log in &logs {
        let mut contents = open(&log.path);
        let end = contents.as_ref().map_or(0, io::Take::limit);
        let start = offsets.insert(log.path.clone(), end).unwrap_or(0).min(end);
        if start > 0 {
            contents = contents.and_then(|mut file| {
                file.set_limit(end - start);
                file.get_mut().seek(SeekFrom::Start(start)).map(|_| file)
            });
        }
        search.search_from(start, Log { node: &log.node, name: &log.name(), size: end - start, contents });
    }
    Some(search.examination())
}

/// The records of all readable logs, one log after another.
#[cfg(feature = "run")]
pub(crate) fn records(directory: &RunDir) -> impl Iterator<Item = duress_logs::Record> {
    list(directory, [])
        .into_iter()
        .filter_map(|log| open(&log.path).ok())
        .flat_map(|log| duress_logs::Records::new(log).flatten())
}

/// The name and the end of each readable log, without terminal escapes.
pub fn tails(directory: &RunDir) -> Vec<(String, String)> {
    let tail = |log: &LogFile| {
        let (_, bytes) = log.tail()?;
        Some((log.name(), without_escapes(&String::from_utf8_lossy(&bytes)).into_owned()))
    };
    list(directory, []).iter().filter_map(tail).collect()
}
