//! A subsystem that records the events of a run without changing it: messages, log lines, processes, calls that change
//! files, preemptions, and the threads of a process that is about to be stopped.
//!
//! The events stay in memory until the run ends, so that programs cannot notice them.

mod calls;
mod packets;
mod threads;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::Path;
use std::rc::Rc;

use duress_core::history::{Host as HostName, Time};
use duress_secrets::Mask;
use duress_stream::{Detail, EventStream, FileCall, FileChange, Recording, StreamEvent, ThreadState, escape, file};
use duress_subsystems::network::Network;
use duress_subsystems::syscalls::SocketTables;
use duress_supervisor::{Call, Context, Host, Nanos, Pid, Subsystem, Tid};
use smol_str::SmolStr;

pub(crate) use self::calls::OTHER_FILE_CALLS;
use crate::backtrace::Callers;
use crate::origin::Origin;
use crate::sandbox::{EXECUTABLE, RUN_DIRECTORY};

/// The limit on the data of a packet or a write.
const MAX_DATA_BYTES: usize = 400;
const MAX_LOG_LINE_BYTES: usize = 4096;
/// The limit on the text of all events. The earliest ones make room for new ones.
const MAX_TEXT_BYTES: usize = 128 << 20;

/// Clones share one record.
#[derive(Clone)]
pub(crate) struct Recorder(Rc<RefCell<Record>>);

struct Record {
    origin: Origin,
    mask: Mask,
    sockets: Rc<dyn SocketTables>,
    callers: Callers,
    /// The events, with times on the supervisor's clock and with the lengths of their texts.
    events: VecDeque<(Nanos, HostName, Detail, usize)>,
    text_bytes: usize,
    /// The time of the latest event that was discarded.
    discarded: Option<Nanos>,
    /// The host and the program of each process of the target, the clients and the tests. The harness's own are missing.
    programs: BTreeMap<Pid, (Host, SmolStr)>,
    /// The calls that have begun and not returned.
    pending: BTreeMap<Tid, FileCall>,
    /// The number of calls that have returned, by host.
    completed: BTreeMap<Host, u64>,
}

impl Recorder {
    pub(crate) fn new(origin: Origin, mask: Mask, network: &mut Network) -> Recorder {
        let recorder = Recorder(Rc::new(RefCell::new(Record {
            origin,
            mask,
            sockets: network.tables(),
            callers: Callers::default(),
            events: VecDeque::new(),
            text_bytes: 0,
            discarded: None,
            programs: BTreeMap::new(),
            pending: BTreeMap::new(),
            completed: BTreeMap::new(),
        })));
        let tap = recorder.clone();
        network.add_tap(Box::new(move |packet| tap.0.borrow_mut().add_packet(packet)));
        recorder
    }

    /// `source` is a node's name, followed by that of a sidecar if it is one.
    pub(crate) fn add_log_line(&self, time: Nanos, source: &str, line: &[u8]) {
        let record = &mut *self.0.borrow_mut();
        let (node, sidecar) = match source.split_once('/') {
            Some((node, sidecar)) => (node, Some(escape(sidecar.as_bytes(), MAX_DATA_BYTES).into())),
            None => (source, None),
        };
        let text = record.text(line, MAX_LOG_LINE_BYTES);
        let length = text.len();
        record.push(time, node.into(), Detail::Log { sidecar, text }, length);
    }

    /// Records the threads of a process and of its descendants.
    pub(crate) fn add_threads(&self, cx: &Context, root: Pid) {
        self.0.borrow_mut().add_threads(cx, root);
    }

    /// Records that a thread is held before its next instruction.
    pub(crate) fn add_preemption(&self, cx: &Context, tid: Tid, hold: Nanos) {
        self.0.borrow_mut().add_preemption(cx, tid, hold);
    }

    /// The number of calls that its host has completed, if a thread is in a call that changes a file.
    pub(crate) fn calls_before(&self, call: &Call) -> Option<u64> {
        let record = self.0.borrow();
        record.pending.get(&call.tid)?;
        Some(record.completed.get(&call.host).copied().unwrap_or(0))
    }
}

impl Record {
    /// Masks first, because escaping and cutting would disguise a credential.
    fn text(&self, bytes: &[u8], limit: usize) -> String {
        escape(&self.mask.bytes(bytes), limit)
    }

