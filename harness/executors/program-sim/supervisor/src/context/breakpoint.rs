//! Breakpoints and single steps, which the simulation does not record.
//!
//! A breakpoint is a `hlt` instruction. It raises a protection fault at its own address, and costs a quarter of a debug
//! trap in a virtual machine.

use super::inject::is_restarting;
use super::signals::{SignalSets, bit};
use crate::sys::{self, Registers, Resume, SYSCALL, Status};
use crate::{Context, Errno, Tid};

const HLT: u8 = 0xf4;
pub(super) const PUSHF: u8 = 0x9c;
const TRAP_FLAG: u16 = 1 << 8;

/// The purpose of a breakpoint. One address can serve several.
#[derive(Clone, Copy)]
pub(super) enum Owner {
    /// An exit of a loop that a probe runs at full speed.
    Probe = 1,
    /// The place at which a thread has been found spinning.
    Spin = 2,
    /// A request of an interactive debugger.
    Debugger = 4,
    /// The entry of a function that a trap waits for.
    Trap = 8,
    /// An instruction before which threads may be preempted.
    Preemption = 16,
    /// An instruction whose executions a subsystem observes.
    Observer = 32,
}

#[derive(Clone, Copy)]
pub(super) struct Breakpoint {
    original: u8,
    /// A non-empty set of [`Owner`]s.
    owners: u8,
    /// The cost of the hits since the last one that found a spin.
    pub waste: u32,
}

impl Context {
    fn breakpoint(&self, tid: Tid, address: u64) -> Option<Breakpoint> {
        self.process(tid).ok()?.patches.borrow().breakpoints.get(&address).copied()
    }

    pub(super) fn has_breakpoint(&self, tid: Tid, address: u64, owner: Owner) -> bool {
        self.breakpoint(tid, address).is_some_and(|breakpoint| breakpoint.owners & owner as u8 != 0)
    }

    /// Whether the `SIGSEGV` at which a thread has stopped comes from a breakpoint.
    pub(super) fn has_hit_breakpoint(&self, tid: Tid, address: u64) -> bool {
        self.breakpoint(tid, address).is_some()
            && self.lifted_breakpoint != Some((tid, address))
            && sys::signal_info(tid)[2] == libc::SI_KERNEL
            && self.get(tid, address) == Ok(HLT)
    }

    pub(super) fn insert_breakpoint(&self, tid: Tid, address: u64, owner: Owner) -> Result<(), Errno> {
        let original = self.get(tid, address)?;
        self.write_code(tid, address, &[HLT])?;
        // The code of an earlier breakpoint may have been unmapped or overwritten.
        let earlier = self.breakpoint(tid, address).filter(|_| original == HLT);
        let mut breakpoint = earlier.unwrap_or(Breakpoint { original, owners: 0, waste: 0 });
        breakpoint.owners |= owner as u8;
        self.process(tid)?.patches.borrow_mut().breakpoints.insert(address, breakpoint);
        Ok(())
    }

    pub(super) fn remove_breakpoint(&self, tid: Tid, address: u64, owner: Owner) -> Result<(), Errno> {
        let breakpoints = &mut self.process(tid)?.patches.borrow_mut().breakpoints;
        let Some(breakpoint) = breakpoints.get_mut(&address) else { return Ok(()) };
        breakpoint.owners &= !(owner as u8);
        if let Breakpoint { owners: 0, original, .. } = *breakpoint {
            breakpoints.remove(&address);
            if self.get(tid, address) == Ok(HLT) {
                self.write_code(tid, address, &[original])?;
            }
        }
        Ok(())
    }

    /// Like [`read`](Self::read), with the original bytes in place of breakpoints.
    pub fn read_without_breakpoints(&self, tid: Tid, address: u64, buffer: &mut [u8]) -> Result<(), Errno> {
        self.read(tid, address, buffer)?;
        let patches = self.process(tid)?.patches.borrow();
        for (at, breakpoint) in patches.breakpoints.range(address..address + buffer.len() as u64) {
            buffer[(at - address) as usize] = breakpoint.original;
        }
        Ok(())
    }

    /// Restores the instruction at which a thread has stopped, until [`replace_lifted`](Self::replace_lifted). If that
    /// instruction stops in turn, its handler sees the original code.
    pub(super) fn lift_breakpoint(&mut self, tid: Tid) -> Result<(), Errno> {
        let address = self.registers(tid).rip;
        let Some(Breakpoint { original, .. }) = self.breakpoint(tid, address) else { return Ok(()) };
        self.lifted_breakpoint = Some((tid, address));
        self.write_code(tid, address, &[original])
    }

