//! The main loop: picks a thread, runs it from stop to stop, and dispatches its calls to the subsystems.

use std::io;

use crate::context::process::Process;
use crate::context::spin::Stop;
use crate::context::thread::{State, Thread};
use crate::context::trace::{Cause, Trace};
use crate::context::{Event, calls};
use crate::filter::Rules;
use crate::names::CONTROL_CALL;
use crate::subsystem::Builtin;
use crate::{
    Call, Config, Context, End, Errno, Nanos, Outcome, Pid, Report, Subsystem, Tid, Wait, control, launch, switching,
    sys, syscall_name,
};

/// The virtual time that a stop takes. Computation between stops takes none.
const STOP_COST: Nanos = 1_000;
/// The interval at which descriptors are polled while threads are runnable.
const SETTLE_INTERVAL: Nanos = 100_000;
/// The time for which a spinning thread is descheduled. It doubles up to about a second while the spin lasts, because
/// each detection costs tens of real milliseconds.
const SPIN_BACKOFF: Nanos = 1_000_000;
const MAX_SPIN_DOUBLINGS: u32 = 10;

/// Simulates a program and its descendants until the program exits, and then kills the remaining processes.
///
/// For repeatable process IDs, the caller must be PID 1 of a new PID namespace, with that namespace's /proc mounted.
/// It should be pinned to one core. The supervisor takes over `SIGALRM` and `SIGSEGV`, and reaps all children of the
/// calling thread.
///
/// # Errors
/// If the program cannot be started and traced, or the trace cannot be written.
pub fn run(mut config: Config, mut subsystems: Vec<Box<dyn Subsystem>>) -> io::Result<Report> {
    let mut cx = Context::new(&mut config)?;
    let mut rules = Rules::default();
    subsystems.push(Box::new(Builtin));
    for (index, subsystem) in subsystems.iter_mut().enumerate() {
        subsystem.start(&mut cx);
        rules.add(index, subsystem.rules());
    }
    switching::prepare();
    let pid = launch::launch(&config, &rules.compile())?;
    let mut supervisor = Supervisor { cx, subsystems, rules, settled: 0, unsettled: false };
    if let Err(errno) = supervisor.adopt(pid) {
        supervisor.cx.kill(pid);
        return Err(io::Error::other(format!("cannot execute {}: {errno}", config.program.display())));
    }
    switching::trap_rdtsc(true);
    let end = supervisor.simulate(config.time_limit.unwrap_or(Nanos::MAX));
    switching::trap_rdtsc(false);
    supervisor.each(|subsystem, cx| subsystem.finish(cx));
    let cx = &mut supervisor.cx;
    // A subsystem may abort while it finishes.
    let end = cx.end.take().filter(|_| !matches!(end, End::Aborted(_))).unwrap_or(end);
    for pid in cx.processes() {
        cx.kill(pid);
    }
    cx.trace.flush()?;
    let Trace { stop_hash, message_hash, stops, messages, .. } = cx.trace;
    Ok(Report { end, stop_hash, message_hash, stops, messages, virtual_time: cx.now })
}

fn is_protection_fault(info: &sys::SignalInfo) -> bool {
    (info[0], info[2]) == (libc::SIGSEGV, libc::SI_KERNEL)
}

struct Supervisor {
    cx: Context,
    subsystems: Vec<Box<dyn Subsystem>>,
    rules: Rules,
    /// The last instant at which no descriptor or subsystem had unnoticed work.
    settled: Nanos,
    /// Whether a thread has run or a process has changed since then.
    unsettled: bool,
}

impl Supervisor {
    fn each(&mut self, mut hook: impl FnMut(&mut dyn Subsystem, &mut Context)) {
        for subsystem in &mut self.subsystems {
            hook(subsystem.as_mut(), &mut self.cx);
        }
    }

