//! Protects the machine from a program that runs outside any cluster, such as a checker.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;
use std::{env, io};

use duress_deploy_api::view::{Surroundings, ViewSpec};
use nix::mount::MsFlags;
use nix::sched::{CloneFlags, unshare};

use crate::entry::{HostEntry, change_root};
use crate::mounts::set_propagation;
use crate::user::{become_user, caller};
use crate::view::{View, kept_path, named_directories};

/// Whether the machine allows a view. A failed attempt cannot be undone, so a throwaway process makes the first one.
static IS_AVAILABLE: LazyLock<bool> = LazyLock::new(|| {
    let mut trial = Command::new("/bin/sh");
    trial.args(["-c", ":"]);
    add_own_view(&mut trial, ViewSpec::default());
    trial.status().inspect_err(|error| tracing::debug!("this machine allows no view: {error}")).is_ok()
});

/// Makes the process of `command` run in a view, so that only its writes to the paths `keep` last. It keeps its
/// network, and sees the [`Surroundings::directories`]. On a machine without user namespaces, it runs as it is.
///
/// # Errors
/// If the view of the run that this process belongs to cannot be read, or a path cannot be kept.
pub fn confine(
    command: &mut Command,
    keep: &[PathBuf],
    directories: &BTreeMap<PathBuf, Vec<PathBuf>>,
) -> io::Result<()> {
    if let Some(entry) = HostEntry::of("", false)? {
        if let Some(variables) = entry.variables() {
            let own: Vec<_> =
                command.get_envs().filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned()))).collect();
            command.env_clear().envs(variables).envs(own);
        }
        entry.apply(command);
        return Ok(());
    }
    if *IS_AVAILABLE {
        let keep = keep.iter().map(|path| kept_path(path)).collect::<io::Result<_>>()?;
        let projects = Vec::from_iter(command.get_current_dir().and_then(|path| path.canonicalize().ok()));
        let surroundings = Surroundings { directories: directories.clone(), ..Surroundings::default() };
        add_own_view(command, ViewSpec { surroundings, keep, projects, ..ViewSpec::default() });
    }
    Ok(())
}

#[expect(unsafe_code, reason = "the view is mounted between fork and exec")]
fn add_own_view(command: &mut Command, spec: ViewSpec) {
    // The child must not read the environment, whose lock another thread may hold at the fork.
    let named = named_directories(&spec);
    let enter = move || {
        let ids = caller();
        let directory = env::current_dir()?;
        // Root needs no user namespace, in which it would lose the files of other users.
        if unshare(CloneFlags::CLONE_NEWNS).is_err() {
            become_user((0, 0))?;
            unshare(CloneFlags::CLONE_NEWNS)?;
        }
        set_propagation(MsFlags::MS_PRIVATE)?;
        View { spec: &spec, hidden: BTreeSet::new(), spare: None }.mount_with(named.clone())?;
        set_propagation(MsFlags::MS_PRIVATE)?;
        change_root()?;
        env::set_current_dir(directory)?;
        if caller() == ids { Ok(()) } else { become_user(ids) }
    };
    // SAFETY: `enter` makes system calls and allocates. It takes no other lock, and the C library keeps its allocator
    // usable in the child of a fork.
    unsafe { command.pre_exec(enter) };
}
