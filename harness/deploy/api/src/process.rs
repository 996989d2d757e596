//! Starting and controlling processes on hosts.

use std::ffi::OsString;
use std::fmt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use duress_core::history::fault_details::StackFrame;
use serde::{Deserialize, Serialize};

use crate::Error;

/// A process to be started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSpec {
    /// The executable, or `None` for this program. A bare name is looked up in `PATH`.
    pub program: Option<PathBuf>,
    /// The arguments after the program's name.
    pub args: Vec<OsString>,
    /// Added to the environment, which is inherited otherwise.
    pub env: Vec<(OsString, OsString)>,
    /// The file on the controller to which standard output and error are appended. Created if missing.
    pub log: PathBuf,
    /// Whether to give it a control channel on descriptor 3.
    pub control: bool,
    /// The working directory, or `None` to inherit it.
    pub working_dir: Option<PathBuf>,
    /// The data directory on the host. Created if missing.
    pub data_dir: Option<PathBuf>,
}

impl ProcessSpec {
    /// This same program with these arguments, without control channel.
    pub fn this_program(args: impl IntoIterator<Item = impl Into<OsString>>, log: impl Into<PathBuf>) -> ProcessSpec {
        let args = args.into_iter().map(Into::into).collect();
        ProcessSpec { args, log: log.into(), ..ProcessSpec::default() }
    }

    /// Another program with these arguments, without control channel.
    pub fn program(
        program: impl Into<PathBuf>,
        args: impl IntoIterator<Item = impl Into<OsString>>,
        log: impl Into<PathBuf>,
    ) -> ProcessSpec {
        ProcessSpec { program: Some(program.into()), ..ProcessSpec::this_program(args, log) }
    }
}

/// A backend's identifier for a process. It is never reused on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProcessId(pub u64);

/// A process on a host. Dropping the last handle kills it.
///
/// The methods from [`pause`](Process::pause) onwards implement process faults, and may fail on a backend that does not
/// support those.
pub trait Process: Send + Sync + fmt::Debug {
    /// The backend's identifier for the process.
    fn id(&self) -> ProcessId;

    /// Takes the local end of the control channel; the process has the other end as descriptor 3. The stream is
    /// blocking, and reaches EOF when the process exits.
    fn take_control(&self) -> Option<UnixStream>;

    /// Kills the process and waits for all its threads to exit. Does nothing if it has already exited.
    ///
    /// # Errors
    /// If signalling fails or the wait times out.
    fn kill(&self) -> Result<(), Error>;

    /// Sends a termination signal to the process only. Stopping its children is up to the process.
    ///
    /// # Errors
    /// If signalling fails.
    fn ask_to_end(&self, signal: i32) -> Result<(), Error>;

    /// Waits for the process to exit. Returns `None` on timeout.
    ///
    /// # Errors
    /// If waiting fails.
    fn wait(&self, timeout: Duration) -> Result<Option<Exit>, Error>;

    /// The current state, as reported by the kernel.
    fn state(&self) -> ProcessState;

    /// The user and system CPU time of all threads so far, or the final total after exit.
    fn cpu_time(&self) -> Duration;

    /// Stops the process, and waits until the kernel reports all its threads as stopped.
    ///
    /// # Errors
    /// If signalling fails or the wait times out, for example because the process has exited.
    fn pause(&self) -> Result<(), Error>;

    /// Resumes the process, and waits until the kernel reports it as running.
    ///
    /// # Errors
    /// If signalling fails or the wait times out, for example because the process has exited.
    fn resume(&self) -> Result<(), Error>;

    /// Throttles the process to a duty cycle. `None` removes the throttle and waits for that to take effect. A
    /// [paused](Process::pause) process stays paused.
    ///
    /// # Errors
    /// If signalling fails.
    fn slow(&self, duty_cycle: Option<DutyCycle>) -> Result<(), Error>;

    /// Samples the process's activity for `duration`.
    fn watch(&self, duration: Duration) -> ProcessActivity;

    /// The current usage of a resource.
    ///
    /// # Errors
    /// If the process has exited or cannot be inspected.
    fn used(&self, resource: Resource) -> Result<u64, Error>;

