//! Lets the programs run their own code, and moves threads between the shim and ptrace stops.

use std::sync::atomic::Ordering;
use std::time::Duration;

use duress_kernel::Maybe::Nothing;
use duress_kernel::shim;

use super::breakpoint::Owner;
use super::patch::is_shim_code;
use super::spin::probe_time;
use super::walk::Progress;
use super::watchdog::Waited;
use crate::shared::Activity;
use crate::sys::{self, Status};
use crate::{Context, Errno, Pid, Tid};

/// The reason why a thread stopped running its own code.
#[derive(Clone, Copy)]
pub(crate) enum Stop {
    Call,
    Signal(i32),
    Spin,
    /// The thread has read the time-stamp counter, and the instruction has been emulated.
    Counter,
    /// The thread has hit a breakpoint of the supervisor. The simulation does not see this stop.
    Breakpoint,
    /// The thread has completed a step of a debugger, which the simulation does not see either.
    Stepped,
}

/// A thread that has made no call for at least a tick of the watchdog.
#[derive(Default)]
struct Computation {
    /// `None` before the first tick.
    activity: Option<Activity>,
    /// The real CPU time of its process at the first tick.
    started: Duration,
    /// The real CPU time from then until the latest tick.
    used: Duration,
    /// The number of probes so far.
    probes: u32,
}

impl Computation {
    /// Notes a tick, and returns whether the thread has computed for long enough to be probed for a spin loop.
    fn tick(&mut self, activity: Activity, pid: Pid, spin_limit: Duration) -> bool {
        let cpu_time = sys::cpu_time(pid);
        if self.activity != Some(activity) {
            *self = Computation { activity: Some(activity), started: cpu_time, ..Computation::default() };
        }
        self.used = cpu_time.saturating_sub(self.started);
        self.used >= probe_time(self.probes).min(spin_limit)
    }
}

impl Context {
    /// Resumes the thread that has the turn, and waits until it or a successor stops. Returns `None` if the shim hands
    /// the turn to the supervisor instead.
    pub(crate) fn run_until_stop(&mut self, mut tid: Tid) -> Result<Option<(Tid, Stop)>, Errno> {
        self.replace_lifted();
        if self.debugging.is_stepping(tid) {
            return Ok(Some((tid, self.continue_step(tid)?)));
        }
        let mut computation = Computation::default();
        let spin_limit = self.spin_limit;
        let (status, is_interrupting) = loop {
            match self.run_programs(tid, |activity, pid| computation.tick(activity, pid, spin_limit))? {
                Waited::HandedOver => return Ok(None),
                Waited::Stopped { tid: stopped, status, is_interruption_pending } => {
                    tid = stopped;
                    if !self.skip_failed_copy(tid, status)? {
                        break (status, is_interruption_pending);
                    }
                }
                Waited::Interrupted(interrupted) => {
                    tid = interrupted;
                    match self.probe(tid, computation.probes) {
                        Ok(()) => break (Status::Interrupted, false),
                        Err(Progress::Stopped(status)) => break (status, true),
                        Err(Progress::Failed(errno)) => return Err(errno),
                        Err(Progress::Computing) if computation.used >= spin_limit => return Err(self.abort_spin(tid)),
                        Err(Progress::Computing) => computation.probes += 1,
                    }
                }
            }
        };
        self.kernel.running.store(0, Ordering::Relaxed);
        Ok(Some((tid, self.accept_stop(tid, status, is_interrupting)?)))
    }

    /// If the shim has faulted at a bad address of the program, makes its copy fail and returns true.
    fn skip_failed_copy(&mut self, tid: Tid, status: Status) -> Result<bool, Errno> {
        if !matches!(status, Status::Signal(libc::SIGSEGV | libc::SIGBUS)) || sys::registers(tid).rip != shim::COPY {
            return Ok(false);
        }
        self.load_registers(tid, false)?;
        self.set_registers(tid, sys::Registers { rip: shim::COPY_FAULT, ..self.registers(tid) });
        self.undo_fault(tid)?;
        Ok(true)
    }

