//! The supervisor's record of a traced thread. The kernel has its scheduling state.

use duress_kernel::ThreadId;

use super::spinner::{Backoff, Hits};
use crate::sys::{self, Registers, Resume};
use crate::{Host, Pid, Tid};

/// The `orig_rax` of a thread outside any system call. At a call's entry, it makes Linux skip the call.
pub(crate) const NO_CALL: u64 = u64::MAX;

pub(crate) struct Thread {
    pub id: ThreadId,
    pub tid: Tid,
    pub pid: Pid,
    /// The registers with which the thread continues, unless it sleeps in the shim.
    pub registers: Registers,
    /// Whether Linux's copy of the registers is out of date.
    pub dirty: bool,
    /// Whether the thread is stopped before a call, which can therefore still be replaced.
    pub at_entry: bool,
    /// The signal to deliver when the thread continues, or 0.
    pub signal: i32,
    /// The address to clear and wake at exit, or 0; see set_tid_address(2).
    pub clear_tid: u64,
    /// The host of the processes and sockets that the thread creates, if not its own.
    pub acts_for: Option<Host>,
    pub backoff: Option<Backoff>,
    pub hits: Hits,
    /// The address of the instruction before which the thread was preempted, until it reaches that breakpoint again.
    pub preempted_at: Option<u64>,
    /// A reply that exceeded the buffer of the last control call.
    pub control_reply: Vec<u8>,
}

impl Thread {
    /// Describes a stopped thread.
    pub(crate) fn new(id: ThreadId, tid: Tid, pid: Pid) -> Box<Self> {
        Box::new(Self {
            id,
            tid,
            pid,
            registers: sys::registers(tid),
            dirty: false,
            at_entry: false,
            signal: 0,
            clear_tid: 0,
            acts_for: None,
            backoff: None,
            hits: Hits::default(),
            preempted_at: None,
            control_reply: Vec::new(),
        })
    }

    /// Brings Linux's copy of the registers up to date.
    pub(crate) fn store_registers(&mut self) {
        if std::mem::take(&mut self.dirty) {
            sys::set_registers(self.tid, self.registers);
        }
    }

    pub(crate) fn resume(&mut self, how: Resume) {
        self.store_registers();
        self.at_entry = false;
        sys::resume(self.tid, how, std::mem::take(&mut self.signal));
    }
}

pub(crate) fn arguments(registers: &Registers) -> [u64; 6] {
    [registers.rdi, registers.rsi, registers.rdx, registers.r10, registers.r8, registers.r9]
}
