//! The kernel's scheduler, for threads that are named by their real IDs.

use duress_kernel::{State, Thread, ThreadId};

use crate::{Context, Tid, Wake};

impl Context {
    /// The kernel's key for a live thread.
    pub(crate) fn id(&self, tid: Tid) -> Option<ThreadId> {
        self.threads.get(&tid).map(|thread| thread.id)
    }

    /// The kernel's record of a live thread.
    pub fn scheduled(&self, tid: Tid) -> Option<&Thread> {
        Some(self.kernel.thread(self.id(tid)?))
    }

    pub(crate) fn set_state(&mut self, tid: Tid, state: State) {
        self.id(tid).into_iter().for_each(|id| self.kernel.set_state(id, state));
    }

    pub(crate) fn has_turn(&self, tid: Tid) -> bool {
        self.end.is_none() && self.id(tid).is_some_and(|id| self.kernel.has_turn(id))
    }

    pub(crate) fn enqueue(&mut self, tid: Tid) {
        self.id(tid).into_iter().for_each(|id| self.kernel.enqueue(id));
    }

    /// Ends the wait of a parked thread with [`Wake::Explicit`].
    pub fn wake(&mut self, tid: Tid) {
        self.unpark(tid, Wake::Explicit);
    }

    pub(crate) fn unpark(&mut self, tid: Tid, reason: Wake) {
        self.id(tid).into_iter().for_each(|id| self.kernel.unpark(id, reason));
    }

    /// Dispatches the selected calls again, if they are parked.
    pub(crate) fn recheck(&mut self, select: impl Fn(&Thread, &crate::Call) -> bool) {
        for id in self.threads.values().map(|thread| thread.id) {
            let thread = self.kernel.thread(id);
            if thread.call.get().is_some_and(|call| select(thread, &call)) {
                self.kernel.unpark(id, Wake::Recheck);
            }
        }
    }

    /// Lets waiters notice the robust mutexes that Linux marked when their owner died. Those are never private.
    pub(crate) fn recheck_shared_futexes(&mut self) {
        self.recheck(|thread, call| thread.waits_for_futex() && call.args[1] as i32 & libc::FUTEX_PRIVATE_FLAG == 0);
    }
}