    /// Completes the `execve` of the first process. That stop is not recorded: its addresses are the supervisor's.
    fn adopt(&mut self, pid: Pid) -> Result<(), Errno> {
        let mut thread = Thread::new(pid, pid, 0);
        thread.at_entry = true;
        let call = thread.decode_call(0);
        self.cx.controller = pid;
        self.cx.threads.insert(pid, thread);
        self.cx.processes.insert(pid, Process::new(pid, 0, 0, pid)?);
        calls::lifecycle::exec(&mut self.cx, &call)?;
        self.publish_events();
        Ok(())
    }

    fn simulate(&mut self, time_limit: Nanos) -> End {
        loop {
            let now = self.cx.now;
            if now > time_limit {
                self.cx.abort(format!(
                    "the simulation exceeded its limit of {} virtual seconds",
                    time_limit / 1_000_000_000
                ));
            }
            if let Some(end) = self.cx.end.take() {
                return end;
            }
            if self.unsettled && (self.cx.queues.is_idle() || now - self.settled >= SETTLE_INTERVAL)
                || self.subsystem_deadline().is_some_and(|deadline| deadline <= now)
            {
                self.settle();
            }
            self.cx.expire_deadlines();
            if let Some((tid, stops)) = self.cx.next_turn() {
                self.unsettled = true;
                if let Err(errno) = self.turn(tid, stops)
                    && self.cx.pid(tid).is_some()
                {
                    self.cx.abort_thread(tid, &format!("cannot be traced: {errno}"));
                }
                self.publish_events();
            } else if !self.unsettled {
                self.jump();
            }
        }
    }

    fn subsystem_deadline(&self) -> Option<Nanos> {
        self.subsystems.iter().filter_map(|subsystem| subsystem.next_deadline()).min()
    }

    fn settle(&mut self) {
        (self.settled, self.unsettled) = (self.cx.now, false);
        self.each(|subsystem, cx| subsystem.settle(cx));
        self.publish_events();
        self.cx.poll_descriptors();
    }

    /// Advances time to the next deadline, when all threads wait.
    fn jump(&mut self) {
        assert!(self.cx.queues.is_idle(), "time jumps past a runnable thread");
        let Some(next) = self.subsystem_deadline().into_iter().chain(self.cx.queues.next_deadline()).min() else {
            let call = self.cx.threads.values().find_map(|thread| thread.call);
            let example = call.map(|call| format!("; thread {} waits in {}", call.tid, syscall_name(call.number)));
            return self.cx.abort(format!("all threads are blocked without a timeout{}", example.unwrap_or_default()));
        };
        let next = next.max(self.cx.now + 1);
        (self.cx.now, self.settled) = (next, next);
    }

    fn publish_events(&mut self) {
        while let Some(&event) = self.cx.events.front() {
            self.each(|subsystem, cx| match event {
                Event::Fork { parent, child } => subsystem.fork(cx, parent, child),
                Event::Exec(pid) => subsystem.exec(cx, pid),
                Event::Exit { pid, status, .. } => subsystem.exit(cx, pid, status),
            });
            self.cx.events.pop_front();
            self.unsettled = true;
        }
    }

    /// Runs a thread until it blocks or has stopped `stops` times. Preemption precedes the dispatch of a call, so a
    /// descriptor that a handler found ready is still ready when the kernel runs the call.
    fn turn(&mut self, tid: Tid, stops: u64) -> Result<(), Errno> {
        let mut remaining = stops;
        while self.cx.has_turn(tid) {
            let thread = self.cx.thread_mut(tid)?;
            if remaining == 0 && thread.signal == 0 {
                self.cx.enqueue(tid);
            } else if let Some(call) = thread.call.take() {
                self.dispatch(&call)?;
                self.publish_events();
            } else {
                remaining = remaining.saturating_sub(1);
                self.resume(tid)?;
            }
        }
        Ok(())
    }

