//! The outer process's side: creates the namespaces and re-executes this program as their init.
#![expect(unsafe_code, reason = "the child makes raw system calls between clone and exec")]

use std::ffi::{CString, OsString, c_char};
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use duress_deploy_api::Network;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::signal::{SigSet, Signal};
use parking_lot::Mutex;

use super::{INFRASTRUCTURE, LIFELINE, namespaces};
use crate::pidfd::PidFd;
use crate::{CONTROLLER_VARIABLE, DeployError, ProcessIdentity, advice};

/// The sandbox's init, seen from outside. Dropping it ends the sandbox.
#[derive(Debug)]
pub struct SandboxProcess {
    pid: u32,
    handle: PidFd,
    /// Init dies when this end closes.
    _lifeline: OwnedFd,
    ended: Mutex<Option<ExitStatus>>,
}

/// Re-executes this program with `args` as the init of a new sandbox. The sandbox has its own network namespace unless
/// `network` is the host's.
///
/// The new process inherits the working directory, standard streams and environment, plus [`CONTROLLER_VARIABLE`]. It has its own
/// session, so Ctrl-C reaches only the caller. It must call [`prepare_inside`](super::prepare_inside) before anything
/// else.
///
/// Call this on the main thread: the parent-death signal of prctl(2) ends the sandbox when the calling *thread* exits.
///
/// # Errors
/// If the namespaces cannot be created or the program cannot be executed. The message includes a remedy.
pub fn enter(args: &[OsString], network: Network) -> Result<SandboxProcess, DeployError> {
    let image = ExecArgs::new(args)?;
    let pair = || UnixStream::pair().map_err(|e| DeployError::kernel("create a socket pair", e));
    let (mut ours, start) = pair()?;
    let (lifeline, lifeline_inside) = pair()?;
    // Move the descriptors away from the numbers that the child reserves.
    let start = move_to_high_fd(start)?;
    let lifeline_inside = move_to_high_fd(lifeline_inside)?;

    let args = pointers(&image.args);
    let env = pointers(&image.env);
    // SAFETY: `exec_init` makes only system calls on memory prepared above.
    let cloned = unsafe {
        namespaces::clone(network, || exec_init(&args, &env, start.as_raw_fd(), lifeline_inside.as_raw_fd()))
    };
    let (pid, user_namespace) = cloned.map_err(|e| {
        DeployError::kernel("create user, mount, PID, network, UTS and IPC namespaces", e)
            .advise(advice::user_namespace(e))
    })?;
    drop((start, lifeline_inside));
    let sandbox = SandboxProcess {
        pid,
        handle: PidFd::open(pid).map_err(|e| DeployError::kernel("watch the sandbox's init process", e))?,
        _lifeline: lifeline.into(),
        ended: Mutex::new(None),
    };

    // Errors from here on drop `sandbox`, which kills and reaps the child.
    if user_namespace {
        namespaces::map_users(pid)?;
    }
    ours.write_all(&[GO]).map_err(|e| DeployError::kernel("start the sandbox's init process", e))?;
    // The child's end closes when the program is executed; before that it may report an error.
    let mut refused = Vec::new();
    ours.read_to_end(&mut refused)
        .map_err(|e| DeployError::kernel("read the status of the sandbox's init process", e))?;
    if let Ok(errno) = <[u8; 4]>::try_from(refused) {
        sandbox.wait()?;
        let errno = Errno::from_raw(i32::from_ne_bytes(errno));
        return Err(DeployError::kernel("execute /proc/self/exe in the sandbox", errno).advise(advice::inside(errno)));
    }
    Ok(sandbox)
}

impl SandboxProcess {
    /// The process id of the sandbox's init, as numbered outside.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Sends SIGINT to request a graceful shutdown. Succeeds if the sandbox has already exited.
    ///
    /// # Errors
    /// If the signal cannot be sent.
    pub fn interrupt(&self) -> Result<(), DeployError> {
        self.signal(Signal::SIGINT)
    }

    /// Kills every process in the sandbox. Succeeds if the sandbox has already exited.
    ///
    /// # Errors
    /// If the signal cannot be sent.
    pub fn kill(&self) -> Result<(), DeployError> {
        self.signal(Signal::SIGKILL)
    }

    fn signal(&self, signal: Signal) -> Result<(), DeployError> {
        match self.handle.send(signal) {
            Ok(()) | Err(Errno::ESRCH) => Ok(()),
            Err(e) => Err(DeployError::kernel(format!("send {signal} to the sandbox"), e)),
        }
    }

    /// Waits until every process in the sandbox has exited.
    ///
    /// Returns the inner process's exit code, or 128 plus the number of the signal that killed it. If init itself was
    /// killed, the status reports that signal.
    ///
    /// # Errors
    /// If other code in this program has already reaped init.
    pub fn wait(&self) -> Result<ExitStatus, DeployError> {
        let mut ended = self.ended.lock();
        if let Some(status) = *ended {
            return Ok(status);
        }
        let mut raw = 0;
        // SAFETY: waitpid writes one int through the pointer, which outlives the call.
        while unsafe { libc::waitpid(self.pid as i32, &raw mut raw, 0) } < 0 {
            let errno = Errno::last();
            if errno != Errno::EINTR {
                return Err(DeployError::kernel("wait for the sandbox to end", errno));
            }
        }
        Ok(*ended.insert(ExitStatus::from_raw(raw)))
    }
}

