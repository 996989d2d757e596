//! The main loop: follows the kernel's schedule, and dispatches the calls that stop to the kernel and the subsystems.

mod hidden_stops;

use std::io;

use duress_kernel::{CLOCK_TRAP, Cause, MAX_HOSTS, Next, STOP_COST, SUSTAINABLE_RATE, is_executed_by_shim};
use duress_program_sim_api::{Abort, AbortCause};

use crate::context::run::Stop;
use crate::context::{Event, calls};
use crate::filter::Rules;
use crate::names::{CONTROL_CALL, is_in_every_kernel};
use crate::subsystem::Builtin;
use crate::{
    Call, Config, Context, End, Errno, Nanos, Outcome, Pause, Pid, Report, Subsystem, Tid, Wait, control, launch,
    switching, sys, syscall_name,
};

/// Simulates a program and its descendants until the program exits, and then kills the remaining processes.
///
/// For repeatable process IDs, the caller must be PID 1 of a new PID namespace, with that namespace's /proc mounted.
/// It should be pinned to one core. The supervisor takes over `SIGALRM`, `SIGCHLD`, `SIGSEGV` and `SIGUSR1`, and reaps
/// all children of the calling thread.
///
/// # Errors
/// If the program cannot be started and traced, or the trace cannot be written.
pub fn run(mut config: Config, mut subsystems: Vec<Box<dyn Subsystem>>) -> io::Result<Report> {
    let _span = tracing::debug_span!("simulation", seed = config.seed).entered();
    let mut cx = Context::new(&mut config)?;
    let mut rules = Rules::default();
    subsystems.push(Box::new(Builtin));
    for (index, subsystem) in subsystems.iter_mut().enumerate() {
        subsystem.start(&mut cx);
        rules.add(index, subsystem.rules());
    }
    switching::prepare();
    let pid = launch::launch(&config, &rules.compile())?;
    let time_limit = config.time_limit;
    let stop_burst = config.stop_burst;
    let mut supervisor = Supervisor { cx, subsystems, rules, time_limit, stop_burst, max_excess: stop_burst };
    if let Err(errno) = supervisor.adopt(pid) {
        supervisor.cx.kill(pid);
        return Err(io::Error::other(format!("cannot execute {}: {errno}", config.program.display())));
    }
    switching::share_traps(true);
    let end = supervisor.simulate();
    switching::share_traps(false);
    supervisor.publish_accesses();
    supervisor.publish_deliveries();
    supervisor.each(|subsystem, cx| subsystem.finish(cx));
    let cx = &mut supervisor.cx;
    // A subsystem may abort while it finishes.
    let end = cx.end.take().filter(|_| !matches!(end, End::Aborted(_))).unwrap_or(end);
    tracing::debug!(now = cx.now(), is_aborted = matches!(end, End::Aborted(_)), "the simulation has ended");
    cx.kill_all();
    cx.trace.flush()?;
    let duress_kernel::Trace { hash: stop_hash, shim_calls, .. } = cx.kernel.trace;
    Ok(Report {
        end,
        stop_hash,
        message_hash: cx.trace.message_hash,
        stops: cx.stops(),
        shim_calls,
        messages: cx.trace.messages,
        direct_messages: cx.kernel.messages.delivered,
        direct_disk_calls: cx.kernel.storage.direct_calls,
        virtual_time: cx.now(),
        refusals: cx.take_refusals(),
    })
}

struct Supervisor {
    cx: Context,
    subsystems: Vec<Box<dyn Subsystem>>,
    rules: Rules,
    time_limit: Option<Nanos>,
    stop_burst: u64,
    /// The excess of stops at which the simulation ends. Invariant: max_excess >= stop_burst.
    max_excess: u64,
}

impl Supervisor {
    fn each(&mut self, mut hook: impl FnMut(&mut dyn Subsystem, &mut Context)) {
        for subsystem in &mut self.subsystems {
            hook(subsystem.as_mut(), &mut self.cx);
        }
    }

    fn pause(&mut self, pause: Pause) {
        if self.cx.debugging.is_enabled {
            self.each(|subsystem, cx| subsystem.pause(cx, pause));
        }
    }

    /// Completes the `execve` of the first process. That stop is not recorded: its addresses are the supervisor's.
    fn adopt(&mut self, pid: Pid) -> Result<(), Errno> {
        let call = self.cx.add_controller(pid)?;
        calls::lifecycle::exec(&mut self.cx, &call)?;
        self.publish_events();
        Ok(())
    }

