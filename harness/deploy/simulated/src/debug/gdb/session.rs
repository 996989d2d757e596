//! A session of gdb with one process, in the all-stop mode of the remote protocol. See "Remote Protocol" in gdb's manual.

use std::collections::BTreeSet;
use std::io;

use duress_supervisor::{Context, Pause, Pid, Tid};

use super::connection::{Connection, MAX_PACKET_BYTES, hex, numbers};
use super::inspect::{self, Files};

const FEATURES: &str = "multiprocess+;swbreak+;exec-events+;vContSupported+;qXfer:features:read+;qXfer:auxv:read+;\
                        qXfer:exec-file:read+;qXfer:threads:read+";
/// The signals at which the process stops. The others are part of normal operation.
const FAULTS: [i32; 5] = [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGABRT];

/// The number of a Linux signal in the protocol.
fn signal_number(signal: i32) -> i32 {
    match signal {
        libc::SIGBUS => 10,
        libc::SIGSYS => 12,
        libc::SIGUSR1 => 30,
        libc::SIGUSR2 => 31,
        0..=15 | 24..=27 => signal,
        _ => 143,
    }
}

/// Parses `pPID.TID` or `TID`. The result is `None` for "any thread" and "all threads".
fn parse_thread(text: &str) -> Option<Tid> {
    let tid = text.strip_prefix('p').map_or(Some(text), |both| Some(both.split_once('.')?.1))?;
    Tid::from_str_radix(tid, 16).ok().filter(|tid| *tid > 0)
}

pub(super) struct Session {
    pub pid: Pid,
    connection: Connection,
    files: Files,
    breakpoints: BTreeSet<u64>,
    /// The thread whose registers gdb reads.
    selected: Tid,
    /// The reply that describes the latest stop, and the signal in it.
    stop: (String, i32),
    /// The only thread that gdb has resumed, if not all. The others run anyway, but gdb cannot handle their stops.
    only: Option<Tid>,
}

impl Session {
    pub(super) fn new(pid: Pid, connection: Connection) -> Session {
        let (files, breakpoints) = Default::default();
        let stop = (format!("T00thread:p{pid:x}.{pid:x};"), 0);
        Session { pid, connection, files, breakpoints, selected: pid, stop, only: None }
    }

    /// Stops for gdb if a pause concerns it. This and the other methods fail once gdb has left.
    pub(super) fn pause(&mut self, cx: &mut Context, pause: Pause) -> io::Result<()> {
        let is_resumed = |tid: Tid| cx.pid(tid) == Some(self.pid) && self.only.is_none_or(|only| only == tid);
        match pause {
            Pause::Breakpoint(tid) if is_resumed(tid) => self.report(cx, tid, libc::SIGTRAP, "swbreak:;"),
            Pause::Stepped(tid) => self.report(cx, tid, libc::SIGTRAP, ""),
            Pause::Signal(tid, signal) if is_resumed(tid) && FAULTS.contains(&signal) => {
                self.report(cx, tid, signal, "")
            }
            // The exit of the whole process is reported separately.
            Pause::Idle if self.only.is_some_and(|only| cx.pid(only).is_none()) && cx.pid(self.pid).is_some() => {
                self.connection.send(b"N")?;
                self.serve(cx)
            }
            Pause::Idle if self.connection.take_interrupt()? => {
                self.report(cx, self.only.unwrap_or(self.pid), libc::SIGINT, "")
            }
            _ => Ok(()),
        }
    }

    pub(super) fn report_exec(&mut self, cx: &mut Context) -> io::Result<()> {
        self.breakpoints.clear();
        self.report(cx, self.pid, libc::SIGTRAP, &format!("exec:{};", hex(&inspect::executable(self.pid))))
    }

    /// Reports a `wait` status, which ends the session.
    pub(super) fn report_exit(mut self, status: i32) {
        let end = match libc::WIFEXITED(status) {
            true => format!("W{:02x}", libc::WEXITSTATUS(status)),
            false => format!("X{:02x}", signal_number(libc::WTERMSIG(status))),
        };
        // gdb reports a lost connection instead if it cannot acknowledge the packet.
        let sent = self.connection.send(format!("{end};process:{:x}", self.pid).as_bytes());
        let _ = sent.and_then(|()| self.connection.await_acknowledgement());
    }

