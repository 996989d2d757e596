//! One clock for all processes of a host.
//!
//! A supervisor process traces every process of the host from its first `exec` on. It attaches a
//! shared memory segment with the stub and its settings to each new program, so a change reaches all
//! processes at the same instant. A seccomp filter stops the system calls that take an absolute
//! deadline or read a clock without the vDSO, and the supervisor translates them.
//!
//! The supervisor is a separate process because the kernel reports ptrace stops to any thread of the
//! tracer that waits for children, and the harness waits for its own.
#![expect(unsafe_code, reason = "a process joins its host's clock between fork and exec")]

mod calls;
mod deadline;
mod filter;
mod install;
pub(crate) mod model;
mod protocol;
mod registers;
mod segment;
mod supervisor;
mod syscall;
mod timers;
mod tracer;
mod translate;

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal};
use parking_lot::Mutex;

use self::protocol::{Channel, Reply, Request};
pub use self::supervisor::supervise;
use crate::{Change, Clock, ClockError, ClockSamples, ClockState, patch, watch};

/// How long verification waits for processes that are in the middle of an `exec`.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(5);
const VERIFY_INTERVAL: Duration = Duration::from_millis(2);

/// The clock of a host. Dropping it kills the supervisor and all processes that use the clock.
#[derive(Debug)]
pub struct HostClock {
    supervisor: Mutex<Child>,
    channel: Mutex<Channel>,
}

impl HostClock {
    /// Starts the supervisor with `command`, which must call [`supervise`]. The clock starts out true.
    ///
    /// # Errors
    /// If the supervisor does not start, or the kernel lacks seccomp or System V shared memory.
    pub fn start(mut command: Command) -> Result<HostClock, ClockError> {
        let failed = |e| ClockError::Supervisor(format!("cannot start the clock supervisor: {e}"));
        let (channel, theirs): (Channel, OwnedFd) = Channel::pair().map_err(failed)?;
        command.stdin(theirs).stdout(Stdio::null());
        // The supervisor reads SIGCHLD from a signalfd, so all of its threads must block it.
        let blocked = SigSet::from(Signal::SIGCHLD);
        // SAFETY: setting the signal mask is async-signal-safe.
        unsafe { command.pre_exec(move || Ok(blocked.thread_block()?)) };
        let supervisor = command.spawn().map_err(failed)?;
        // Closes our copy of the supervisor's end, so that its exit is seen as the end of the channel.
        drop(command);
        let clock = HostClock { supervisor: Mutex::new(supervisor), channel: Mutex::new(channel) };
        clock.restart(&[])?;
        Ok(clock)
    }

    /// Spawns a process that uses this clock, as will all of its descendants. The new process joins
    /// before `configure`'s own `pre_exec` hooks run. If it can't be traced it still starts, on the true
    /// clock, and [`skew`](Self::skew) and [`verify`](Self::verify) report the reason.
    ///
    /// # Errors
    /// If the program can't be executed or the supervisor is gone.
    pub fn spawn(&self, mut command: Command, configure: impl FnOnce(&mut Command)) -> io::Result<Child> {
        let supervisor = self.supervisor.lock().id();
        let mut channel = self.channel.lock();
        let mut borrowed = channel.lend()?;
        let program = filter::program();
        let join = move || {
            // SAFETY: a system call without pointers. It fails harmlessly on kernels without Yama.
            unsafe { libc::prctl(libc::PR_SET_PTRACER, libc::c_ulong::from(supervisor)) };
            // The process may be in a new PID namespace.
            let pid = duress_linux::procfs::own_pid().ok_or(io::ErrorKind::NotFound)?;
            // Without a tracer the filter would make the filtered calls fail.
            if borrowed.attach(pid)? { filter::install(&program) } else { Ok(()) }
        };
        // SAFETY: `join` only makes system calls and does not allocate.
        unsafe { command.pre_exec(join) };
        configure(&mut command);
        command.spawn()
    }

