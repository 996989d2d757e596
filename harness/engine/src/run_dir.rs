//! The layout of a stored run: `<out>/<scenario>/<time>/`, with a `latest` link next to it.

mod privacy;

use std::fs::File;
use std::io;
#[cfg(unix)]
use std::os::unix::fs::symlink;
#[cfg(windows)]
use std::os::windows::fs::symlink_dir as symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use duress_scenario::Scenario;
use duress_secrets::{Mask, StoredScenario};

pub use self::privacy::create_private;
use crate::{Engine, Failure, SIM, files};

/// The name of the link to a scenario's latest run.
const LATEST: &str = "latest";

/// The directory of one run.
#[derive(Clone, Debug)]
pub struct RunDir {
    path: PathBuf,
    /// The lock of [`lock_active`], held by the command that created the directory.
    _active: Option<Arc<File>>,
}

/// Takes a shared lock on a run directory, which lets `duress serve` distinguish a running command from a killed one.
/// Returns `None` if the file system does not support that.
pub(crate) fn lock_active(path: &Path) -> Option<File> {
    File::open(path).ok().filter(|directory| directory.try_lock_shared().is_ok())
}

impl RunDir {
    /// Creates a run directory, named after the current time in UTC.
    pub fn create(engine: &Engine, out: &Path, scenario: &str) -> Result<RunDir, Failure> {
        let directory = RunDir::create_unlinked(engine, out, scenario)?;
        directory.make_latest(engine);
        Ok(directory)
    }

    /// Like [`RunDir::create`], and stores `scenario` in the new directory.
    pub fn with_scenario(engine: &Engine, out: &Path, name: &str, scenario: &Scenario) -> Result<RunDir, Failure> {
        let directory = RunDir::create(engine, out, name)?;
        directory.store_scenario(scenario)?;
        Ok(directory)
    }

    /// Writes the scenario, with a reference in place of each secret.
    pub fn store_scenario(&self, scenario: &Scenario) -> Result<(), Failure> {
        files::write(&self.scenario(), scenario.to_stored_yaml().as_bytes())
    }

    /// Like [`RunDir::store_scenario`] for the resolved `yaml`, and leaves its secrets for the run's controller.
    #[doc(hidden)]
    pub fn hand_over(&self, yaml: &str) -> Result<(), Failure> {
        duress_secrets::run::hand_over(&self.path, StoredScenario::new(yaml.into()))
            .map_err(|e| Failure::infrastructure(&format!("cannot write {}", self.scenario().display()), e))
    }

    /// Like [`RunDir::create`], but `latest` keeps pointing at the previous run until [`RunDir::make_latest`].
    pub fn create_unlinked(engine: &Engine, out: &Path, scenario: &str) -> Result<RunDir, Failure> {
        let failed = |e| Failure::infrastructure(&format!("cannot create a run directory in {}", out.display()), e);
        let directory = RunDir::create_unique(out, scenario).map_err(failed)?;
        engine.frontend().directory_created(directory.path());
        Ok(directory)
    }

    /// Points `latest` at this run. Some file systems have no symbolic links, so a failure is only a warning.
    pub fn make_latest(&self, engine: &Engine) {
        let (Some(parent), Some(name)) = (self.path.parent(), self.path.file_name()) else { return };
        if let Err(error) = link_latest(parent, name.as_ref()) {
            engine.warn(&format!("warning: cannot point {} at the new run: {error}", parent.join(LATEST).display()));
        }
    }

    /// The latest run in a scenario's folder: the target of `latest`, or the newest run if a copy has lost that link.
    pub fn latest(parent: &Path) -> Option<RunDir> {
        RunDir::open(&parent.join(LATEST)).ok().or_else(|| RunDir::open(&parent.join(newest(parent)?)).ok())
    }

    fn create_unique(out: &Path, scenario: &str) -> io::Result<RunDir> {
        let parent = out.join(scenario);
        create_private(out)?;
        create_private(&parent)?;
        let parent = parent.canonicalize()?;
        let stamp = humantime::format_rfc3339_seconds(SystemTime::now()).to_string().replace(['-', ':'], "");
        for attempt in 0..1000 {
            let name = if attempt == 0 { stamp.clone() } else { format!("{stamp}-{attempt}") };
            let path = parent.join(&name);
            match std::fs::create_dir(&path) {
                Ok(()) => {
                    privacy::protect(&path)?;
                    return Ok(RunDir { _active: lock_active(&path).map(Arc::new), path });
                }
                Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {}
                Err(e) => return Err(e),
            }
        }
        Err(io::Error::other(format!("{} already has 1,000 runs with this timestamp", parent.display())))
    }

