//! A subsystem that records the stack of each thread that crashes, and the controller's request for it.

mod binary;
mod callers;
pub(crate) mod generated;
mod names;
mod runtimes;
pub(crate) mod sites;
mod unwind;

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::fault_details::StackFrame;
use duress_deploy_api::Exit;
use duress_supervisor::{Context, Errno, Pid, Subsystem, Tid, control};

pub(crate) use self::callers::Callers;
use self::unwind::Unwinder;

const NAME: &str = "backtraces";
/// The signals by which a thread reports its own failure.
const CRASHES: [i32; 6] = [libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV, libc::SIGTRAP];

/// The stack behind the exit of a child of the controller. A shell passes a signal on as the code 128 plus that signal.
pub(crate) fn of_exit(root: Pid, Exit(status): Exit) -> Vec<StackFrame> {
    let signal = if libc::WIFSIGNALED(status) { libc::WTERMSIG(status) } else { libc::WEXITSTATUS(status) - 128 };
    CRASHES.contains(&signal).then(|| control::call(NAME, &(root, signal)).ok()).flatten().unwrap_or_default()
}

#[derive(Default)]
pub(crate) struct Backtraces {
    /// The signal and the stack of the last crash in each process or in any of its descendants.
    crashes: BTreeMap<Pid, (i32, Vec<StackFrame>)>,
    /// The instructions at which each process has caught one of the [`CRASHES`].
    caught: BTreeMap<Pid, BTreeSet<u64>>,
}

impl Subsystem for Backtraces {
    fn name(&self) -> &'static str {
        NAME
    }

    fn signal(&mut self, cx: &mut Context, tid: Tid, signal: i32) {
        let Some(pid) = cx.pid(tid).filter(|_| CRASHES.contains(&signal)) else { return };
        let caught = self.caught.entry(pid).or_default();
        if cx.survives(tid, signal) {
            caught.insert(cx.registers(tid).rip);
            return;
        }
        let frames = Unwinder::default().stack(cx, tid, caught);
        for ancestor in cx.processes().into_iter().filter(|other| cx.family(*other).contains(&pid)) {
            self.crashes.insert(ancestor, (signal, frames.clone()));
        }
    }

    fn control(&mut self, _: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        control::serve(request, |(root, signal): (Pid, i32)| {
            self.crashes.remove(&root).filter(|crash| crash.0 == signal).map(|crash| crash.1).unwrap_or_default()
        })
    }

    fn fork(&mut self, _: &mut Context, _: Pid, child: Pid) {
        self.crashes.remove(&child);
    }

    fn exit(&mut self, _: &mut Context, pid: Pid, _: i32) {
        self.caught.remove(&pid);
    }
}
