//! `replay --gdb`: a subsystem that serves one process to gdb, without changing the run.
//!
//! The whole simulation waits while gdb has stopped the process. The subsystem sets no deadline, because that would
//! change when the others catch up. It attaches at the first pause from the requested time on.

mod connection;
mod inspect;
mod session;

use std::fs::File;
use std::io;

use duress_program_sim_api::GdbTarget;
use duress_supervisor::{Context, Nanos, Pause, Pid, Subsystem};

use self::connection::Connection;
use self::session::Session;
use crate::origin::Origin;

pub(crate) struct GdbServer {
    /// `None` once the time has come.
    target: Option<GdbTarget>,
    /// The time in the history at which to attach. `None` waits for the node's first program.
    time: Option<Nanos>,
    /// Whether the node has started a program.
    has_program: bool,
    origin: Origin,
    /// The real run directory.
    directory: File,
    session: Option<Session>,
}

impl GdbServer {
    pub(crate) fn new(target: GdbTarget, time: Option<Nanos>, origin: Origin, directory: File) -> GdbServer {
        GdbServer { target: Some(target), time, has_program: false, origin, directory, session: None }
    }

    fn choose_process(&self, cx: &Context, target: &GdbTarget) -> Result<Pid, String> {
        let processes =
            self.origin.host(&target.node).map(|host| super::target_processes(cx, host)).unwrap_or_default();
        let describe = |&pid: &Pid| format!("{}:{pid} ({})", target.node, inspect::name(pid));
        let choices = processes.iter().map(describe).collect::<Vec<_>>().join(", ");
        match (&processes[..], target.pid) {
            ([], _) => Err("the node has no process at that time".into()),
            (&[only], None) => Ok(only),
            (_, None) => Err(format!("the node has several processes at that time; choose one of {choices}")),
            (_, Some(pid)) if processes.contains(&pid) => Ok(pid),
            (_, Some(_)) => Err(format!("the node has no such process at that time; choose one of {choices}")),
        }
    }

    fn attach(&mut self, cx: &mut Context, target: &GdbTarget) -> Result<(), String> {
        let pid = self.choose_process(cx, target)?;
        let connection = Connection::accept(&self.directory).map_err(|e| format!("cannot listen for gdb: {e}"))?;
        self.session = Some(Session::new(pid, connection));
        self.with_session(cx, Session::serve);
        Ok(())
    }

    /// The run continues alone if gdb detaches or goes away.
    fn with_session(&mut self, cx: &mut Context, work: impl FnOnce(&mut Session, &mut Context) -> io::Result<()>) {
        if let Some(session) = self.session.take_if(|session| work(session, cx).is_err()) {
            session.remove_breakpoints(cx, session.pid);
            cx.report_pauses(false);
        }
    }
}

impl Subsystem for GdbServer {
    fn name(&self) -> &'static str {
        "gdb"
    }

    fn start(&mut self, cx: &mut Context) {
        cx.report_pauses(true);
    }

    fn pause(&mut self, cx: &mut Context, pause: Pause) {
        let is_due = match self.time {
            Some(time) => self.origin.time().is_some_and(|origin| cx.now() - origin >= time),
            None => self.has_program,
        };
        match self.target.take_if(|_| is_due && pause == Pause::Idle) {
            Some(target) => self.attach(cx, &target).unwrap_or_else(|reason| cx.abort(target.error(&reason))),
            None => self.with_session(cx, |session, cx| session.pause(cx, pause)),
        }
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        if let Some(target) = &self.target {
            self.has_program |= !cx.is_harness(pid) && self.origin.host(&target.node) == Some(cx.host(pid));
        }
        self.with_session(cx, |session, cx| if session.pid == pid { session.report_exec(cx) } else { Ok(()) });
    }

    fn fork(&mut self, cx: &mut Context, parent: Pid, child: Pid) {
        if let Some(session) = self.session.as_ref().filter(|session| session.pid == parent)
            && !cx.share_memory(parent, child)
        {
            session.remove_breakpoints(cx, child);
        }
    }

    fn exit(&mut self, cx: &mut Context, pid: Pid, status: i32) {
        if let Some(session) = self.session.take_if(|session| session.pid == pid) {
            session.report_exit(status);
            cx.report_pauses(false);
        }
    }

    fn finish(&mut self, cx: &mut Context) {
        if let Some(session) = self.session.take() {
            session.report_exit(libc::SIGKILL);
        }
        if let Some(target) = &self.target {
            cx.abort(target.error("the run ends before that time"));
        }
    }
}
