//! Signal delivery.
//!
//! The kernel keeps masks, handlers and pending signals. Signals are only sent while ptrace has stopped their receivers, so
//! a thread takes one at a deterministic point: when it continues or unblocks the signal. The supervisor wakes a
//! parked receiver and interrupts its call. It also replaces `SIGKILL` and stop signals, which would act on several
//! threads concurrently.

use duress_kernel::State;

use super::inject::{ERESTARTNOHAND, ERESTARTSYS};
use crate::sys::{self, Resume, SignalInfo};
use crate::{Call, Context, Errno, Interrupt, Pid, Tid, Wait, Wake, procfs};

/// The set that contains only `signal`, which is between 1 and 64.
pub(crate) const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

const IGNORED_BY_DEFAULT: u64 = bit(libc::SIGCHLD) | bit(libc::SIGCONT) | bit(libc::SIGURG) | bit(libc::SIGWINCH);
const STOPPING: u64 = bit(libc::SIGSTOP) | bit(libc::SIGTSTP) | bit(libc::SIGTTIN) | bit(libc::SIGTTOU);

/// The signal sets of a thread.
pub(crate) struct SignalSets {
    /// Pending for the thread or its process. The kernel queues even ignored signals for a traced process.
    pub pending: u64,
    pub caught: u64,
    /// Ignored explicitly or by default.
    ignored: u64,
}

impl SignalSets {
    pub(crate) fn of(tid: Tid) -> Self {
        let [own, shared, _blocked, ignored, caught] = procfs::signal_sets(tid).unwrap_or_default();
        Self { pending: own | shared, caught, ignored: ignored | IGNORED_BY_DEFAULT & !caught }
    }
}

/// Clears the real CPU times in the information about a child.
pub(crate) fn without_cpu_times(mut info: SignalInfo) -> SignalInfo {
    if info[0] == libc::SIGCHLD {
        info[8..12].fill(0);
    }
    info
}

impl Context {
    /// Sends a signal to a process.
    pub fn signal(&mut self, pid: Pid, signal: i32) {
        if let Some(pid) = self.pid(pid) {
            tracing::debug!(now = self.now(), pid, signal, "signalled a process");
            self.stop_threads(pid);
            sys::kill(pid, kernel_signal(signal));
            self.apply_signal(pid, None, signal);
        }
    }

    /// Sends a signal to one thread.
    pub fn signal_thread(&mut self, tid: Tid, signal: i32) {
        if let (Some(pid), Ok(())) = (self.pid(tid), self.stop_thread(tid)) {
            sys::kill_thread(pid, tid, kernel_signal(signal));
            self.apply_signal(pid, Some(tid), signal);
        }
    }

    /// Whether a thread's process catches or ignores a signal.
    pub fn survives(&self, tid: Tid, signal: i32) -> bool {
        let sets = SignalSets::of(tid);
        (sets.caught | sets.ignored) & bit(signal) != 0
    }

    /// Wakes the receivers of signals that the caller has queued for a [stopped](Self::stop_threads) process or any of
    /// its threads.
    pub fn signal_sent(&mut self, pid: Pid) {
        self.wake_receivers(&self.threads(pid));
    }

    /// Does the supervisor's part of sending a signal, after the kernel was sent its [`kernel_signal`].
    pub(crate) fn apply_signal(&mut self, pid: Pid, thread: Option<Tid>, signal: i32) {
        match signal {
            0 => return,
            libc::SIGKILL => return self.kill(pid),
            libc::SIGSTOP => return self.job_control(pid, signal),
            libc::SIGCONT => self.job_control(pid, signal),
            _ => {}
        }
        match thread {
            Some(tid) => self.wake_receivers(&[tid]),
            None => self.signal_sent(pid),
        }
    }

    /// Stops a process, or continues it on `SIGCONT`.
    fn job_control(&mut self, pid: Pid, signal: i32) {
        let Some(process) = self.processes.get_mut(&pid) else { return };
        let parent = process.parent;
        let stop = signal != libc::SIGCONT;
        if self.kernel.process(process.id).group_stopped != stop {
            process.job_change = Some(signal);
            self.reschedule(pid, |process| process.group_stopped = stop);
            self.child_changed(parent);
            self.threads(pid).into_iter().for_each(|tid| self.interrupt_by_stop(tid));
        }
    }

    /// Fails the calls that Linux does not resume after a stop; see signal(7).
    fn interrupt_by_stop(&mut self, tid: Tid) {
        let Some((State::Parked(wait), Some(call))) =
            self.scheduled(tid).map(|thread| (thread.state(), thread.call.get()))
        else {
            return;
        };
        let is_resumed = match call.number {
            libc::SYS_poll | libc::SYS_ppoll | libc::SYS_select | libc::SYS_pselect6 | libc::SYS_futex => true,
            libc::SYS_nanosleep | libc::SYS_clock_nanosleep | libc::SYS_pause | libc::SYS_rt_sigsuspend => true,
            libc::SYS_msgsnd | libc::SYS_msgrcv | libc::SYS_io_getevents => true,
            _ => wait.interrupt != Interrupt::Fail,
        };
        if !is_resumed && self.stop_thread(tid).is_ok() {
            self.enqueue(tid);
            self.complete(&call, (-libc::EINTR).into());
        }
    }

