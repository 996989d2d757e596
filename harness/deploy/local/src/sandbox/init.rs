//! The sandbox's init: prepares the namespaces, forks the inner process and supervises it.
#![expect(unsafe_code, reason = "fork, exit without unwinding, a signal handler and raw descriptors")]

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, IntoRawFd, OwnedFd};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_deploy_api::Network;
use duress_view::MACHINE_SHARED_MEMORY;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, kill, sigaction};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, getpid, sethostname};

use super::enter::interrupting_signals;
use super::{INFRASTRUCTURE, LIFELINE};
use crate::cluster::disable_ipv6;
use crate::netlink;
use crate::{DeployError, advice};

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Whether SIGINT, SIGTERM or SIGHUP has arrived since the sandbox started.
///
/// Later handlers may chain to ours, as tokio's do. Check this once after installing them, so that no interrupt is
/// missed.
pub fn interrupted() -> bool {
    INTERRUPTED.load(Ordering::SeqCst)
}

/// Initializes a sandbox that was entered with `network`. The process started by [`enter`](super::enter) must call this
/// first, while it has one thread and has printed nothing.
///
/// Makes all mounts private, mounts a fresh /proc and /dev/shm, and installs interrupt handlers (see [`interrupted`]).
/// On a private network it also brings up loopback and disables IPv6. It then forks: the parent becomes init and never
/// returns, while the child returns to do the work.
///
/// # Errors
/// If this process was not started by [`enter`](super::enter), or a step fails. The sandbox is then unusable, and the
/// caller should report the error and exit.
pub fn prepare_inside(network: Network) -> Result<(), DeployError> {
    if getpid().as_raw() != 1 {
        let pid = getpid();
        return Err(DeployError::NotInSandbox(format!("its PID is {pid}, not 1")));
    }
    mount_fresh_proc()?;
    // On failure, programs see the machine's /dev/shm, if it has one.
    let _ = mount_own_shared_memory();
    let threads = fs::read_dir("/proc/self/task").map_err(|e| DeployError::kernel("read the new /proc", e))?.count();
    if threads != 1 {
        return Err(DeployError::NotInSandbox(format!(
            "it already has {threads} threads; initialize the sandbox before starting any"
        )));
    }
    sethostname("duress")
        .map_err(|e| DeployError::kernel("set the sandbox's host name", e).advise(advice::inside(e)))?;
    if network == Network::Overlay {
        disable_ipv6()?;
        let mut batch = netlink::NetlinkBatch::default();
        batch.loopback_up();
        batch.send()?;
    }

    // SAFETY: `enter` hands init its lifeline under this number, and nothing in this program can
    // have taken it since: it was in use.
    let lifeline = unsafe { OwnedFd::from_raw_fd(LIFELINE) };
    // SAFETY: this process has one thread (checked above), so the child's memory is consistent.
    match unsafe { fork() } {
        Err(e) => Err(DeployError::kernel("fork from the sandbox's init", e)),
        Ok(ForkResult::Parent { child }) => {
            let code = reap(child, lifeline.as_fd());
            // SAFETY: _exit(2) has no preconditions. Running destructors here would repeat the child's.
            unsafe { libc::_exit(code) }
        }
        Ok(ForkResult::Child) => {
            reserve_descriptor(lifeline)?;
            catch_interrupts()
        }
    }
}

fn mount_fresh_proc() -> Result<(), DeployError> {
    let nothing = None::<&str>;
    mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)
        .map_err(|e| DeployError::kernel("make the sandbox's mounts private", e).advise(advice::inside(e)))?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, nothing)
        .map_err(|e| DeployError::kernel("mount a fresh /proc in the sandbox", e).advise(advice::mount_proc(e)))
}

