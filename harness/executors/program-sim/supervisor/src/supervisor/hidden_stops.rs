//! Runs threads past the stops that the simulation does not see: breakpoints, steps and emulated instructions.

use super::Supervisor;
use crate::context::run::Stop;
use crate::{Context, Emulated, Errno, Pause, Tid, sys};

/// A thread that executes this many hidden instructions without another stop is in a spin loop.
const MAX_HIDDEN_INSTRUCTIONS: u32 = 10_000;

fn is_protection_fault(info: &sys::SignalInfo) -> bool {
    (info[0], info[2]) == (libc::SIGSEGV, libc::SI_KERNEL)
}

/// The first three bytes of the instruction at which a thread has stopped, or the two that end its mapping.
fn instruction(cx: &Context, tid: Tid) -> Vec<u8> {
    [3, 2].into_iter().find_map(|length| cx.read_vec(tid, cx.registers(tid).rip, length).ok()).unwrap_or_default()
}

impl Supervisor {
    /// Lets the programs run, starting with the thread `tid`, until a stop of the simulation. Returns `None` if the turn has
    /// ended without a stop that is left to handle.
    pub(super) fn run_past_breakpoints(&mut self, tid: Tid) -> Result<Option<(Tid, Stop)>, Errno> {
        let mut stop = self.run_until_stop(tid)?;
        let mut hidden_instructions = 0;
        loop {
            stop = match stop {
                Some((tid, Stop::Breakpoint)) => {
                    if self.cx.take_preemption_point(tid)?
                        && let Some(hold) = self.subsystems.iter_mut().find_map(|one| one.preempts(&mut self.cx, tid))
                    {
                        return self.cx.preempt(tid, hold).map(|()| None);
                    }
                    if self.cx.is_at_trap(tid) && self.subsystems.iter_mut().any(|one| one.trapped(&mut self.cx, tid)) {
                        return self.cx.stop_at_trap(tid).map(|()| None);
                    }
                    if self.cx.is_observed(tid) {
                        self.each(|subsystem, cx| subsystem.executes(cx, tid));
                    }
                    if self.cx.must_pause(tid) {
                        self.pause(Pause::Breakpoint(tid));
                    }
                    self.pass_breakpoint(tid)?
                }
                Some((tid, Stop::Stepped)) => {
                    self.cx.request_step(None);
                    self.pause(Pause::Stepped(tid));
                    self.run_until_stop(tid)?
                }
                Some((tid, Stop::Signal(libc::SIGSEGV))) if is_protection_fault(&sys::signal_info(tid)) => {
                    if !self.subsystems.iter_mut().any(|subsystem| subsystem.breakpoint(&mut self.cx, tid)) {
                        match self.emulate(tid) {
                            None => return Ok(stop),
                            Some(Emulated::ClockRead) => {
                                return self.cx.undo_fault(tid).map(|()| Some((tid, Stop::Counter)));
                            }
                            Some(Emulated::Hidden) => hidden_instructions += 1,
                        }
                    }
                    self.cx.undo_fault(tid)?;
                    if hidden_instructions == MAX_HIDDEN_INSTRUCTIONS {
                        return Ok(Some((tid, Stop::Spin)));
                    }
                    if self.cx.is_at_lifted_breakpoint(tid) {
                        // Two breakpoints shared the address, and the upper one must not count this execution twice.
                        self.cx.replace_lifted();
                        self.pass_breakpoint(tid)?
                    } else {
                        self.run_until_stop(tid)?
                    }
                }
                _ => return Ok(stop),
            };
        }
    }

    /// Like [`Context::run_until_stop`], and shows the subsystems each instruction of a stepped thread.
    fn run_until_stop(&mut self, tid: Tid) -> Result<Option<(Tid, Stop)>, Errno> {
        while self.cx.is_stepped(tid) {
            self.each(|subsystem, cx| subsystem.executes(cx, tid));
            if let Some(stop) = self.cx.step_once(tid)? {
                return Ok(Some((tid, stop)));
            }
        }
        self.cx.run_until_stop(tid)
    }

    fn pass_breakpoint(&mut self, tid: Tid) -> Result<Option<(Tid, Stop)>, Errno> {
        match self.cx.pass_breakpoint(tid)? {
            Some(stop) => Ok(Some((tid, stop))),
            None => self.run_until_stop(tid),
        }
    }

    fn emulate(&mut self, tid: Tid) -> Option<Emulated> {
        let code = instruction(&self.cx, tid);
        self.subsystems.iter_mut().find_map(|subsystem| subsystem.emulate(&mut self.cx, tid, &code))
    }
}
