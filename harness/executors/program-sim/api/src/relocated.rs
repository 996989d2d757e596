//! A scenario whose paths do not depend on the directory in which it is stored.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// A scenario and its files, moved below one root directory.
#[derive(Clone, Debug, Default)]
pub struct RelocatedScenario {
    /// The scenario as YAML, with the new paths.
    pub yaml: String,
    /// The files that the scenario refers to, by new path.
    pub files: BTreeMap<PathBuf, RelocatedFile>,
    /// The directories of the scenario's project that lead to those files: from the new path to the original one.
    pub directories: BTreeMap<PathBuf, PathBuf>,
    /// The sources of a Compose project's bind mounts: the original path for each new one.
    pub mounts: BTreeMap<PathBuf, PathBuf>,
    /// The new and the original path of the directory in which a project's tests run outside the containers.
    pub test_directory: Option<(PathBuf, PathBuf)>,
    /// The new paths of the directories in [`mounts`](Self::mounts) that become layers of overlays, and are not copied.
    pub layered: Vec<PathBuf>,
}

/// One file of a [`RelocatedScenario`].
#[derive(Clone, Debug)]
pub struct RelocatedFile {
    /// The path on this machine.
    pub original: PathBuf,
    /// The contents. In a text file, the paths of other relocated files are updated.
    pub bytes: Vec<u8>,
    /// Whether the owner may execute the file.
    pub is_executable: bool,
}
