//! Calls that fail only because the simulator lacks a feature. A program that dies of one must not be blamed.

use crate::{Call, Context, Errno, Nanos, Pid, syscall_name};

/// A process that ends within this time of a refusal may have died of it.
const SUSPICION: Nanos = 2_000_000_000;

/// The name of a refused call, and its time.
pub(crate) type Refusal = (String, Nanos);

impl Context {
    /// Returns the error with which a kernel without a feature would fail a call. `detail` names the feature, and may
    /// be empty. The simulation aborts if the program then dies.
    pub fn refuse(&mut self, call: &Call, detail: &str, errno: i32) -> Errno {
        let (name, now) = (syscall_name(call.number), self.now());
        let name = if detail.is_empty() { name } else { format!("{name} ({detail})") };
        self.note_survival(call.pid, false);
        if !self.survived.contains(&name)
            && let Ok(process) = self.process_mut(call.pid)
        {
            process.refusals.retain(|(other, _)| *other != name);
            process.refusals.push((name, now));
        }
        Errno(errno)
    }

    /// Stops suspecting the refusals that a process has survived: the old ones, or all.
    fn note_survival(&mut self, pid: Pid, of_all: bool) {
        let now = self.now();
        let Some(process) = self.processes.get_mut(&pid) else { return };
        let survived = process.refusals.extract_if(.., |(_, at)| of_all || now - *at > SUSPICION);
        self.survived.extend(survived.map(|(name, _)| name));
    }

    /// Aborts if a process that the harness has started fails soon after a refusal, unless some process has survived
    /// the same one. The failure of any other process passes the suspicion on to its parent.
    pub(super) fn check_refusals(&mut self, pid: Pid, status: i32, program: &str) {
        let was_ended = libc::WIFSIGNALED(status) && matches!(libc::WTERMSIG(status), libc::SIGKILL | libc::SIGTERM);
        self.note_survival(pid, status == 0 || was_ended);
        let Some(process) = self.processes.get_mut(&pid).filter(|process| !process.refusals.is_empty()) else { return };
        let (parent, mut refusals) = (process.parent, std::mem::take(&mut process.refusals));
        self.processes().into_iter().for_each(|other| self.note_survival(other, false));
        refusals.retain(|(name, _)| !self.survived.contains(name));
        match self.processes.get_mut(&parent).filter(|parent| !parent.is_harness) {
            Some(parent) => parent.refusals.extend(refusals),
            None if refusals.is_empty() => {}
            None => {
                let names: Vec<_> = refusals.into_iter().map(|(name, _)| name).collect();
                let names = names.join(", ");
                self.abort(format!(
                    "{program} (process {pid}) died after a call that the simulator does not support: {names}"
                ));
            }
        }
    }
}
