//! The hot part of the simulated kernel: the scheduler, virtual time, futexes, descriptor tables, pipes, eventfds,
//! timerfds, epoll, the buffers of sockets, messages on healthy connections, and the common calls on regular files.
//!
//! A [`Kernel`] holds no pointers and lives in memory that the supervisor shares with all simulated processes. The same
//! code therefore runs in two places. The *shim* runs it inside the calling process, and hands the turn directly to the
//! next thread. The supervisor runs it for threads that ptrace has stopped. A run is the same either way, because a
//! call that needs the supervisor is [deferred](Errno::DEFERRED) before it changes anything.
//!
//! The crate is empty except on x86-64 Linux.
#![cfg_attr(shim, no_std, no_main)]
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod abi;
mod call;
mod calls;
mod clock;
mod disk_queue;
mod event;
mod files;
mod inode;
mod machine;
mod plain;
mod scheduler;
mod shared;
pub mod shim;
mod slab;
mod storage;
mod thread;
mod trace;

use core::sync::atomic::{AtomicI32, AtomicU32};

pub use call::{Call, Errno, FutexKey, Host, Interrupt, Nanos, Outcome, Pid, Tid, Wait, Wake};
pub use calls::{
    AioEvent, AioRing, CALLS, COMMANDS, SHIM_CALLS, is_executed_by_shim, may_enter_kernel_files, message_flags,
};
pub use clock::{ClockPage, EPOCH_NS, HostClock, MAX_READS, READ_COST, UPTIME};
pub use disk_queue::{DiskQueue, DiskQueues, QueuedCall, QueuedOperation};
pub use event::mix;
pub use files::{Channel, Delivery, Epoll, File, Kind, MAX_DESCRIPTORS, Messages, Route, Socket, Timer};
pub use inode::{Inode, Stored};
pub use machine::Machine;
pub use plain::{Plain, bytes_of, bytes_of_mut, zeroed};
pub use scheduler::Next;
pub use shared::{Maybe, Shared};
pub use storage::{Access, AccessKind, FileName, SYNC_LATENCY, Storage};
pub use thread::{Process, State, Thread};
pub use trace::{CLOCK_TRAP, Cause, STOP_COST, SUSTAINABLE_RATE, Trace};

use crate::shared::shared;
use crate::slab::{Id, Ranking, Slab};

/// The key of a [`Thread`].
pub type ThreadId = Id<Thread>;
/// The key of a [`Process`].
pub type ProcessId = Id<Process>;
/// The key of a [`File`].
pub type FileId = Id<File>;

/// The maximum number of hosts, including the controller's.
pub const MAX_HOSTS: usize = 256;
const MAX_THREADS: usize = 16_384;
const MAX_PROCESSES: usize = 4_096;
const MAX_FILES: usize = 131_072;

shared! {
    /// The state that all simulated processes share. All zeros are a valid kernel without threads. The submodules add
    /// methods by topic.
    #[repr(align(4096))]
    pub struct Kernel {
        /// The only part that programs may write to if the shim is off.
        pub clock_page: ClockPage,
        /// The current virtual time.
        pub now: Nanos,
        /// The source of the scheduler's decisions.
        pub seed: u64,
        /// The number of CPUs that each host reports. Only one thread runs at a time all the same.
        pub cpus: u32,
        /// The hash and the number of all stops.
        pub trace: Trace,
        /// The next instant at which the supervisor has work to do. Virtual time never jumps past it.
        pub alarm: Nanos,
        /// Whether calls may run in the shim.
        pub is_shim_enabled: bool,
        /// Whether a table of the kernel is full, which must end the simulation.
        pub is_exhausted: bool,
        /// The process and thread ID of the supervisor.
        pub supervisor: [i32; 2],
        /// The futex word on which a thread of the supervisor waits to send [`shim::DOORBELL`] for a nested process.
        pub relay: AtomicU32,
        /// The first process, which is the harness.
        pub controller: Pid,
        /// The thread that is running, or 0 while the supervisor is.
        pub running: AtomicI32,
        scheduler: scheduler::Scheduler,
        /// Whether a foreign file may have an event that its watchers have not heard of.
        has_stale_events: bool,
        /// The start of the list of files that [`Kernel::take_changed`] returns.
        changed: Option<FileId>,
        /// The waiters of all futexes with the same hash, in the order of arrival.
        futexes: [Option<ThreadId>; 256],
        /// The clocks of each host.
        pub hosts: [HostClock; MAX_HOSTS],
        /// The writes to sockets that are delivered directly.
        pub messages: Messages,
        /// The regular files and directories.
        pub storage: Storage,
        /// The futex words on which threads sleep in the shim, by the index of the thread.
        turns: [AtomicU32; MAX_THREADS],
        ready: Ranking<Thread, MAX_THREADS>,
        deadlines: Ranking<Thread, MAX_THREADS>,
        /// The armed timer descriptors.
        timers: Ranking<File, MAX_FILES>,
        threads: Slab<Thread, MAX_THREADS>,
        processes: Slab<Process, MAX_PROCESSES>,
        tables: Slab<files::Table, MAX_PROCESSES>,
        leaves: Slab<files::Leaf, 16_384>,
        files: Slab<File, MAX_FILES>,
        watches: Slab<files::Watch, 262_144>,
        chunks: Slab<files::Chunk, 65_536>,
    }
}

const _: () = assert!(Kernel::IS_ZEROABLE, "a new segment is all zeros");

impl Kernel {
    /// Unwraps the result of an insertion into one of the tables.
    fn allocated<T>(&mut self, id: Option<T>) -> Result<T, Errno> {
        if id.is_none() {
            self.is_exhausted = true;
            self.request_supervisor();
        }
        id.ok_or(abi::ENOMEM)
    }
}
