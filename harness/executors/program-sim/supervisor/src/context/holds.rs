//! Holds single threads, for stalls and for traps, and freezes processes together with their clocks.

use duress_kernel::Maybe::{Just, Nothing};
use duress_kernel::{Cause, State};

use super::breakpoint::Owner;
use crate::{Context, Errno, Nanos, Pid, Tid, Wait, Wake};

impl Context {
    fn change_thread(&mut self, tid: Tid, change: impl FnOnce(&mut duress_kernel::Thread)) {
        let Some(id) = self.id(tid) else { return };
        change(self.kernel.thread_mut(id));
        self.kernel.release_thread(id);
    }

    /// Keeps a thread from starting a turn before `until`.
    pub fn trap_thread(&mut self, tid: Tid, until: Nanos) {
        self.id(tid).into_iter().for_each(|id| self.kernel.thread_mut(id).trapped_until = until);
    }

    /// Whether a thread is [trapped](Self::trap_thread).
    pub fn is_trapped(&self, tid: Tid) -> bool {
        self.scheduled(tid).is_some_and(|thread| self.now() < thread.trapped_until)
    }

    /// Makes the subsystems settle at a thread's next call, before that call is handled.
    pub fn watch_next_call(&mut self, tid: Tid) {
        self.id(tid).into_iter().for_each(|id| self.kernel.thread_mut(id).is_watched = true);
    }

    /// Whether a [watched](Self::watch_next_call) thread has made its next call. `None` if the thread has ended.
    pub fn has_made_next_call(&self, tid: Tid) -> Option<bool> {
        self.scheduled(tid).map(|thread| !thread.is_watched)
    }

    /// Holds or releases a thread that does not have the turn.
    pub fn set_stalled(&mut self, tid: Tid, is_stalled: bool) {
        if self.is_stalled(tid) != is_stalled {
            self.change_thread(tid, |thread| thread.is_stalled = is_stalled);
        }
    }

    /// Whether a thread is stalled.
    pub fn is_stalled(&self, tid: Tid) -> bool {
        self.scheduled(tid).is_some_and(|thread| thread.is_stalled)
    }

    /// Stalls the thread that makes the `calls`th next call of a process. Zero cancels that.
    pub fn stall_at_call(&mut self, pid: Pid, calls: u32) {
        if let Ok(id) = self.process(pid).map(|process| process.id) {
            self.kernel.process_mut(id).calls_until_stall = calls;
        }
    }

    /// Stalls all threads of a process, and keeps their timeouts from expiring.
    pub fn freeze(&mut self, pid: Pid) {
        for tid in self.threads(pid) {
            self.set_stalled(tid, true);
        }
        // These calls wait for their turns instead, and compute their deadlines again after the thaw.
        self.recheck(|thread, call| {
            call.pid == pid && matches!(thread.state(), State::Parked(Wait { deadline: Just(_), .. }))
        });
    }

    /// Releases a process that was frozen for `duration`, which its clocks and its timeouts then leave out.
    pub fn thaw(&mut self, pid: Pid, duration: Nanos) {
        let Ok(id) = self.process(pid).map(|process| process.id) else { return };
        self.kernel.process_mut(id).clock_lag += duration;
        let now = self.now();
        for tid in self.threads(pid) {
            self.change_thread(tid, |thread| {
                thread.is_stalled = false;
                if let Just(call) = &mut thread.call {
                    call.started = (call.started + duration).min(now);
                }
            });
        }
    }

    /// Dispatches a parked call as if for the first time. No handler may have begun it.
    pub fn restart_parked_call(&mut self, tid: Tid) {
        self.unpark(tid, Wake::Explicit);
        self.change_thread(tid, |thread| {
            if let Just(call) = &mut thread.call {
                call.woken = Nothing;
            }
        });
    }

    /// Passes the reads and writes on sockets to the subsystems, for a process and its future children.
    pub fn inspect_sockets(&mut self, pid: Pid) {
        if let Ok(id) = self.process(pid).map(|process| process.id) {
            self.kernel.process_mut(id).inspects_sockets = true;
        }
    }

    /// Inserts or removes a breakpoint that calls [`Subsystem::trapped`](crate::Subsystem::trapped). A forked process
    /// inherits it.
    pub fn set_trap_breakpoint(&mut self, pid: Pid, address: u64, is_set: bool) -> Result<(), Errno> {
        self.stop_threads(pid);
        match is_set {
            true => self.insert_breakpoint(pid, address, Owner::Trap),
            false => self.remove_breakpoint(pid, address, Owner::Trap),
        }
    }

    pub(crate) fn is_at_trap(&self, tid: Tid) -> bool {
        self.has_breakpoint(tid, self.registers(tid).rip, Owner::Trap)
    }

    /// Ends the turn of a thread at a breakpoint. Unlike other breakpoints, this is a stop of the simulation.
    pub(crate) fn stop_at_trap(&mut self, tid: Tid) -> Result<(), Errno> {
        self.record_stop(tid, Cause::Spin, &self.registers(tid))?;
        self.enqueue(tid);
        Ok(())
    }
}