impl Drop for SandboxProcess {
    fn drop(&mut self) {
        let ended = self.ended.get_mut();
        if ended.is_none() && self.kill().is_ok() {
            // A destructor cannot report the error.
            let _ = self.wait();
        }
    }
}

/// The signals that request termination.
pub(super) fn interrupting_signals() -> SigSet {
    [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP].into_iter().collect()
}

/// The arguments of execve(2), prepared in advance because the child must not allocate.
struct ExecArgs {
    args: Vec<CString>,
    env: Vec<CString>,
}

impl ExecArgs {
    fn new(args: &[OsString]) -> Result<ExecArgs, DeployError> {
        let zero = |e| DeployError::kernel("pass an argument that contains a NUL byte", io::Error::other(e));
        let own_name = std::env::args_os().next().unwrap_or_else(|| "duress".into());
        let args = std::iter::once(own_name.as_os_str())
            .chain(args.iter().map(OsString::as_os_str))
            .map(|arg| CString::new(arg.as_bytes()))
            .collect::<Result<_, _>>()
            .map_err(zero)?;
        let controller =
            ProcessIdentity::current().map_err(|e| DeployError::kernel("determine the identity of this process", e))?;
        let env = std::env::vars_os()
            .filter(|(name, _)| name != CONTROLLER_VARIABLE)
            .chain(std::iter::once((CONTROLLER_VARIABLE.into(), controller.to_string().into())))
            .map(|(name, value)| CString::new([name.as_bytes(), b"=", value.as_bytes()].concat()))
            .collect::<Result<_, _>>()
            .map_err(zero)?;
        Ok(ExecArgs { args, env })
    }
}

/// The array of pointers that execve(2) takes, ended by a null.
fn pointers(strings: &[CString]) -> Vec<*const c_char> {
    strings.iter().map(|s| s.as_ptr()).chain(std::iter::once(std::ptr::null())).collect()
}

/// Moves a socket to a descriptor number of at least 10.
fn move_to_high_fd(descriptor: UnixStream) -> Result<OwnedFd, DeployError> {
    let raw = fcntl(&descriptor, FcntlArg::F_DUPFD_CLOEXEC(10))
        .map_err(|e| DeployError::kernel("duplicate a descriptor", e))?;
    // SAFETY: the kernel has just made this descriptor, and nothing else knows its number.
    Ok(unsafe { std::os::fd::FromRawFd::from_raw_fd(raw) })
}

/// The byte that tells the child that its user ids are mapped.
pub(crate) const GO: u8 = 1;

/// Runs in the child between clone and exec, and returns an exit code only on failure. It must be async-signal-safe,
/// because the parent may be multithreaded.
fn exec_init(args: &[*const c_char], env: &[*const c_char], start: RawFd, lifeline: RawFd) -> i32 {
    // SAFETY: every call below is a plain system call (or its thin, async-signal-safe wrapper) on
    // descriptors this process owns and on memory that lives until exec replaces it.
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        // Close the inherited copies of the outer process's sockets, or EOF would never arrive. `start` and `lifeline`
        // are at 10 or above.
        close_except(start, lifeline);
        // If the outer process died before the prctl above, this read returns EOF.
        let mut byte = 0_u8;
        while libc::read(start, (&raw mut byte).cast(), 1) < 0 && *libc::__errno_location() == libc::EINTR {}
        if byte != GO {
            return INFRASTRUCTURE;
        }
        libc::setsid();
        // Keep interrupts pending until the inner process can handle them. The kernel would otherwise discard them,
        // because this process is PID 1.
        let mut blocked: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&raw mut blocked);
        for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP] {
            libc::sigaddset(&raw mut blocked, signal);
        }
        libc::sigprocmask(libc::SIG_BLOCK, &raw const blocked, std::ptr::null_mut());
        // dup2 also clears close-on-exec.
        libc::dup2(lifeline, LIFELINE);
        libc::execve(c"/proc/self/exe".as_ptr(), args.as_ptr(), env.as_ptr());
        let errno = (*libc::__errno_location()).to_ne_bytes();
        libc::write(start, errno.as_ptr().cast(), errno.len());
    }
    INFRASTRUCTURE
}

/// Closes every descriptor above the standard streams except two.
///
/// # Safety
/// Nothing may use the others again: only for a child that is about to execute something else.
unsafe fn close_except(one: RawFd, other: RawFd) {
    let low = one.min(other) as u32;
    let high = one.max(other) as u32;
    for (first, last) in [(3, low - 1), (low + 1, high - 1), (high + 1, u32::MAX)] {
        if first <= last {
            // SAFETY: a system call without pointers. The caller guarantees that the descriptors are unused.
            unsafe { libc::syscall(libc::SYS_close_range, first, last, 0) };
        }
    }
}
