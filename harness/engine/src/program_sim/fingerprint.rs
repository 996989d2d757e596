//! The hashes of a run, and the properties of the machine on which they depend.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use duress_checker_api::text;
use duress_deploy_api::view::Surroundings;
use duress_program_sim_api::{HIDDEN_VALUE, SimulationRecord};
use duress_secrets::Mask;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::outline::Outline;
use super::progress::ISOLATED;
use super::variables::{self, caller_variables, is_base_variable, is_withheld};
use crate::files::{binary, cached_hash};
use crate::project::is_dependency_directory;
use crate::{Failure, RunDir, files, program};

/// The number of CPU features or files that one difference names.
const MAX_LISTED: usize = 8;

/// Identifies a simulated run of programs and its environment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct RunFingerprint {
    /// The hash of all stops.
    pub trace_hash: String,
    /// The hash of all messages and their times.
    pub message_hash: String,
    /// The version of Duress.
    pub version: String,
    kernel: String,
    cpu: String,
    /// The flags of `/proc/cpuinfo`, separated by spaces.
    cpu_features: String,
    files: Vec<HashedFile>,
    /// The programs' user and group ID. `None` in earlier releases, which recorded only the variables that a scenario names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<(u32, u32)>,
    /// The programs' variables. One with the [`HIDDEN_VALUE`] is recorded by name only.
    variables: BTreeMap<String, String>,
    /// The variables without which the run takes another course.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    needed: BTreeSet<String>,
    /// The [`Surroundings::directories`] of the run, if it was a replay in another place.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub directories: BTreeMap<PathBuf, Vec<PathBuf>>,
    /// The [`identity`] of the directory in which the run was made. Absent from a repro and a bundle.
    #[serde(skip_serializing_if = "Option::is_none")]
    origin: Option<String>,
    /// Present in a repro and in a bundle.
    #[serde(skip_serializing_if = "Outline::is_empty")]
    outline: Outline,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct HashedFile {
    /// The path that the programs saw. A directory of dependencies has one hash for all of its files.
    path: String,
    xxh3: String,
}

impl RunFingerprint {
    /// The name of the fingerprint's file in a run directory.
    pub const FILE: &str = "fingerprint.json";

    /// Stores the fingerprint of a run that has just ended on this machine.
    pub fn store(directory: &RunDir, record: &SimulationRecord, surroundings: &Surroundings) -> Result<(), Failure> {
        let read = |file| std::fs::read_to_string(file).unwrap_or_default();
        let cpuinfo = read("/proc/cpuinfo");
        let field = |name| {
            let mut fields = cpuinfo.lines().filter_map(|line| line.split_once(':'));
            fields.find(|(key, _)| key.trim() == name).map_or("", |(_, value)| value.trim()).to_owned()
        };
        let fingerprint = RunFingerprint {
            trace_hash: record.trace_hash.clone(),
            message_hash: record.message_hash.clone(),
            version: program::version(),
            kernel: read("/proc/sys/kernel/osrelease").trim().into(),
            cpu: field("model name"),
            cpu_features: field("flags"),
            files: hash_files(&record.files),
            user: record.user,
            variables: record.variables.clone(),
            needed: BTreeSet::new(),
            directories: surroundings.directories.clone(),
            origin: identity(directory),
            outline: Outline::default(),
        };
        files::write_json(&directory.path().join(RunFingerprint::FILE), &fingerprint)
    }

    /// Records that a stored run needs these variables, so that its repro has their values.
    pub fn mark_needed(directory: &RunDir, names: impl IntoIterator<Item = String>) -> Result<(), Failure> {
        let Some(mut fingerprint) = RunFingerprint::read(directory) else { return Ok(()) };
        fingerprint.needed.extend(names);
        files::write_json(&directory.path().join(RunFingerprint::FILE), &fingerprint)
    }

    /// Whether this machine has simulated the run in this very directory, which therefore comes from no one else.
    pub fn is_made_here(directory: &RunDir) -> bool {
        let origin = RunFingerprint::read(directory).and_then(|fingerprint| fingerprint.origin);
        origin.is_some() && origin == identity(directory)
    }

