//! Chooses the mounted directories of the host that a run uses as layers of overlays. All others are copied.
//!
//! A copy on the node's disk gets every disk fault, also in files that the service only reads, so small directories
//! remain copies. The choice is stored with the project, so that all runs of a hunt and their replays agree.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use duress_compose_file::load::LAYERED_DIRECTORIES;
use duress_compose_file::yaml::{Node, Value};
use nix::unistd::{Gid, Uid};

use crate::model::{Project, Source};

/// The limits on one copy, which travels to the container in a single message.
pub(crate) const MAX_COPY_BYTES: u64 = 48 << 20;
pub(crate) const MAX_COPY_ENTRIES: usize = 10_000;
/// The default directory of runs, which no container sees.
pub(crate) const RUNS: &str = "duress-runs";

/// Lists the layered directories of `project` in its document, in the order of their first mounts.
pub(crate) fn record(project: &Project, document: &mut Node) {
    let (mut seen, mut layered) = (Vec::new(), Vec::new());
    for mount in project.services.iter().flat_map(|service| &service.mounts) {
        let Source::Bind { path, .. } = &mount.source else { continue };
        if !seen.contains(&path) && is_layered(path) {
            layered.push(document.with_text(path.to_string_lossy()));
        }
        seen.push(path);
    }
    document.remove(LAYERED_DIRECTORIES);
    if !layered.is_empty() {
        document.set(LAYERED_DIRECTORIES, document.with(Value::List(layered)));
    }
}

/// Whether a directory is too large to copy, or is a Git checkout. In a simulation, the copying of a checkout would be
/// part of the run, and every command of Git would change it.
fn is_layered(root: &Path) -> bool {
    let Ok(top) = root.metadata() else { return false };
    let (user, group) = (Uid::effective(), Gid::effective());
    let (mut pending, mut entries, mut bytes) = (vec![root.to_owned()], 0, 0);
    let mut suits_overlay = true;
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            entries += 1;
            if entry.file_name() == RUNS {
                continue;
            }
            // An overlay cannot change the files of an ID that the sandbox lacks, and does not cross mount points.
            suits_overlay &= user.is_root() || (metadata.uid(), metadata.gid()) == (user.as_raw(), group.as_raw());
            if metadata.is_dir() {
                suits_overlay &= metadata.dev() == top.dev();
                pending.push(entry.path());
            } else {
                bytes += metadata.len();
            }
            if entries > MAX_COPY_ENTRIES || bytes > MAX_COPY_BYTES {
                return true;
            }
        }
    }
    suits_overlay && root.join(".git").exists()
}
