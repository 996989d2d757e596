//! Shows subsystems the instructions that threads execute, by breakpoints or by steps. The simulation sees neither.

use super::breakpoint::Owner;
use super::patch::is_call_stub;
use super::run::Stop;
use crate::sys::{Resume, Status};
use crate::{Context, Errno, Pid, Tid};

impl Context {
    /// Inserts or removes a breakpoint that calls [`Subsystem::executes`](crate::Subsystem::executes). A forked process
    /// inherits it.
    pub fn set_observed(&mut self, tid: Tid, address: u64, is_observed: bool) -> Result<(), Errno> {
        // Code can be written only through a stopped thread.
        self.stop_thread(tid)?;
        if is_observed {
            self.insert_breakpoint(tid, address, Owner::Observer)
        } else {
            self.remove_breakpoint(tid, address, Owner::Observer)
        }
    }

    /// Whether a thread is at such a breakpoint.
    pub(crate) fn is_observed(&self, tid: Tid) -> bool {
        self.has_breakpoint(tid, self.registers(tid).rip, Owner::Observer)
    }

    /// Starts or stops the calls of [`Subsystem::executes`](crate::Subsystem::executes) for all instructions of a process. A
    /// thread that sleeps in the shim is followed from its next call on.
    pub fn set_stepping(&mut self, pid: Pid, is_stepped: bool) {
        if let Ok(id) = self.process(pid).map(|process| process.id) {
            self.kernel.process_mut(id).is_stepped = is_stepped;
        }
    }

    /// Whether the next instruction of a thread is to be stepped. A thread in a stub is about to stop at its call anyway.
    pub(crate) fn is_stepped(&self, tid: Tid) -> bool {
        let Some(id) = self.id(tid) else { return false };
        self.kernel.process_of(id).is_stepped
            && self.kernel.thread(id).frame.is_none()
            && !is_call_stub(self.registers(tid).rip)
    }

    /// Runs one instruction of the thread that has the turn, or lets Linux finish its call. Returns the stop that the thread
    /// has reached instead.
    pub(crate) fn step_once(&mut self, tid: Tid) -> Result<Option<Stop>, Errno> {
        self.replace_lifted();
        let status = if self.thread(tid)?.at_entry {
            Some(self.resume_and_wait(tid, Resume::UntilSyscall)?).filter(|status| *status != Status::Syscall)
        } else {
            self.step_any(tid)?
        };
        match status {
            Some(status) => self.accept_stop(tid, status, false).map(Some),
            None => self.load_registers(tid, false).map(|()| None),
        }
    }
}
