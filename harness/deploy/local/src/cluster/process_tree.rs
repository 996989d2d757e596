//! All processes that came of one: servers start others, in groups and sessions of their own.
//!
//! Every process that is started on a host has a UTS namespace to itself, which its descendants share
//! however they detach themselves. A descriptor keeps the number of that namespace from being given to
//! another one.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;

use duress_clock::HostClock;
use duress_deploy_api::ProcessState;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::procfs;

/// How often it is looked for processes that were started while the others were signalled.
const ROUNDS: usize = 20;

/// A process and its descendants.
#[derive(Debug)]
pub(super) struct Family {
    first: i32,
    /// None of one that had ended before it could be had.
    namespace: Option<File>,
}

impl Family {
    /// That of a process that is on its host already and was not reaped.
    pub(super) fn of(pid: u32) -> Family {
        Family { first: pid as i32, namespace: File::open(format!("/proc/{pid}/ns/uts")).ok() }
    }

    /// The numbers of those that live.
    pub(super) fn all(&self) -> Vec<u32> {
        std::iter::once(self.first as u32).chain(self.others().iter().map(|pid| pid.as_raw() as u32)).collect()
    }

    /// Those that live, but for the first.
    fn others(&self) -> Vec<Pid> {
        let Some(Ok(own)) = self.namespace.as_ref().map(File::metadata) else { return Vec::new() };
        let numbers = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = numbers.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
        // One that has ended is in no namespace.
        let shares =
            |pid: &i32| fs::metadata(format!("/proc/{pid}/ns/uts")).is_ok_and(|found| found.ino() == own.ino());
        pids.filter(|pid| *pid != self.first).filter(shares).map(Pid::from_raw).collect()
    }

    /// Sends a signal to all but the first, and says how many there were.
    pub(super) fn signal(&self, signal: Signal) -> usize {
        let mut told: Vec<Pid> = Vec::new();
        for _ in 0..ROUNDS {
            let news: Vec<Pid> = self.others().into_iter().filter(|pid| !told.contains(pid)).collect();
            if news.is_empty() {
                break;
            }
            for pid in &news {
                // One that has ended meanwhile needs no signal.
                let _ = kill(*pid, signal);
            }
            told.extend(news);
        }
        told.len()
    }

    /// Whether every one but the first is stopped.
    pub(super) fn stands_still(&self, clock: Option<&HostClock>) -> bool {
        let stopped = |pid: &Pid| {
            let state = procfs::state(pid.as_raw() as u32, clock);
            matches!(state, Ok(ProcessState::Stopped | ProcessState::Gone) | Err(_))
        };
        self.others().iter().all(stopped)
    }
}
