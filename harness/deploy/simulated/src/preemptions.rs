//! A subsystem that holds threads before chosen instructions, and the controller's end of that.
//!
//! Each point has a breakpoint in every process of its hosts. Whether an execution is preempted, and for how long, depends
//! only on the seed, the point's code and the number of the execution on its host.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use duress_deploy_api::Error;
use duress_deploy_api::traps::{Executions, MAX_EXECUTIONS, PreemptionCounts, PreemptionPoint};
use duress_kernel::mix;
use duress_supervisor::{Context, Errno, Host, Nanos, Pid, Subsystem, Tid, control};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::backtrace::Callers;
use crate::origin::Origin;
use crate::recorder::Recorder;

const NAME: &str = "preemptions";
/// The mean number of holds of a thread that executes all instructions of a point's function once. A race needs one or two.
const HOLDS_PER_FUNCTION: u64 = 3;
/// A point holds one thread for at most `MAX_HELD` in each `HELD_PERIOD`, so that the holds of a loop are no outage.
const MAX_HELD: Nanos = 100_000_000;
const HELD_PERIOD: Nanos = 1_000_000_000;

/// A control call. The reply to `Set` is empty.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Request {
    Set(PreemptionPoint),
    Clear(u64),
}

impl Request {
    pub(crate) fn send(&self) -> Result<PreemptionCounts, Error> {
        control::call(NAME, self).map_err(|e| Error::failed(format!("the supervisor did not answer {self:?}: {e}")))
    }
}

struct Point {
    request: PreemptionPoint,
    /// The source of its decisions. It is independent of the ID, which changes when a shrinker removes other faults.
    key: u64,
    /// The number of executions so far, on each host that can still have a preemption.
    executions: BTreeMap<Host, u32>,
    /// The addresses of the code, in each process that has it. Each comes with the number of those in its function.
    breakpoints: BTreeMap<Pid, BTreeMap<u64, u64>>,
    /// The number of the latest period in which each thread was held, and the sum of its holds in that.
    held: BTreeMap<Tid, (u64, Nanos)>,
    counts: PreemptionCounts,
}

impl Point {
    fn is_at(&self, pid: Pid, address: u64) -> bool {
        self.breakpoints.get(&pid).is_some_and(|addresses| addresses.contains_key(&address))
    }

    fn insert_breakpoints(&mut self, cx: &mut Context, pid: Pid, callers: &mut Callers) {
        if !self.executions.contains_key(&cx.host(pid)) || cx.is_harness(pid) || self.breakpoints.contains_key(&pid) {
            return;
        }
        let mut addresses = BTreeMap::new();
        if let Some(code) = &self.request.code {
            addresses.extend(callers.entries(cx, pid, code).into_iter().map(|address| (address, 1)));
        }
        if let Some(function) = self.request.within.as_ref().filter(|_| addresses.is_empty()) {
            for sites in callers.sites_within(cx, pid, function) {
                addresses.extend(sites.iter().map(|address| (*address, sites.len() as u64)));
            }
        }
        addresses.retain(|address, _| cx.set_preemption_point(pid, *address, true).is_ok());
        if !addresses.is_empty() {
            self.counts.processes += 1;
            self.breakpoints.insert(pid, addresses);
        }
    }

    /// Counts the execution of an instruction, if the point has it. Returns the time for which its thread is held.
    fn count(&mut self, cx: &Context, tid: Tid, address: u64) -> Option<Nanos> {
        let host = cx.host(tid);
        let sites = *self.breakpoints.get(&cx.pid(tid)?)?.get(&address)?;
        let executions = self.executions.get_mut(&host)?;
        *executions += 1;
        self.counts.executions += 1;
        let number = *executions;
        let decision = mix(self.key, [host.into(), number.into()]);
        let (is_chosen, last) = match self.request.executions {
            Executions::Share(ppm) => {
                let ppm = u64::from(ppm) * HOLDS_PER_FUNCTION / sites.max(HOLDS_PER_FUNCTION);
                (decision % 1_000_000 < ppm, MAX_EXECUTIONS)
            }
            Executions::Nth(nth) => (number == nth, nth),
        };
        if number >= last {
            self.executions.remove(&host);
        }
        if !is_chosen {
            return None;
        }
        // Holds of different lengths let a thread overtake one that has stopped at the same instruction.
        let longest = self.request.max_hold.as_nanos() as Nanos;
        let hold = longest - mix(decision, [0]) % (longest * 3 / 4 + 1);
        let (period, held) = self.held.entry(tid).or_default();
        if *period != cx.now() / HELD_PERIOD {
            (*period, *held) = (cx.now() / HELD_PERIOD, 0);
        }
        if *held + hold > MAX_HELD {
            return None;
        }
        *held += hold;
        self.counts.preemptions += 1;
        Some(hold)
    }
}

