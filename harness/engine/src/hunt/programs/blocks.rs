//! The directory in which the simulated runs of a search collect their coverage of basic blocks.
//!
//! Breakpoints change no run, unless the program reads its own code, as an integrity check does. Isolated runs have none,
//! so a run that differs from its confirmation ends the coverage.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::Engine;
use crate::program_sim::PATCHED_CODE_EXTENSION;

const DIRECTORY: &str = "blocks";
/// Exists if the breakpoints have changed a run.
const DISABLED: &str = "disabled";
/// A hunt covers a file of up to this size for each second of its time limit. Finding and reaching the blocks of 300 MB of
/// `mongod` takes 20 s, so the largest file costs a tenth of a hunt.
const BYTES_PER_SECOND: u64 = 1_500_000;
/// A file of this size is covered in any hunt.
const MIN_BYTES: u64 = 64_000_000;

pub(super) struct BlockDirectory {
    path: PathBuf,
    /// The size of the largest file that the hunt has time to cover.
    pub(super) max_bytes: Option<u64>,
}

impl BlockDirectory {
    /// Creates or reopens the directory of a hunt.
    pub(super) fn open(hunt: &Path, time_limit: Option<Duration>) -> Option<BlockDirectory> {
        let path = std::path::absolute(hunt.join(DIRECTORY)).ok().filter(|path| path.to_str().is_some())?;
        fs::create_dir_all(&path).ok()?;
        let max_bytes = time_limit.map(|limit| limit.as_secs().saturating_mul(BYTES_PER_SECOND).max(MIN_BYTES));
        let directory = BlockDirectory { path, max_bytes };
        // A crash of the machine may have damaged them.
        directory.remove_patched_code();
        Some(directory)
    }

    /// The path for the options of a run, unless the coverage has ended.
    pub(super) fn path(&self) -> Option<PathBuf> {
        (!self.path.join(DISABLED).exists()).then(|| self.path.clone())
    }

    /// Ends the coverage, also for a resumed hunt.
    pub(super) fn disable(&self, engine: &Engine) {
        if fs::File::create_new(self.path.join(DISABLED)).is_ok() {
            engine.warn(
                "warning: a run differs with and without coverage breakpoints, as when a program reads its own code; \
                 the hunt continues without coverage",
            );
        }
    }

    fn remove_patched_code(&self) {
        for path in fs::read_dir(&self.path).into_iter().flatten().flatten().map(|entry| entry.path()) {
            if path.extension().is_some_and(|extension| extension == PATCHED_CODE_EXTENSION) {
                let _ = fs::remove_file(path);
            }
        }
    }
}

impl Drop for BlockDirectory {
    fn drop(&mut self) {
        self.remove_patched_code();
        // The directory is empty if the target has no native code.
        let _ = fs::remove_dir(&self.path);
    }
}