    /// Applies changes to the clock, at one instant for all processes.
    ///
    /// # Errors
    /// If a change is invalid, a process could not be traced, or the supervisor is gone.
    pub fn skew(&self, changes: &[(Clock, Change)]) -> Result<(), ClockError> {
        self.change(false, changes)
    }

    /// Sets all clocks to the true time, as a reboot would, and then applies `changes`.
    ///
    /// # Errors
    /// If a change is invalid or the supervisor is gone.
    pub fn restart(&self, changes: &[(Clock, Change)]) -> Result<(), ClockError> {
        self.change(true, changes)
    }

    fn change(&self, restart: bool, changes: &[(Clock, Change)]) -> Result<(), ClockError> {
        changes.iter().try_for_each(|(clock, change)| patch::validate(*clock, change))?;
        self.call(&Request::Change { restart, changes: changes.to_vec() }).map(drop)
    }

    /// The clock of process `pid`. Read counts are totals over all processes of the host.
    ///
    /// # Errors
    /// If the process has exited or does not use this clock, or the supervisor is gone.
    pub fn read(&self, pid: i32) -> Result<ClockState, ClockError> {
        match self.call(&Request::Read(pid))? {
            Reply::State(state) => Ok(state),
            _ => Err(ClockError::Gone(pid)),
        }
    }

    /// Samples [`read`](Self::read) until `is_done` accepts the samples or `timeout` has passed.
    ///
    /// # Errors
    /// As `read`.
    pub fn watch(
        &self,
        pid: i32,
        timeout: Duration,
        is_done: impl Fn(&ClockSamples) -> bool,
    ) -> Result<ClockSamples, ClockError> {
        watch::sample(|| self.read(pid), timeout, is_done)
    }

    /// Checks in the memory of every process that its clock functions lead to this clock, and returns the
    /// number of processes.
    ///
    /// # Errors
    /// Names the first process that does not use this clock.
    pub fn verify(&self) -> Result<usize, ClockError> {
        let deadline = Instant::now() + VERIFY_TIMEOUT;
        let mut suspects: Option<Vec<i32>> = None;
        loop {
            let Reply::Verified { processes, mut unpatched } = self.call(&Request::Verify)? else {
                return Err(ClockError::Supervisor("the clock supervisor sent an unexpected reply".into()));
            };
            // A process looks unpatched between the start of an `exec` and the report of it.
            unpatched.retain(|pid| suspects.as_ref().is_none_or(|suspects| suspects.contains(pid)));
            match unpatched.first() {
                None => return Ok(processes),
                Some(pid) if Instant::now() >= deadline => {
                    return Err(ClockError::Vdso { pid: *pid, reason: "the patch is missing".into() });
                }
                Some(_) => suspects = Some(unpatched),
            }
            std::thread::sleep(VERIFY_INTERVAL);
        }
    }

    /// Whether a stop signal has stopped all threads of a process. `/proc` shows the same state for that
    /// and for the supervisor's short ptrace stops.
    pub fn is_stopped(&self, pid: i32) -> bool {
        matches!(self.call(&Request::IsStopped(pid)), Ok(Reply::Yes))
    }

    /// Whether the supervisor has exited, which kills all processes that use the clock.
    pub fn has_failed(&self) -> bool {
        matches!(self.supervisor.lock().try_wait(), Ok(Some(_)))
    }

    fn call(&self, request: &Request) -> Result<Reply, ClockError> {
        match self.channel.lock().call(request) {
            Ok(Reply::Error(message)) => Err(ClockError::Supervisor(message)),
            Ok(reply) => Ok(reply),
            Err(e) => Err(ClockError::Supervisor(format!("the clock supervisor is not responding: {e}"))),
        }
    }
}

impl Drop for HostClock {
    fn drop(&mut self) {
        let mut supervisor = self.supervisor.lock();
        // Both fail only if it has already been reaped.
        let _ = supervisor.kill();
        let _ = supervisor.wait();
    }
}
