//! System calls, and the decisions that handlers make about them.

use crate::Maybe;
use crate::ThreadId;
use crate::shared::shared;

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
    /// The shim cannot continue the call, and the supervisor must dispatch it again. No program sees this error.
    pub const DEFERRED: Errno = Errno(-1);

    /// The error of the supervisor's own last system call.
    #[cfg(not(shim))]
    pub fn last() -> Self {
        std::io::Error::last_os_error().into()
    }
}

#[cfg(not(shim))]
impl From<std::io::Error> for Errno {
    fn from(error: std::io::Error) -> Self {
        Self(error.raw_os_error().unwrap_or(libc::EIO))
    }
}

#[cfg(not(shim))]
impl From<nix::errno::Errno> for Errno {
    fn from(errno: nix::errno::Errno) -> Self {
        Self(errno as i32)
    }
}

#[cfg(not(shim))]
impl std::fmt::Display for Errno {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::io::Error::from_raw_os_error(self.0).fmt(f)
    }
}

shared! {
    /// A system call that a thread has made.
    #[derive(Clone, Copy, Debug)]
    pub struct Call {
        /// The kernel's record of the calling thread.
        pub thread: ThreadId,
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
        /// Identifies the place in the program from which the call was made. See [`Process::site`](crate::Process::site).
        pub site: u8,
        /// Whether the call writes to a log, and so takes no time, ends no turn and is no event. Adding a log line to a
        /// program then changes nothing else in a run.
        pub is_free: bool,
        /// The time of the first dispatch. Relative timeouts count from here.
        pub started: Nanos,
        /// The reason for dispatching a parked call again. `None` on the first dispatch.
        pub woken: Maybe<Wake>,
        /// The [`Wait::progress`] with which the call was last parked, initially 0.
        pub progress: u64,
    }
}

shared! {
    /// The event that ended a [`Wait`].
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Wake {
        /// A watched file may be ready.
        Ready,
        /// The deadline passed.
        Deadline,
        /// A futex or a subsystem woke the thread.
        Explicit,
        /// A signal may be pending or a clock was changed. The handler decides as on the first dispatch.
        Recheck,
    }
}

/// A handler's decision about a call.
#[derive(Debug)]
pub enum Outcome {
    /// Offers the call to the next handler. After the last one, Linux runs it.
    Next,
    /// Lets Linux run the unchanged call, which must not block. Costs no further stop.
    Native,
    /// Completes the call with this value, or with a negated error number.
    Return(i64),
    /// Like [`Native`](Self::Native), for a call that the handler has already executed with this result.
    Executed(i64),
    /// Blocks the thread. When the wait ends, the call is dispatched again, starting at the first handler.
    Park(Wait),
}

shared! {
    /// The conditions that end the wait of a parked thread, besides the files that it [watches](crate::Kernel::watch).
    #[derive(Clone, Copy, Debug, Default)]
    pub struct Wait {
        /// The instant at which the wait times out.
        pub deadline: Maybe<Nanos>,
        /// The effect of a signal handler.
        pub interrupt: Interrupt,
        /// The address in the process of the signal mask that applies while waiting, as in `ppoll`, or 0.
        pub mask: u64,
        /// State for the next dispatch, such as the number of bytes written so far.
        pub progress: u64,
    }
}

shared! {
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
}

shared! {
    /// The identity of a futex word. The order of keys must not affect the simulation, since inode numbers are real.
    #[derive(Clone, Copy, PartialEq, Eq)]
    pub enum FutexKey {
        /// A word in the memory of one process.
        Private { pid: Pid, address: u64 },
        /// A word in a shared mapping.
        Shared { device: u64, inode: u64, offset: u64 },
    }
}