    fn simulate(&mut self) -> End {
        loop {
            if let Some(end) = self.cx.end.take() {
                return end;
            }
            let deadlines = self.subsystems.iter().filter_map(|subsystem| subsystem.next_deadline());
            self.cx.kernel.alarm = deadlines.min().unwrap_or(Nanos::MAX);
            let next = self.cx.kernel.schedule();
            self.publish_deliveries();
            self.pause(Pause::Idle);
            match next {
                Next::Report => {}
                Next::Settle => self.settle(),
                Next::Deadlock => self.abort_deadlock(),
                Next::Thread(id) => {
                    let tid = self.cx.kernel.thread(id).tid;
                    if let Err(errno) = self.step(tid)
                        && self.cx.pid(tid).is_some()
                    {
                        self.cx.abort_thread(tid, &format!("cannot be traced: {errno}"));
                    }
                    self.publish_events();
                }
            }
        }
    }

    fn settle(&mut self) {
        self.cx.kernel.begin_settling();
        switching::share_traps(true);
        self.publish_accesses();
        self.check_limits();
        self.cx.close_files();
        self.each(|subsystem, cx| subsystem.settle(cx));
        self.publish_events();
        self.cx.collect_events();
    }

    /// The limits count stops and virtual time, so a replay ends at the same point.
    fn check_limits(&mut self) {
        if self.cx.kernel.trace.excess > self.max_excess {
            self.max_excess = self.max_excess.max(self.bursts_of_hosts());
        }
        let cx = &mut self.cx;
        let burst = self.max_excess;
        if cx.kernel.is_exhausted {
            cx.abort("the programs exceed the simulator's limits on threads, descriptors or buffered data");
        } else if let Some(limit) = self.time_limit.filter(|limit| cx.now() > *limit) {
            cx.abort(format!("the simulation exceeded its limit of {} virtual seconds", limit / 1_000_000_000));
        } else if cx.kernel.trace.excess > burst {
            // The latencies of such a run would measure the simulator.
            let busiest = cx.threads.keys().copied().max_by_key(|tid| cx.thread_cpu_time(*tid));
            let observation = format!(
                "{} is the busiest in a storm of system calls: the programs exceeded {SUSTAINABLE_RATE} calls per \
                 virtual second by {burst} calls",
                cx.thread_name(busiest.unwrap_or(cx.controller))
            );
            let advice = "look for a loop that never waits, lower the request rate, or use real processes";
            cx.abort(Abort::new(AbortCause::CallStorm, observation).advise(advice));
        }
    }

    /// The stops of all hosts, up to one burst each. Nodes that start together must fit if each one does.
    fn bursts_of_hosts(&self) -> u64 {
        let mut stops = [0; MAX_HOSTS];
        for pid in self.cx.processes() {
            stops[self.cx.host(pid) as usize] += self.cx.cpu_time(pid) / STOP_COST;
        }
        stops.into_iter().map(|stops| stops.min(self.stop_burst)).sum()
    }

    fn abort_deadlock(&mut self) {
        let call = self.cx.threads.values().find_map(|thread| self.cx.kernel.thread(thread.id).call.get());
        let example = call.map(|call| format!("; thread {} waits in {}", call.tid, syscall_name(call.number)));
        self.cx.abort(format!("all threads are blocked without a timeout{}", example.unwrap_or_default()));
    }

    fn publish_accesses(&mut self) {
        if !self.cx.kernel.storage.journal().is_empty() {
            let accesses = self.cx.kernel.storage.journal().to_vec();
            self.cx.kernel.storage.clear_journal();
            self.each(|subsystem, cx| subsystem.accessed(cx, &accesses));
        }
    }

    fn publish_deliveries(&mut self) {
        if self.cx.kernel.messages.has_unreported() {
            self.each(|subsystem, cx| subsystem.delivered(cx));
            assert!(!self.cx.kernel.messages.has_unreported(), "no subsystem reports deliveries");
        }
    }

    fn publish_events(&mut self) {
        while let Some(&event) = self.cx.events.front() {
            self.publish_accesses();
            self.each(|subsystem, cx| match event {
                Event::Fork { parent, child } => subsystem.fork(cx, parent, child),
                Event::Exec(pid) => subsystem.exec(cx, pid),
                Event::Thread(pid) => subsystem.thread_created(cx, pid),
                Event::Exit { pid, status, .. } => subsystem.exit(cx, pid, status),
            });
            self.cx.events.pop_front();
            self.cx.kernel.disturb();
        }
    }

    /// Takes the next step of the thread that has the turn.
    fn step(&mut self, tid: Tid) -> Result<(), Errno> {
        let thread = self.cx.thread(tid)?;
        let id = thread.id;
        let has_signal = thread.signal != 0;
        if self.cx.kernel.thread(id).frame.is_some() {
            return self.resume(tid);
        }
        if !has_signal && self.cx.kernel.preempt(id) {
            return Ok(());
        }
        if let Some(call) = self.cx.kernel.thread(id).call.get() {
            return self.dispatch(&call);
        }
        if self.cx.keeps_spinning(tid) {
            return Ok(());
        }
        self.cx.publish_clocks(id);
        self.resume(tid)
    }