    fn push(&mut self, time: Nanos, host: HostName, detail: Detail, text_bytes: usize) {
        self.events.push_back((time, host, detail, text_bytes));
        self.text_bytes += text_bytes;
        while self.events.len() > file::MAX_EVENTS || self.text_bytes > MAX_TEXT_BYTES {
            let Some((time, .., text_bytes)) = self.events.pop_front() else { break };
            self.text_bytes -= text_bytes;
            self.discarded = self.discarded.max(Some(time));
        }
    }

    /// Adds an event of the present, unless its host is the controller's.
    fn push_on(&mut self, cx: &Context, host: Host, detail: Detail, text_bytes: usize) {
        if let Some(name) = self.origin.name(host) {
            self.push(cx.now(), name.into(), detail, text_bytes);
        }
    }

    fn write(&mut self, path: &Path) -> io::Result<()> {
        let origin = self.origin.time().unwrap_or(0);
        let in_history = |time: Nanos| Time(time.saturating_sub(origin));
        let mut events = Vec::with_capacity(self.events.len());
        for (time, host, mut detail, _) in self.events.drain(..) {
            if let Detail::Thread(thread) = &mut detail
                && let ThreadState::Waiting { since, .. } = &mut thread.state
            {
                *since = in_history(since.0);
            }
            events.push(StreamEvent { time: Some(in_history(time)), host, detail });
        }
        let complete_from = self.discarded.map_or(Time(0), |time| in_history(time + 1));
        file::write(
            &EventStream::new(events, Recording::Everything, complete_from),
            BufWriter::new(File::create(path)?),
        )
    }
}

impl Subsystem for Recorder {
    fn name(&self) -> &'static str {
        "recorder"
    }

    fn start(&mut self, cx: &mut Context) {
        cx.report_calls();
    }

    fn watches(&mut self, cx: &Context, call: &Call) -> bool {
        let record = &mut *self.0.borrow_mut();
        if call.woken.is_none() {
            match record.file_call(cx, call) {
                Some(file_call) => record.pending.insert(call.tid, file_call),
                None => record.pending.remove(&call.tid),
            };
        }
        record.pending.contains_key(&call.tid)
    }

    fn returned(&mut self, cx: &Context, call: &Call, result: i64) {
        let record = &mut *self.0.borrow_mut();
        let Some(file_call) = record.pending.remove(&call.tid) else { return };
        let completed = record.completed.entry(call.host).or_default();
        *completed += 1;
        let number = *completed;
        let error = (result < 0).then(|| format!("{:?}", nix::errno::Errno::from_raw(-result as i32)).into());
        let (caller, text_bytes) = match &file_call.change {
            FileChange::Write { data, .. } => (None, data.len()),
            FileChange::Sync => (None, 0),
            _ => (record.callers.own_frames(cx, call.tid, 1).pop(), 0),
        };
        let text_bytes = text_bytes + file_call.path.len();
        record.push_on(cx, call.host, Detail::Disk { number, call: file_call, error, caller }, text_bytes);
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        let record = &mut *self.0.borrow_mut();
        let path = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
        let name = cx.kernel().storage.name_in(path.as_os_str().as_encoded_bytes());
        if path == Path::new(EXECUTABLE) || name.as_bytes().is_empty() {
            record.programs.remove(&pid);
            return;
        }
        let host = cx.host(pid);
        let program = SmolStr::from(record.text(name.as_bytes(), MAX_DATA_BYTES));
        record.programs.insert(pid, (host, program.clone()));
        record.push_on(cx, host, Detail::Start { pid, program }, 0);
    }

    fn fork(&mut self, _: &mut Context, parent: Pid, child: Pid) {
        let programs = &mut self.0.borrow_mut().programs;
        if let Some(program) = programs.get(&parent).cloned() {
            programs.insert(child, program);
        }
    }

    fn exit(&mut self, cx: &mut Context, pid: Pid, status: i32) {
        let record = &mut *self.0.borrow_mut();
        record.pending.retain(|tid, _| cx.pid(*tid).is_some());
        if let Some((host, program)) = record.programs.remove(&pid) {
            record.push_on(cx, host, Detail::Exit { pid, program, status }, 0);
        }
    }

    fn finish(&mut self, cx: &mut Context) {
        if let Err(error) = self.0.borrow_mut().write(&Path::new(RUN_DIRECTORY).join(file::NAME)) {
            cx.abort(format!("cannot write the events: {error}"));
        }
    }
}
