//! Calls that fail only because the simulator lacks a feature. Most are probes, after which the program does without it.

use duress_program_sim_api::Refusals;

use crate::{Call, Context, Errno, Pid, syscall_name};

impl Context {
    /// Returns the error with which a kernel without a feature would fail a call. `detail` names the feature, and may
    /// be empty.
    pub fn refuse(&mut self, call: &Call, detail: &str, errno: i32) -> Errno {
        let name = syscall_name(call.number);
        let name = if detail.is_empty() { name } else { format!("{name} ({detail})") };
        if let Ok(process) = self.process_mut(call.pid) {
            process.refusals.insert(name.clone());
        }
        self.refusals.all.insert(name);
        Errno(errno)
    }

    /// Suspects the refusals of a process that the harness has started, if it has failed. The failure of any other process
    /// passes them on to its parent.
    pub(super) fn check_refusals(&mut self, pid: Pid, status: i32) {
        let was_ended = libc::WIFSIGNALED(status) && matches!(libc::WTERMSIG(status), libc::SIGKILL | libc::SIGTERM);
        let Some(process) = self.processes.get_mut(&pid).filter(|_| status != 0 && !was_ended) else { return };
        let parent = process.parent;
        let refusals = std::mem::take(&mut process.refusals);
        match self.processes.get_mut(&parent).filter(|parent| !parent.is_harness) {
            Some(parent) => parent.refusals.extend(refusals),
            None => self.refusals.before_failure.extend(refusals),
        }
    }

    pub(crate) fn take_refusals(&mut self) -> Refusals {
        std::mem::take(&mut self.refusals)
    }
}