    /// Lets the programs run, starting with the thread `tid`, until one stops or the shim hands the turn back.
    fn resume(&mut self, tid: Tid) -> Result<(), Errno> {
        let Some((tid, stop)) = self.run_past_breakpoints(tid)? else { return Ok(()) };
        let cx = &mut self.cx;
        let thread = cx.thread(tid)?;
        let id = thread.id;
        let registers = thread.registers;
        match stop {
            Stop::Call => {
                // Otherwise the shim has recorded the call, and left it to the supervisor.
                if cx.kernel.thread(id).call.is_none() {
                    cx.begin_stopped_call(tid)?;
                }
            }
            Stop::Counter => cx.record_stop(tid, Cause::Call(CLOCK_TRAP), &registers)?,
            Stop::Signal(signal) => {
                let info = sys::signal_info(tid);
                self.pause(Pause::Signal(tid, signal));
                self.each(|subsystem, cx| subsystem.signal(cx, tid, signal));
                self.cx.record_stop(tid, Cause::Signal(signal), &registers)?;
                self.cx.deliver(tid, signal, info)?;
            }
            Stop::Spin => cx.back_off(tid)?,
            Stop::Breakpoint | Stop::Stepped => unreachable!("hidden stops have been passed"),
        }
        Ok(())
    }

    fn dispatch(&mut self, call: &Call) -> Result<(), Errno> {
        if self.cx.kernel.storage.is_journal_full() {
            self.publish_accesses();
        }
        let watcher = self.watcher_of(call);
        let (outcome, handler) = match self.cx.dispatch_to_kernel(call) {
            Ok(Outcome::Next) => {
                if is_executed_by_shim(call.number) {
                    self.cx.count_call_site(call);
                }
                self.dispatch_to_subsystems(call)
            }
            outcome => {
                self.cx.count_call_site(call);
                (outcome, None)
            }
        };
        let result = match outcome {
            Ok(Outcome::Next | Outcome::Native) if watcher.is_some() => self.cx.run_natively_at_once(call),
            Ok(Outcome::Next | Outcome::Native) => return self.cx.run_natively(call),
            Ok(Outcome::Executed(value)) => {
                self.cx.kernel.finish_call(call.thread);
                self.cx.skip_call(call.tid, value);
                value
            }
            Ok(Outcome::Return(value)) => {
                self.cx.complete(call, value);
                value
            }
            Ok(Outcome::Park(wait)) => {
                self.park(handler, call, wait);
                return Ok(());
            }
            Err(Errno(errno)) => {
                self.cx.complete(call, (-errno).into());
                (-errno).into()
            }
        };
        if let Some(index) = watcher {
            self.subsystems[index].returned(&self.cx, call, result);
        }
        Ok(())
    }

    /// The index of the subsystem that wants the result of a call.
    fn watcher_of(&mut self, call: &Call) -> Option<usize> {
        if !self.cx.debugging.reports_calls {
            return None;
        }
        self.subsystems.iter_mut().position(|subsystem| subsystem.watches(&self.cx, call))
    }

    /// Also returns the index of the subsystem that has decided.
    fn dispatch_to_subsystems(&mut self, call: &Call) -> (Result<Outcome, Errno>, Option<usize>) {
        self.publish_accesses();
        self.each(|subsystem, cx| subsystem.before_call(cx, call));
        if call.number == CONTROL_CALL {
            let outcome = control::answer(&mut self.cx, &mut self.subsystems, call);
            self.cx.kernel.disturb();
            return (outcome, None);
        }
        let Some(handlers) = self.rules.handlers(call.number) else {
            if is_in_every_kernel(call.number) {
                return (Ok(self.cx.unsupported(call, "")), None);
            }
            return (Err(self.cx.refuse(call, "", libc::ENOSYS)), None);
        };
        self.cx.prepare_descriptors(call);
        self.cx.has_executed = false;
        let mut decisions = handlers.map(|index| (self.subsystems[index].syscall(&mut self.cx, call), Some(index)));
        let decision = decisions.find(|(outcome, _)| !matches!(outcome, Ok(Outcome::Next)));
        self.cx.first_argument.take();
        if calls::STORAGE_CALLS.contains(&call.number) {
            self.cx.kernel.disturb_storage();
        } else if self.cx.has_executed || matches!(decision, None | Some((Ok(Outcome::Native), _))) {
            self.cx.kernel.disturb();
        }
        decision.unwrap_or_else(|| match self.rules.refusal(call.number) {
            Some(errno) => (Err(self.cx.refuse(call, "", errno)), None),
            None => (Ok(Outcome::Native), None),
        })
    }

    fn park(&mut self, handler: Option<usize>, call: &Call, wait: Wait) {
        if !self.cx.is_interrupted(call.tid, &wait) {
            return self.cx.kernel.park(call, wait);
        }
        match handler {
            Some(index) => self.subsystems[index].interrupted(&mut self.cx, call),
            None => self.cx.interrupted_in_kernel(call),
        }
        self.cx.interrupt(call, &wait);
    }
}
