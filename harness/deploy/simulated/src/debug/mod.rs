//! A subsystem that observes a run without changing it, for `replay --until`, a hunt's timeline and the times of log lines.
//!
//! It stops no additional system call, charges no time and writes its files only after the last stop.

mod core_dump;
mod gdb;
mod timeline;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fs, io};

use duress_deploy_api::traps::DiskCall;
use duress_kernel::{AccessKind, FileName, Inode};
use duress_logs::Line;
use duress_program_sim_api::{CoreDump, SimulationOptions, TIMELINE_FILE};
use duress_subsystems::disk::{CHANGING_CALLS, disk_change};
use duress_subsystems::network::Network;
use duress_subsystems::syscalls::Containers;
use duress_supervisor::{Access, Call, Context, Errno, Host, Nanos, Outcome, Pid, Rule, Subsystem, Tid, control};

pub(crate) use self::gdb::GdbServer;
use self::timeline::Timeline;
use crate::logs::Logs;
use crate::origin::Origin;
use crate::recorder::Recorder;

const NAME: &str = "debugger";

/// Reports that the history has just started, and names the hosts from number 1. The controller calls this in every
/// run, because it must not know the debugging options.
pub(crate) fn mark_origin(hosts: Vec<String>) -> io::Result<()> {
    control::call(NAME, &hosts)
}

/// Filled when the run ends. The executables have their paths in the sandbox.
type CoreDumps = Rc<RefCell<Vec<CoreDump>>>;

pub(crate) struct Debugger {
    containers: Containers,
    options: SimulationOptions,
    directory: PathBuf,
    /// Time 0 of the history. It is late by the few microseconds that the controller takes to report it.
    origin: Option<Nanos>,
    hosts: Vec<String>,
    logs: Logs,
    recorder: Option<Recorder>,
    timeline: Rc<RefCell<Timeline>>,
    /// The time and the log of a write that has passed the subsystems, and whose lines have not been read.
    pending_write: Option<(Nanos, Inode)>,
    /// The name of each file that has been written to, by its device and inode.
    names: BTreeMap<(u64, u64), FileName>,
    halted: bool,
    cores: CoreDumps,
    shared_origin: Origin,
}

impl Debugger {
    pub(crate) fn new(
        options: &SimulationOptions,
        (shared_origin, recorder): (Origin, Option<Recorder>),
        directory: &Path,
        network: &mut Network,
        containers: Containers,
    ) -> (Debugger, CoreDumps) {
        let cores = CoreDumps::default();
        let timeline = Rc::<RefCell<Timeline>>::default();
        if options.timeline {
            let timeline = timeline.clone();
            network.add_tap(Box::new(move |packet| timeline.borrow_mut().packet(packet)));
        }
        let debugger = Debugger {
            containers,
            options: options.clone(),
            directory: directory.to_owned(),
            origin: None,
            hosts: Vec::new(),
            logs: Logs::new(directory),
            recorder,
            timeline,
            pending_write: None,
            names: BTreeMap::new(),
            halted: false,
            cores: cores.clone(),
            shared_origin,
        };
        (debugger, cores)
    }

    fn follows_logs(&self) -> bool {
        self.options.timeline || self.recorder.is_some()
    }

    fn halt_if_due(&mut self, cx: &mut Context) {
        if self.next_deadline().is_some_and(|deadline| cx.now() >= deadline) {
            self.halted = true;
            cx.halt();
        }
    }

    /// Reads what a write at `time` has added to a log. Without a file and a length, reads the rest of all logs.
    fn read_logs(&mut self, cx: &mut Context, time: Nanos, write: Option<(Inode, u64)>) {
        let mut report = |source: &str, line: &Line, bytes: &[u8]| {
            if let Some(recorder) = &self.recorder {
                recorder.add_log_line(time, source, bytes);
            }
            if self.options.timeline {
                self.timeline.borrow_mut().log_line(time, source, line);
            }
        };
        let result = match write {
            Some((inode, length)) => self.logs.read(inode, length, &mut report),
            None => self.logs.finish(&mut report),
        };
        abort_on_error(cx, "read a log", result);
    }

    fn read_pending_write(&mut self, cx: &mut Context) {
        if let Some((time, inode)) = self.pending_write.take() {
            self.read_logs(cx, time, Some((inode, u64::MAX)));
        }
    }

    fn record_disk_call(&self, time: Nanos, host: Host, call: (DiskCall, u8), file: &FileName) {
        if let Some(host) = (host as usize).checked_sub(1).and_then(|index| self.hosts.get(index))
            && !file.as_bytes().is_empty()
        {
            self.timeline.borrow_mut().disk_call(time, host, call, file);
        }
    }

