//! A subsystem that holds a program at an event and reports it, and the controller's end of that.
//!
//! A trap on a call holds only the calling thread. One on a message holds all threads of the receiving host, because any of
//! them may read the data.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::AsRawFd;
use std::rc::Rc;

use duress_deploy_api::Error;
use duress_deploy_api::traps::{DiskCall, HOLD, ProgramEvent, Trap};
use duress_kernel::Maybe::Just;
use duress_program_sim_api::{MovedTrap, TrapFiring};
use duress_subsystems::disk::{CHANGING_CALLS, disk_change};
use duress_subsystems::network::{Network, Packet, PacketKind};
use duress_supervisor::{
    Call, Context, Errno, FileId, Host, Interrupt, Nanos, Outcome, Pid, Rule, Subsystem, Tid, Wait, control,
};
use nix::sys::eventfd::{EfdFlags, EventFd};
use serde::{Deserialize, Serialize};

use crate::backtrace::Callers;
use crate::origin::Origin;
use crate::recorder::{OTHER_FILE_CALLS, Recorder};

const NAME: &str = "traps";

/// The ID of each trap that has sprung, and the host at which it did.
pub(crate) type Sprung = Vec<(u64, duress_deploy_api::Host)>;

/// A control call. Only `Take` has a reply that is not empty.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Request {
    /// Names the eventfd that counts the traps that spring.
    Listen(i32),
    /// With the function that a call must have on its stack.
    Set(Trap, Option<String>),
    Clear(u64),
    Take,
}

impl Request {
    pub(crate) fn send(&self) -> Result<Sprung, Error> {
        control::call(NAME, self).map_err(|e| Error::failed(format!("the supervisor did not answer {self:?}: {e}")))?
    }
}

/// Returns a function that waits for traps to spring.
pub(crate) fn listen() -> Result<impl FnMut() -> Result<Sprung, Error> + Send, Error> {
    let counter = EventFd::from_flags(EfdFlags::EFD_CLOEXEC).map_err(Error::failed)?;
    Request::Listen(counter.as_raw_fd()).send()?;
    Ok(move || counter.read().map_err(Error::failed).and_then(|_| Request::Take.send()))
}

struct SetTrap {
    hosts: Vec<Host>,
    event: ProgramEvent,
    files: Option<glob::Pattern>,
    /// The function that a call must have on its stack.
    function: Option<String>,
    /// The number of calls on those files so far, from any place in the program.
    calls: u32,
    /// The number of occurrences up to the one that springs the trap.
    left: u32,
    /// The thread whose return from its call springs the trap.
    caller: Option<Tid>,
    /// The entries of the function, in each process that has it.
    breakpoints: BTreeMap<Pid, BTreeSet<u64>>,
}

impl SetTrap {
    /// Counts an occurrence, and returns whether it is the awaited one.
    fn count(&mut self) -> bool {
        self.left = self.left.saturating_sub(1);
        self.left == 0
    }

    fn awaits(&self, host: Host) -> bool {
        self.hosts.contains(&host) && self.caller.is_none()
    }

    /// Counts a call on a file, and returns whether it is the awaited one.
    fn count_call(&mut self, cx: &Context, call: &Call, (kind, file): (DiskCall, &str), callers: &mut Callers) -> bool {
        let ProgramEvent::Disk { call: awaited, site, .. } = self.event else { return false };
        if !self.awaits(call.host) || awaited != kind || !self.files.as_ref().is_some_and(|files| files.matches(file)) {
            return false;
        }
        self.calls = self.calls.saturating_add(1);
        if site.is_some_and(|site| site != call.site) {
            return false;
        }
        if self.function.as_ref().is_some_and(|function| !callers.contain(cx, call.tid, function)) {
            return false;
        }
        self.count()
    }

    fn insert_breakpoints(&mut self, cx: &mut Context, pid: Pid, callers: &mut Callers) {
        if let (ProgramEvent::Function(name), true) = (&self.event, self.hosts.contains(&cx.host(pid))) {
            let mut entries = callers.entries(cx, pid, name);
            entries.retain(|address| cx.set_trap_breakpoint(pid, *address, true).is_ok());
            self.breakpoints.insert(pid, entries);
        }
    }
}

/// The receiver, the two ports and the size of each packet that has not been counted yet.
type Arrivals = Vec<(duress_deploy_api::Host, [u16; 2], usize)>;

pub(crate) struct Traps {
    origin: Origin,
    traps: BTreeMap<u64, SetTrap>,
    /// `None` while no trap waits for a message.
    arrivals: Rc<RefCell<Option<Arrivals>>>,
    sprung: Sprung,
    counter: Option<FileId>,
    callers: Callers,
    /// Whether the firings name their functions.
    names_functions: bool,
    pub(crate) firings: Rc<RefCell<Vec<TrapFiring>>>,
    /// The trap that ignores its own event, and the recorder that counts the calls for it.
    pub(crate) moved: Option<(MovedTrap, Recorder)>,
}

