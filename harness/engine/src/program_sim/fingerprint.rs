//! The hashes of a run, and the properties of the machine on which they depend.

use std::collections::BTreeSet;

use duress_checker_api::text;
use duress_program_sim_api::SimulationRecord;
use serde::{Deserialize, Serialize};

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
        };
        files::write_json(&directory.path().join(RunFingerprint::FILE), &fingerprint)
    }

    /// The fingerprint of a stored run.
    pub fn read(directory: &RunDir) -> Option<RunFingerprint> {
        files::read_json(&directory.path().join(RunFingerprint::FILE))
    }

    /// The differences between this environment and a recorded one, one per line. A run that is not `complete` may
    /// not have reached all of its files.
    pub fn differences(&self, recorded: &RunFingerprint, complete: bool) -> Vec<String> {
        let values = [
            ("Duress", &self.version, &recorded.version),
            ("kernel", &self.kernel, &recorded.kernel),
            ("CPU", &self.cpu, &recorded.cpu),
        ];
        let values = values.into_iter().filter(|(_, now, then)| now != then);
        let values = values.map(|(name, now, then)| format!("{name}: {now}, recorded with {then}"));
        let [features, old_features] = [self, recorded].map(|one| BTreeSet::from_iter(one.cpu_features.split(' ')));
        let (new_files, old_files) = (self.files_not_in(recorded), recorded.files_not_in(self));
        let lists = [
            ("missing CPU features", &old_features - &features),
            ("additional CPU features", &features - &old_features),
            ("changed files", &new_files & &old_files),
            ("additional files", &new_files - &old_files),
            ("files no longer used", if complete { &old_files - &new_files } else { BTreeSet::new() }),
        ];
        let lists = lists.into_iter().filter(|(_, items)| !items.is_empty());
        let lists = lists.map(|(name, items)| format!("{name}: {}", text::list(&Vec::from_iter(items), MAX_LISTED)));
        values.chain(lists).collect()
    }

    /// The paths of the files whose contents `other` lacks. Paths are not compared, because bundles mask some.
    fn files_not_in(&self, other: &RunFingerprint) -> BTreeSet<&str> {
        let known: BTreeSet<_> = other.files.iter().map(|file| &file.xxh3).collect();
        self.files.iter().filter(|file| !known.contains(&file.xxh3)).map(|file| file.path.as_str()).collect()
    }
}
