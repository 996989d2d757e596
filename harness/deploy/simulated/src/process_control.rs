//! The supervisor's end of process faults. A request names a child of the controller, and acts on its whole tree.

use std::collections::BTreeMap;
use std::io;

use duress_deploy_api::{DutyCycle, Error, Resource};
use duress_kernel::State;
use duress_linux::procfs;
use duress_local::limits;
use duress_supervisor::{Context, Errno, Host, Nanos, Pid, Rule, Subsystem, Tid, control};
use serde::{Deserialize, Serialize};

use crate::recorder::Recorder;

const NAME: &str = "processes";
/// A whole slice of a duty cycle, in parts per million.
const WHOLE_SLICE: u32 = 1_000_000;

/// About the number of calls with which a server handles a request.
const MAX_CALLS_BEFORE_STALL: u64 = 24;

/// A control call. Queries reply with a number, and commands with 0.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) enum Request {
    /// Places the calling thread's future processes, and the sockets of its future threads, on a host.
    SpawnOn(Host),
    /// Succeeds even if the root of the tree has exited.
    Kill(Pid),
    /// Fails if the root of the tree has exited.
    Live(Pid, Operation),
}

/// An operation on a live process. Limits and CPU time concern only the root of its tree.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) enum Operation {
    Signal(i32),
    SetPaused(bool),
    Slow(Option<DutyCycle>),
    /// Replies with 1 if every process of the tree is stopped.
    IsStopped,
    CpuTime,
    /// Replies with the CPU time of the root's descendants if they all wait without a timeout, and otherwise with 0.
    CpuTimeIfBlocked,
    Used(Resource),
    Limit(Resource),
    LimitWithSpare(Resource, u64),
    SetLimit(Resource, Option<u64>),
    /// Stalls a thread of the tree that this random number selects.
    Stall(u64),
    ReleaseThreads,
    StalledThreads,
    /// Replies with the number of processes that were asked to print their stacks.
    RequestStacks {
        may_exit: bool,
    },
}

impl Request {
    pub(crate) fn send(self) -> Result<u64, Error> {
        control::call(NAME, &self).map_err(|e| Error::failed(format!("the supervisor did not answer {self:?}: {e}")))?
    }
}

pub(crate) struct ProcessControl {
    recorder: Option<Recorder>,
    /// The running time and period of each throttled process.
    duty_cycles: BTreeMap<Pid, (Nanos, Nanos)>,
    /// The soft limits before their first change.
    original_limits: BTreeMap<(Pid, Resource), u64>,
}

impl ProcessControl {
    pub(crate) fn new(recorder: Option<Recorder>) -> ProcessControl {
        ProcessControl { recorder, duty_cycles: BTreeMap::new(), original_limits: BTreeMap::new() }
    }

    fn record_threads(&self, cx: &Context, root: Pid) {
        if let Some(recorder) = &self.recorder {
            recorder.add_threads(cx, root);
        }
    }

    fn apply(&mut self, cx: &mut Context, root: Pid, operation: Operation) -> io::Result<u64> {
        let mut tree = cx.family(root).into_iter();
        let program = || limits::program_of(root as u32);
        match operation {
            Operation::IsStopped => return Ok(tree.all(|pid| cx.is_stopped(pid)).into()),
            Operation::CpuTime => return Ok(cx.cpu_time(program() as Pid)),
            Operation::CpuTimeIfBlocked => return Ok(cpu_time_if_blocked(cx, root).unwrap_or(0)),
            Operation::Used(resource) => return limits::used(program(), resource),
            Operation::Limit(resource) => return limits::soft_limit(program(), resource),
            Operation::LimitWithSpare(resource, spare) => return limits::with_spare(program(), resource, spare),
            Operation::StalledThreads => {
                return Ok(tree.flat_map(|pid| cx.threads(pid)).filter(|tid| cx.is_stalled(*tid)).count() as u64);
            }
            Operation::RequestStacks { may_exit } => return Ok(request_stacks(cx, root, may_exit)),
            Operation::Stall(choice) => stall(cx, root, choice),
            Operation::ReleaseThreads => tree.for_each(|pid| {
                cx.stall_at_call(pid, 0);
                cx.threads(pid).into_iter().for_each(|tid| cx.set_stalled(tid, false));
            }),
            Operation::Signal(signal) => {
                self.record_threads(cx, root);
                cx.signal(root, signal);
            }
            Operation::SetPaused(paused) => tree.for_each(|pid| cx.set_paused(pid, paused)),
            Operation::Slow(cycle) => {
                let cycle = cycle.filter(|cycle| cycle.share < WHOLE_SLICE).map(|DutyCycle { share, slice }| {
                    ((slice * share / WHOLE_SLICE).as_nanos() as Nanos, slice.as_nanos() as Nanos)
                });
                tree.for_each(|pid| self.throttle(cx, pid, cycle));
            }
            Operation::SetLimit(resource, limit) => {
                if let Some(limit) = limit.or_else(|| self.original_limits.get(&(root, resource)).copied()) {
                    let previous = limits::set(program(), resource, limit)?;
                    self.original_limits.entry((root, resource)).or_insert(previous);
                }
            }
        }
        Ok(0)
    }

