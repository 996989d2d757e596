//! Finds all descendants of a process, including those in other process groups and sessions.
//!
//! Each process started on a host has its own UTS namespace, which descendants share even after daemonizing. An open
//! descriptor prevents the namespace's inode number from being reused.

use std::fs::{self, File};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::panic::resume_unwind;
use std::{io, thread};

use duress_clock::HostClock;
use duress_deploy_api::ProcessState;
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::procfs;

/// The maximum number of scans for processes forked while others were being signalled.
const MAX_SCANS: usize = 20;

/// The UTS namespace of one process tree.
///
/// It exists before its process starts. Looking it up afterwards would be a race: the process may have exited by then,
/// or have joined the namespace of a container to run a command there, whose processes would count as its descendants.
#[derive(Debug)]
pub(super) struct UtsNamespace {
    file: File,
    inode: u64,
}

impl UtsNamespace {
    pub(super) fn create() -> io::Result<UtsNamespace> {
        // The calling thread moves to the new namespace, so use a throwaway thread.
        let create = || {
            unshare(CloneFlags::CLONE_NEWUTS)?;
            File::open("/proc/thread-self/ns/uts")
        };
        let file = thread::Builder::new().spawn(create)?.join().unwrap_or_else(|panic| resume_unwind(panic))?;
        let inode = file.metadata()?.ino();
        Ok(UtsNamespace { file, inode })
    }
}

impl AsRawFd for UtsNamespace {
    fn as_raw_fd(&self) -> RawFd {
        self.file.as_raw_fd()
    }
}

/// A process and its descendants.
#[derive(Debug)]
pub(super) struct ProcessTree {
    root: i32,
    namespace: UtsNamespace,
}

impl ProcessTree {
    /// The tree of a process that was started in `namespace`.
    pub(super) fn new(pid: u32, namespace: UtsNamespace) -> ProcessTree {
        ProcessTree { root: pid as i32, namespace }
    }

    /// The PIDs of the root and its live descendants.
    pub(super) fn all(&self) -> Vec<u32> {
        std::iter::once(self.root as u32).chain(self.descendants().iter().map(|pid| pid.as_raw() as u32)).collect()
    }

    /// The live descendants.
    fn descendants(&self) -> Vec<Pid> {
        let numbers = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = numbers.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
        // A process that has exited has no namespace.
        let shares = |pid: &i32| duress_linux::procfs::namespace(*pid, "uts") == Some(self.namespace.inode);
        pids.filter(|pid| *pid != self.root).filter(shares).map(Pid::from_raw).collect()
    }

    /// Signals all descendants, and returns their number.
    pub(super) fn signal(&self, signal: Signal) -> usize {
        let mut signalled: Vec<Pid> = Vec::new();
        for _ in 0..MAX_SCANS {
            let unsignalled: Vec<Pid> = self.descendants().into_iter().filter(|pid| !signalled.contains(pid)).collect();
            if unsignalled.is_empty() {
                break;
            }
            for pid in &unsignalled {
                // The process may have exited meanwhile.
                let _ = kill(*pid, signal);
            }
            signalled.extend(unsignalled);
        }
        signalled.len()
    }

    /// Whether all descendants are stopped.
    pub(super) fn is_stopped(&self, clock: Option<&HostClock>) -> bool {
        let stopped = |pid: &Pid| {
            let state = procfs::state(pid.as_raw() as u32, clock);
            matches!(state, Ok(ProcessState::Stopped | ProcessState::Gone) | Err(_))
        };
        self.descendants().iter().all(stopped)
    }
}