    fn wake_receivers(&mut self, candidates: &[Tid]) {
        let mut assigned = 0;
        for &tid in candidates {
            let (Some(id), Ok(())) = (self.id(tid), self.stop_thread(tid)) else { continue };
            self.kernel.thread_mut(id).signalled = true;
            let sets = SignalSets::of(tid);
            let accepted = sets.pending & self.accepted_signals(tid, &sets);
            if accepted == 0 {
                continue;
            }
            self.unpark(tid, Wake::Recheck);
            // The first thread to continue takes a process's signal. Linux prefers the main thread, and programs such
            // as CPython rely on that, so the oldest receiver runs next.
            if accepted & !assigned != 0 && !self.has_turn(tid) {
                self.set_state(tid, State::Ready(0));
                if let Some(&sender) = candidates.iter().find(|&&other| self.has_turn(other)) {
                    self.enqueue(sender);
                }
            }
            assigned |= accepted;
        }
        self.notify_signalfds();
    }

    /// The signals on which a thread would act if it ran now.
    fn accepted_signals(&self, tid: Tid, sets: &SignalSets) -> u64 {
        match self.scheduled(tid).map(|thread| (thread.state(), thread.call.get())) {
            None | Some((State::Vforking | State::Exited, _)) => 0,
            Some((State::Parked(wait), call)) => {
                let sigwait = call.filter(|call| call.number == libc::SYS_rt_sigtimedwait);
                let awaited = sigwait.and_then(|call| self.get(tid, call.args[0]).ok()).unwrap_or(0u64);
                awaited | self.interrupting_signals(tid, &wait, sets)
            }
            Some(_) => !sys::signal_mask(tid) & self.effective_signals(tid, sets),
        }
    }

    fn interrupting_signals(&self, tid: Tid, wait: &Wait, sets: &SignalSets) -> u64 {
        let blocked = match wait.mask {
            _ if wait.interrupt == Interrupt::Never => u64::MAX,
            0 => sys::signal_mask(tid),
            address => self.get(tid, address).unwrap_or(u64::MAX),
        };
        !blocked & self.effective_signals(tid, sets)
    }

    /// The signals that a thread does not ignore. PID 1 of a container ignores all for which it has no handler.
    fn effective_signals(&self, tid: Tid, sets: &SignalSets) -> u64 {
        if self.is_init(tid) { sets.caught } else { !sets.ignored }
    }

    /// Whether a pending signal interrupts the wait that a thread is about to begin.
    pub(crate) fn is_interrupted(&mut self, tid: Tid, wait: &Wait) -> bool {
        let Some(id) = self.id(tid).filter(|id| self.kernel.thread(*id).signalled) else { return false };
        let sets = SignalSets::of(tid);
        self.kernel.thread_mut(id).signalled = sets.pending != 0;
        sets.pending != 0 && sets.pending & self.interrupting_signals(tid, wait, &sets) != 0
    }

    /// Ends a call so that the kernel delivers the pending signal, and then fails or restarts the call.
    pub(crate) fn interrupt(&mut self, call: &Call, wait: &Wait) {
        if wait.mask != 0 {
            // This returns at once, and leaves the temporary mask active until the handler starts.
            self.execute(call.tid, libc::SYS_rt_sigsuspend, [wait.mask, 8, 0, 0, 0, 0]);
        }
        let value = match wait.interrupt {
            Interrupt::Return(value) => value,
            Interrupt::Fail => -ERESTARTNOHAND,
            Interrupt::Restart | Interrupt::Never => -ERESTARTSYS,
        };
        self.complete(call, value);
    }

    /// Acts on the signal at whose delivery a thread has stopped.
    pub(crate) fn deliver(&mut self, tid: Tid, signal: i32, info: SignalInfo) -> Result<(), Errno> {
        let sets = SignalSets::of(tid);
        let id = self.thread(tid)?.id;
        self.kernel.thread_mut(id).signalled = sets.pending != 0;
        let is_init = self.is_init(tid);
        let thread = self.thread_mut(tid)?;
        let pid = thread.pid;
        if (sets.caught | sets.ignored) & bit(signal) != 0 {
            sys::set_signal_info(tid, without_cpu_times(info));
            thread.signal = signal;
            let [handler, flags, ..] = &mut self.process_mut(tid)?.fault_action;
            if signal == libc::SIGSEGV && *flags as i32 & libc::SA_RESETHAND != 0 {
                *handler = libc::SIG_DFL as u64;
            }
        } else if is_init {
            // On Linux, `abort` survives its signal and then provokes a `SIGSEGV`, which would hide the cause.
            let is_abort = signal == libc::SIGABRT && info[2] == libc::SI_TKILL;
            if is_abort || sys::has_faulted(tid) {
                self.end_namespace(pid, signal);
            }
        } else if STOPPING & bit(signal) != 0 {
            self.job_control(pid, signal);
        } else {
            thread.signal = signal;
            thread.resume(Resume::Continue);
            self.reap(pid);
        }
        Ok(())
    }
}

/// The signal to send through the kernel. Signal 0 only checks that the receiver exists and may be signalled.
pub(crate) fn kernel_signal(signal: i32) -> i32 {
    if matches!(signal, libc::SIGKILL | libc::SIGSTOP) { 0 } else { signal }
}
