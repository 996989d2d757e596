//! Records what each thread of a process is doing.

use duress_core::history::Time;
use duress_kernel::State;
use duress_stream::{Detail, ThreadSnapshot, ThreadState};
use duress_supervisor::{Call, Context, Nanos, Pid, Tid, syscall_name};

use super::Record;

/// Further threads of a process are left out.
const MAX_THREADS: usize = 200;
const MAX_FRAMES: usize = 6;
/// The calls that can block on the connection in their first argument.
#[rustfmt::skip]
const CONNECTION_CALLS: [i64; 9] = [
    libc::SYS_connect, libc::SYS_read, libc::SYS_readv, libc::SYS_recvfrom, libc::SYS_recvmsg, libc::SYS_sendmsg,
    libc::SYS_sendto, libc::SYS_write, libc::SYS_writev,
];

impl Record {
    pub(super) fn add_threads(&mut self, cx: &Context, root: Pid) {
        for pid in cx.family(root) {
            let Some((host, program)) = self.programs.get(&pid).cloned() else { continue };
            for tid in cx.threads(pid).into_iter().take(MAX_THREADS) {
                let Some(state) = self.state_of(cx, tid) else { continue };
                let stack = self.callers.own_frames(cx, tid, MAX_FRAMES);
                let snapshot = ThreadSnapshot { tid, program: program.clone(), state, stack };
                self.push_on(cx, host, Detail::Thread(snapshot), 0);
            }
            for mut goroutine in self.callers.blocked_goroutines(cx, pid) {
                goroutine.stack.truncate(MAX_FRAMES);
                let state = ThreadState::Goroutine(goroutine.wait);
                let stack = goroutine.stack;
                let snapshot = ThreadSnapshot { tid: pid, program: program.clone(), state, stack };
                self.push_on(cx, host, Detail::Thread(snapshot), 0);
            }
        }
    }

    pub(super) fn add_preemption(&mut self, cx: &Context, tid: Tid, hold_ns: Nanos) {
        let Some((host, program)) = cx.pid(tid).and_then(|pid| self.programs.get(&pid)).cloned() else { return };
        let stack = self.callers.own_frames(cx, tid, MAX_FRAMES);
        let snapshot = ThreadSnapshot { tid, program, state: ThreadState::Preempted { hold_ns }, stack };
        self.push_on(cx, host, Detail::Thread(snapshot), 0);
    }

    /// `None` for a thread that has exited.
    fn state_of(&self, cx: &Context, tid: Tid) -> Option<ThreadState> {
        let thread = cx.scheduled(tid)?;
        let Some(call) = thread.call.get() else {
            return if matches!(thread.state(), State::Exited) { None } else { Some(ThreadState::Running) };
        };
        // A thread can be held between making a call and its first dispatch.
        if let Some(file_call) = self.pending.get(&tid).cloned().or_else(|| self.file_call(cx, &call)) {
            return Some(ThreadState::Changing(file_call));
        }
        let State::Parked(wait) = thread.state() else { return Some(ThreadState::Running) };
        Some(ThreadState::Waiting {
            call: syscall_name(call.number).into(),
            // The start of the history is subtracted when the events are written.
            since: Time(call.started),
            has_timeout: wait.deadline.is_some() || thread.wall_deadline.is_some(),
            server: self.server_of(cx, &call),
        })
    }

    fn server_of(&self, cx: &Context, call: &Call) -> Option<(duress_deploy_api::Host, u16)> {
        if !CONNECTION_CALLS.contains(&call.number) {
            return None;
        }
        self.sockets.server(cx.kernel().file_of(call)?)
    }
}
