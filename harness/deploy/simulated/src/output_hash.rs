//! Adds a run's history and logs to its trace hash. Programs can differ in their output alone, for example by `rdrand`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3;

const HISTORY_FILE: &str = "history.jsonl";

/// Folds the history and the logs of all nodes and clients in a run directory into `hash`. Debugging options and
/// coverage write none of these files.
pub(crate) fn fold_output(hash: u64, directory: &Path) -> io::Result<u64> {
    let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_log = |path: &PathBuf| path.ends_with("log") || path.extension().is_some_and(|extension| extension == "log");
    let hosts = ["clients", "nodes"].into_iter().flat_map(|group| list(directory.join(group)));
    let files: BTreeSet<PathBuf> = hosts.flat_map(list).filter(is_log).chain([directory.join(HISTORY_FILE)]).collect();
    let mut hasher = Xxh3::with_seed(hash);
    let mut buffer = vec![0; 64 << 10];
    for path in files {
        let Some(size) = path.symlink_metadata().ok().filter(fs::Metadata::is_file).map(|file| file.len()) else {
            continue;
        };
        hasher.update(path.as_os_str().as_bytes());
        hasher.update(&size.to_le_bytes());
        let mut file = File::open(path)?;
        while let length @ 1.. = file.read(&mut buffer)? {
            hasher.update(&buffer[..length]);
        }
    }
    Ok(hasher.digest())
}
