//! Finds out whether the sources of an image have changed.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use duress_deploy_api::container::{BuildSpec, Dockerfile};

/// A source that was modified after `time`. `.dockerignore` is not read, which at worst causes a needless build.
pub(crate) fn changed_since(build: &BuildSpec, time: SystemTime) -> Option<PathBuf> {
    // The time of a context itself says nothing, because runs create files there.
    let mut pending = sources_in(build.context.as_ref());
    for (_, context) in &build.additional_contexts {
        pending.extend(sources_in(context.as_ref()));
    }
    if let Some(Dockerfile::Path(path)) = &build.dockerfile {
        pending.push(path.into());
    }
    while let Some(path) = pending.pop() {
        let Ok(metadata) = path.symlink_metadata() else { continue };
        if metadata.modified().is_ok_and(|modified| modified > time) {
            return Some(path);
        }
        if metadata.is_dir() {
            pending.extend(sources_in(&path));
        }
    }
    None
}

/// The entries of a directory, without those that Git and Duress write. A URL has none.
fn sources_in(directory: &Path) -> Vec<PathBuf> {
    let mut sources = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if ![".git", "duress-runs", "duress-seeds"].contains(&name.as_str()) && !name.ends_with(".duress.yaml") {
            sources.push(entry.path());
        }
    }
    sources
}
