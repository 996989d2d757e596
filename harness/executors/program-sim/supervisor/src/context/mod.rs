//! The state of a simulation, with its clock and randomness. The submodules add methods by topic.

mod backoff;
mod breakpoint;
pub(crate) mod calls;
mod clocks;
mod code;
mod debugger;
mod files;
mod holds;
mod inject;
mod machine;
mod memory;
mod namespaces;
mod patch;
mod preemption;
pub(crate) mod process;
mod refusal;
pub(crate) mod run;
mod scheduler;
mod signals;
mod spin;
mod spinner;
mod stepping;
pub(crate) mod thread;
pub(crate) mod trace;
mod unlocks;
mod walk;
mod watchdog;

use std::cell::OnceCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::time::Duration;

use duress_kernel::{Kernel, mix, zeroed};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub use self::clocks::HostClocks;
use self::debugger::Debugging;
pub use self::debugger::Pause;
use self::files::RealFiles;
use self::namespaces::Namespaces;
pub use self::patch::is_simulator_memory;
use self::process::Process;
use self::thread::Thread;
use self::trace::Trace;
use self::watchdog::Watchdog;
use crate::shared::{SharedDiskQueue, SharedKernel};
use crate::{Call, Config, End, Errno, Host, Nanos, Outcome, Pid, Tid, procfs, sys, syscall_name};

/// A change that the subsystems have not been notified of yet.
#[derive(Clone, Copy)]
pub(crate) enum Event {
    Fork { parent: Pid, child: Pid },
    Exec(Pid),
    Thread(Pid),
    Exit { pid: Pid, host: Host, status: i32 },
}

/// A subsystem's access to the simulation.
///
/// A process ID is valid wherever a thread ID is. Operations on a thread that is gone fail with `ESRCH` or do nothing.
pub struct Context {
    pub(crate) kernel: SharedKernel,
    pub(crate) threads: BTreeMap<Tid, Box<Thread>>,
    pub(crate) processes: BTreeMap<Pid, Process>,
    namespaces: Namespaces,
    pub(crate) controller: Pid,
    /// The device and inode of the first process's executable.
    harness: Option<(u64, u64)>,
    files: RealFiles,
    pub(crate) events: VecDeque<Event>,
    pub(crate) trace: Trace,
    pub(crate) watchdog: Watchdog,
    pub(crate) spin_limit: Duration,
    pub(crate) debugging: Debugging,
    /// A thread and the address of a breakpoint that is absent from its code until a thread runs again.
    lifted_breakpoint: Option<(Tid, u64)>,
    pub(crate) end: Option<End>,
    /// The first argument of the call that is being dispatched, once a subsystem has borrowed it.
    pub(crate) first_argument: OnceCell<Result<Rc<OwnedFd>, Errno>>,
    /// Whether Linux has run a call in a program since the flag was cleared.
    pub(crate) has_executed: bool,
    refusals: duress_program_sim_api::Refusals,
    /// The number of values drawn from each random stream, by the hash of its name and key.
    draws: BTreeMap<u64, u64>,
    clocks: Option<Rc<dyn HostClocks>>,
}

impl Context {
    pub(crate) fn new(config: &mut Config) -> io::Result<Self> {
        // A write beyond a limit would raise a signal in the shim.
        let limits_files = getrlimit(Resource::RLIMIT_FSIZE)?.0 != RLIM_INFINITY;
        let mut kernel = SharedKernel::create(config.shim && config.trace.is_none() && !limits_files)?;
        (kernel.seed, kernel.cpus) = (config.seed, config.cpus);
        let relay = kernel.relay();
        Ok(Self {
            kernel,
            threads: BTreeMap::new(),
            processes: BTreeMap::new(),
            namespaces: Namespaces::default(),
            controller: 0,
            harness: None,
            files: RealFiles::new()?,
            events: VecDeque::new(),
            trace: Trace::new(config.trace.take()),
            watchdog: Watchdog::start(relay)?,
            spin_limit: config.spin_limit,
            debugging: Debugging::default(),
            lifted_breakpoint: None,
            end: None,
            first_argument: OnceCell::new(),
            has_executed: false,
            refusals: Default::default(),
            draws: BTreeMap::new(),
            clocks: None,
        })
    }

    pub(crate) fn thread(&self, tid: Tid) -> Result<&Thread, Errno> {
        self.threads.get(&tid).map(Box::as_ref).ok_or(Errno(libc::ESRCH))
    }

