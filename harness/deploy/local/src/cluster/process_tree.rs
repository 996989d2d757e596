//! Finds all descendants of a process, including those in other process groups and sessions.
//!
//! Each process started on a host has its own UTS namespace, which descendants share even after daemonizing. An open
//! descriptor prevents the namespace's inode number from being reused.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;

use duress_clock::HostClock;
use duress_deploy_api::ProcessState;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::procfs;

/// The maximum number of scans for processes forked while others were being signalled.
const MAX_SCANS: usize = 20;

/// A process and its descendants.
#[derive(Debug)]
pub(super) struct ProcessTree {
    root: i32,
    /// `None` if the process exited before its namespace could be opened.
    namespace: Option<File>,
}

impl ProcessTree {
    /// The tree of an unreaped process that has already entered its host.
    pub(super) fn new(pid: u32) -> ProcessTree {
        ProcessTree { root: pid as i32, namespace: File::open(format!("/proc/{pid}/ns/uts")).ok() }
    }

    /// The PIDs of the root and its live descendants.
    pub(super) fn all(&self) -> Vec<u32> {
        std::iter::once(self.root as u32).chain(self.descendants().iter().map(|pid| pid.as_raw() as u32)).collect()
    }

    /// The live descendants.
    fn descendants(&self) -> Vec<Pid> {
        let Some(Ok(own)) = self.namespace.as_ref().map(File::metadata) else { return Vec::new() };
        let numbers = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = numbers.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
        // A process that has exited has no namespace.
        let shares =
            |pid: &i32| fs::metadata(format!("/proc/{pid}/ns/uts")).is_ok_and(|found| found.ino() == own.ino());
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
