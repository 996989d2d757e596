//! Briefly stops all threads of a process, to access its memory and inject system calls.
//!
//! All calls must come from one thread, and no other code in this program may wait for the process meanwhile, because
//! the kernel reports a ptrace stop to the first waiter. `duress` therefore skews clocks from a separate process.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use crate::procfs::is_dead;
use crate::{ClockError, stub};

/// The limit on single steps. Every vDSO function is shorter.
const MAX_STEPS: usize = 20_000;
/// How often a thread is polled without sleeping, and the sleep between later polls.
const SPIN_POLLS: u32 = 100;
const POLL_INTERVAL: Duration = Duration::from_micros(50);

/// A process whose threads are all stopped. Dropping it resumes them.
pub(crate) struct StoppedProcess {
    pid: i32,
    /// Each thread and its intercepted signal, if any.
    threads: BTreeMap<i32, Option<Signal>>,
    memory: File,
}

impl StoppedProcess {
    /// Stops every thread, including those created meanwhile.
    pub(crate) fn stop(pid: i32) -> Result<StoppedProcess, ClockError> {
        let memory = OpenOptions::new().read(true).write(true).open(format!("/proc/{pid}/mem"));
        let memory = memory.map_err(|e| ClockError::file("open the memory", pid, &e))?;
        let mut stopped = StoppedProcess { pid, threads: BTreeMap::new(), memory };
        loop {
            let mut new = stopped.list()?;
            new.retain(|thread| !stopped.threads.contains_key(thread));
            // Interrupt all threads before waiting for any, so that their scheduling delays overlap.
            let mut interrupted = Vec::new();
            for thread in new {
                if stopped.seize(thread)? {
                    interrupted.push(thread);
                }
            }
            if interrupted.is_empty() {
                break;
            }
            for thread in interrupted {
                stopped.wait_for_stop(thread)?;
            }
        }
        if stopped.threads.is_empty() { Err(ClockError::Gone(pid)) } else { Ok(stopped) }
    }

    fn list(&self) -> Result<Vec<i32>, ClockError> {
        let entries = fs::read_dir(format!("/proc/{}/task", self.pid)).map_err(|_| ClockError::Gone(self.pid))?;
        Ok(entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect())
    }

    /// Attaches to a thread and interrupts it. Returns whether it will stop.
    fn seize(&mut self, thread: i32) -> Result<bool, ClockError> {
        let id = Pid::from_raw(thread);
        match ptrace::seize(id, ptrace::Options::empty()) {
            Ok(()) => {}
            // The thread has exited or is exiting.
            Err(Errno::ESRCH) => return Ok(false),
            Err(_) if is_dead(self.pid, thread) => return Ok(false),
            Err(e) => return Err(ClockError::kernel("trace a thread", self.pid, e)),
        }
        self.threads.insert(thread, None);
        Ok(ptrace::interrupt(id).is_ok())
    }

    /// Waits for a thread to stop. Returns `false` if it has exited.
    fn wait_for_stop(&mut self, thread: i32) -> Result<bool, ClockError> {
        match self.wait(thread) {
            // Keep the dead leader in the table, to be released after the other threads.
            Ok(WaitStatus::StillAlive) => return Ok(false),
            Ok(WaitStatus::Exited(..) | WaitStatus::Signaled(..)) | Err(Errno::ESRCH | Errno::ECHILD) => {
                self.threads.remove(&thread);
                return Ok(false);
            }
            Ok(WaitStatus::Stopped(_, signal)) if signal != Signal::SIGTRAP => self.defer_signal(thread, signal),
            Ok(_) => {}
            Err(e) => return Err(ClockError::kernel("stop a thread", self.pid, e)),
        }
        Ok(true)
    }

    /// Waits for a thread's next status. The leader's death is reported only after all other threads are reaped, so a
    /// blocking wait could hang. The leader is polled instead, and `StillAlive` means that it is dead.
    fn wait(&self, thread: i32) -> nix::Result<WaitStatus> {
        let id = Pid::from_raw(thread);
        if thread != self.pid {
            return waitpid(id, Some(WaitPidFlag::__WALL));
        }
        let mut polls = 0_u32;
        loop {
            // Check this before `waitpid`: a thread that was already dead and has no status never will.
            let dead = polls >= SPIN_POLLS && is_dead(self.pid, thread);
            match waitpid(id, Some(WaitPidFlag::__WALL | WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) if !dead && polls < SPIN_POLLS => std::thread::yield_now(),
                Ok(WaitStatus::StillAlive) if !dead => std::thread::sleep(POLL_INTERVAL),
                status => return status,
            }
            polls = polls.saturating_add(1);
        }
    }

    /// Saves an intercepted signal for delivery when the thread resumes.
    fn defer_signal(&mut self, thread: i32, signal: Signal) {
        let pending = self.threads.entry(thread).or_default();
        if pending.is_none() {
            *pending = Some(signal);
        } else {
            // Resuming delivers only one signal, so resend any others.
            let _ = nix::sys::signal::kill(Pid::from_raw(thread), signal);
        }
    }

