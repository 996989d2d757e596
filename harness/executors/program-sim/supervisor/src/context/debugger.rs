//! The means of an interactive debugger. None of them changes the simulation, and all need the shim to be off.

use std::rc::Rc;

use super::breakpoint::Owner;
use super::run::Stop;
use crate::{Context, Errno, Pid, Tid};

/// An occasion on which a debugger can inspect the stopped programs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The simulation is between two of its steps.
    Idle,
    /// A thread is at a [breakpoint](Context::set_breakpoint).
    Breakpoint(Tid),
    /// A thread has completed the [requested step](Context::request_step).
    Stepped(Tid),
    /// A thread is about to receive this signal.
    Signal(Tid, i32),
}

#[derive(Default)]
pub(crate) struct Debugging {
    /// Whether the subsystems are notified of pauses.
    pub is_enabled: bool,
    /// Whether the subsystems may watch calls.
    pub reports_calls: bool,
    /// The thread that must pause after one instruction, and the address of that instruction.
    step: Option<(Tid, u64)>,
}

impl Debugging {
    pub(super) fn is_stepping(&self, tid: Tid) -> bool {
        self.step.is_some_and(|(stepping, _)| stepping == tid)
    }
}

impl Context {
    /// Starts or stops the calls of [`Subsystem::pause`](crate::Subsystem::pause), and cancels any step.
    pub fn report_pauses(&mut self, is_enabled: bool) {
        assert!(!self.kernel.is_shim_enabled, "threads in the shim cannot be debugged");
        (self.debugging.is_enabled, self.debugging.step) = (is_enabled, None);
    }

    /// Starts the calls of [`Subsystem::watches`](crate::Subsystem::watches).
    pub fn report_calls(&mut self) {
        assert!(!self.kernel.is_shim_enabled, "calls in the shim cannot be watched");
        self.debugging.reports_calls = true;
    }

    /// Makes a thread pause after its next instruction. It still waits for its turn.
    pub fn request_step(&mut self, tid: Option<Tid>) {
        self.debugging.step = tid.map(|tid| (tid, self.registers(tid).rip));
    }

    /// Inserts or removes a breakpoint. A forked process inherits it.
    pub fn set_breakpoint(&self, pid: Pid, address: u64, is_set: bool) -> Result<(), Errno> {
        match is_set {
            true => self.insert_breakpoint(pid, address, Owner::Debugger),
            false => self.remove_breakpoint(pid, address, Owner::Debugger),
        }
    }

    /// Whether two processes have one address space, as after `vfork`.
    pub fn share_memory(&self, one: Pid, other: Pid) -> bool {
        matches!((self.process(one), self.process(other)), (Ok(a), Ok(b)) if Rc::ptr_eq(&a.patches, &b.patches))
    }

    /// Whether a thread is at a breakpoint of the debugger.
    pub(crate) fn must_pause(&self, tid: Tid) -> bool {
        self.has_breakpoint(tid, self.registers(tid).rip, Owner::Debugger)
    }

    /// Continues the requested step of the thread that has the turn. A simulated instruction takes two attempts: the
    /// first ends at its stop, and the second finds it done.
    pub(super) fn continue_step(&mut self, tid: Tid) -> Result<Stop, Errno> {
        let thread = self.thread(tid)?;
        if !thread.at_entry && self.debugging.step != Some((tid, thread.registers.rip)) {
            return Ok(Stop::Stepped);
        }
        Ok(self.step_once(tid)?.unwrap_or(Stop::Stepped))
    }
}
