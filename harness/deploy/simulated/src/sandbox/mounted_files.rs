//! Lists the files in mounted directories for the fingerprint of a run, so that a replay can name those that have changed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use duress_program_sim_api::RelocatedScenario;

use super::root::sorted_entries;

/// A larger directory is left out, because every run would hash it and every repro would list it.
const MAX_FILES: usize = 200;
const MAX_BYTES: u64 = 8 << 20;
/// These directories are left out, like hidden entries.
const GENERATED: [&str; 4] = ["__pycache__", "duress-runs", "node_modules", "target"];

/// The paths on this machine, by names that are the same in every checkout. `run` is the directory of the run.
pub(super) fn list(scenario: &RelocatedScenario, run: &Path) -> BTreeMap<String, PathBuf> {
    let tests = scenario.test_directory.iter().map(|(_, original)| original);
    let mut named = BTreeMap::new();
    for (source, number) in scenario.mounts.values().chain(tests).zip(1..) {
        if source.is_file() {
            named.insert(source.display().to_string(), source.clone());
            continue;
        }
        for file in files_in(source, run).unwrap_or_default() {
            let relative = file.strip_prefix(source).unwrap_or(&file);
            named.insert(format!("{} (mount {number})", relative.display()), file);
        }
    }
    named
}

/// `None` if the directory exceeds the limits.
fn files_in(directory: &Path, run: &Path) -> Option<Vec<PathBuf>> {
    let (mut pending, mut files, mut entries, mut bytes) = (vec![directory.to_owned()], Vec::new(), 0, 0);
    while let Some(directory) = pending.pop() {
        for path in sorted_entries(&directory).unwrap_or_default() {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with('.') || GENERATED.contains(&&*name) || run.starts_with(&path) {
                continue;
            }
            let Ok(metadata) = path.symlink_metadata() else { continue };
            entries += 1;
            if metadata.is_dir() {
                pending.push(path);
            } else if metadata.is_file() {
                bytes += metadata.len();
                files.push(path);
            }
            if entries > MAX_FILES || bytes > MAX_BYTES {
                return None;
            }
        }
    }
    Some(files)
}