/// Mounts a private /dev/shm, so that killed processes leak no shared memory. Existing subdirectories stay visible,
/// because the run directory may be in one.
fn mount_own_shared_memory() -> io::Result<()> {
    let shared = Path::new("/dev/shm");
    let nothing = None::<&str>;
    let covered = File::open(shared)?;
    let machine = format!("/proc/self/fd/{}", covered.as_raw_fd());
    mount(Some("tmpfs"), shared, Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, Some("mode=1777"))?;
    for entry in fs::read_dir(&machine)?.flatten() {
        let target = shared.join(entry.file_name());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) && fs::create_dir(&target).is_ok() {
            // Another program may have removed the directory meanwhile.
            let _ = mount(Some(&entry.path()), &target, nothing, MsFlags::MS_BIND | MsFlags::MS_REC, nothing);
        }
    }
    fs::create_dir(MACHINE_SHARED_MEMORY)?;
    if mount(Some(machine.as_str()), MACHINE_SHARED_MEMORY, nothing, MsFlags::MS_BIND, nothing).is_err() {
        // It has mounts of its own, so programs see only its subdirectories.
        fs::remove_dir(MACHINE_SHARED_MEMORY)?;
    }
    Ok(())
}

/// Replaces the lifeline, which only init uses, with /dev/null.
///
/// The descriptor number must stay in use. Spawning a process overwrites it with the control channel between fork and
/// exec, which would clobber any descriptor that std had allocated there.
fn reserve_descriptor(lifeline: OwnedFd) -> Result<(), DeployError> {
    let null = File::open("/dev/null").map_err(|e| DeployError::kernel("open /dev/null", e))?;
    let mut target = lifeline;
    nix::unistd::dup3(&null, &mut target, nix::fcntl::OFlag::O_CLOEXEC)
        .map_err(|e| DeployError::kernel("close init's lifeline socket", e))?;
    // Left open for as long as this program runs.
    let _ = target.into_raw_fd();
    Ok(())
}

extern "C" fn note_interrupt(_: libc::c_int) {
    INTERRUPTED.store(true, Ordering::SeqCst);
}

fn catch_interrupts() -> Result<(), DeployError> {
    let signals = interrupting_signals();
    let action = SigAction::new(SigHandler::Handler(note_interrupt), SaFlags::SA_RESTART, SigSet::empty());
    for signal in &signals {
        // SAFETY: the handler only stores to an atomic, which is async-signal-safe.
        unsafe { sigaction(signal, &action) }.map_err(|e| DeployError::kernel("handle interrupts", e))?;
    }
    signals.thread_unblock().map_err(|e| DeployError::kernel("unblock interrupts", e))
}

/// Init's main loop: reaps children and forwards interrupts to `inner`. Returns the exit code once the inner or outer
/// process has exited.
fn reap(inner: Pid, lifeline: BorrowedFd<'_>) -> i32 {
    // The name is only for process listings.
    let _ = prctl::set_name(c"duress-init");
    match watch(inner, lifeline) {
        Ok(code) => code,
        Err(e) => {
            eprintln!("duress: the sandbox's init failed: {e}");
            INFRASTRUCTURE
        }
    }
}

fn watch(inner: Pid, lifeline: BorrowedFd<'_>) -> Result<i32, Errno> {
    let mut signals = interrupting_signals();
    signals.add(Signal::SIGCHLD);
    signals.thread_block()?;
    let received = SignalFd::with_flags(&signals, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
    loop {
        // Before the first wait, too: a child may have ended before its signal was blocked.
        if let Some(code) = reap_all(inner)? {
            return Ok(code);
        }
        let mut events = [PollFd::new(received.as_fd(), PollFlags::POLLIN), PollFd::new(lifeline, PollFlags::POLLIN)];
        match poll(&mut events, PollTimeout::NONE) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(e) => return Err(e),
        }
        // The outer process never writes, so any event means that it has exited.
        if events[1].any() == Some(true) {
            return Ok(INFRASTRUCTURE);
        }
        while let Some(signal) = received.read_signal()? {
            if signal.ssi_signo != Signal::SIGCHLD as u32 {
                match kill(inner, Signal::SIGINT) {
                    Ok(()) | Err(Errno::ESRCH) => {}
                    Err(e) => return Err(e),
                }
            }
        }
    }
}

/// Reaps all exited children. Returns the exit code of `inner` if it is among them.
fn reap_all(inner: Pid) -> Result<Option<i32>, Errno> {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, code)) if pid == inner => return Ok(Some(code)),
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == inner => return Ok(Some(128 + signal as i32)),
            Ok(WaitStatus::StillAlive) => return Ok(None),
            Ok(_) | Err(Errno::EINTR) => {}
            Err(e) => return Err(e),
        }
    }
}
