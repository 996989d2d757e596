//! The files that runs have used. The simulator sees them. Any other program may have read any file of its project.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::checkout::Checkout;
use super::environment::Environment;
use super::hex;
use crate::files::cached_hash;
use crate::program_sim::{LISTINGS_FILE, LOOKUPS_FILE, READS_FILE};
use crate::project::Named;
use crate::versioned::Versioned;
use crate::{Engine, Failure, RunDir, files};

/// The limits on the files of a project whose programs are not observed.
const MAX_PROJECT_FILES: usize = 10_000;
const MAX_PROJECT_BYTES: u64 = 256 << 20;
/// The size up to which a file may be source code. Python, for one, only looks up a source that it has compiled before.
const MAX_SOURCE_BYTES: u64 = 1 << 20;
/// The version of a path that does not exist.
const ABSENT: &str = "absent";

/// The versions of the files on which a stored result depends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct UsedFiles {
    /// By the path within the checkout, or else by the absolute one.
    versions: BTreeMap<String, String>,
    /// Whether the project has more files than were hashed.
    is_truncated: bool,
}

/// Two results did not use the same files, or may not have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilesDiffer {
    /// The file with this name has two versions.
    #[error("the file {0:.200?}, or a variable that it names, differs")]
    Version(String),
    /// Only a part of the project was recorded.
    #[error("the project has over {MAX_PROJECT_FILES} files or {} MiB, too many to rule out a change", MAX_PROJECT_BYTES >> 20)]
    TooMany,
    /// The description of a change since the earlier runs.
    #[error("{0}")]
    Changed(String),
}

impl UsedFiles {
    /// Whether a change to any of the files would be noticed.
    pub fn is_complete(&self) -> bool {
        !self.is_truncated
    }

    /// The part that other machines with the same checkout share.
    pub fn of_project(mut self) -> UsedFiles {
        self.versions.retain(|name, _| Path::new(name).is_relative());
        self
    }

    /// Describes a file that now has another version in the checkout of `scenario`.
    pub fn change(&self, scenario: &Scenario) -> Option<String> {
        Recording::new(scenario)?.change(self)
    }

    /// Adds the files of another result.
    pub fn merge(&mut self, other: UsedFiles) -> Result<(), FilesDiffer> {
        self.is_truncated |= other.is_truncated;
        for (name, version) in other.versions {
            if *self.versions.entry(name.clone()).or_insert_with(|| version.clone()) != version {
                return Err(FilesDiffer::Version(name));
            }
        }
        Ok(())
    }
}

/// Collects the files of an engine's runs, once it has been [started](FileRecorder::start).
#[derive(Default)]
pub struct FileRecorder(Mutex<Option<Recording>>);

impl FileRecorder {
    /// The recorder of an engine and its clones.
    pub fn of(engine: &Engine) -> Arc<FileRecorder> {
        engine.shared()
    }

    fn lock(&self) -> MutexGuard<'_, Option<Recording>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the runs of `scenario` and of its variants. An earlier recording in the same checkout continues.
    pub fn start(&self, scenario: &Scenario) {
        let mut own = self.lock();
        let new = Recording::new(scenario);
        if own.as_ref().map(|own| &own.checkout) != new.as_ref().map(|new| &new.checkout) {
            *own = new;
        }
        if let Some(recording) = own.as_mut().filter(|recording| recording.has_unobserved_readers) {
            recording.add_project();
        }
    }

    /// Continues from the files of earlier runs.
    pub fn resume(&self, earlier: UsedFiles) -> Result<(), FilesDiffer> {
        if earlier.is_truncated {
            return Err(FilesDiffer::TooMany);
        }
        let mut own = self.lock();
        let Some(recording) = own.as_mut() else { return Ok(()) };
        match recording.change(&earlier) {
            Some(change) => Err(FilesDiffer::Changed(change)),
            None => recording.files.merge(earlier),
        }
    }

    /// The files so far.
    pub fn files(&self) -> UsedFiles {
        self.lock().as_ref().map(|recording| recording.files.clone()).unwrap_or_default()
    }

    /// Keeps `file` up to date from now on. It then covers every run that has a result, even after a kill.
    pub(crate) fn store_in(&self, file: PathBuf) -> Result<(), Failure> {
        let mut own = self.lock();
        let Some(recording) = own.as_mut() else { return Ok(()) };
        recording.store = Some(file);
        recording.store()
    }

    /// Adds the files that a run outside the simulator may read.
    #[cfg_attr(not(feature = "run"), expect(dead_code, reason = "only programs read files"))]
    pub(crate) fn add_project(&self) -> Result<(), Failure> {
        self.update(Recording::add_project)
    }

    /// Adds the files that a simulated run has recorded, if it has.
    #[cfg_attr(not(feature = "run"), expect(dead_code, reason = "only programs read files"))]
    pub(crate) fn add_run(&self, run: &RunDir) -> Result<(), Failure> {
        self.update(|recording| recording.add_run(run))
    }