    /// The fingerprint of a stored run.
    pub fn read(directory: &RunDir) -> Option<RunFingerprint> {
        files::read_json(&directory.path().join(RunFingerprint::FILE))
    }

    /// Like [`read`](Self::read), with the digests for [`first_differences`](Self::first_differences).
    pub fn with_outline(directory: &RunDir) -> Option<RunFingerprint> {
        let fingerprint = RunFingerprint::read(directory)?;
        Some(RunFingerprint { outline: Outline::of(directory), ..fingerprint })
    }

    /// The first place at which the history, and each log, of a run differs from this recorded one.
    pub fn first_differences(&self, directory: &RunDir) -> Vec<String> {
        self.outline.first_differences(directory)
    }

    /// The form for a repro or a bundle, which has only the names of secrets, and of the variables that were not shown
    /// to be needed.
    pub fn for_sharing(mut self, mask: &Mask) -> RunFingerprint {
        let unproven: BTreeSet<String> = self.unproven_variables().cloned().collect();
        for (name, value) in self.variables.iter_mut().filter(|(name, _)| !is_base_variable(name)) {
            if unproven.contains(name) || mask.identifier(value) != *value {
                *value = HIDDEN_VALUE.into();
            }
        }
        RunFingerprint { origin: None, ..self }
    }

    /// The names of the variables that may be needless.
    pub fn unproven_variables(&self) -> impl Iterator<Item = &String> {
        self.variables.keys().filter(|name| !is_base_variable(name) && !self.is_needed(name))
    }

    fn is_needed(&self, name: &str) -> bool {
        self.needed.contains(name) || (self.user.is_none() && !is_base_variable(name))
    }

    /// The names of the variables that take their values from the replaying environment.
    pub fn withheld_variables(&self) -> impl Iterator<Item = &String> {
        self.variables.iter().filter(|(_, value)| is_withheld(value)).map(|(name, _)| name)
    }

    /// All variables of an exact replay.
    pub fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = caller_variables();
        if self.user.is_none() {
            variables.retain(|name, _| is_base_variable(name) || self.variables.contains_key(name));
            variables.extend(self.needed_variables());
            return variables;
        }
        variables.retain(|name, _| self.variables.contains_key(name));
        variables.extend(self.variables.clone().into_iter().filter(|(_, value)| !is_withheld(value)));
        variables
    }

    /// The variables that the run needs beyond the base ones, as far as their values are recorded.
    pub fn needed_variables(&self) -> BTreeMap<String, String> {
        self.variables.clone().into_iter().filter(|(name, value)| self.is_needed(name) && !is_withheld(value)).collect()
    }

    /// Takes the variables of another run of the same scenario.
    pub fn take_variables(&mut self, other: RunFingerprint) {
        self.variables = other.variables;
        self.needed = other.needed;
    }

    /// The home directory that the programs saw.
    pub fn home(&self) -> Option<&Path> {
        let home = Path::new(self.variables.get("HOME")?);
        Some(home).filter(|home| self.user.is_some() && home.is_absolute() && home.parent().is_some())
    }

    /// The relation between the paths that the programs saw and those of the machine on which they ran.
    pub fn places(&self) -> Surroundings {
        Surroundings { directories: self.directories.clone(), ..Surroundings::default() }
    }

    /// The paths of the binaries, the libraries and the project's files that the run has read.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.files.iter().map(|file| Path::new(&file.path))
    }

    /// Whether the run has read a file with the same contents as this one.
    pub fn has_read(&self, file: &Path) -> bool {
        let hash = cached_hash(file).map(|hash| format!("{hash:032x}"));
        hash.is_ok_and(|hash| self.files.iter().any(|file| file.xxh3 == hash))
    }

    /// Records that a file with the `new` contents stands for the one with the `old` contents.
    pub fn substitute(&mut self, old: &[u8], new: &[u8]) {
        let [old, new] = [old, new].map(|contents| format!("{:032x}", xxh3_128(contents)));
        for file in self.files.iter_mut().filter(|file| file.xxh3 == old) {
            file.xxh3.clone_from(&new);
        }
    }

    /// The differences between this environment and a recorded one, one per line, with those first that most likely change
    /// a run. A run that is not `complete` may not have reached all of its files.
    pub fn differences(&self, recorded: &RunFingerprint, complete: bool) -> Vec<String> {
        let value =
            |name: &str, now: &str, then: &str| (now != then).then(|| format!("{name}: {now}, recorded with {then}"));
        let list = |name: &str, items: BTreeSet<&str>| {
            (!items.is_empty()).then(|| format!("{name}: {}", text::list(&Vec::from_iter(items), MAX_LISTED)))
        };
        let [features, old_features] = [self, recorded].map(|one| BTreeSet::from_iter(one.cpu_features.split(' ')));
        let new_files = self.files_not_in(recorded);
        let old_files = recorded.files_not_in(self);
        let others = [
            list("changed files", &new_files & &old_files),
            list("additional files", &new_files - &old_files),
            list("files no longer used", &old_files - &new_files).filter(|_| complete),
            value("Duress", &self.version, &recorded.version),
            value("kernel", &self.kernel, &recorded.kernel),
            list("missing CPU features", &old_features - &features),
            list("additional CPU features", &features - &old_features),
            value("CPU", &self.cpu, &recorded.cpu),
        ];
        let variables = recorded.user.map(|_| variables::differences(&self.variables, &recorded.variables));
        variables.into_iter().flatten().chain(others.into_iter().flatten()).collect()
    }

    /// The paths of the files whose contents `other` lacks. Paths are not compared, because bundles mask some.
    fn files_not_in(&self, other: &RunFingerprint) -> BTreeSet<&str> {
        let known: BTreeSet<_> = other.files.iter().map(|file| &file.xxh3).collect();
        self.files.iter().filter(|file| !known.contains(&file.xxh3)).map(|file| file.path.as_str()).collect()
    }
}

