//! Finds the projects and scenarios in a directory, which a command without a scenario may be meant for.

use std::fs;
use std::path::{Path, PathBuf};

use serde_yaml::Value;

use crate::files;

/// No more YAML files of a directory are read.
const MAX_FILES: usize = 200;

/// The things in one directory that can be tested.
#[derive(Debug, Default)]
pub struct Testable {
    pub has_compose_project: bool,
    /// Sorted by name.
    pub scenarios: Vec<PathBuf>,
}

/// Looks at the YAML files of `directory`, but not at hidden ones or at its subdirectories.
pub fn testable_in(directory: &Path) -> Testable {
    let mut paths: Vec<PathBuf> =
        fs::read_dir(directory).into_iter().flatten().flatten().map(|one| one.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|end| end == "yaml" || end == "yml") && path.is_file());
    paths.sort();
    let name = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let has_compose_project = paths.iter().any(|path| matches!(&*name(path), "compose" | "docker-compose"));
    paths.retain(|path| !name(path).starts_with('.'));
    paths.truncate(MAX_FILES);
    paths.retain(|path| names_target(path));
    Testable { has_compose_project, scenarios: paths }
}

fn names_target(file: &Path) -> bool {
    let Ok(bytes) = files::read(file) else { return false };
    let document: Value = duress_yaml::from_str(&String::from_utf8_lossy(&bytes)).unwrap_or_default();
    document.get("target").is_some()
}
