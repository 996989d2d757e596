//! Starts the builds and suites of a bisection, and stops them on a signal or when this process is killed.

use std::os::unix::process::CommandExt;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use duress_engine::{Failure, signals};
use nix::errno::Errno;
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{getpid, getppid};

/// The running children, tracked so that they can be interrupted.
pub(crate) type RunningChildren = Mutex<Vec<nix::unistd::Pid>>;

/// Runs a command to completion, tracking it in `running`.
pub(crate) fn output(command: &mut Command, running: &RunningChildren) -> std::io::Result<Output> {
    die_with_this_thread(command);
    let child = command.spawn()?;
    let pid = nix::unistd::Pid::from_raw(child.id() as i32);
    let lock = || running.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    lock().push(pid);
    let output = child.wait_with_output();
    lock().retain(|other| *other != pid);
    output
}

/// Has the kernel kill the child when the thread that spawns it ends, as it does when the suite gets SIGKILL. A killed run
/// takes its cluster with it.
fn die_with_this_thread(command: &mut Command) {
    let parent = getpid();
    let arm = move || {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        // The suite may have died before the signal was armed.
        if getppid() == parent { Ok(()) } else { Err(Errno::ESRCH.into()) }
    };
    #[expect(unsafe_code, reason = "only the child itself can set its parent-death signal")]
    // SAFETY: the closure makes two async-signal-safe system calls and does not allocate.
    unsafe {
        command.pre_exec(arm);
    }
}

/// On Ctrl-C, stops the active runs gracefully and prevents new ones from starting.
pub(crate) fn stop_on_signal(stop: &Arc<AtomicBool>, running: &Arc<RunningChildren>) -> Result<(), Failure> {
    let stop = stop.clone();
    let running = running.clone();
    signals::watch(move |_| {
        stop.store(true, Ordering::SeqCst);
        interrupt_all(&running);
    })
}

fn interrupt_all(running: &RunningChildren) {
    for pid in running.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        let _ = kill(*pid, Signal::SIGINT);
    }
}
