//! The hashes of a run, and the properties of the machine on which they depend.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::text;
use duress_program_sim_api::{HIDDEN_VALUE, SimulationRecord};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::outline::Outline;
use crate::fingerprint::{binary, hash_file};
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
    /// The inherited variables, without credentials. Earlier releases did not record them.
    #[serde(skip_serializing_if = "Option::is_none")]
    variables: Option<BTreeMap<String, String>>,
    /// Present in a repro and in a bundle.
    #[serde(skip_serializing_if = "Outline::is_empty")]
    outline: Outline,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct HashedFile {
    /// The path that the programs saw.
    path: String,
    xxh3: String,
}

impl RunFingerprint {
    /// The name of the fingerprint's file in a run directory.
    pub const FILE: &str = "fingerprint.json";

    /// Stores the fingerprint of a run that has just ended on this machine.
    pub fn store(directory: &RunDir, record: &SimulationRecord) -> Result<(), Failure> {
        let read = |file| std::fs::read_to_string(file).unwrap_or_default();
        let cpuinfo = read("/proc/cpuinfo");
        let field = |name| {
            let mut fields = cpuinfo.lines().filter_map(|line| line.split_once(':'));
            fields.find(|(key, _)| key.trim() == name).map_or("", |(_, value)| value.trim()).to_owned()
        };
        let duress = std::env::current_exe().unwrap_or_default();
        let mut hashed = Vec::new();
        for (path, source) in &record.files {
            let hash = if *source == duress { binary::hash(source) } else { hash_file(source) };
            // Files that the run itself created may be gone. They are not inputs.
            if let Ok(hash) = hash {
                hashed.push(HashedFile { path: path.clone(), xxh3: format!("{hash:032x}") });
            }
        }
        let fingerprint = RunFingerprint {
            trace_hash: record.trace_hash.clone(),
            message_hash: record.message_hash.clone(),
            version: program::version(),
            kernel: read("/proc/sys/kernel/osrelease").trim().into(),
            cpu: field("model name"),
            cpu_features: field("flags"),
            files: hashed,
            variables: Some(record.variables.clone()),
            outline: Outline::default(),
        };
        files::write_json(&directory.path().join(RunFingerprint::FILE), &fingerprint)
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

    /// The recorded variables whose values are known.
    pub fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = self.variables.clone().unwrap_or_default();
        variables.retain(|_, value| !is_masked(value));
        variables
    }

    /// Records that a file with the `new` contents stands for the one with the `old` contents.
    pub fn substitute(&mut self, old: &[u8], new: &[u8]) {
        let [old, new] = [old, new].map(|contents| format!("{:032x}", xxh3_128(contents)));
        for file in self.files.iter_mut().filter(|file| file.xxh3 == old) {
            file.xxh3.clone_from(&new);
        }
    }

    fn variable_differences(&self, recorded: &RunFingerprint) -> Vec<String> {
        let (Some(own), Some(old)) = (&self.variables, &recorded.variables) else { return Vec::new() };
        let show = |value: Option<&String>| {
            value.map_or("not set".into(), |value| format!("{value:.200}").escape_debug().to_string())
        };
        let mut differences = Vec::new();
        for name in own.keys().chain(old.keys()).collect::<BTreeSet<_>>() {
            let (now, then) = (own.get(name), old.get(name));
            // The files that a search path leads to are compared instead.
            let is_comparable = name != "PATH" && !(now.is_some() && then.is_some_and(|value| is_masked(value)));
            if is_comparable && now != then {
                let name = name.escape_debug();
                differences.push(format!("the variable {name}: {}, recorded as {}", show(now), show(then)));
            }
        }
        differences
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
        let (new_files, old_files) = (self.files_not_in(recorded), recorded.files_not_in(self));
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
        self.variable_differences(recorded).into_iter().chain(others.into_iter().flatten()).collect()
    }

    /// The paths of the files whose contents `other` lacks. Paths are not compared, because bundles mask some.
    fn files_not_in(&self, other: &RunFingerprint) -> BTreeSet<&str> {
        let known: BTreeSet<_> = other.files.iter().map(|file| &file.xxh3).collect();
        self.files.iter().filter(|file| !known.contains(&file.xxh3)).map(|file| file.path.as_str()).collect()
    }
}

/// Whether a run or a bundle has replaced a credential or the home directory in a value.
fn is_masked(value: &str) -> bool {
    value.contains(HIDDEN_VALUE) || value.contains("__MASKED_") || value.starts_with('~')
}