pub(crate) struct Preemptions {
    origin: Origin,
    recorder: Option<Recorder>,
    points: BTreeMap<u64, Point>,
    callers: Callers,
    /// The time at which the first point was set.
    pub(crate) began: Rc<OnceCell<Nanos>>,
}

impl Preemptions {
    pub(crate) fn new(origin: Origin, recorder: Option<Recorder>) -> Preemptions {
        Preemptions { origin, recorder, points: BTreeMap::new(), callers: Callers::default(), began: Rc::default() }
    }

    fn set(&mut self, cx: &mut Context, request: PreemptionPoint) {
        self.began.get_or_init(|| cx.now());
        let hosts = request.hosts.iter().filter_map(|name| self.origin.host(name));
        let name = request.code.as_ref().or(request.within.as_ref()).map_or("", |name| name.as_str());
        let mut point = Point {
            key: xxh3_64_with_seed(name.as_bytes(), cx.seed()),
            held: BTreeMap::new(),
            executions: hosts.map(|host| (host, 0)).collect(),
            breakpoints: BTreeMap::new(),
            counts: PreemptionCounts::default(),
            request,
        };
        for pid in cx.processes() {
            point.insert_breakpoints(cx, pid, &mut self.callers);
        }
        self.points.insert(point.request.id, point);
    }

    fn clear(&mut self, cx: &mut Context, id: u64) -> PreemptionCounts {
        let Some(point) = self.points.remove(&id) else { return PreemptionCounts::default() };
        for (pid, addresses) in point.breakpoints {
            for address in addresses.into_keys() {
                self.remove_if_unused(cx, pid, address);
            }
        }
        point.counts
    }

    /// Removes a breakpoint at which no point can preempt a thread any more.
    fn remove_if_unused(&self, cx: &mut Context, pid: Pid, address: u64) {
        let host = cx.host(pid);
        if !self.points.values().any(|point| point.is_at(pid, address) && point.executions.contains_key(&host)) {
            // The code may have been unmapped.
            let _ = cx.set_preemption_point(pid, address, false);
        }
    }
}

impl Subsystem for Preemptions {
    fn name(&self) -> &'static str {
        NAME
    }

    fn preempts(&mut self, cx: &mut Context, tid: Tid) -> Option<Nanos> {
        let pid = cx.pid(tid)?;
        let address = cx.registers(tid).rip;
        let mut hold = None;
        for point in self.points.values_mut() {
            hold = hold.max(point.count(cx, tid, address));
        }
        self.remove_if_unused(cx, pid, address);
        if let (Some(recorder), Some(hold)) = (&self.recorder, hold) {
            recorder.add_preemption(cx, tid, hold);
        }
        hold
    }

    fn control(&mut self, cx: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        control::serve(request, |request: Request| match request {
            Request::Set(point) => {
                self.set(cx, point);
                PreemptionCounts::default()
            }
            Request::Clear(id) => self.clear(cx, id),
        })
    }

    fn exec(&mut self, _: &mut Context, pid: Pid) {
        for point in self.points.values_mut() {
            point.breakpoints.remove(&pid);
        }
    }

    /// A new program gets its breakpoints with its second thread. It has loaded its libraries by then, and its start has
    /// not used up their executions.
    fn thread_created(&mut self, cx: &mut Context, pid: Pid) {
        if cx.threads(pid).len() == 2 {
            for point in self.points.values_mut() {
                point.insert_breakpoints(cx, pid, &mut self.callers);
            }
        }
    }

    fn fork(&mut self, _: &mut Context, parent: Pid, child: Pid) {
        for point in self.points.values_mut() {
            if let Some(addresses) = point.breakpoints.get(&parent) {
                point.breakpoints.insert(child, addresses.clone());
            }
        }
    }

    fn exit(&mut self, _: &mut Context, pid: Pid, _: i32) {
        for point in self.points.values_mut() {
            point.breakpoints.remove(&pid);
        }
    }
}
