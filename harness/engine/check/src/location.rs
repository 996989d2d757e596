//! Finds the history that a path refers to.

use std::path::{Path, PathBuf};

use duress_formats::is_history_directory;

use crate::Error;

/// The place where a history is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// The canonical path of a Duress run directory.
    Run(PathBuf),
    /// A file, or a directory with one file per client.
    File(PathBuf),
}

impl Location {
    pub(crate) fn into_history_path(self) -> PathBuf {
        match self {
            Location::Run(directory) => directory.join(RUN_HISTORY),
            Location::File(path) => path,
        }
    }
}

const RUN_HISTORY: &str = "history.jsonl";
const RUN_SCENARIO: &str = "scenario.yaml";

/// The history files of a Jepsen store, in order of preference. Each may be compressed.
const STORED: [&str; 5] = ["history.edn", "history.json", "history.txt", "jepsen.log", "test.jepsen"];

/// Resolves a path to a history. In a directory, `latest` and `current` are searched too.
///
/// # Errors
/// If the path cannot be read, or is a directory without a history.
pub fn locate(path: &Path) -> Result<Location, Error> {
    let kind = std::fs::metadata(path).map_err(|e| Error::Usage(format!("cannot read {}: {e}", path.display())))?;
    if !kind.is_dir() {
        return Ok(Location::File(path.to_path_buf()));
    }
    for directory in [path.to_path_buf(), path.join("latest"), path.join("current")] {
        let run = directory
            .canonicalize()
            .ok()
            .filter(|run| run.join(RUN_SCENARIO).is_file() && run.join(RUN_HISTORY).is_file());
        if let Some(run) = run {
            return Ok(Location::Run(run));
        }
        for name in STORED {
            for ending in ["", ".gz", ".zst", ".xz"] {
                let file = directory.join(format!("{name}{ending}"));
                if file.is_file() {
                    return Ok(Location::File(file));
                }
            }
        }
    }
    if is_history_directory(path) {
        return Ok(Location::File(path.to_path_buf()));
    }
    Err(Error::Usage(format!(
        "{} is neither a run directory (no scenario.yaml and history.jsonl) nor a Jepsen store (no {}), and has no \
             Cobra logs (T*.log) or etcd report (client-*/operations.json)",
        path.display(),
        STORED.join(", ")
    )))
}