impl Traps {
    pub(crate) fn new(origin: Origin, network: &mut Network, names_functions: bool) -> Traps {
        let arrivals = Rc::<RefCell<Option<Arrivals>>>::default();
        let tap = arrivals.clone();
        network.add_tap(Box::new(move |Packet { from, to, kind, dropped, payload, .. }| {
            if let Some(arrivals) = tap.borrow_mut().as_mut().filter(|_| *kind == PacketKind::Data && !dropped) {
                arrivals.extend((from.0 != to.0).then(|| (to.0.clone(), [from.1, to.1], payload.len())));
            }
        }));
        let (traps, sprung, callers, firings) = Default::default();
        Traps { origin, traps, arrivals, sprung, counter: None, callers, names_functions, firings, moved: None }
    }

    fn set(&mut self, cx: &mut Context, trap: Trap, function: Option<String>) -> Result<(), Error> {
        let Trap { id, hosts, event, nth } = trap;
        let files = if let ProgramEvent::Disk { files, .. } = &event { Some(glob::Pattern::new(files)) } else { None };
        let hosts = hosts.iter().filter_map(|name| self.origin.host(name));
        let files = files.transpose();
        let hosts = hosts.collect();
        let files = files.map_err(Error::failed)?;
        let mut trap =
            SetTrap { hosts, event, files, function, calls: 0, left: nth, caller: None, breakpoints: BTreeMap::new() };
        cx.processes().into_iter().for_each(|pid| trap.insert_breakpoints(cx, pid, &mut self.callers));
        self.traps.insert(id, trap);
        self.select_events(cx);
        Ok(())
    }

    fn clear(&mut self, cx: &mut Context, id: u64) {
        for (pid, entries) in self.traps.remove(&id).map(|trap| trap.breakpoints).unwrap_or_default() {
            let is_needed = |address: &u64| {
                self.traps.values().any(|one| one.breakpoints.get(&pid).is_some_and(|own| own.contains(address)))
            };
            // The code may have been unmapped.
            entries
                .into_iter()
                .filter(|entry| !is_needed(entry))
                .for_each(|entry| _ = cx.set_trap_breakpoint(pid, entry, false));
        }
        self.select_events(cx);
    }

    /// Lets only those events reach the subsystem that a trap may wait for.
    fn select_events(&self, cx: &mut Context) {
        cx.kernel_mut().storage.inspects_changes = self.traps.values().any(|trap| trap.files.is_some());
        let awaits_messages = self.traps.values().any(|trap| matches!(trap.event, ProgramEvent::Message { .. }));
        *self.arrivals.borrow_mut() = awaits_messages.then(Vec::new);
        cx.kernel_mut().messages.inspects_deliveries = awaits_messages;
    }

    /// Records that the event of a trap has come in this thread.
    fn record_firing(&mut self, cx: &Context, id: u64, tid: Tid) {
        let occurrence = self.traps.get(&id).map_or(0, |trap| trap.calls);
        let function = if self.names_functions { self.callers.innermost(cx, tid) } else { None };
        self.firings.borrow_mut().push(TrapFiring { fault: id, occurrence, function });
    }

    /// Holds `threads` and notifies the controller. Returns the end of the hold.
    fn spring(&mut self, cx: &mut Context, id: u64, host: Host, threads: &[Tid]) -> Nanos {
        let until = cx.now() + HOLD.as_nanos() as Nanos;
        self.clear(cx, id);
        threads.iter().for_each(|tid| cx.trap_thread(*tid, until));
        self.sprung.extend(self.origin.name(host).map(|name| (id, name.into())));
        self.counter.into_iter().for_each(|counter| _ = cx.kernel_mut().add_to_counter(counter, 1));
        until
    }

    /// The ID of the moved trap, if it is set and this call springs it.
    fn moved_trap_at(&self, call: &Call) -> Option<u64> {
        let (moved, recorder) = self.moved.as_ref()?;
        let is_due = self.traps.contains_key(&moved.fault)
            && self.origin.host(&moved.host) == Some(call.host)
            && call.woken.is_none()
            && recorder.calls_before(call)? >= moved.after_calls;
        is_due.then_some(moved.fault)
    }

    /// Springs a trap, and holds the thread before its call takes effect.
    fn hold_call(&mut self, cx: &mut Context, id: u64, call: &Call) -> Outcome {
        let deadline = Just(self.spring(cx, id, call.host, &[call.tid]));
        Outcome::Park(Wait { deadline, interrupt: Interrupt::Never, ..Wait::default() })
    }

