//! Adapts the bundles of earlier releases. They have no layout, and their scenarios refer to the bundle's own folders.

use std::path::{Path, PathBuf};

use duress_engine::{Engine, project};
use duress_secrets::portable::layered_directories;
use serde_yaml::Value;

use crate::checkout::longest_existing_end;
use crate::home;
use crate::layout::is_inside;

/// Stands for the directory into which the bundle is unpacked.
pub(crate) const ROOT_TOKEN: &str = "__BUNDLE__";
/// The archive of the machine's files in a standalone bundle, and the manifest's field with the `PATH` that leads to them.
pub(crate) const SYSTEM: &str = "system.tar";
pub(crate) const SEARCH_PATH: &str = "search_path";

/// Points the directories of the scenario and of its programs into `root`. `None` if they lead out of the bundle.
pub(crate) fn set_directories(scenario: &mut Value, root: &Path) -> Option<()> {
    let Some(packed) = scenario["target"].get("here").cloned() else { return Some(()) };
    let unpacked = root.join(packed.as_str().filter(|name| is_inside(name))?);
    std::fs::create_dir_all(&unpacked).ok()?;
    for section in scenario.as_mapping_mut()?.values_mut() {
        let plugins = match section {
            Value::Sequence(items) => items.as_mut_slice(),
            single => std::slice::from_mut(single),
        };
        for here in plugins.iter_mut().filter_map(|plugin| plugin.get_mut("here")).filter(|here| **here == packed) {
            *here = unpacked.to_str()?.into();
        }
    }
    Some(())
}

/// Points the mounts of directories that were too large to pack to the current directory, or to their counterparts in it.
/// Also returns the directories that are then mounted.
pub(crate) fn mount_checkouts(engine: &Engine, mut yaml: String) -> (String, Vec<PathBuf>) {
    let mut mounted = Vec::new();
    let Some(current) = std::env::current_dir().ok().filter(|current| !home::is_within(current)) else {
        return (yaml, mounted);
    };
    let all = layered_directories(&duress_yaml::from_str(&yaml).unwrap_or_default());
    let all: Vec<&Path> = all.iter().map(Path::new).collect();
    for old in all.iter().filter(|old| !all.iter().any(|outer| outer != *old && old.starts_with(outer))) {
        if old.exists() {
            mounted.extend(old.canonicalize().ok().filter(|old| old.starts_with(&current)));
            continue;
        }
        let inner = longest_existing_end(old, &current).filter(|_| current.file_name() != old.file_name());
        let new = inner.unwrap_or_else(|| current.clone());
        engine.warn(&format!("warning: the bundle lacks the directory {old:?}, so {new:?} is mounted in its place"));
        yaml = project::replace_paths(&yaml, old, &mut |_| Some(new.clone()));
        mounted.push(new);
    }
    (yaml, mounted)
}