    fn update(&self, add: impl FnOnce(&mut Recording)) -> Result<(), Failure> {
        let mut own = self.lock();
        let Some(recording) = own.as_mut() else { return Ok(()) };
        let known = recording.files.versions.len();
        add(recording);
        if recording.files.versions.len() > known { recording.store() } else { Ok(()) }
    }
}

struct Recording {
    checkout: Checkout,
    environment: Environment,
    has_unobserved_readers: bool,
    has_project: bool,
    /// The paths that runs have used, and whether they have read them.
    seen: BTreeSet<(PathBuf, bool)>,
    files: UsedFiles,
    store: Option<PathBuf>,
}

impl Recording {
    fn new(scenario: &Scenario) -> Option<Recording> {
        let yaml = scenario.to_yaml();
        let named = Named::by(&yaml);
        Some(Recording {
            checkout: Checkout::of(&duress_yaml::from_str(&yaml).ok()?, &named)?,
            environment: Environment::current(),
            has_unobserved_readers: named.has_unobserved_readers,
            has_project: false,
            seen: BTreeSet::new(),
            files: UsedFiles::default(),
            store: None,
        })
    }

    fn store(&self) -> Result<(), Failure> {
        let Some(file) = &self.store else { return Ok(()) };
        let json = serde_json::to_vec(&Versioned::new(&self.files)).map_err(std::io::Error::from);
        let stored = json.and_then(|json| files::replace(file, &json));
        stored.map_err(|error| Failure::infrastructure(&format!("cannot write {}", file.display()), error))
    }

    fn add_project(&mut self) {
        if std::mem::replace(&mut self.has_project, true) {
            return;
        }
        let files = self.checkout.files(MAX_PROJECT_FILES + 1);
        self.files.is_truncated |= files.len() > MAX_PROJECT_FILES;
        let mut remaining = MAX_PROJECT_BYTES;
        for file in files {
            match remaining.checked_sub(length(&file)) {
                Some(rest) => {
                    remaining = rest;
                    self.add(&file);
                }
                None => self.files.is_truncated = true,
            }
        }
    }

    fn add_run(&mut self, run: &RunDir) {
        let list = |name| files::read_json::<Vec<PathBuf>>(&run.path().join(name)).unwrap_or_default();
        for path in list(READS_FILE) {
            if self.seen.insert((path.clone(), true)) && self.checkout.is_input(&path) {
                self.add(&path);
            }
        }
        // Outside the checkout, the files of other programs come and go.
        for path in list(LISTINGS_FILE) {
            let is_own = self.checkout.contains(&path) && !self.checkout.holds_scenario(&path);
            if is_own && self.seen.insert((path.clone(), true)) && self.checkout.is_input(&path) {
                self.add(&path);
            }
        }
        for path in list(LOOKUPS_FILE) {
            let is_new = self.checkout.contains(&path) && self.seen.insert((path.clone(), false));
            if is_new && !path.is_dir() && length(&path) <= MAX_SOURCE_BYTES && self.checkout.is_input(&path) {
                self.add(&path);
            }
        }
    }

    fn add(&mut self, path: &Path) {
        // JSON cannot hold a path that is not UTF-8.
        let Ok(name) = self.checkout.name_of(path).into_os_string().into_string() else { return };
        if !self.files.versions.contains_key(&name) {
            let version = self.version(name.as_ref());
            self.files.versions.insert(name, version);
        }
    }

    fn change(&self, earlier: &UsedFiles) -> Option<String> {
        let (name, _) = earlier.versions.iter().find(|(name, version)| self.version(name.as_ref()) != **version)?;
        Some(format!("the file {name:.200?}, or a variable that it names, has changed"))
    }

    /// The hash of a directory's names, or of a file's contents.
    fn version(&self, name: &Path) -> String {
        let path = self.checkout.path_of(name);
        if let Ok(entries) = path.read_dir() {
            let inputs = entries.flatten().filter(|entry| self.checkout.is_input(&entry.path()));
            let names: BTreeSet<_> = inputs.map(|entry| entry.file_name()).collect();
            return hex(xxh3_128(format!("{names:?}").as_bytes()));
        }
        let Ok(hash) = cached_hash(&path) else { return ABSENT.into() };
        // Reading a variable makes no system call, so every variable that the project's code names counts as read.
        let is_source = name.is_relative() && length(&path) <= MAX_SOURCE_BYTES;
        let Some(text) = is_source.then(|| std::fs::read_to_string(&path).ok()).flatten() else { return hex(hash) };
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let variables = self.environment.values_of(words.collect());
        hex(xxh3_128(format!("{hash} {variables:?}").as_bytes()))
    }
}

fn length(file: &Path) -> u64 {
    file.metadata().map_or(0, |metadata| metadata.len())
}