    /// Runs the instruction under the breakpoint that a thread has hit. Returns the stop that it has reached instead.
    pub(crate) fn pass_breakpoint(&mut self, tid: Tid) -> Result<Option<Stop>, Errno> {
        if self.has_breakpoint(tid, self.registers(tid).rip, Owner::Spin) && self.spins_again(tid)? {
            return Ok(Some(Stop::Spin));
        }
        self.lift_breakpoint(tid)?;
        if self.lifted_breakpoint.is_none() && !self.debugging.is_stepping(tid) {
            // A subsystem has removed the breakpoint, which saves the step.
            return Ok(None);
        }
        match self.step_any(tid)? {
            None => self.load_registers(tid, false).map(|()| None),
            Some(status) => {
                // A call may end the thread or copy its memory.
                if status == Status::Seccomp {
                    self.replace_lifted();
                }
                self.accept_stop(tid, status, false).map(Some)
            }
        }
    }

    /// Records the registers of a thread that has stopped.
    pub(super) fn accept_stop(&mut self, tid: Tid, status: Status, is_interrupting: bool) -> Result<Stop, Errno> {
        self.load_registers(tid, status == Status::Seccomp)?;
        let ip = self.thread(tid)?.registers.rip;
        match status {
            Status::Seccomp => {
                if is_interrupting {
                    // The interruption came too late, and could make the call fail with EINTR. Any stop clears it.
                    self.leave_entry(tid);
                }
                Ok(Stop::Call)
            }
            Status::Signal(signal) if is_shim_code(ip) => {
                let predicate =
                    format!("got signal {signal} in the simulator's code; it may have overwritten its state");
                Err(self.abort_thread(tid, &predicate))
            }
            Status::Signal(libc::SIGSEGV) if self.has_hit_breakpoint(tid, ip) => {
                self.undo_fault(tid)?;
                Ok(Stop::Breakpoint)
            }
            Status::Signal(signal) => Ok(Stop::Signal(signal)),
            Status::Interrupted => Ok(Stop::Spin),
            Status::Dead(status) if libc::WTERMSIG(status) == libc::SIGSYS => {
                Err(self.abort_thread(tid, "made an unsupported 32-bit system call"))
            }
            _ => Err(self.lost(tid)),
        }
    }

    /// Reads the registers of a stopped thread. A call in a stub appears to have been made at its original place.
    pub(super) fn load_registers(&mut self, tid: Tid, is_at_entry: bool) -> Result<(), Errno> {
        let registers = sys::registers(tid);
        let site = self.process(tid)?.patches.borrow().original_address(registers.rip);
        let thread = self.thread_mut(tid)?;
        (thread.at_entry, thread.dirty) = (is_at_entry, site.is_some());
        thread.registers = site.map_or(registers, |site| sys::Registers { rip: site, rcx: site, ..registers });
        Ok(())
    }

    /// Brings a thread that sleeps in the shim to a ptrace stop, as if its call had never been in the shim.
    pub(crate) fn stop_thread(&mut self, tid: Tid) -> Result<(), Errno> {
        let id = self.thread(tid)?.id;
        if self.kernel.thread(id).frame.is_none() {
            return Ok(());
        }
        self.wake_to_stop(tid)?;
        self.load_registers(tid, true)?;
        if let duress_kernel::Thread { call: Nothing, result, .. } = *self.kernel.thread(id) {
            self.skip_call(tid, result);
        }
        Ok(())
    }

    /// Brings all threads of a process to ptrace stops. This must precede a real signal, which would wake a thread in
    /// the shim, and any access to their registers.
    pub fn stop_threads(&mut self, pid: Pid) {
        for tid in self.threads(pid) {
            // A failure has aborted the simulation.
            if let Ok(thread) = self.stop_thread(tid).and_then(|()| self.thread_mut(tid)) {
                thread.store_registers();
            }
        }
    }

    /// Handles all further calls in the supervisor. This is necessary once Linux may send signals by itself.
    pub fn disable_shim(&mut self) {
        if std::mem::take(&mut self.kernel.is_shim_enabled) {
            self.processes().into_iter().for_each(|pid| self.stop_threads(pid));
        }
    }
}