    /// Single-steps each thread until its instruction pointer no longer satisfies `is_unsafe`. The other threads stay
    /// stopped.
    pub(crate) fn step_out_of(&mut self, is_unsafe: &dyn Fn(u64) -> bool) -> Result<(), ClockError> {
        for thread in self.threads.keys().copied().collect::<Vec<_>>() {
            let mut steps = 0;
            while let Ok(registers) = ptrace::getregs(Pid::from_raw(thread))
                && is_unsafe(instruction(&registers))
            {
                steps += 1;
                if steps > MAX_STEPS {
                    return Err(ClockError::Busy(self.pid));
                }
                if !self.step(thread)? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Single-steps a thread, or saves a signal that arrives first. Returns `false` if the thread has exited.
    fn step(&mut self, thread: i32) -> Result<bool, ClockError> {
        match ptrace::step(Pid::from_raw(thread), None) {
            Ok(()) | Err(Errno::ESRCH) => self.wait_for_stop(thread),
            Err(e) => Err(ClockError::kernel("step a thread", self.pid, e)),
        }
    }

    /// The stub's settings pointer in each thread whose instruction pointer satisfies `in_stub`.
    pub(crate) fn pointers(&self, in_stub: impl Fn(u64) -> bool) -> Vec<u64> {
        let registers = self.threads.keys().filter_map(|thread| ptrace::getregs(Pid::from_raw(*thread)).ok());
        registers.filter(|registers| in_stub(instruction(registers))).map(|registers| pointer(&registers)).collect()
    }

    pub(crate) fn read(&self, address: u64, length: usize) -> Result<Vec<u8>, ClockError> {
        let mut bytes = vec![0; length];
        self.memory.read_exact_at(&mut bytes, address).map_err(|e| ClockError::io("read the memory", self.pid, &e))?;
        Ok(bytes)
    }

    /// Writes to the process's memory, even if it is read-only.
    pub(crate) fn write(&self, address: u64, bytes: &[u8]) -> Result<(), ClockError> {
        self.memory.write_all_at(bytes, address).map_err(|e| ClockError::io("write the memory", self.pid, &e))
    }

    /// Makes one thread execute a system call through the instruction at `at`, then restores its registers. If the
    /// thread was in a system call, that restarts as after a signal.
    pub(crate) fn system_call(&mut self, at: u64, number: i64, arguments: [u64; 6]) -> Result<i64, ClockError> {
        let pid = self.pid;
        let failed = |step: &'static str| move |e| ClockError::kernel(step, pid, e);
        let thread = *self.threads.keys().next().ok_or(ClockError::Gone(pid))?;
        let id = Pid::from_raw(thread);
        let before = ptrace::getregs(id).map_err(failed("read the registers"))?;
        let mut registers = before;
        call(&mut registers, at, number, arguments);
        ptrace::setregs(id, registers).map_err(failed("set the registers"))?;
        let mut result = Err(ClockError::Busy(pid));
        for _ in 0..MAX_STEPS {
            if !self.step(thread)? {
                return Err(ClockError::Gone(pid));
            }
            let after = ptrace::getregs(id).map_err(failed("read the registers"))?;
            if instruction(&after) != at {
                result = Ok(returned(&after));
                break;
            }
        }
        ptrace::setregs(id, before).map_err(failed("restore the registers"))?;
        result
    }
}

impl Drop for StoppedProcess {
    fn drop(&mut self) {
        let leader = self.threads.get_key_value(&self.pid);
        for (thread, signal) in self.threads.iter().filter(|(thread, _)| **thread != self.pid).chain(leader) {
            let detach = || ptrace::detach(Pid::from_raw(*thread), *signal);
            // Detaching fails if the thread has yet to stop or is dying. Wait for it, or its parent is never notified.
            if detach().is_err() && self.wait(*thread).is_ok() {
                let _ = detach();
            }
        }
    }
}

#[cfg(target_arch = "x86_64")]
fn instruction(registers: &libc::user_regs_struct) -> u64 {
    registers.rip
}

/// The register that holds the stub's settings pointer.
#[cfg(target_arch = "x86_64")]
fn pointer(registers: &libc::user_regs_struct) -> u64 {
    registers.r8
}

/// The register that holds the stub's settings pointer.
#[cfg(target_arch = "aarch64")]
fn pointer(registers: &libc::user_regs_struct) -> u64 {
    registers.regs[11]
}

#[cfg(target_arch = "x86_64")]
fn returned(registers: &libc::user_regs_struct) -> i64 {
    registers.rax as i64
}

#[cfg(target_arch = "x86_64")]
fn call(registers: &mut libc::user_regs_struct, at: u64, number: i64, arguments: [u64; 6]) {
    registers.rip = at;
    registers.rax = number as u64;
    // Keep the kernel from restarting the thread's own system call with these registers.
    registers.orig_rax = u64::MAX;
    [registers.rdi, registers.rsi, registers.rdx, registers.r10, registers.r8, registers.r9] = arguments;
}

#[cfg(target_arch = "aarch64")]
fn instruction(registers: &libc::user_regs_struct) -> u64 {
    registers.pc
}

#[cfg(target_arch = "aarch64")]
fn returned(registers: &libc::user_regs_struct) -> i64 {
    registers.regs[0] as i64
}

#[cfg(target_arch = "aarch64")]
fn call(registers: &mut libc::user_regs_struct, at: u64, number: i64, arguments: [u64; 6]) {
    registers.pc = at;
    registers.regs[8] = number as u64;
    registers.regs[..6].copy_from_slice(&arguments);
}

/// The offset of a system call instruction in an image.
pub(crate) fn system_call_instruction(image: &[u8]) -> Option<usize> {
    let step = if cfg!(target_arch = "aarch64") { 4 } else { 1 };
    let mut windows = image.windows(stub::SYSCALL.len()).enumerate().step_by(step);
    windows.find(|(_, bytes)| *bytes == stub::SYSCALL).map(|(at, _)| at)
}
