//! System calls, and the decisions that handlers make about them.

use std::os::fd::OwnedFd;
use std::rc::Rc;

/// A thread ID in the simulation's PID namespace.
pub type Tid = i32;
/// A process ID, which is also the ID of the process's first thread.
pub type Pid = i32;
/// A simulated machine. The first process runs on host 0, and children inherit their parent's host.
pub type Host = u32;
/// Virtual nanoseconds. Instants count from the start of the simulation and are not skewed.
pub type Nanos = u64;

/// An error number such as `libc::EFAULT`. Returning it from a handler fails the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Errno(pub i32);

impl Errno {
    /// The error of the supervisor's own last system call.
    pub fn last() -> Self {
        std::io::Error::last_os_error().into()
    }
}

impl From<std::io::Error> for Errno {
    fn from(error: std::io::Error) -> Self {
        Self(error.raw_os_error().unwrap_or(libc::EIO))
    }
}

impl From<duress_linux::Errno> for Errno {
    fn from(errno: duress_linux::Errno) -> Self {
        Self(errno as i32)
    }
}

impl std::fmt::Display for Errno {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::io::Error::from_raw_os_error(self.0).fmt(f)
    }
}

/// The treatment of a system call number. Of several rules for one number, the variant listed first wins.
/// A call without any rule aborts the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Stops the thread and calls [`Subsystem::syscall`](crate::Subsystem::syscall).
    Stop(i64),
    /// `(number, argument index, value)`: stops if the argument's low 32 bits equal the value, and passes otherwise.
    /// The handler also sees the calls that other rules stop.
    StopIf(i64, u8, u32),
    /// `(number, errno)`: fails without a stop.
    Fail(i64, i32),
    /// Runs without a stop. The call must be deterministic and must not block.
    Pass(i64),
}

/// A system call at which a thread is stopped.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// The calling thread.
    pub tid: Tid,
    /// The calling process.
    pub pid: Pid,
    /// The host of the calling process.
    pub host: Host,
    /// One of `libc::SYS_*`.
    pub number: i64,
    /// The arguments.
    pub args: [u64; 6],
    /// The time of the first dispatch. Relative timeouts count from here.
    pub started: Nanos,
    /// The reason for dispatching a parked call again. `None` on the first dispatch.
    pub woken: Option<Wake>,
    /// The [`Wait::progress`] with which the call was last parked, initially 0.
    pub progress: u64,
}

/// The event that ended a [`Wait`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wake {
    /// A descriptor was ready. Another thread may have drained it since.
    Ready,
    /// The deadline passed.
    Deadline,
    /// [`Context::wake`](crate::Context::wake) was called.
    Explicit,
    /// A signal may be pending or a clock was changed. The handler decides as on the first dispatch.
    Recheck,
}

/// A handler's decision about a call.
#[derive(Debug)]
pub enum Outcome {
    /// Offers the call to the next subsystem. After the last one, the kernel runs it.
    Next,
    /// Lets the kernel run the unchanged call, which must not block. Costs no further stop.
    Native,
    /// Completes the call with this value, or with a negated error number.
    Return(i64),
    /// Like [`Native`](Self::Native), for a call that the handler has already executed with this result.
    Executed(i64),
    /// Blocks the thread. When the wait ends, the call is dispatched again, starting at the first subsystem.
    Park(Wait),
}

/// The conditions that end the wait of a parked thread. [`Context::wake`](crate::Context::wake) always does.
#[derive(Debug, Default)]
pub struct Wait {
    /// Descriptors of the supervisor with their `poll` events. They are dropped when the wait ends.
    pub descriptors: Vec<(Rc<OwnedFd>, i16)>,
    /// The instant at which the wait times out.
    pub deadline: Option<Nanos>,
    /// The effect of a signal handler.
    pub interrupt: Interrupt,
    /// The address in the tracee of the signal mask that applies while waiting, as in `ppoll`, or 0.
    pub mask: u64,
    /// State for the next dispatch, such as the number of bytes written so far.
    pub progress: u64,
}

/// The effect of a signal handler on a parked call; see signal(7).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Interrupt {
    /// The call restarts under `SA_RESTART`, and fails with `EINTR` otherwise.
    #[default]
    Restart,
    /// The call fails with `EINTR`.
    Fail,
    /// The call returns this value, such as the length of a partial write.
    Return(i64),
    /// The signal stays pending until the call completes, as in disk I/O.
    Never,
}

/// Converts timeouts on a host's skewed clocks to virtual time.
pub trait HostClocks {
    /// The instant at which `clock` (a `libc::CLOCK_*`) of `host` reads `reading` nanoseconds.
    fn instant(&self, host: Host, clock: i32, reading: u64) -> Nanos;

    /// The instant at which `duration` has elapsed on the monotonic clock of `host`, counting from `start`.
    fn after(&self, host: Host, start: Nanos, duration: u64) -> Nanos;
}
