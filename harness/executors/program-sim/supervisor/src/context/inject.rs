//! Runs system calls in a stopped thread, and completes the thread's own call.

use duress_kernel::State;

use super::thread::{NO_CALL, arguments};
use crate::names::CONTROL_CALL;
use crate::sys::{self, Registers, Resume, SYSCALL, Status};
use crate::{Call, Context, Errno, Tid};

// The kernel's internal results for a call that a signal interrupts. Signal delivery replaces them.
/// Restarts the call unless a handler without `SA_RESTART` runs.
pub(crate) const ERESTARTSYS: i64 = 512;
/// Restarts the call unless a handler runs.
pub(crate) const ERESTARTNOHAND: i64 = 514;
const ERESTART_RESTARTBLOCK: i64 = 516;

/// Splits the raw result of a system call.
pub(crate) fn result(raw: i64) -> Result<i64, Errno> {
    if (-4095..0).contains(&raw) { Err(Errno(-raw as i32)) } else { Ok(raw) }
}

/// Whether a thread will take a signal or repeat its call before it runs another instruction.
pub(super) fn is_restarting(registers: &Registers) -> bool {
    registers.orig_rax != NO_CALL && (-ERESTART_RESTARTBLOCK..=-ERESTARTSYS).contains(&(registers.rax as i64))
}

impl Context {
    /// Makes a thread run a system call, and returns the value or the negated error number. The thread's registers
    /// are preserved. The call must not block, or create, replace or end a thread.
    ///
    /// The first call while handling a [`Call`] costs one stop, and any other costs two.
    pub fn execute(&mut self, tid: Tid, number: i64, args: [u64; 6]) -> i64 {
        let result = self.begin_call(tid, number, args).and_then(|()| self.await_result(tid));
        result.unwrap_or_else(|errno| (-errno.0).into())
    }

    /// [Executes](Self::execute) a call unchanged, unless the shim has done so.
    pub fn execute_call(&mut self, call: &Call) -> i64 {
        let executed = self.kernel.thread_mut(call.thread).executed.take();
        executed.unwrap_or_else(|| self.execute(call.tid, call.number, call.args))
    }

    /// Lets a thread run a call up to its exit or its first ptrace event.
    pub(crate) fn begin_call(&mut self, tid: Tid, number: i64, args: [u64; 6]) -> Result<(), Errno> {
        self.move_to_entry(tid)?;
        self.has_executed = true;
        let thread = self.thread_mut(tid)?;
        if thread.dirty || thread.registers.orig_rax != number as u64 || arguments(&thread.registers) != args {
            let [rdi, rsi, rdx, r10, r8, r9] = args;
            let orig_rax = number as u64;
            sys::set_registers(tid, Registers { orig_rax, rdi, rsi, rdx, r10, r8, r9, ..thread.registers });
        }
        thread.dirty = true;
        thread.at_entry = false;
        sys::resume(tid, Resume::UntilSyscall, 0);
        Ok(())
    }

    /// Lets a thread run from a ptrace event to the exit of its call.
    pub(crate) fn finish_call(&mut self, tid: Tid) -> Result<i64, Errno> {
        sys::resume(tid, Resume::UntilSyscall, 0);
        self.await_result(tid)
    }

    /// Waits for the exit of the call that a thread is running.
    fn await_result(&mut self, tid: Tid) -> Result<i64, Errno> {
        match self.wait_in_kernel(tid, tid)?.1 {
            Status::Syscall => Ok(sys::registers(tid).rax as i64),
            _ => Err(self.lost(tid)),
        }
    }