    /// Runs a thread to its next stop.
    fn resume(&mut self, tid: Tid) -> Result<(), Errno> {
        let (host, resumed) = (self.cx.host(tid), self.cx.now);
        self.each(|subsystem, cx| subsystem.before_resume(cx, tid, host));
        if self.cx.end.is_some() {
            return Ok(());
        }
        let stop = self.run_past_breakpoints(tid);
        self.each(|subsystem, cx| subsystem.after_stop(cx, tid, host));
        let cx = &mut self.cx;
        cx.charge(STOP_COST);
        cx.spend_stop();
        let now = cx.now;
        let thread = cx.thread_mut(tid)?;
        thread.cpu_time += now - resumed;
        let registers = thread.registers;
        match stop? {
            Stop::Call => {
                let call = thread.decode_call(now);
                (thread.call, thread.spins) = (Some(call), 0);
                cx.record_stop(tid, Cause::Call(call.number), &registers);
                cx.throttle_polling(&call);
            }
            Stop::Signal(signal) => {
                cx.record_stop(tid, Cause::Signal(signal), &registers);
                let info = sys::signal_info(tid);
                if is_protection_fault(&info) && self.subsystems.iter_mut().any(|subsystem| subsystem.trap(cx, tid)) {
                    cx.undo_fault(tid)?;
                } else {
                    cx.deliver(tid, signal, info)?;
                }
            }
            Stop::Spin => {
                let backoff = SPIN_BACKOFF << thread.spins.min(MAX_SPIN_DOUBLINGS);
                thread.spins += 1;
                cx.record_stop(tid, Cause::Spin, &registers);
                cx.set_state(tid, State::Held(Some(now + backoff)));
            }
        }
        Ok(())
    }

    fn run_past_breakpoints(&mut self, tid: Tid) -> Result<Stop, Errno> {
        loop {
            let stop = self.cx.run_until_stop(tid)?;
            let is_breakpoint = matches!(stop, Stop::Signal(libc::SIGSEGV))
                && is_protection_fault(&sys::signal_info(tid))
                && self.subsystems.iter_mut().any(|subsystem| subsystem.breakpoint(&mut self.cx, tid));
            if !is_breakpoint {
                return Ok(stop);
            }
            self.cx.undo_fault(tid)?;
        }
    }

    fn dispatch(&mut self, call: &Call) -> Result<(), Errno> {
        let (mut outcome, mut handler) = (Ok(Outcome::Next), 0);
        if call.number == CONTROL_CALL {
            // A subsystem may start threads, which would inherit the trap.
            switching::trap_rdtsc(false);
            outcome = control::answer(&mut self.cx, &mut self.subsystems, call);
            switching::trap_rdtsc(true);
        } else if let Some(handlers) = self.rules.handlers(call.number) {
            for index in handlers {
                (outcome, handler) = (self.subsystems[index].syscall(&mut self.cx, call), index);
                if !matches!(outcome, Ok(Outcome::Next)) {
                    break;
                }
            }
        } else {
            outcome = Ok(self.cx.unsupported(call, ""));
        }
        self.cx.first_argument.take();
        match outcome {
            Ok(Outcome::Next | Outcome::Native) if self.cx.has_turn(call.tid) => self.cx.move_to_entry(call.tid)?,
            // The handler has preempted the thread, and the call might block by the thread's next turn.
            Ok(Outcome::Next | Outcome::Native) => {
                let value = self.cx.execute_call(call);
                self.cx.complete(call, value);
            }
            Ok(Outcome::Executed(value)) => self.cx.skip_call(call.tid, value),
            Ok(Outcome::Return(value)) => self.cx.complete(call, value),
            Ok(Outcome::Park(wait)) => self.park(handler, Call { progress: wait.progress, ..*call }, wait)?,
            Err(Errno(errno)) => self.cx.complete(call, (-errno).into()),
        }
        Ok(())
    }

    fn park(&mut self, handler: usize, call: Call, wait: Wait) -> Result<(), Errno> {
        if self.cx.is_interrupted(call.tid, &wait) {
            self.subsystems[handler].interrupted(&mut self.cx, &call);
            self.cx.set_state(call.tid, State::Running);
            self.cx.interrupt(&call, &wait);
        } else {
            let thread = self.cx.thread_mut(call.tid)?;
            (thread.call, thread.yields, thread.polls) = (Some(call), 0, 0);
            self.cx.set_state(call.tid, State::Parked(wait));
        }
        Ok(())
    }
}
