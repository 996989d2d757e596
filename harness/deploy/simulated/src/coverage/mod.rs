//! Coverage of unmodified native programs, by one-shot breakpoints.
//!
//! A node's process maps a patched copy of its code, in which each block that the hunt has not reached starts with a
//! breakpoint. The first hit restores the byte in the copy, and thereby in all processes of all runs. Starting a process
//! therefore costs a few system calls, whatever the size of its code.
//!
//! The subsystem adds no recorded stop, charges no time and draws no random number. A file that cannot be covered runs
//! unchanged.

mod selection;
mod store;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::rc::Rc;

use duress_blocks::BREAKPOINT;
use duress_program_sim_api::{BlockBurst, BlockCoverage};
use duress_subsystems::syscalls::Containers;
use duress_supervisor::{Call, Context, Errno, Host, Nanos, Outcome, Pid, Rule, Subsystem, Tid};

pub(crate) use self::selection::is_own_library;
pub(crate) use self::store::version;
use self::store::{Image, Store};
use crate::loaded_files::CODE;
use crate::origin::Origin;
use crate::sandbox::RUN_DIRECTORY;

/// New blocks within this time of a burst's first block belong to the burst.
const BURST_LENGTH: Nanos = 5_000_000;
/// The maximum number of bursts in a run. Later blocks count towards the last.
const MAX_BURSTS: usize = 256;

/// An image in a process.
#[derive(Clone)]
struct Mapped {
    /// The address of its first page.
    start: u64,
    image: Rc<Image>,
    /// The name of its file, if a trap can wait for its code.
    file: Option<Rc<str>>,
}

#[derive(Clone)]
pub(crate) struct Coverage {
    store: Rc<Store>,
    origin: Origin,
    containers: Containers,
    /// The covered processes.
    processes: BTreeMap<Pid, Vec<Mapped>>,
    /// The blocks at which a thread of this run has faulted.
    faulted: BTreeSet<u64>,
    /// With times since the start of the simulation.
    bursts: Rc<RefCell<Vec<BlockBurst>>>,
}

impl Coverage {
    pub(crate) fn new(directory: File, max_bytes: Option<u64>, origin: Origin, containers: Containers) -> Coverage {
        let (processes, faulted, bursts) = Default::default();
        Coverage { store: Rc::new(Store::new(directory, max_bytes)), origin, containers, processes, faulted, bursts }
    }

    /// The results of this subsystem and its clones.
    pub(crate) fn results(&self) -> BlockCoverage {
        let mut bursts = self.bursts.take();
        let (reached, known) = self.store.totals().unwrap_or_default();
        let origin = self.origin.time().unwrap_or(0);
        bursts.iter_mut().for_each(|burst| burst.at_ns = burst.at_ns.saturating_sub(origin));
        BlockCoverage { bursts, reached, known }
    }

    /// The image of the file behind a link in `/proc`, if it is selected, and the file's path.
    fn image(&self, host: Host, link: &str, is_selected: fn(&Path) -> bool) -> Option<(Rc<Image>, String)> {
        let path = fs::read_link(link).ok().filter(|path| is_selected(path))?;
        Some((self.store.image(&self.containers.readable(host, link.as_ref())?).ok()??, path.to_str()?.to_owned()))
    }

    fn arm(&mut self, cx: &mut Context, tid: Tid, image: Rc<Image>, path: &str) {
        let address =
            cx.with_descriptor(tid, image.copy.as_fd(), |cx, copy| cx.replace_code(tid, path, &image.pages, copy));
        if let (Ok(start), Some(pid)) = (address, cx.pid(tid)) {
            let file = path.rsplit('/').next().filter(|_| !Path::new(path).starts_with(RUN_DIRECTORY)).map(Rc::from);
            self.processes.entry(pid).or_default().push(Mapped { start, image, file });
        }
    }

