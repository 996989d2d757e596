//! The errors of clock faults.

use nix::errno::Errno;
use thiserror::Error;

/// Why a process's clocks could not be skewed or read.
#[derive(Debug, Error)]
pub enum ClockError {
    /// There is no such process, or it ended meanwhile.
    #[error("process {0} does not exist")]
    Gone(i32),
    /// The kernel does not permit tracing the process.
    #[error(
        "permission denied to trace process {0}; run as root, or as the process's owner with \
         /proc/sys/kernel/yama/ptrace_scope set to 0"
    )]
    NotAllowed(i32),
    /// The process already has a tracer, such as a debugger or strace.
    #[error("process {0} is being traced by another program, such as a debugger, strace or a Duress run")]
    Traced(i32),
    /// The process's vDSO cannot be patched.
    #[error("the vDSO of process {pid} cannot be patched: {reason}")]
    Vdso {
        /// The process.
        pid: i32,
        reason: String,
    },
    /// A thread did not leave the code to be patched.
    #[error("timed out waiting for a thread of process {0} to leave the vDSO clock functions")]
    Busy(i32),
    /// The change would make a monotonic clock run backwards.
    #[error("{0} must never run backwards, so {1} is not allowed")]
    Backwards(crate::Clock, &'static str),
    /// A parameter is out of range.
    #[error("{0}")]
    Range(String),
    /// The supervisor of a host's clocks failed, or reported an error.
    #[error("{0}")]
    Supervisor(String),
    /// The kernel cannot report filtered system calls to a tracer.
    #[error("clock faults need seccomp filters: {0}")]
    Seccomp(#[source] Errno),
    /// The memory that a host's processes share cannot be created.
    #[error("cannot create System V shared memory for a host's clock: {0}")]
    SharedMemory(#[source] Errno),
    /// The kernel refused a step.
    #[error("cannot {step} of process {pid}: {source}")]
    Kernel {
        /// The operation that failed.
        step: &'static str,
        /// The process.
        pid: i32,
        /// The kernel's error.
        source: Errno,
    },
}

impl ClockError {
    pub(crate) fn kernel(step: &'static str, pid: i32, source: Errno) -> ClockError {
        match source {
            Errno::ESRCH => ClockError::Gone(pid),
            Errno::EPERM | Errno::EACCES if crate::procfs::is_traced(pid) => ClockError::Traced(pid),
            Errno::EPERM | Errno::EACCES => ClockError::NotAllowed(pid),
            source => ClockError::Kernel { step, pid, source },
        }
    }

    /// Like [`ClockError::io`], for opening a file in `/proc/PID`: a missing file means that the process is gone.
    pub(crate) fn file(step: &'static str, pid: i32, source: &std::io::Error) -> ClockError {
        match source.kind() {
            std::io::ErrorKind::NotFound => ClockError::Gone(pid),
            _ => ClockError::io(step, pid, source),
        }
    }

    pub(crate) fn io(step: &'static str, pid: i32, source: &std::io::Error) -> ClockError {
        ClockError::kernel(step, pid, Errno::from_raw(source.raw_os_error().unwrap_or(libc::EIO)))
    }
}