    /// Whether a thread has yet to complete the instruction whose breakpoint was lifted for it.
    pub(crate) fn is_at_lifted_breakpoint(&self, tid: Tid) -> bool {
        self.lifted_breakpoint == Some((tid, self.registers(tid).rip))
    }

    pub(crate) fn replace_lifted(&mut self) {
        let Some((tid, address)) = self.lifted_breakpoint.take() else { return };
        let Some(Breakpoint { original, .. }) = self.breakpoint(tid, address) else { return };
        // The instruction may have unmapped itself.
        let _ = self.insert_lifted(tid, address, original);
    }

    fn insert_lifted(&self, tid: Tid, address: u64, original: u8) -> Result<(), Errno> {
        // This breakpoint was set on top of a subsystem's, which has been removed meanwhile.
        if original == HLT {
            let uncovered = self.get(tid, address)?;
            if let Some(breakpoint) = self.process(tid)?.patches.borrow_mut().breakpoints.get_mut(&address) {
                breakpoint.original = uncovered;
            }
        }
        self.write_code(tid, address, &[HLT])
    }

    /// Like [`step`](Self::step), for any instruction and for a thread that is about to take a signal. The trap flag
    /// stays hidden from the program.
    pub(super) fn step_any(&mut self, tid: Tid) -> Result<Option<Status>, Errno> {
        let registers = self.registers(tid);
        let signal = self.thread(tid)?.signal;
        if signal != 0 && SignalSets::of(tid).caught & bit(signal) != 0 {
            // Linux reports the entry of the handler without raising a signal.
            let status = self.resume_and_wait(tid, Resume::Step)?;
            return Ok(Some(status).filter(|status| *status != Status::Signal(libc::SIGTRAP)));
        }
        let code = self.get(tid, registers.rip);
        if code == Ok(SYSCALL) || is_restarting(&registers) {
            // The call stops at its entry, and then in the filter or at its exit.
            let mut status = self.resume_and_wait(tid, Resume::UntilSyscall)?;
            if status == Status::Syscall {
                status = self.resume_and_wait(tid, Resume::UntilSyscall)?;
            }
            return Ok(Some(status).filter(|status| *status != Status::Syscall));
        }
        let status = self.step(tid)?;
        if let (None, Ok([PUSHF, _] | [0x66, PUSHF])) = (status, code) {
            let Registers { rsp, .. } = sys::registers(tid);
            self.put(tid, rsp, &(self.get::<u16>(tid, rsp)? & !TRAP_FLAG))?;
        }
        Ok(status)
    }

    /// Runs one instruction, which is neither `syscall` nor `pushf`. Returns the status of a thread that has reached a
    /// stop of its own instead.
    pub(super) fn step(&mut self, tid: Tid) -> Result<Option<Status>, Errno> {
        // A step raises SIGTRAP. If the signal were blocked, the kernel would reset its handler.
        let mask = Some(sys::signal_mask(tid)).filter(|mask| mask & bit(libc::SIGTRAP) != 0);
        mask.into_iter().for_each(|mask| sys::set_signal_mask(tid, mask & !bit(libc::SIGTRAP)));
        let status = self.resume_and_wait(tid, Resume::Step)?;
        mask.into_iter().for_each(|mask| sys::set_signal_mask(tid, mask));
        // After a step over `popf`, Linux takes its trap flag for the program's.
        let registers = sys::registers(tid);
        if registers.eflags & u64::from(TRAP_FLAG) != 0 {
            sys::set_registers(tid, Registers { eflags: registers.eflags ^ u64::from(TRAP_FLAG), ..registers });
        }
        let is_done = status == Status::Signal(libc::SIGTRAP) && sys::signal_info(tid)[2] == libc::TRAP_TRACE;
        Ok((!is_done).then_some(status))
    }

    /// Resumes a thread that will stop at once. An interruption may be left over from a probe.
    pub(super) fn resume_and_wait(&mut self, tid: Tid, how: Resume) -> Result<Status, Errno> {
        loop {
            self.thread_mut(tid)?.resume(how);
            match self.wait_in_kernel(tid, tid)?.1 {
                Status::Interrupted => {}
                status => return Ok(status),
            }
        }
    }
}
