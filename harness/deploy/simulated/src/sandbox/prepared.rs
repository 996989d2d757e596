//! Starts a simulation from the nodes' directories of an earlier one, which has run only their `prepare` steps.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_program_sim_api::{RECORD_FILE, SimulationRecord};

use super::inputs::Inputs;
use super::root::{self, RUN_DIRECTORY};
use super::{Sandbox, files};

pub(super) const NODES: &str = "nodes";
/// Has the virtual duration of the preparation, in nanoseconds.
const DURATION_FILE: &str = "/duress/preparation-time";

/// The files of the machine that a preparation has used. They are inputs of every run that starts from it.
#[derive(Debug, Default)]
pub(crate) struct PreparationInputs {
    pub(super) record: SimulationRecord,
    pub(super) inputs: Inputs,
}

impl Sandbox {
    /// Copies the results of the preparation in `directory`.
    pub(crate) fn add_prepared(&mut self, directory: &Path) -> io::Result<()> {
        let record: SimulationRecord = serde_json::from_slice(&fs::read(directory.join(RECORD_FILE))?)?;
        let nodes = root::staged(RUN_DIRECTORY).join(NODES);
        fs::create_dir_all(&nodes)?;
        files::copy_tree(&directory.join(NODES), &nodes)?;
        complete_copy(directory, &root::staged(RUN_DIRECTORY))?;
        fs::write(root::staged(DURATION_FILE), record.virtual_ns.to_string())?;
        self.prepared = PreparationInputs { record, inputs: Inputs::read(directory)? };
        Ok(())
    }
}

/// Lets as much virtual time pass as the preparation took, so that no time in its files lies in the future.
pub(crate) fn wait_for_preparation() {
    if let Some(nanos) = fs::read_to_string(DURATION_FILE).ok().and_then(|text| text.parse().ok()) {
        std::thread::sleep(Duration::from_nanos(nanos));
    }
}

/// Gives the copy of the nodes' directories of one run directory in another the exact modes. If the copy differs in another
/// way, returns the description of that side effect.
pub(super) fn complete_copy(original: &Path, copy: &Path) -> io::Result<Option<String>> {
    let mut pending = vec![PathBuf::from(NODES)];
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(original.join(&directory))? {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            let file = entry.metadata()?;
            if file.is_symlink() {
                continue;
            }
            if !file.is_dir() && (!file.is_file() || file.nlink() > 1) {
                return Ok(Some(format!("creates a hard link, a pipe or a socket ({})", path.display())));
            }
            // The owner must be able to read the copy, and to delete it.
            let needed = if file.is_dir() { 0o700 } else { 0o400 };
            if file.mode() & needed != needed {
                return Ok(Some(format!("denies access to {}", path.display())));
            }
            fs::set_permissions(copy.join(&path), file.permissions())?;
            if file.is_dir() {
                pending.push(path);
            }
        }
    }
    Ok(None)
}