    /// Counts the messages that the network has reported, and holds the hosts at which they spring a trap.
    fn count_arrivals(&mut self, cx: &mut Context) {
        let arrivals = self.arrivals.borrow_mut().as_mut().map(std::mem::take).unwrap_or_default();
        for (name, ports, size) in arrivals {
            let Some(host) = self.origin.host(&name) else { continue };
            let matches = |trap: &SetTrap| {
                matches!(trap.event, ProgramEvent::Message { port, bytes: (min, max) }
                    if port.is_none_or(|port| ports.contains(&port)) && (min as usize..=max as usize).contains(&size))
            };
            for id in self.count(host, matches) {
                let processes = cx.processes().into_iter().filter(|pid| cx.host(*pid) == host);
                let threads: Vec<Tid> = processes.flat_map(|pid| cx.threads(pid)).collect();
                self.spring(cx, id, host, &threads);
            }
        }
    }

    /// Counts an event on a host for each trap that `matches`, and returns the IDs of those that it springs.
    fn count(&mut self, host: Host, matches: impl Fn(&SetTrap) -> bool) -> Vec<u64> {
        let waiting = self.traps.iter_mut().filter(|(_, trap)| trap.awaits(host));
        waiting.filter_map(|(id, trap)| (matches(trap) && trap.count()).then_some(*id)).collect()
    }
}

impl Subsystem for Traps {
    fn name(&self) -> &'static str {
        NAME
    }

    fn rules(&self) -> Vec<Rule> {
        let mut rules = Vec::from(CHANGING_CALLS.map(Rule::Stop));
        if self.moved.is_some() {
            rules.extend(OTHER_FILE_CALLS.map(Rule::Stop));
        }
        rules
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        if let Some(id) = self.moved_trap_at(call) {
            return Ok(self.hold_call(cx, id, call));
        }
        let change = cx.kernel().storage.inspects_changes.then(|| disk_change(cx, call)).flatten();
        let Some((kind, name)) = change else { return Ok(Outcome::Next) };
        let name = String::from_utf8_lossy(name.as_bytes());
        let moved = self.moved.as_ref().map(|(moved, _)| moved.fault);
        let mut awaited = Vec::new();
        for (id, trap) in &mut self.traps {
            if moved != Some(*id) && trap.count_call(cx, call, (kind, &name), &mut self.callers) {
                awaited.push(*id);
            }
        }
        let mut outcome = Outcome::Next;
        for id in awaited {
            self.record_firing(cx, id, call.tid);
            match self.traps.get_mut(&id) {
                Some(SetTrap { event: ProgramEvent::Disk { completed: true, .. }, caller, .. }) => {
                    *caller = Some(call.tid);
                    cx.watch_next_call(call.tid);
                }
                _ => outcome = self.hold_call(cx, id, call),
            }
        }
        Ok(outcome)
    }

    fn trapped(&mut self, cx: &mut Context, tid: Tid) -> bool {
        let host = cx.host(tid);
        let pid = cx.pid(tid).unwrap_or(tid);
        let address = cx.registers(tid).rip;
        let sprung = self.count(host, |trap| trap.breakpoints.get(&pid).is_some_and(|own| own.contains(&address)));
        for id in &sprung {
            self.record_firing(cx, *id, tid);
            self.spring(cx, *id, host, &[tid]);
        }
        !sprung.is_empty()
    }

    fn settle(&mut self, cx: &mut Context) {
        let callers: Vec<(u64, Tid)> = self.traps.iter().filter_map(|(id, trap)| Some((*id, trap.caller?))).collect();
        for (id, tid) in callers {
            match (cx.has_made_next_call(tid), self.traps.get_mut(&id)) {
                (Some(true), _) => _ = self.spring(cx, id, cx.host(tid), &[tid]),
                (None, Some(trap)) => trap.caller = None,
                _ => {}
            }
        }
        self.count_arrivals(cx);
    }

    fn delivered(&mut self, cx: &mut Context) {
        self.count_arrivals(cx);
    }

    fn control(&mut self, cx: &mut Context, tid: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        control::serve(request, |request: Request| -> Result<Sprung, Error> {
            match request {
                Request::Listen(fd) => self.counter = cx.lookup(tid, fd),
                Request::Set(trap, function) => self.set(cx, trap, function)?,
                Request::Clear(id) => self.clear(cx, id),
                Request::Take => return Ok(std::mem::take(&mut self.sprung)),
            }
            Ok(Vec::new())
        })
    }

    /// Only the executable is mapped at this point.
    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        self.traps.values_mut().for_each(|trap| trap.insert_breakpoints(cx, pid, &mut self.callers));
    }

    fn fork(&mut self, _: &mut Context, parent: Pid, child: Pid) {
        for trap in self.traps.values_mut() {
            trap.breakpoints.extend(trap.breakpoints.get(&parent).cloned().map(|entries| (child, entries)));
        }
    }

    fn exit(&mut self, _: &mut Context, pid: Pid, _: i32) {
        self.traps.values_mut().for_each(|trap| _ = trap.breakpoints.remove(&pid));
    }
}