    /// The active limit of a resource, or `u64::MAX` if unlimited.
    ///
    /// # Errors
    /// If the process has exited or cannot be inspected.
    fn limit(&self, resource: Resource) -> Result<u64, Error>;

    /// Computes the limit that leaves `spare` above the current usage.
    ///
    /// # Errors
    /// If the process has exited or cannot be inspected.
    fn limit_with_spare(&self, resource: Resource, spare: u64) -> Result<u64, Error>;

    /// Sets the limit of a resource. `None` restores the original limit.
    ///
    /// # Errors
    /// If the process has exited or the kernel refuses.
    fn set_limit(&self, resource: Resource, limit: Option<u64>) -> Result<(), Error>;

    /// Opens `attempts` connections to the process from its own host, and counts those that it does not accept.
    ///
    /// # Errors
    /// If the process has no listening socket, or connecting fails.
    fn knock(&self, attempts: u32) -> Result<AcceptProbe, Error>;

    /// After the exit, the stack of the thread whose crash ended the process, or ended a child whose status the process
    /// passed on. Empty if there was no such crash, or if the backend cannot see crashes.
    fn backtrace(&self) -> Vec<StackFrame> {
        Vec::new()
    }

    /// Holds one thread of the process or of its descendants, while all others run. `choice` is a random number that
    /// selects the thread. The hold may begin with that thread's next system call.
    ///
    /// # Errors
    /// If the backend cannot hold threads, or the process has exited.
    fn stall_thread(&self, _choice: u64) -> Result<(), Error> {
        Err(Error::failed("this backend cannot stall a thread"))
    }

    /// Releases all [stalled](Process::stall_thread) threads.
    ///
    /// # Errors
    /// If the request fails.
    fn release_threads(&self) -> Result<(), Error> {
        Ok(())
    }

    /// The number of threads that are held now.
    fn stalled_threads(&self) -> usize {
        0
    }

    /// Asks the runtimes of a hung program to print the stacks of their threads. Returns whether any was asked. Only the
    /// simulator does that. Unless the program `may_exit`, only a JVM is asked.
    #[doc(hidden)]
    fn request_stacks(&self, _may_exit: bool) -> bool {
        false
    }

    /// The CPU time of the process and its descendants, if all their threads wait without a timeout. Only the simulator
    /// knows that.
    #[doc(hidden)]
    fn cpu_time_if_blocked(&self) -> Option<std::time::Duration> {
        None
    }
}

/// The duty cycle of a throttled process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DutyCycle {
    /// The fraction of time that it runs, in parts per million.
    pub share: u32,
    /// The period. The process runs at the start of each one.
    pub slice: Duration,
}

/// The sampled activity of a process.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProcessActivity {
    /// The fraction of samples in which it was stopped.
    pub stopped: f64,
    /// Its CPU usage, as a fraction of one CPU.
    pub used: f64,
}

/// The result of probing whether a process accepts connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptProbe {
    /// The number of connections opened.
    pub tried: u32,
    /// The number of connections not accepted.
    pub waiting: u32,
}

/// The scheduling state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ProcessState {
    /// At least one thread is running, sleeping or waiting in the kernel.
    Running,
    /// Every thread is stopped by a signal.
    Stopped,
    /// The process has exited, whether or not it has been reaped.
    Gone,
    /// /proc could not be read.
    Unknown,
}

impl fmt::Display for ProcessState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ProcessState::Running => "running",
            ProcessState::Stopped => "stopped",
            ProcessState::Gone => "gone",
            ProcessState::Unknown => "in an unknown state",
        })
    }
}

/// A resource that can be limited per process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Resource {
    /// Private writable memory in bytes, such as the heap and stacks (`RLIMIT_DATA`). Most programs abort at the limit.
    Memory,
    /// Open files and sockets (`RLIMIT_NOFILE`): no descriptor may have this number or a higher one.
    Descriptors,
}

/// A process's exit status, in the encoding of wait(2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit(pub i32);

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Exit {
        Exit(status.into_raw())
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        ExitStatus::from_raw(self.0).fmt(f)
    }
}