    fn dump_cores(&self, cx: &mut Context) -> io::Result<()> {
        for (host, name) in (1..).zip(&self.hosts) {
            let folder = Path::new("nodes").join(name);
            let is_node = self.directory.join(&folder).is_dir();
            if !is_node || self.options.core.as_ref().is_some_and(|chosen| chosen != name) {
                continue;
            }
            for pid in target_processes(cx, host) {
                let file = folder.join(format!("core.{pid}"));
                cx.stop_threads(pid);
                core_dump::write(pid, &cx.threads(pid), &self.directory.join(&file))?;
                self.cores
                    .borrow_mut()
                    .push(CoreDump { file, executable: self.containers.locate(host, &executable(pid)?) });
            }
        }
        Ok(())
    }
}

fn executable(pid: Pid) -> io::Result<PathBuf> {
    fs::read_link(format!("/proc/{pid}/exe"))
}

/// The processes of a host, except for the node's monitor or relay.
fn target_processes(cx: &Context, host: Host) -> Vec<Pid> {
    let harness = executable(cx.controller()).ok();
    cx.processes().into_iter().filter(|&pid| cx.host(pid) == host && executable(pid).ok() != harness).collect()
}

fn abort_on_error(cx: &mut Context, action: &str, result: io::Result<()>) {
    if let Err(error) = result {
        cx.abort(format!("cannot {action}: {error}"));
    }
}

impl Subsystem for Debugger {
    fn name(&self) -> &'static str {
        NAME
    }

    fn rules(&self) -> Vec<Rule> {
        CHANGING_CALLS.into_iter().filter(|_| self.follows_logs()).map(Rule::Stop).collect()
    }

    fn start(&mut self, cx: &mut Context) {
        cx.kernel_mut().storage.records_syncs = self.options.timeline;
    }

    fn accessed(&mut self, cx: &mut Context, accesses: &[Access]) {
        self.read_pending_write(cx);
        for &Access { time, host, site, inode, kind, .. } in accesses {
            match kind {
                AccessKind::Write(length) if self.logs.contains(inode) => {
                    self.read_logs(cx, time, Some((inode, length)));
                }
                AccessKind::Write(_) => {
                    let name = self.names.get(&(inode.device, inode.number));
                    name.into_iter().for_each(|name| self.record_disk_call(time, host, (DiskCall::Write, site), name));
                }
                AccessKind::Name(file) => _ = self.names.insert((inode.device, inode.number), file),
                AccessKind::Sync(file) => {
                    // The file may have been renamed.
                    self.names.insert((inode.device, inode.number), file);
                    self.record_disk_call(time, host, (DiskCall::Sync, site), &file);
                }
                AccessKind::Read(_) => {}
            }
        }
    }

    /// Observes the calls that the kernel has passed on.
    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let fd = call.args[0] as i32;
        if matches!(call.number, libc::SYS_write | libc::SYS_writev) {
            let inode = cx.lookup(call.tid, fd).and_then(|file| cx.identity(file)).map(|file| file.inode());
            self.pending_write = inode.filter(|inode| self.logs.contains(*inode)).map(|inode| (call.started, inode));
        }
        let is_change = self.options.timeline && self.pending_write.is_none() && call.pid != cx.controller();
        if let Some((kind, file)) = is_change.then(|| disk_change(cx, call)).flatten() {
            self.record_disk_call(call.started, call.host, (kind, call.site), &file);
        }
        Ok(Outcome::Next)
    }

    fn control(&mut self, cx: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        self.origin = Some(cx.now());
        control::serve(request, |hosts: Vec<String>| {
            self.shared_origin.set(cx.now(), &hosts);
            self.hosts = hosts;
        })
    }

    /// A program's log is created before the program starts.
    fn exec(&mut self, cx: &mut Context, _: Pid) {
        if self.follows_logs() {
            abort_on_error(cx, "open a log", self.logs.discover());
        }
    }

    fn next_deadline(&self) -> Option<Nanos> {
        Some(self.origin?.saturating_add(self.options.until_ns.filter(|_| self.options.gdb.is_none())?))
    }

    fn before_call(&mut self, cx: &mut Context, _: &Call) {
        self.read_pending_write(cx);
    }

    fn settle(&mut self, cx: &mut Context) {
        self.read_pending_write(cx);
        self.halt_if_due(cx);
    }

    fn finish(&mut self, cx: &mut Context) {
        if self.recorder.is_some() {
            self.read_pending_write(cx);
            self.read_logs(cx, cx.now(), None);
        }
        if self.options.timeline {
            let result = self.timeline.take().write(self.origin.unwrap_or(0), &self.directory.join(TIMELINE_FILE));
            abort_on_error(cx, "write the timeline", result);
        }
        if self.halted {
            let result = self.dump_cores(cx);
            abort_on_error(cx, "write a core dump", result);
        }
    }
}
