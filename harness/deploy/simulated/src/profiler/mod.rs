//! A subsystem that finds the instructions through which threads affect each other.
//!
//! It sets breakpoints at a sample of the [sites](crate::backtrace::sites) of each process with threads, and observes the
//! first executions of each. It adds no stop and no deadline, and so does not change the run.

mod accesses;
mod stepping;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use duress_program_sim_api::SharedInstruction;
use duress_supervisor::{Context, Nanos, Pid, Subsystem, Tid};

use self::accesses::Accesses;
use self::stepping::Stepping;
use crate::backtrace::Callers;
use crate::origin::Origin;

/// The executions of a site that are observed. They must include those of a second thread.
const SITE_EXECUTIONS: u32 = 12;
/// After this many executions in a run, which take about a second, a site is observed only once.
const MAX_EXECUTIONS: u32 = 25_000;
/// The limit on the processes that a run profiles. The nodes of a cluster run the same code.
const MAX_PROCESSES: usize = 8;

/// The results of a run.
#[derive(Default)]
pub(crate) struct Profile {
    /// Whether a program on a node has created a thread.
    pub(crate) has_threads: bool,
    /// By their names.
    pub(crate) instructions: BTreeMap<String, SharedInstruction>,
}

pub(crate) struct Profiler {
    origin: Origin,
    /// Set once the profile is to begin. `None` in a run without a profile.
    began: Option<Rc<OnceCell<Nanos>>>,
    /// Whether the processes that existed then have been examined.
    has_begun: bool,
    processes: BTreeMap<Pid, (Accesses, Stepping)>,
    profiled_processes: usize,
    executions: u32,
    callers: Callers,
    pub(crate) profile: Rc<RefCell<Profile>>,
}

impl Profiler {
    pub(crate) fn new(origin: Origin, began: Option<Rc<OnceCell<Nanos>>>) -> Profiler {
        let (processes, callers, profile) = Default::default();
        Profiler { origin, began, has_begun: false, processes, profiled_processes: 0, executions: 0, callers, profile }
    }

    fn is_due(&self) -> bool {
        self.began.as_ref().is_some_and(|began| began.get().is_some())
    }

    fn add_process(&mut self, cx: &mut Context, pid: Pid) {
        if self.processes.contains_key(&pid) || self.profiled_processes == MAX_PROCESSES {
            return;
        }
        if cx.threads(pid).len() < 2 || cx.is_harness(pid) || !self.origin.is_node(cx.host(pid)) {
            return;
        }
        let mut accesses = Accesses::default();
        for site in self.callers.sample_sites(cx, pid) {
            if cx.set_observed(pid, site.address, true).is_ok() {
                accesses.add_site(site);
            }
        }
        self.profiled_processes += 1;
        self.processes.insert(pid, (accesses, Stepping::new(cx.now())));
    }

    fn end_process(&mut self, pid: Pid) {
        let Some((accesses, _)) = self.processes.remove(&pid) else { return };
        for instruction in accesses.into_shared() {
            self.profile.borrow_mut().instructions.entry(instruction.code.clone()).or_insert(instruction);
        }
    }
}

impl Subsystem for Profiler {
    fn name(&self) -> &'static str {
        "profiler"
    }

    fn settle(&mut self, cx: &mut Context) {
        if self.is_due() && !self.has_begun {
            self.has_begun = true;
            for pid in cx.processes() {
                self.add_process(cx, pid);
            }
        }
        for (pid, (_, stepping)) in &mut self.processes {
            stepping.begin_burst_if_due(cx, *pid);
        }
    }

    fn thread_created(&mut self, cx: &mut Context, pid: Pid) {
        if !self.profile.borrow().has_threads {
            self.profile.borrow_mut().has_threads = self.origin.is_node(cx.host(pid));
        }
        if self.is_due() {
            self.add_process(cx, pid);
        }
    }

    fn executes(&mut self, cx: &mut Context, tid: Tid) {
        let mut count = None;
        // A forked process has its parent's breakpoints, and no profile.
        if let Some((accesses, stepping)) = cx.pid(tid).and_then(|pid| self.processes.get_mut(&pid)) {
            if let Some(site) = stepping.add_step(cx, tid) {
                accesses.add_site(site);
            }
            count = accesses.add_execution(cx, tid);
        }
        self.executions += u32::from(count.is_some());
        if count.is_none_or(|count| count >= SITE_EXECUTIONS || self.executions >= MAX_EXECUTIONS) {
            // The code may have been unmapped.
            let _ = cx.set_observed(tid, cx.registers(tid).rip, false);
        }
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        cx.set_stepping(pid, false);
        self.end_process(pid);
    }

    fn exit(&mut self, _: &mut Context, pid: Pid, _: i32) {
        self.end_process(pid);
    }

    fn finish(&mut self, _: &mut Context) {
        while let Some(&pid) = self.processes.keys().next() {
            self.end_process(pid);
        }
    }
}
