//! The state of a simulation, with its clock and randomness. The submodules add methods by topic.

pub(crate) mod calls;
mod code;
mod inject;
mod memory;
pub(crate) mod process;
mod scheduler;
mod signals;
pub(crate) mod spin;
mod storm;
pub(crate) mod thread;
pub(crate) mod trace;
mod watchdog;

use std::cell::OnceCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::calls::futex::Futexes;
use self::process::Process;
use self::scheduler::Queues;
use self::storm::StopBudget;
use self::thread::{State, Thread};
use self::trace::{Trace, mix};
use self::watchdog::Watchdog;
use crate::plain::zeroed;
use crate::{
    Call, Config, End, Errno, Host, HostClocks, Nanos, Outcome, Pid, Tid, Wait, Wake, procfs, sys, syscall_name,
};

/// A change that the subsystems have not been notified of yet.
#[derive(Clone, Copy)]
pub(crate) enum Event {
    Fork { parent: Pid, child: Pid },
    Exec(Pid),
    Exit { pid: Pid, host: Host, status: i32 },
}

/// A subsystem's access to the simulation.
///
/// A process ID is valid wherever a thread ID is. Operations on a thread that is gone fail with `ESRCH` or do nothing.
pub struct Context {
    pub(crate) now: Nanos,
    pub(crate) threads: BTreeMap<Tid, Box<Thread>>,
    pub(crate) processes: BTreeMap<Pid, Process>,
    pub(crate) controller: Pid,
    pub(crate) queues: Queues,
    pub(crate) futexes: Futexes,
    pub(crate) events: VecDeque<Event>,
    pub(crate) trace: Trace,
    pub(crate) watchdog: Watchdog,
    pub(crate) spin_limit: Duration,
    pub(crate) end: Option<End>,
    /// The first argument of the call that is being dispatched, once a subsystem has borrowed it.
    pub(crate) first_argument: OnceCell<Result<Rc<OwnedFd>, Errno>>,
    stop_budget: StopBudget,
    seed: u64,
    /// The number of values drawn from each random stream, by the hash of its name and key.
    draws: BTreeMap<u64, u64>,
    clocks: Option<Rc<dyn HostClocks>>,
}

impl Context {
    pub(crate) fn new(config: &mut Config) -> io::Result<Self> {
        Ok(Self {
            now: 0,
            threads: BTreeMap::new(),
            processes: BTreeMap::new(),
            controller: 0,
            queues: Queues::default(),
            futexes: Futexes::default(),
            events: VecDeque::new(),
            trace: Trace::new(config.trace.take()),
            watchdog: Watchdog::start()?,
            spin_limit: config.spin_limit,
            end: None,
            first_argument: OnceCell::new(),
            stop_budget: StopBudget::new(config.stop_burst),
            seed: config.seed,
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

    /// The general registers with which a thread will continue.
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
        self.now
    }

    /// Advances virtual time by the cost of an operation.
    pub fn charge(&mut self, cost: Nanos) {
        self.now = self.now.saturating_add(cost);
    }

    /// Installs the hosts' clocks. By default, every clock reads virtual time.
    pub fn set_clocks(&mut self, clocks: Rc<dyn HostClocks>) {
        self.clocks = Some(clocks);
    }

    /// The deadline of an absolute timeout; see [`HostClocks::instant`].
    pub fn deadline_at(&self, host: Host, clock: i32, reading: u64) -> Nanos {
        self.clocks.as_ref().map_or(reading, |clocks| clocks.instant(host, clock, reading))
    }

    /// The deadline of a call's relative timeout.
    pub fn deadline_after(&self, call: &Call, duration: u64) -> Nanos {
        match &self.clocks {
            Some(clocks) => clocks.after(call.host, call.started, duration),
            None => call.started.saturating_add(duration),
        }
    }

    /// Dispatches a host's timed waits again, so that they compute new deadlines.
    pub fn clocks_changed(&mut self, host: Host) {
        self.unpark_all(Wake::Recheck, |thread| {
            thread.host == host && matches!(thread.state, State::Parked(Wait { deadline: Some(_), .. }))
        });
    }

    /// The simulation's seed.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Draws the next value of the stream with this name and key. Streams do not affect each other.
    pub fn random(&mut self, stream: &'static str, key: u64) -> u64 {
        let stream = mix(xxh3_64_with_seed(stream.as_bytes(), self.seed), [key]);
        let draws = self.draws.entry(stream).or_default();
        *draws += 1;
        mix(stream, [*draws, self.seed])
    }

    /// Fills a buffer from one draw of a [stream](Self::random).
    pub fn fill_random(&mut self, stream: &'static str, key: u64, buffer: &mut [u8]) {
        let draw = self.random(stream, key);
        for (chunk, index) in buffer.chunks_mut(8).zip(0..) {
            chunk.copy_from_slice(&mix(draw, [index]).to_le_bytes()[..chunk.len()]);
        }
    }

    /// Ends the simulation with an unknown result. The first reason is kept.
    pub fn abort(&mut self, reason: impl Into<String>) {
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
        let name = procfs::read(self.pid(tid).unwrap_or(tid), "comm");
        let name = name.lines().next().unwrap_or("a program");
        self.abort(format!("{name} (thread {tid}) {predicate}"));
        Errno(libc::ESRCH)
    }

    /// Ends the simulation before any thread runs again.
    pub fn halt(&mut self) {
        self.end.get_or_insert(End::Halted);
    }
}
