//! Notices when a file that the runs of a hunt read changes, after which their results are not comparable.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use duress_deploy_api::view::Surroundings;
use duress_scenario::Scenario;

use super::pool::lock;
use super::view;
use crate::program_sim::{self, LOOKUPS_FILE, READS_FILE};
use crate::project::{Named, WorkTree};
use crate::{RunDir, files};

/// A Python project has thousands of files, so the check after a valid run is skipped if the last one is this recent.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The part of a file's state that a run has depended on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    Missing,
    /// The programs have only looked the path up.
    Exists,
    Contents {
        length: u64,
        modified: (i64, i64),
    },
}

impl Version {
    fn of(path: &Path, is_read: bool) -> Version {
        match path.metadata() {
            Err(_) => Version::Missing,
            Ok(_) if !is_read => Version::Exists,
            Ok(file) => Version::Contents { length: file.len(), modified: (file.mtime(), file.mtime_nsec()) },
        }
    }
}

#[derive(Default)]
struct State {
    /// By the machine's path and by whether programs have read the file.
    versions: BTreeMap<(PathBuf, bool), Version>,
    has_likely_files: bool,
    runs: u64,
    last_check: Option<Instant>,
    changed: Option<PathBuf>,
}

/// The files that the runs of one batch have used.
pub(super) struct WatchedFiles {
    /// A time before the first run.
    began: SystemTime,
    state: Mutex<State>,
}

impl WatchedFiles {
    pub(super) fn new() -> WatchedFiles {
        WatchedFiles { began: SystemTime::now(), state: Mutex::default() }
    }

    /// Whether the next simulated run should record its files. That slows it, so ever fewer do. Later runs have other faults,
    /// and may load other code.
    pub(super) fn wants_lookups(&self) -> bool {
        let mut state = lock(&self.state);
        state.runs += 1;
        state.versions.is_empty() || state.runs.is_power_of_two()
    }

    /// Adds the files that a real run may read, before the first one. Only the simulator sees what programs do read.
    pub(super) fn add_likely_files(&self, scenario: &Scenario) {
        let mut state = lock(&self.state);
        if std::mem::replace(&mut state.has_likely_files, true) {
            return;
        }
        let mut files = Named::by(&scenario.to_yaml()).paths;
        files.extend(
            view::projects(scenario)
                .iter()
                .filter_map(|project| WorkTree::below(project))
                .flat_map(|tree| tree.tracked),
        );
        for file in files.into_iter().filter(|file| file.is_file() && !is_kept(scenario, file)) {
            let version = Version::of(&file, true);
            state.versions.insert((file, true), version);
        }
    }

    /// Adds the files of a finished run, and returns a file of any run that has changed.
    pub(super) fn find_change(
        &self,
        run: &RunDir,
        scenario: &Scenario,
        surroundings: &Surroundings,
        is_valid: bool,
    ) -> Option<PathBuf> {
        let mut used = BTreeSet::new();
        for (name, is_read) in [(LOOKUPS_FILE, false), (READS_FILE, true)] {
            let paths: Vec<PathBuf> = files::read_json(&run.path().join(name)).unwrap_or_default();
            used.extend(paths.iter().map(|seen| (surroundings.on_machine(seen), is_read)));
        }
        used.retain(|(path, _)| !is_kept(scenario, path));
        // Elsewhere, as in `/tmp` and in caches, the files of other programs come and go.
        let projects = view::projects(scenario);
        used.retain(|(path, is_read)| *is_read || projects.iter().any(|project| path.starts_with(project)));

        let mut state = lock(&self.state);
        for (path, is_read) in used {
            if state.versions.contains_key(&(path.clone(), is_read)) {
                continue;
            }
            if is_read && self.is_newer(&path) {
                state.changed.get_or_insert(path.clone());
            }
            let version = Version::of(&path, is_read);
            state.versions.insert((path, is_read), version);
        }
        // A real run may not have read the file, so its change matters only if it can explain a failure.
        let is_due = program_sim::executed(run) && state.last_check.is_none_or(|last| last.elapsed() >= CHECK_INTERVAL);
        if state.changed.is_none() && (is_due || !is_valid) {
            let changed =
                state.versions.iter().find(|((path, is_read), version)| Version::of(path, *is_read) != **version);
            state.changed = changed.map(|((path, _), _)| path.clone());
            state.last_check = Some(Instant::now());
        }
        state.changed.clone()
    }

    /// Whether a file has been written since the first run began. A time in the future shows nothing.
    fn is_newer(&self, path: &Path) -> bool {
        let modified = path.metadata().and_then(|file| file.modified());
        modified.is_ok_and(|time| (self.began..=SystemTime::now()).contains(&time))
    }
}

/// Whether the programs themselves may change a file.
fn is_kept(scenario: &Scenario, file: &Path) -> bool {
    let contains =
        |kept: &PathBuf| file.starts_with(kept) || kept.canonicalize().is_ok_and(|kept| file.starts_with(kept));
    scenario.keep.iter().any(contains)
}