    fn throttle(&mut self, cx: &mut Context, pid: Pid, cycle: Option<(Nanos, Nanos)>) {
        cx.set_duty_cycle(pid, cycle);
        match cycle {
            Some(cycle) => self.duty_cycles.insert(pid, cycle),
            None => self.duty_cycles.remove(&pid),
        };
    }
}

fn executable(pid: Pid) -> Option<std::path::PathBuf> {
    std::fs::read_link(format!("/proc/{pid}/exe")).ok()
}

/// The JVM and Go print their stacks on SIGQUIT, and Python's `faulthandler`, which pytest enables, on SIGABRT. Only the
/// JVM then continues.
fn request_stacks(cx: &mut Context, root: Pid, may_exit: bool) -> u64 {
    let mut asked = 0;
    for pid in cx.family(root) {
        let is_jvm = procfs::mappings(pid).iter().any(|mapping| mapping.path.ends_with("/libjvm.so"));
        if cx.is_harness(pid) || !(may_exit || is_jvm) {
            continue;
        }
        let signals = if is_jvm { &[libc::SIGQUIT][..] } else { &[libc::SIGQUIT, libc::SIGABRT] };
        if let Some(&signal) = signals.iter().find(|signal| cx.survives(pid, **signal)) {
            cx.signal(pid, signal);
            asked += 1;
        }
    }
    asked
}

fn cpu_time_if_blocked(cx: &Context, root: Pid) -> Option<Nanos> {
    let mut time = 0;
    for pid in cx.family(root).into_iter().filter(|pid| *pid != root) {
        for thread in cx.threads(pid).into_iter().filter_map(|tid| cx.scheduled(tid)) {
            match thread.state() {
                State::Parked(wait) if wait.deadline.is_none() && thread.wall_deadline.is_none() => {}
                State::Exited => {}
                _ => return None,
            }
        }
        time += cx.cpu_time(pid);
    }
    Some(time)
}

/// Stalls the thread that a trap holds. Otherwise a thread of the busiest process is stalled at one of its next calls.
fn stall(cx: &mut Context, root: Pid, choice: u64) {
    let tree = cx.family(root);
    let threads: Vec<Tid> = tree.iter().flat_map(|pid| cx.threads(*pid)).collect();
    let trapped: Vec<Tid> = threads.into_iter().filter(|tid| cx.is_trapped(*tid)).collect();
    if let [tid] = trapped[..] {
        return cx.set_stalled(tid, true);
    }
    let is_monitor = |pid: Pid| pid == root && tree.len() > 1 && executable(pid) == executable(cx.controller());
    let candidates = tree.iter().filter(|pid| !is_monitor(**pid));
    if let Some(&pid) = candidates.max_by_key(|pid| cx.cpu_time(**pid)) {
        cx.stall_at_call(pid, 1 + (choice % MAX_CALLS_BEFORE_STALL) as u32);
    }
}

impl Subsystem for ProcessControl {
    fn name(&self) -> &'static str {
        NAME
    }

    /// The calls that give a new process its host's name and `/tmp`.
    fn rules(&self) -> Vec<Rule> {
        [libc::SYS_mount, libc::SYS_umount2, libc::SYS_sethostname].map(Rule::Pass).into()
    }

    fn control(&mut self, cx: &mut Context, tid: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        control::serve(request, |request: Request| match request {
            Request::SpawnOn(host) => {
                cx.act_for(tid, host);
                Ok(0)
            }
            Request::Kill(root) => {
                self.record_threads(cx, root);
                cx.family(root).into_iter().for_each(|pid| cx.kill(pid));
                Ok(0)
            }
            Request::Live(root, _) if !cx.family(root).contains(&root) => {
                Err(Error::gone(format!("process {root} has exited")))
            }
            Request::Live(root, operation) => self
                .apply(cx, root, operation)
                .map_err(|e| Error::failed(format!("cannot access the limits of process {root}: {e}"))),
        })
    }

    fn fork(&mut self, cx: &mut Context, parent: Pid, child: Pid) {
        if let Some(&cycle) = self.duty_cycles.get(&parent) {
            self.throttle(cx, child, Some(cycle));
        }
    }

    fn exit(&mut self, _cx: &mut Context, pid: Pid, _status: i32) {
        self.duty_cycles.remove(&pid);
        self.original_limits.retain(|(limited, _), _| *limited != pid);
    }
}