    /// Deletes a run that produced no result, and restores `latest`.
    pub fn discard(&self) {
        // Best effort: the caller is already reporting an error.
        let _ = std::fs::remove_dir_all(&self.path);
        let Some(parent) = self.path.parent() else { return };
        if std::fs::read_link(parent.join(LATEST)).is_ok_and(|latest| Some(latest.as_os_str()) == self.path.file_name())
        {
            let _ = match newest(parent) {
                Some(last) => link_latest(parent, last.as_ref()),
                None => std::fs::remove_file(parent.join(LATEST)),
            };
        }
    }

    /// Deletes the data and temporary directories of the nodes. The history, logs and configuration files remain.
    pub fn discard_node_data(&self, engine: &Engine) {
        let nodes = std::fs::read_dir(self.path.join("nodes")).into_iter().flatten().flatten();
        let is_folder = |entry: &std::fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
        let entries = nodes.filter(is_folder).flat_map(|node| std::fs::read_dir(node.path())).flatten().flatten();
        for folder in entries.filter(|entry| is_folder(entry) && entry.file_name() != "files") {
            if let Err(error) = std::fs::remove_dir_all(folder.path()) {
                engine.warn(&format!("warning: cannot delete {}: {error}", folder.path().display()));
            }
        }
    }

    /// The folder in which a hunt on real processes stores its runs.
    pub const HUNT_RUNS: &str = "runs";

    /// A run of the hunt in this directory. The name may come from a file, so it cannot lead anywhere else.
    pub fn hunted_run(&self, name: &str) -> Option<RunDir> {
        let runs = self.path.join(RunDir::HUNT_RUNS);
        RunDir::open(&runs.join(name)).ok().filter(|run| run.path.parent() == Some(&runs))
    }

    /// Opens an existing run directory.
    pub fn open(path: &Path) -> io::Result<RunDir> {
        let path = path.canonicalize()?;
        if !path.is_dir() {
            return Err(io::Error::new(io::ErrorKind::NotADirectory, "not a run directory"));
        }
        Ok(RunDir { path, _active: None })
    }

    /// The absolute path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The scenario as it was run, with every default, and with a reference in place of each secret.
    pub fn scenario(&self) -> PathBuf {
        self.path.join("scenario.yaml")
    }

    /// The mask for the credentials of the stored scenario. Without one, it changes nothing.
    #[doc(hidden)]
    pub fn mask(&self) -> Mask {
        let file = self.scenario();
        let yaml = if file.is_file() { files::read(&file).unwrap_or_default() } else { Vec::new() };
        Mask::for_run(&String::from_utf8_lossy(&yaml), &self.path)
    }

    /// The conformance script, if the run has one.
    pub fn script(&self) -> PathBuf {
        self.path.join("run.script")
    }

    /// The history.
    pub fn history(&self) -> PathBuf {
        self.path.join("history.jsonl")
    }

    /// The log of manual actions on a long-running cluster.
    pub fn manual_log(&self) -> PathBuf {
        self.path.join("by-hand.jsonl")
    }

    /// The summary of a real run's execution.
    pub fn run_summary(&self) -> PathBuf {
        self.path.join("run.json")
    }

    /// The verdict and its reasons.
    pub fn results(&self) -> PathBuf {
        self.path.join("results.json")
    }

    /// The HTML report.
    pub fn report(&self) -> PathBuf {
        self.path.join("report.html")
    }

    /// Opens one of the run's files, if it is a regular one. A received run may hold links to this machine's files, or
    /// pipes that never end.
    pub(crate) fn open_file(&self, name: &str) -> Option<std::fs::File> {
        let path = self.path.join(name);
        if path.canonicalize().ok()? != path || !path.is_file() {
            return None;
        }
        std::fs::File::open(path).ok()
    }

    /// The name of the file that names the run's backend.
    pub const BACKEND: &str = "backend.txt";

    /// The name of the run's backend. `None` for simulated state machines and for runs of version 0.1.
    pub fn backend(&self) -> Option<String> {
        let file = Some(self.path.join(RunDir::BACKEND)).filter(|file| file.is_file())?;
        Some(String::from_utf8_lossy(&files::read(&file).ok()?).trim().to_owned())
    }

    /// Whether the run simulated state machines or programs.
    pub fn has_virtual_time(&self) -> bool {
        self.is_simulated() || self.backend().is_some_and(|name| name == SIM)
    }

    /// Whether the run simulated state machines. Such runs have no harness log.
    pub fn is_simulated(&self) -> bool {
        !self.log().exists() && !self.run_summary().exists() && self.backend().is_none()
    }

    /// The name of the file with every frame, if they were captured.
    pub const CAPTURE: &str = "capture.pcapng";

