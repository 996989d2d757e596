//! The user namespaces in which programs have the caller's ID.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, fork, getegid, geteuid, pause, pipe, read};

use crate::mounts::bind;

/// The effective user and group ID of this process.
pub fn caller() -> (u32, u32) {
    (geteuid().as_raw(), getegid().as_raw())
}

/// Maps the IDs `outer` to `inner` in the new user namespace of a process, which may be `self`.
fn map_ids(process: &str, inner: (u32, u32), outer: (u32, u32)) -> io::Result<()> {
    fs::write(format!("/proc/{process}/setgroups"), "deny")?;
    fs::write(format!("/proc/{process}/uid_map"), format!("{} {} 1", inner.0, outer.0))?;
    fs::write(format!("/proc/{process}/gid_map"), format!("{} {} 1", inner.1, outer.1))
}

/// Moves this process, which must have one thread, into a new user namespace in which it has these IDs.
pub(crate) fn become_user(ids: (u32, u32)) -> io::Result<()> {
    let outer = caller();
    unshare(CloneFlags::CLONE_NEWUSER)?;
    map_ids("self", ids, outer)
}

/// Creates a user namespace in which this process's user has the given IDs, and mounts it on a new `file`. All programs of
/// a run share it, because processes in separate ones could not inspect each other.
#[expect(unsafe_code, reason = "only a new process can create a user namespace that this one stays outside of")]
pub(crate) fn create_namespace(ids: (u32, u32), file: &Path) -> io::Result<()> {
    let (reader, writer) = pipe()?;
    // SAFETY: the child makes only system calls until it is killed.
    let child = match unsafe { fork() }? {
        ForkResult::Parent { child } => child,
        ForkResult::Child => {
            // After a failure, the parent cannot map the IDs.
            let _ = unshare(CloneFlags::CLONE_NEWUSER);
            let _ = nix::unistd::write(&writer, &[0]);
            loop {
                pause();
            }
        }
    };
    drop(writer);
    let keep = || {
        read(&reader, &mut [0])?;
        map_ids(&child.to_string(), ids, caller())?;
        File::create_new(file)?;
        bind(format!("/proc/{child}/ns/user").as_ref(), file)
    };
    let kept = keep();
    kill(child, Signal::SIGKILL)?;
    waitpid(child, None)?;
    kept.map_err(|error| io::Error::other(format!("cannot create a user namespace for the programs: {error}")))
}
