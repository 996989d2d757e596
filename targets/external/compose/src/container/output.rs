//! Keeps the files of assertions writable for a service and for the commands in it.
//!
//! Under an engine, the run directory is in the container's `/tmp`, which a service may cover or make read-only.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, io};

use duress_deploy_api::guest::paths::RUN;
use duress_logs::assertions::VARIABLE;

use super::{Backing, Mounted, VolumeSeed};

/// The run directory of `RUN/nodes/NODE/FILE` or `RUN/actions/NODE/FILE`, if it needs the second path.
fn run_directory(file: &Path) -> Option<&Path> {
    file.ancestors().nth(3).filter(|run| run.parent() == Some(&env::temp_dir()))
}

/// Lets a service of any user create its file of assertions.
pub(super) fn open_directory() -> io::Result<()> {
    let file = env::var_os(VARIABLE).map(PathBuf::from);
    let folder = file.as_deref().and_then(Path::parent).filter(|folder| folder.is_dir());
    folder.map_or(Ok(()), |folder| fs::set_permissions(folder, Permissions::from_mode(0o777)))
}

/// The mount of the second path, if there is one.
pub(super) fn mount() -> Option<Mounted> {
    let path = run_directory(env::var_os(VARIABLE)?.as_ref())?.into();
    let backing = Backing::Directory { path, subpath: "".into(), seed: VolumeSeed::Empty };
    Some(Mounted { target: RUN.into(), read_only: false, backing })
}

pub(super) fn path_in_service(file: &Path) -> PathBuf {
    let relative = run_directory(file).and_then(|run| file.strip_prefix(run).ok());
    relative.map_or(file.into(), |relative| Path::new(RUN).join(relative))
}

/// Translates the path that a command has been given, or would inherit.
pub(super) fn redirect(command: &mut Command) {
    let given = command.get_envs().find(|(name, _)| *name == VARIABLE).and_then(|(_, file)| file.map(Into::into));
    if let Some(file) = given.or_else(|| env::var_os(VARIABLE)) {
        command.env(VARIABLE, path_in_service(file.as_ref()));
    }
}