    /// The packet capture.
    pub fn capture(&self) -> PathBuf {
        self.path.join(RunDir::CAPTURE)
    }

    /// The harness's log.
    pub fn log(&self) -> PathBuf {
        self.path.join("duress.log")
    }
}

/// The start time and sequence number in the name of a run directory, `20270131T120000Z` or `20270131T120000Z-2`. `None`
/// for any other name.
pub fn started(name: &str) -> Option<(SystemTime, u32)> {
    let (stamp, sequence) = match name.split_once('-') {
        Some((stamp, sequence)) => (stamp, sequence.parse().ok()?),
        None => (name, 0),
    };
    if stamp.len() != 16 || !stamp.is_ascii() {
        return None;
    }
    let [year, month, day_and_hour, minute, rest] = [0..4, 4..6, 6..11, 11..13, 13..16].map(|range| &stamp[range]);
    let time = humantime::parse_rfc3339(&format!("{year}-{month}-{day_and_hour}:{minute}:{rest}")).ok()?;
    Some((time, sequence))
}

/// The name of the run that started last in a scenario's folder.
fn newest(parent: &Path) -> Option<String> {
    let folders = std::fs::read_dir(parent).ok()?.flatten().filter(|entry| entry.path().is_dir());
    let names = folders.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter_map(|name| Some((started(&name)?, name))).max().map(|(_, name)| name)
}

/// Points `latest` at a run, in one step: a reader sees the old link or the new one.
fn link_latest(parent: &Path, name: &Path) -> io::Result<()> {
    // The run's name keeps the temporary links of concurrent threads apart.
    let fresh = parent.join(format!(".latest-{}-{}", std::process::id(), name.display()));
    let latest = parent.join(LATEST);
    match std::fs::remove_file(&fresh) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    symlink(name, &fresh)?;
    let linked = set_aside(&latest).and_then(|()| std::fs::rename(&fresh, &latest));
    if linked.is_err() {
        let _ = std::fs::remove_file(&fresh);
    }
    linked
}

/// Renames `latest` unless it is a link. `cp -L`, zip and CI artifacts leave a directory, which may be the only copy of its run.
fn set_aside(latest: &Path) -> io::Result<()> {
    if !latest.symlink_metadata().is_ok_and(|found| !found.is_symlink()) {
        return Ok(());
    }
    let mut names = (1..1000).map(|number| latest.with_file_name(format!("{LATEST}-copy-{number}")));
    let free = names.find(|path| path.symlink_metadata().is_err()).ok_or(io::ErrorKind::AlreadyExists)?;
    std::fs::rename(latest, free)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Registry;

    #[test]
    fn only_generated_names_have_a_start_time() {
        let (time, sequence) = started("20270131T120000Z-2").unwrap();
        assert_eq!((time.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs(), sequence), (1_801_396_800, 2));
        assert!(started("20270131T120000Z-10") > started("20270131T120000Z-9"));
        for name in ["latest", "20271331T120000Z", "äöüäöüäö", "20270131T120000Z-good", "20270131T120000Z.bak"]
        {
            assert_eq!(started(name), None, "{name}");
        }
    }

    #[test]
    fn a_copied_store_takes_new_runs_and_loses_nothing() {
        let store = tempfile::tempdir().unwrap();
        let folder = store.path().join("kv");
        for copy in ["latest-copy-1", "latest-copy-2"] {
            let _ = std::fs::remove_file(folder.join(LATEST));
            std::fs::create_dir_all(folder.join(LATEST)).unwrap();
            std::fs::write(folder.join("latest/results.json"), copy).unwrap();
            let run = RunDir::create(&Engine::new(Registry::standard()), store.path(), "kv").unwrap();
            assert_eq!(folder.join(LATEST).canonicalize().unwrap(), run.path());
            assert_eq!(std::fs::read_to_string(folder.join(copy).join("results.json")).unwrap(), copy);
        }
    }

    #[test]
    fn a_renamed_run_never_becomes_the_latest() {
        let store = tempfile::tempdir().unwrap();
        let folder = store.path().canonicalize().unwrap().join("kv");
        for name in ["baseline", "20200101T000000Z-9", "20200101T000000Z-10"] {
            std::fs::create_dir_all(folder.join(name)).unwrap();
        }
        let newest = folder.join("20200101T000000Z-10");
        assert_eq!(RunDir::latest(&folder).unwrap().path(), newest);
        RunDir::create(&Engine::new(Registry::standard()), store.path(), "kv").unwrap().discard();
        assert_eq!(folder.join(LATEST).canonicalize().unwrap(), newest);
    }
}
