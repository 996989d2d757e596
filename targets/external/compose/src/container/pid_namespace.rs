//! Gives a service its own process IDs and its own `/proc`; see pid_namespaces(7).

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::{io, process};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::init;

const NONE: Option<&str> = None;

/// Returns in a process that is PID 1, with the ID that it has outside its namespace.
///
/// The backend starts a node that way, so that faults reach the service itself. Any other caller, which must have one
/// thread, stays behind as the parent, and passes on signals and the exit status.
pub(super) fn become_first_process() -> io::Result<u32> {
    if process::id() != 1 {
        unshare(CloneFlags::CLONE_NEWPID)?;
        init::continue_in_child()?;
    }
    fs::read_link("/proc/self")?.to_string_lossy().parse().map_err(io::Error::other)
}

/// Covers `/proc` with one that shows only the container. The caller must have its own mount namespace.
pub(super) fn mount_proc() -> io::Result<()> {
    // The simulator has replaced this directory.
    let settings = File::open("/proc/sys")?;
    mount(Some("proc"), "/proc", Some("proc"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC, NONE)?;
    let source = format!("/proc/self/fd/{}", settings.as_raw_fd());
    Ok(mount(Some(source.as_str()), "/proc/sys", NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?)
}