    pub(crate) fn thread_mut(&mut self, tid: Tid) -> Result<&mut Thread, Errno> {
        self.threads.get_mut(&tid).map(Box::as_mut).ok_or(Errno(libc::ESRCH))
    }

    /// The scheduler and the descriptor tables.
    pub fn kernel(&self) -> &Kernel {
        &self.kernel
    }

    /// The scheduler and the descriptor tables, for a change.
    pub fn kernel_mut(&mut self) -> &mut Kernel {
        &mut self.kernel
    }

    /// The general registers with which a [stopped](Self::stop_threads) thread will continue.
    pub fn registers(&self, tid: Tid) -> libc::user_regs_struct {
        self.thread(tid).map_or_else(|_| zeroed(), |thread| thread.registers)
    }

    /// Replaces a thread's general registers.
    pub fn set_registers(&mut self, tid: Tid, registers: libc::user_regs_struct) {
        if let Ok(thread) = self.thread_mut(tid) {
            thread.registers = registers;
            thread.dirty = true;
        }
    }

    /// A thread's x87 and SSE registers, in the layout of `fxsave`.
    pub fn float_registers(&self, tid: Tid) -> Result<[u8; 512], Errno> {
        sys::float_registers(tid)
    }

    /// The signals that a thread blocks. Bit 0 is signal 1.
    pub fn signal_mask(&self, tid: Tid) -> u64 {
        sys::signal_mask(tid)
    }

    /// The current virtual time.
    pub fn now(&self) -> Nanos {
        self.kernel.now
    }

    /// A function with which other threads of the supervisor can read the virtual time, also while a program runs.
    pub fn clock(&self) -> impl Fn() -> Nanos + Send + Sync + use<> {
        self.kernel.clock()
    }

    /// The queue through which the shim passes calls to a host's disk.
    pub fn disk_queue(&self, host: Host) -> SharedDiskQueue {
        self.kernel.disk_queue(host)
    }

    /// The number of stops so far, including the calls in the shim.
    pub fn stops(&self) -> u64 {
        self.kernel.trace.stops()
    }

    /// The simulation's seed.
    pub fn seed(&self) -> u64 {
        self.kernel.seed
    }

    /// Draws the next value of the stream with this name and key. Streams do not affect each other.
    pub fn random(&mut self, stream: &'static str, key: u64) -> u64 {
        let stream = mix(xxh3_64_with_seed(stream.as_bytes(), self.seed()), [key]);
        let draws = self.draws.entry(stream).or_default();
        *draws += 1;
        mix(stream, [*draws, self.kernel.seed])
    }

    /// Fills a buffer from one draw of a [stream](Self::random).
    pub fn fill_random(&mut self, stream: &'static str, key: u64, buffer: &mut [u8]) {
        let draw = self.random(stream, key);
        for (chunk, index) in buffer.chunks_mut(8).zip(0..) {
            chunk.copy_from_slice(&mix(draw, [index]).to_le_bytes()[..chunk.len()]);
        }
    }

    /// Ends the simulation with an unknown result. The first reason is kept.
    pub fn abort(&mut self, reason: impl Into<duress_program_sim_api::Abort>) {
        self.end.get_or_insert(End::Aborted(reason.into()));
    }

    /// Aborts because a call cannot be simulated. `detail` names the unsupported variant, and may be empty.
    pub fn unsupported(&mut self, call: &Call, detail: &str) -> Outcome {
        let detail = if detail.is_empty() { String::new() } else { format!(" ({detail})") };
        self.abort_thread(call.tid, &format!("made an unsupported system call: {}{detail}", syscall_name(call.number)));
        Outcome::Return((-libc::ENOSYS).into())
    }

    /// Aborts with a sentence whose subject is a thread. Returns an error that unwinds the current operation.
    pub(crate) fn abort_thread(&mut self, tid: Tid, predicate: &str) -> Errno {
        self.abort(format!("{} {predicate}", self.thread_name(tid)));
        Errno(libc::ESRCH)
    }

    /// Names a thread and its program.
    pub(crate) fn thread_name(&self, tid: Tid) -> String {
        format!("{} (thread {tid})", procfs::name(self.pid(tid).unwrap_or(tid)))
    }

    /// Ends the simulation before any thread runs again.
    pub fn halt(&mut self) {
        self.end.get_or_insert(End::Halted);
    }
}
