//! The supervisor's record of a traced thread.

use crate::sys::{self, Registers, Resume};
use crate::{Call, Host, Nanos, Pid, Tid, Wait};

/// The `orig_rax` of a thread outside any system call. At a call's entry, it makes the kernel skip the call.
pub(crate) const NO_CALL: u64 = u64::MAX;

/// The scheduling state of a thread. Only `Context::set_state` changes it.
pub(crate) enum State {
    /// The thread has the turn.
    Running,
    /// Queued with this rank. The lowest rank runs first.
    Ready(u64),
    /// Blocked in a call.
    Parked(Wait),
    /// Runnable, but paused, throttled or backing off from a busy wait, possibly until an instant.
    Held(Option<Nanos>),
    /// Waiting until a `vfork` child executes a program or exits.
    Vforking,
    /// A first thread that exited before the others. It stays stopped so that its ID still gives access to the
    /// process's memory and descriptors.
    Exited,
}

/// The identity of a futex word. The order of keys must not affect the simulation, since inode numbers are real.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FutexKey {
    Private { pid: Pid, address: u64 },
    Shared { device: u64, inode: u64, offset: u64 },
}

pub(crate) struct Thread {
    pub tid: Tid,
    pub pid: Pid,
    pub host: Host,
    pub state: State,
    /// The registers with which the thread continues.
    pub registers: Registers,
    /// Whether the kernel's copy of the registers is out of date.
    pub dirty: bool,
    /// Whether the thread is stopped before a call, which can therefore still be replaced.
    pub at_entry: bool,
    /// The call to dispatch before the thread continues.
    pub call: Option<Call>,
    /// The signal to deliver when the thread continues, or 0.
    pub signal: i32,
    /// Whether a signal may be pending. It saves reading /proc before most waits.
    pub signalled: bool,
    /// The futex in whose queue the thread waits.
    pub futex: Option<FutexKey>,
    /// The address to clear and wake at exit, or 0; see set_tid_address(2).
    pub clear_tid: u64,
    /// The host of processes that the thread forks, if not its own.
    pub child_host: Option<Host>,
    pub cpu_time: Nanos,
    /// The number of spin loops detected since the thread last made a call.
    pub spins: u32,
    /// The number of yields since the thread was last parked.
    pub yields: u32,
    /// The number of consecutive calls that only read a clock or polled, without parking.
    pub polls: u64,
    /// A reply that exceeded the buffer of the last control call.
    pub control_reply: Vec<u8>,
}

impl Thread {
    /// Describes a stopped thread.
    pub(crate) fn new(tid: Tid, pid: Pid, host: Host) -> Box<Self> {
        Box::new(Self {
            tid,
            pid,
            host,
            state: State::Running,
            registers: sys::registers(tid),
            dirty: false,
            at_entry: false,
            call: None,
            signal: 0,
            signalled: false,
            futex: None,
            clear_tid: 0,
            child_host: None,
            cpu_time: 0,
            spins: 0,
            yields: 0,
            polls: 0,
            control_reply: Vec::new(),
        })
    }

    /// The call at whose entry the thread has just stopped.
    pub(crate) fn decode_call(&self, now: Nanos) -> Call {
        let Self { tid, pid, host, .. } = *self;
        let number = (self.registers.orig_rax as i32).into();
        Call { tid, pid, host, number, args: arguments(&self.registers), started: now, woken: None, progress: 0 }
    }

    pub(crate) fn resume(&mut self, how: Resume) {
        if std::mem::take(&mut self.dirty) {
            sys::set_registers(self.tid, self.registers);
        }
        self.at_entry = false;
        sys::resume(self.tid, how, std::mem::take(&mut self.signal));
    }
}

pub(crate) fn arguments(registers: &Registers) -> [u64; 6] {
    [registers.rdi, registers.rsi, registers.rdx, registers.r10, registers.r8, registers.r9]
}
