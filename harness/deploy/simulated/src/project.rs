//! Distinguishes the user's own programs and libraries from installed ones.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// The directories in which package managers install the dependencies of a project. Hidden ones count too.
const DEPENDENCIES: [&str; 2] = ["node_modules", "site-packages"];

/// The directories of the project, as programs see them. A process simulates only one run.
static DIRECTORIES: OnceLock<Vec<PathBuf>> = OnceLock::new();

pub(crate) fn set_directories(directories: Vec<PathBuf>) {
    DIRECTORIES.get_or_init(|| directories);
}

/// Whether a file belongs to the project, and not to its dependencies.
pub(crate) fn has_own_code(file: &Path) -> bool {
    let directories = DIRECTORIES.get().into_iter().flatten().filter(|directory| directory.parent().is_some());
    let is_installed = |name: &std::ffi::OsStr| {
        name.as_encoded_bytes().starts_with(b".") || DEPENDENCIES.iter().any(|directory| name == *directory)
    };
    directories.filter_map(|directory| file.strip_prefix(directory).ok()).any(|inside| !inside.iter().any(is_installed))
}
