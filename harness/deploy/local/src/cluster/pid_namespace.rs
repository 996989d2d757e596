//! Runs the service of a container as PID 1 of a PID namespace; see pid_namespaces(7).

use std::os::unix::process::ExitStatusExt;
use std::panic::resume_unwind;
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use duress_deploy_api::ProcessSpec;
use duress_deploy_api::guest::PID_NAMESPACE_VARIABLE;
use duress_linux::notify::{Condition, Handler, PendingCall};
use duress_linux::procfs;
use nix::sched::{CloneFlags, unshare};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

use crate::pidfd::PidFd;

/// How often a wait looks for orphans that keep PID 1 from exiting.
const REAP_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) fn is_requested(spec: &ProcessSpec) -> bool {
    spec.env.iter().any(|(name, _)| name == PID_NAMESPACE_VARIABLE)
}

/// Calls `spawn`, whose child becomes PID 1 of a new namespace.
pub(super) fn create(spawn: impl FnOnce() -> io::Result<Child> + Send) -> io::Result<Child> {
    // The namespace applies to all later children of a thread, so use a throwaway thread.
    let in_namespace = move || {
        unshare(CloneFlags::CLONE_NEWPID)?;
        spawn()
    };
    thread::scope(|scope| scope.spawn(in_namespace).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

/// Waits for the exit of a PID 1, which completes only when all other processes of its namespace are reaped.
pub(super) fn wait_for_exit(init: u32, handle: &PidFd, timeout: Duration) -> io::Result<bool> {
    let began = Instant::now();
    while !handle.wait_for_exit(timeout.saturating_sub(began.elapsed()).min(REAP_INTERVAL))? {
        let is_exiting = procfs::namespace(init as i32, "uts").is_none();
        if is_exiting {
            reap_orphans(init as i32)?;
        }
        if began.elapsed() >= timeout {
            return Ok(false);
        }
    }
    Ok(true)
}

/// A health check or a command has its parent outside the namespace. If that parent dies, this process inherits it.
fn reap_orphans(init: i32) -> io::Result<()> {
    let Some(namespace) = procfs::namespace(init, "pid") else { return Ok(()) };
    for entry in fs::read_dir("/proc")?.flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse() else { continue };
        if pid != init && procfs::namespace(pid, "pid") == Some(namespace) {
            // This fails for the children of other processes.
            let _ = waitpid(Pid::from_raw(pid), Some(WaitPidFlag::WNOHANG));
        }
    }
    Ok(())
}

/// Notices when PID 1 calls `abort`. It survives its own `SIGABRT`, and the C library then provokes a `SIGSEGV`. A fault
/// can explain an abort but no invalid access, so the two must stay distinct.
#[derive(Clone, Debug, Default)]
pub(crate) struct AbortWatch(Arc<AtomicBool>);

impl AbortWatch {
    /// The status that any other process would have had.
    pub(super) fn correct(&self, status: ExitStatus) -> ExitStatus {
        let has_aborted = status.signal() == Some(libc::SIGSEGV) && self.0.load(Ordering::Acquire);
        if has_aborted { ExitStatus::from_raw(libc::SIGABRT) } else { status }
    }
}

impl Handler for AbortWatch {
    fn calls(&self) -> Vec<(i64, Condition)> {
        vec![
            (libc::SYS_tkill, Condition::Equals(1, libc::SIGABRT)),
            (libc::SYS_tgkill, Condition::Equals(2, libc::SIGABRT)),
        ]
    }

    fn handle(&mut self, call: PendingCall) -> Option<PendingCall> {
        if matches!(call.number, libc::SYS_tkill | libc::SYS_tgkill) && procfs::is_nested_init(call.thread) {
            self.0.store(true, Ordering::Release);
        }
        Some(call)
    }
}
