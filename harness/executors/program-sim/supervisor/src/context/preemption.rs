//! Takes the CPU away from a thread before an instruction, as an interrupt would.

use duress_kernel::Cause;

use super::breakpoint::Owner;
use crate::{Context, Errno, Nanos, Pid, Tid};

impl Context {
    /// Inserts or removes a breakpoint that calls [`Subsystem::preempts`](crate::Subsystem::preempts). A forked process
    /// inherits it.
    pub fn set_preemption_point(&mut self, pid: Pid, address: u64, is_set: bool) -> Result<(), Errno> {
        // Code can be written only through a stopped thread.
        self.stop_thread(pid)?;
        if is_set {
            return self.insert_breakpoint(pid, address, Owner::Preemption);
        }
        for tid in self.threads(pid) {
            self.thread_mut(tid)?.preempted_at.take_if(|at| *at == address);
        }
        self.remove_breakpoint(pid, address, Owner::Preemption)
    }

    /// Whether a thread has arrived at a preemption point. One that continues after a preemption hits the same breakpoint
    /// again, which is no new arrival.
    pub(crate) fn take_preemption_point(&mut self, tid: Tid) -> Result<bool, Errno> {
        let address = self.registers(tid).rip;
        let is_continuing = self.thread_mut(tid)?.preempted_at.take_if(|at| *at == address).is_some();
        Ok(!is_continuing && self.has_breakpoint(tid, address, Owner::Preemption))
    }

    /// Ends the turn of a thread at a preemption point, and keeps it from running for `hold`. This is a stop of the
    /// simulation, and so part of its hash.
    ///
    /// For as long again, the thread has the lowest priority, as in PCT (Burckhardt et al., ASPLOS 2010). Otherwise it
    /// would take an interpreter's lock back at the first call of the thread that has been waiting for it.
    pub(crate) fn preempt(&mut self, tid: Tid, hold: Nanos) -> Result<(), Errno> {
        let registers = self.registers(tid);
        self.record_stop(tid, Cause::Preemption, &registers)?;
        // The subsystem may have removed the point after its last use.
        if self.has_breakpoint(tid, registers.rip, Owner::Preemption) {
            self.thread_mut(tid)?.preempted_at = Some(registers.rip);
        }
        let id = self.thread(tid)?.id;
        let release = self.now() + hold;
        tracing::debug!(
            now = self.now(),
            tid,
            address = format_args!("{:#x}", registers.rip),
            hold,
            "preempted a thread"
        );
        self.trap_thread(tid, release);
        self.kernel.thread_mut(id).demoted_until = release + hold;
        self.enqueue(tid);
        Ok(())
    }
}