    /// Removes the breakpoints from the process or from a copy of it.
    pub(super) fn remove_breakpoints(&self, cx: &Context, pid: Pid) {
        // The process may be gone.
        self.breakpoints.iter().for_each(|&address| _ = cx.set_breakpoint(pid, address, false));
    }

    fn report(&mut self, cx: &mut Context, tid: Tid, signal: i32, reason: &str) -> io::Result<()> {
        let signal = signal_number(signal);
        (self.selected, self.stop) = (tid, (format!("T{signal:02x}{reason}thread:p{:x}.{tid:x};", self.pid), signal));
        self.connection.send(self.stop.0.as_bytes())?;
        self.serve(cx)
    }

    /// Answers requests until gdb resumes the process.
    pub(super) fn serve(&mut self, cx: &mut Context) -> io::Result<()> {
        loop {
            let packet = self.connection.receive()?;
            if packet.starts_with('D') {
                self.connection.send(b"OK")?;
                self.connection.await_acknowledgement()?;
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            let reply = match packet.strip_prefix("vCont;").map(|actions| self.resume(cx, actions)) {
                Some(Some(())) => return Ok(()),
                Some(None) => None,
                None => self.answer(cx, &packet),
            };
            self.connection.send(reply.as_deref().unwrap_or(b"E01"))?;
        }
    }

    /// Applies a list of `ACTION[:THREAD]`. The only signal that it may name is the one that has been reported.
    fn resume(&mut self, cx: &mut Context, actions: &str) -> Option<()> {
        let mut stepping = None;
        let mut threads = Vec::new();
        for action in actions.split(';') {
            let (action, thread) = action.split_once(':').map_or((action, None), |(a, id)| (a, parse_thread(id)));
            match action.split_at_checked(1)? {
                ("c" | "s", "") => {}
                ("C" | "S", signal) if numbers(signal)? == [self.stop.1 as u64] && self.stop.1 != libc::SIGINT => {}
                _ => return None,
            }
            if thread.is_some_and(|tid| cx.pid(tid) != Some(self.pid)) {
                return None;
            }
            if action.starts_with(['s', 'S']) {
                stepping = thread.or(Some(self.selected));
            }
            threads.push(thread);
        }
        self.only = if let [only] = threads[..] { only } else { None };
        cx.request_step(stepping);
        Some(())
    }

    /// Returns `None` for an error, and an empty reply for an unknown request.
    fn answer(&mut self, cx: &Context, packet: &str) -> Option<Vec<u8>> {
        let pid = self.pid;
        if let Some(request) = packet.strip_prefix("qXfer:") {
            return inspect::transfer(cx, pid, request);
        } else if let Some(request) = packet.strip_prefix("vFile:") {
            return self.files.answer(cx, pid, request);
        }
        let own_thread = |text| parse_thread(text).filter(|&tid| cx.pid(tid) == Some(pid));
        let reply = match packet.split_at_checked(1).unwrap_or_default() {
            ("?", _) => self.stop.0.clone(),
            ("g", _) => hex(&inspect::registers(cx, self.selected)?),
            ("m", range) => {
                numbers(range).and_then(|[at, length]| inspect::memory(cx, pid, at, length)).map(|m| hex(&m))?
            }
            ("H", thread) => {
                self.selected = thread.strip_prefix('g').and_then(own_thread).unwrap_or(self.selected);
                "OK".into()
            }
            ("T", thread) => own_thread(thread).map(|_| "OK".into())?,
            (action @ ("Z" | "z"), place) if place.starts_with("0,") => {
                let [_, address, _] = numbers(place)?;
                let is_set = action == "Z";
                cx.set_breakpoint(pid, address, is_set).ok()?;
                _ = if is_set { self.breakpoints.insert(address) } else { self.breakpoints.remove(&address) };
                "OK".into()
            }
            // Writing to registers or memory, or killing the process, would change the run.
            ("G" | "P" | "M" | "X", _) => return None,
            _ => match packet.split([':', ';']).next()? {
                "vKill" => return None,
                "qSupported" => format!("PacketSize={MAX_PACKET_BYTES:x};{FEATURES}"),
                // gdb then detaches when it quits.
                "qAttached" => "1".into(),
                "qC" => format!("QCp{pid:x}.{:x}", self.selected),
                "vCont?" => "vCont;c;C;s;S".into(),
                _ => String::new(),
            },
        };
        Some(reply.into())
    }
}