    /// Brings a thread to the entry of a call, at which its registers select the call that runs.
    pub(crate) fn move_to_entry(&mut self, tid: Tid) -> Result<(), Errno> {
        self.stop_thread(tid)?;
        let thread = self.thread(tid)?;
        if thread.at_entry {
            return Ok(());
        }
        if matches!(self.kernel.thread(thread.id).state(), State::Vforking) || thread.signal != 0 {
            return Err(Errno(libc::EBUSY));
        }
        let registers = thread.registers;
        let previous = registers.rip.wrapping_sub(SYSCALL.len() as u64);
        if self.get(tid, previous) == Ok(SYSCALL) {
            self.enter_at(tid, Registers { rip: previous, ..registers })
        } else {
            // No other thread runs, so none can see the patched code.
            let rip = registers.rip & !7;
            let original = sys::peek(tid, rip)?;
            sys::poke(tid, rip, [SYSCALL[0], SYSCALL[1], 0, 0, 0, 0, 0, 0])?;
            self.enter_at(tid, Registers { rip, ..registers })?;
            Ok(sys::poke(tid, rip, original)?)
        }
    }

    /// Runs the `syscall` instruction at `registers.rip` until the filter stops it. Pending signals stay pending.
    fn enter_at(&mut self, tid: Tid, registers: Registers) -> Result<(), Errno> {
        let mask = sys::signal_mask(tid);
        sys::set_signal_mask(tid, u64::MAX);
        sys::set_registers(tid, Registers { rax: CONTROL_CALL as u64, orig_rax: NO_CALL, ..registers });
        loop {
            sys::resume(tid, Resume::Continue, 0);
            match self.wait_in_kernel(tid, tid)?.1 {
                Status::Seccomp => break,
                Status::Interrupted => {}
                _ => return Err(self.lost(tid)),
            }
        }
        sys::set_signal_mask(tid, mask);
        let thread = self.thread_mut(tid)?;
        thread.dirty = true;
        thread.at_entry = true;
        Ok(())
    }

    /// Moves a thread from the entry of a call to its exit, without running the call.
    pub(crate) fn leave_entry(&mut self, tid: Tid) {
        if self.thread(tid).is_ok_and(|thread| thread.at_entry) {
            self.execute(tid, libc::SYS_getpid, [0; 6]);
        }
    }

    /// Lets Linux run a call that the handlers have left unchanged.
    pub(crate) fn run_natively(&mut self, call: &Call) -> Result<(), Errno> {
        self.kernel.finish_call(call.thread);
        if self.has_turn(call.tid) && !self.kernel.needs_supervisor() {
            return self.move_to_entry(call.tid);
        }
        // The call might block by the time that the thread continues.
        let value = self.execute_call(call);
        self.set_result(call, value);
        Ok(())
    }

    /// Like [`run_natively`](Self::run_natively), and returns the result.
    pub(crate) fn run_natively_at_once(&mut self, call: &Call) -> i64 {
        self.kernel.finish_call(call.thread);
        let value = self.execute_call(call);
        self.set_result(call, value);
        value
    }

    /// Gives a thread the result of a call that the kernel has run. Such results are not recorded.
    pub(crate) fn skip_call(&mut self, tid: Tid, value: i64) {
        self.set_registers(tid, Registers { rax: value as u64, orig_rax: NO_CALL, ..self.registers(tid) });
    }

    /// Ends a call with a simulated result.
    pub(crate) fn complete(&mut self, call: &Call, value: i64) {
        self.record_result(call, value);
        self.set_result(call, value);
    }

    /// Sets the result that a thread sees when it continues.
    fn set_result(&mut self, call: &Call, value: i64) {
        let mut rax = value as u64;
        let mut orig_rax = NO_CALL;
        if (-ERESTART_RESTARTBLOCK..=-ERESTARTSYS).contains(&value) {
            // The kernel restarts only a call that has not been skipped. `restart_syscall` would wait in real time.
            self.leave_entry(call.tid);
            (rax, orig_rax) = (value.max(-ERESTARTNOHAND) as u64, call.number as u64);
        }
        self.set_registers(call.tid, Registers { rax, orig_rax, ..self.registers(call.tid) });
    }
}
