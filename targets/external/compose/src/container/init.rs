//! The PID 1 of a service with `init: true`. It forwards signals to the service, reaps orphans, and exits with the service.
#![expect(unsafe_code, reason = "the process forks, and nix cannot represent real-time signals")]

use std::{io, process, ptr};

use duress_deploy_api::guest::INIT_NAME;
use nix::libc;
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, SigmaskHow};
use nix::unistd::{ForkResult, Pid, fork, setpgid};

/// Turns this process into the init, and returns in its child.
pub(super) fn start() -> io::Result<()> {
    prctl::set_name(INIT_NAME)?;
    // After a change of user, the service could not open `/proc/1/fd/1` otherwise.
    prctl::set_dumpable(true)?;
    continue_in_child()?;
    // A signal to the service's process group must not arrive a second time through the init.
    Ok(setpgid(Pid::from_raw(0), Pid::from_raw(0))?)
}

/// Forks, and returns only in the child. The parent acts as its init.
pub(super) fn continue_in_child() -> io::Result<()> {
    // This fails if the process has several threads.
    unshare(CloneFlags::CLONE_THREAD)?;
    let previous = SigSet::all().thread_swap_mask(SigmaskHow::SIG_SETMASK)?;
    // SAFETY: the process has one thread.
    match unsafe { fork() }? {
        ForkResult::Child => Ok(previous.thread_set_mask()?),
        ForkResult::Parent { child } => process::exit(supervise(child.as_raw())),
    }
}

/// Returns the exit code once `child` has ended. All signals must be blocked.
fn supervise(child: libc::pid_t) -> i32 {
    loop {
        // SAFETY: the call reads one signal set.
        let signal = unsafe { libc::sigwaitinfo(SigSet::all().as_ref(), ptr::null_mut()) };
        if signal > 0 && signal != libc::SIGCHLD {
            // SAFETY: the call takes no pointers.
            unsafe { libc::kill(child, signal) };
        }
        if let Some(status) = reap_children(child) {
            return if libc::WIFSIGNALED(status) { 128 + libc::WTERMSIG(status) } else { libc::WEXITSTATUS(status) };
        }
    }
}

/// Reaps the children that have exited, and returns the `wait` status of `child` if it is among them.
fn reap_children(child: libc::pid_t) -> Option<i32> {
    let mut status = 0;
    loop {
        // SAFETY: the call writes one integer.
        match unsafe { libc::waitpid(-1, &raw mut status, libc::WNOHANG) } {
            ..=0 => return None,
            reaped if reaped == child => return Some(status),
            _ => {}
        }
    }
}