    /// Returns whether the instruction at which a thread has faulted must be run again.
    fn disarm(&mut self, cx: &Context, tid: Tid) -> io::Result<bool> {
        let address = cx.registers(tid).rip;
        let mapped = cx.pid(tid).and_then(|pid| self.processes.get(&pid)).into_iter().flatten();
        let locate = |one: &Mapped| {
            let offset = one.image.pages.start.checked_add(address.checked_sub(one.start)?)?;
            one.image.pages.contains(&offset).then(|| (one.clone(), offset))
        };
        let Some((Mapped { image, file, .. }, offset)) = mapped.rev().find_map(locate) else { return Ok(false) };
        let block = image.block_hash(offset);
        let is_armed = || cx.get(tid, address) == Ok(BREAKPOINT);
        let is_first_fault = self.faulted.insert(block);
        if !is_armed() {
            // Another run may have removed the breakpoint since the fault. A fault of the program's own recurs.
            return Ok(is_first_fault);
        }
        let original = image.original_byte(offset)?;
        if original == BREAKPOINT {
            return Ok(false);
        }
        // A full disk loses coverage, but must not end the run.
        if image.reach(offset, original).unwrap_or(false) {
            let place = || Some(image.place(file.as_deref()?, offset).ok()?.to_string());
            self.count(cx.now(), self.origin.name(cx.host(tid)).unwrap_or_default(), block, place);
        }
        // A page that has been written to no longer follows the copy.
        if is_armed() {
            cx.write_code(tid, address, &[original]).map_err(|Errno(errno)| io::Error::from_raw_os_error(errno))?;
        }
        Ok(true)
    }

    fn count(&self, now: Nanos, host: &str, block: u64, place: impl Fn() -> Option<String>) {
        let mut bursts = self.bursts.borrow_mut();
        let is_full = bursts.len() >= MAX_BURSTS;
        let is_open = |burst: &&mut BlockBurst| is_full || now - burst.at_ns < BURST_LENGTH;
        match bursts.iter_mut().rev().take_while(is_open).find(|burst| is_full || burst.host == host) {
            Some(last) => last.blocks += 1,
            None => bursts.push(BlockBurst { at_ns: now, blocks: 1, first: block, host: host.into(), place: place() }),
        }
    }
}

impl Subsystem for Coverage {
    fn name(&self) -> &'static str {
        "coverage"
    }

    /// These calls stop in every run.
    fn rules(&self) -> Vec<Rule> {
        vec![Rule::StopIf(libc::SYS_mmap, 2, CODE)]
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let [_, _, protection, _, fd, offset] = call.args;
        if protection as u32 == CODE
            && self.processes.contains_key(&call.pid)
            && let Some((image, path)) =
                self.image(call.host, &format!("/proc/{}/fd/{}", call.tid, fd as i32), is_own_library)
            && image.pages.start == offset
        {
            let result = cx.execute_call(call);
            self.arm(cx, call.tid, image, &path);
            return Ok(Outcome::Executed(result));
        }
        Ok(Outcome::Next)
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        self.processes.remove(&pid);
        if self.origin.is_node(cx.host(pid)) && selection::process(pid) {
            self.processes.insert(pid, Vec::new());
            if let Some((image, path)) = self.image(cx.host(pid), &format!("/proc/{pid}/exe"), selection::is_readable) {
                self.arm(cx, pid, image, &path);
            }
        }
    }

    fn fork(&mut self, _cx: &mut Context, parent: Pid, child: Pid) {
        if let Some(mapped) = self.processes.get(&parent) {
            self.processes.insert(child, mapped.clone());
        }
    }

    fn exit(&mut self, _cx: &mut Context, pid: Pid, _status: i32) {
        self.processes.remove(&pid);
    }

    fn breakpoint(&mut self, cx: &mut Context, tid: Tid) -> bool {
        self.disarm(cx, tid).unwrap_or_else(|error| {
            cx.abort(format!("cannot remove a coverage breakpoint in thread {tid}: {error}"));
            false
        })
    }
}
