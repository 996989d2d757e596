//! Keeps stored runs from other users and from Git, because their histories and logs may hold secrets.

use std::fs::{self, DirBuilder};
use std::io;
#[cfg(unix)]
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

/// The default name of the directory of runs. One of that name is ours, even if an earlier release or a script made it.
const DEFAULT_NAME: &str = "duress-runs";
const IGNORE_FILE: &str = ".gitignore";
const IGNORE_ALL: &str = "# Written by Duress. The histories and logs of runs may hold secrets.\n*\n";
#[cfg(unix)]
const OWNER_ONLY: u32 = 0o700;

/// Creates a directory for runs, or one within it, that only this user can enter and that Git ignores. A directory that
/// exists may have the user's own files, so it stays as it is.
pub fn create_private(directory: &Path) -> io::Result<()> {
    if let Some(parent) = directory.parent().filter(|parent| parent.ends_with(DEFAULT_NAME)) {
        create_private(parent)?;
    }
    if !directory.exists() {
        directory.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut builder = DirBuilder::new();
        #[cfg(unix)]
        builder.mode(OWNER_ONLY);
        // Another command may create it at the same time.
        builder.recursive(true).create(directory)?;
        protect(directory)
    } else if directory.ends_with(DEFAULT_NAME) {
        protect(directory)
    } else {
        Ok(())
    }
}

/// Makes a directory of ours private, unless it lies within one that is.
pub(super) fn protect(directory: &Path) -> io::Result<()> {
    if directory.ancestors().any(is_protected) {
        return Ok(());
    }
    // Some file systems have no modes, and a shared directory may have another owner.
    #[cfg(unix)]
    let _ = fs::set_permissions(directory, PermissionsExt::from_mode(OWNER_ONLY));
    let file = directory.join(IGNORE_FILE);
    if file.symlink_metadata().is_ok() { Ok(()) } else { fs::write(file, IGNORE_ALL) }
}

fn is_protected(directory: &Path) -> bool {
    // A copy or an archive may have lost the mode.
    #[cfg(unix)]
    if !directory.metadata().is_ok_and(|found| found.permissions().mode() & 0o077 == 0) {
        return false;
    }
    let file = directory.join(IGNORE_FILE);
    file.is_file() && fs::read(file).is_ok_and(|text| text == IGNORE_ALL.as_bytes())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::{Engine, Registry, RunDir};

    #[test]
    fn the_outermost_directory_of_ours_is_protected_and_none_of_the_user() {
        for (existing, out, protected) in [
            ("src", "a/b", "a/b"),
            ("duress-runs/kv", "duress-runs", "duress-runs"),
            ("mine", "mine", "mine/kv"),
            ("mine/kv", "mine", "mine/kv/latest"),
        ] {
            let project = tempfile::tempdir().unwrap();
            fs::create_dir_all(project.path().join(existing)).unwrap();
            let run = RunDir::create(&Engine::new(Registry::standard()), &project.path().join(out), "kv").unwrap();
            let found: Vec<&Path> = run.path().ancestors().filter(|path| is_protected(path)).collect();
            assert_eq!(found, [project.path().join(protected).canonicalize().unwrap()], "{out}");
        }
    }
}