/// Hashes the files of a run, which are given by the path that programs saw and by the path on this machine.
fn hash_files(files: &BTreeMap<String, PathBuf>) -> Vec<HashedFile> {
    let duress = std::env::current_exe().unwrap_or_default();
    let mut hashes: BTreeMap<&Path, u128> = BTreeMap::new();
    let mut is_dependency: BTreeMap<&Path, bool> = BTreeMap::new();
    for (path, source) in files {
        let hash = if *source == duress {
            binary::hash(source)
        } else if source.is_dir() {
            hash_listing(source)
        } else {
            cached_hash(source)
        };
        // Files that the run itself created may be gone. They are not inputs.
        let Ok(hash) = hash else { continue };
        // A repro would otherwise list thousands of files.
        let mut listed = Path::new(path);
        for (seen, directory) in listed.ancestors().zip(source.ancestors()).skip(1) {
            if *is_dependency.entry(directory).or_insert_with(|| is_dependency_directory(directory)) {
                listed = seen;
            }
        }
        let sum = hashes.entry(listed).or_default();
        *sum = sum.wrapping_add(hash);
    }
    let entry =
        |(path, hash): (&Path, u128)| HashedFile { path: path.display().to_string(), xxh3: format!("{hash:032x}") };
    hashes.into_iter().map(entry).collect()
}

/// Hashes the names of the visible files in a directory. Its subdirectories are often the output of tools.
fn hash_listing(directory: &Path) -> std::io::Result<u128> {
    let files = directory.read_dir()?.flatten().filter(|entry| entry.path().is_file());
    let names = files.map(|file| file.file_name()).filter(|name| !name.as_encoded_bytes().starts_with(b"."));
    Ok(names.map(|name| xxh3_128(name.as_encoded_bytes())).fold(0, u128::wrapping_add))
}

/// Distinguishes a run directory from its copies. It is an unpredictable hash of the directory's time of creation,
/// in nanoseconds. No archive can set that time.
fn identity(directory: &RunDir) -> Option<String> {
    // A repetition in isolation may replace the run in whose directory it is.
    let path = directory.path();
    let path = if path.ends_with(ISOLATED) { path.parent()? } else { path };
    let created = path.metadata().ok()?.created().ok()?;
    Some(format!("{:032x}", xxh3_128(format!("{created:?}").as_bytes())))
}
