//! The supervisor's table of traced threads and processes, and its reaction to each ptrace stop.
//!
//! No step waits for a thread. A thread that is blocked on a stalled disk or stopped by a signal
//! catches up when it next stops.

use std::collections::HashMap;
use std::fs;

use duress_linux::procfs;
use duress_linux::ptrace::{self, Resume, Status};

use super::deadline::{StepBack, lead};
use super::install::{self, Install};
use super::registers::{self, Registers};
use super::segment::Segment;
use super::syscall::Syscall;
use super::timers::{Timers, field};
use super::translate::{self, Translator};
use crate::{Change, Clock, ClockError, ClockState, patch};

/// The maximum number of unpatched processes that one verification reports.
const MAX_REPORTED: usize = 256;

/// The state of the program that a process runs.
#[derive(Default)]
enum Program {
    /// A copy of the controller that has not called `exec` yet.
    Launcher,
    Installing(Install),
    #[default]
    Patched,
    /// The program reads the true clock, for this reason. Its calls are not translated.
    Unreachable(String),
}

#[derive(Default)]
struct Process {
    program: Program,
    timers: Timers,
}

#[derive(Default)]
struct Thread {
    pid: i32,
    translator: Translator,
    /// The registers to restore when an injected system call exits.
    injected: Option<Registers>,
    group_stopped: bool,
}

pub(super) struct Tracer {
    segment: Segment,
    threads: HashMap<i32, Thread>,
    processes: HashMap<i32, Process>,
    /// The reason why a process of the host could not be traced.
    untraced: Option<String>,
}

impl Tracer {
    pub(super) fn new(segment: Segment) -> Tracer {
        Tracer { segment, threads: HashMap::new(), processes: HashMap::new(), untraced: None }
    }

    /// Starts to trace a process that is about to call `exec`. Returns whether that is permitted.
    pub(super) fn attach(&mut self, pid: i32) -> bool {
        if let Err(e) = ptrace::seize(pid) {
            self.untraced = Some(ClockError::kernel("trace a thread", pid, e).to_string());
            return false;
        }
        self.threads.insert(pid, Thread { pid, ..Thread::default() });
        self.processes.insert(pid, Process { program: Program::Launcher, ..Process::default() });
        true
    }

    /// Publishes new settings, and interrupts all threads so that their waits and timers are translated again.
    pub(super) fn change(&mut self, restart: bool, changes: &[(Clock, Change)]) -> Result<(), String> {
        let mut step = None;
        let mut changed = false;
        self.segment.update(|settings, now| {
            let before = *settings;
            let wall = Clock::Realtime as usize;
            if restart {
                *settings = Default::default();
            }
            for (clock, change) in changes {
                let index = *clock as usize;
                settings[index] = patch::apply_change(settings[index], *clock, *change, now[index]);
            }
            let [from, to] = [before[wall], settings[wall]].map(|setting| lead(&setting, now[wall]));
            step = (from > to).then_some(StepBack { from, to });
            changed = before != *settings;
        });
        if changed {
            self.processes.values_mut().for_each(|process| process.timers.clock_changed(step));
            for (id, thread) in &mut self.threads {
                if let Some(step) = step {
                    thread.translator.step_back(step);
                }
                if !thread.group_stopped {
                    ptrace::interrupt(*id);
                }
            }
        }
        self.untraced.clone().filter(|_| !restart).map_or(Ok(()), Err)
    }

    pub(super) fn state(&self, pid: i32) -> Option<ClockState> {
        self.processes.contains_key(&pid).then(|| self.segment.state())
    }

    /// Returns the number of processes whose memory has the patch, and the processes that should have it but do not.
    pub(super) fn verify(&self) -> Result<(usize, Vec<i32>), String> {
        self.untraced.clone().map_or(Ok(()), Err)?;
        let mut patched = 0;
        let mut unpatched = Vec::new();
        for (pid, process) in &self.processes {
            match &process.program {
                // A process that was killed during its `exec` has no memory left.
                Program::Unreachable(_) if !crate::maps::read(*pid).is_ok_and(|maps| !maps.is_empty()) => {}
                Program::Unreachable(reason) => return Err(reason.clone()),
                Program::Launcher | Program::Installing(_) => {}
                Program::Patched => match install::is_patched(*pid) {
                    Some(true) => patched += 1,
                    Some(false) if unpatched.len() < MAX_REPORTED => unpatched.push(*pid),
                    _ => {}
                },
            }
        }
        Ok((patched, unpatched))
    }

    pub(super) fn is_stopped(&self, pid: i32) -> bool {
        let mut threads = self.threads.iter().filter(|(_, thread)| thread.pid == pid).peekable();
        // An exited leader stays in the table until its last thread exits.
        threads.peek().is_some() && threads.all(|(id, thread)| thread.group_stopped || crate::procfs::is_dead(pid, *id))
    }

    /// Handles an event and resumes the thread.
    pub(super) fn handle(&mut self, id: i32, event: Status) {
        match event {
            Status::Dead(_) => {
                self.threads.remove(&id);
                self.processes.remove(&id);
                return;
            }
            Status::Signal(signal) if is_crash_of_init(id, signal) => {
                // Linux lets no signal kill a traced PID 1. Without a tracer, the instruction faults again and does.
                ptrace::detach(id);
                return self.handle(id, Status::Dead(signal));
            }
            Status::Executed => self.executed(id),
            // A new thread's first stop may be reported before the `Cloned` of its parent.
            _ if !self.threads.contains_key(&id) => self.discover(id),
            _ => {}
        }
        let thread = self.threads.entry(id).or_default();
        let process = self.processes.entry(thread.pid).or_default();
        thread.group_stopped = matches!(event, Status::GroupStop);
        let is_patched = matches!(process.program, Program::Patched);
        // These steps fail if the thread was killed, or passed a bad pointer that the kernel will reject too.
        let _ = match event {
            Status::Syscall => syscall_stop(id, thread, process, &self.segment),
            Status::Seccomp if is_patched && thread.injected.is_none() => {
                thread.translator.enter(id, &self.segment, &mut process.timers)
            }
            Status::Interrupted | Status::Signal(_) => registers::hide_interruption(id),
            _ => Ok(()),
        };
        let stop_at_syscall = thread.injected.is_some()
            || thread.translator.needs_syscall_stop()
            || process.timers.has_outdated()
            || matches!(process.program, Program::Installing(_));
        let how = if stop_at_syscall { Resume::UntilSyscall } else { Resume::Continue };
        match event {
            Status::GroupStop => ptrace::resume(id, Resume::Listen, 0),
            Status::Signal(signal) => ptrace::resume(id, how, signal),
            _ => ptrace::resume(id, how, 0),
        }
    }

    fn executed(&mut self, pid: i32) {
        if let Ok(former) = ptrace::event_thread(pid) {
            self.threads.remove(&former);
        }
        self.threads.insert(pid, Thread { pid, ..Thread::default() });
        let program = Install::plan(pid).map_or_else(|e| unreachable_program(pid, &e), Program::Installing);
        self.processes.insert(pid, Process { program, ..Process::default() });
    }

    /// Adds a thread that was created by `clone` or `fork`. A new process inherits its parent's patch.
    fn discover(&mut self, id: i32) {
        let status = fs::read(format!("/proc/{id}/status")).unwrap_or_default();
        let status = String::from_utf8_lossy(&status);
        let number = |name| field(&status, name).and_then(|value| value.parse::<i32>().ok());
        let pid = number("Tgid:").unwrap_or(id);
        self.threads.insert(id, Thread { pid, ..Thread::default() });
        if pid == id {
            let program = match number("PPid:").and_then(|parent| self.processes.get(&parent)) {
                Some(Process { program: Program::Unreachable(reason), .. }) => Program::Unreachable(reason.clone()),
                _ => Program::Patched,
            };
            self.processes.insert(pid, Process { program, ..Process::default() });
        }
    }
}

/// Whether PID 1 of a container has stopped at a fault for which it has no handler.
fn is_crash_of_init(id: i32, signal: i32) -> bool {
    if !ptrace::has_faulted(id) || !procfs::is_nested_init(id) {
        return false;
    }
    let [.., caught] = procfs::signal_sets(id).unwrap_or_default();
    caught >> (signal - 1) & 1 == 0
}

/// Injects a system call where one is due, and completes injected and translated calls.
fn syscall_stop(id: i32, thread: &mut Thread, process: &mut Process, segment: &Segment) -> nix::Result<()> {
    let call = Syscall::of(id)?;
    if call.is_entry() {
        if let Program::Installing(install) = &process.program {
            thread.injected = Some(registers::inject(id, libc::SYS_shmat, &install.shmat_args(segment))?);
        } else if let Some((timer_id, timer)) = process.timers.next_outdated(id, segment) {
            thread.injected = Some(translate::rearm(id, &call, timer_id, &timer)?);
        } else {
            thread.translator.observe(&call);
        }
        return Ok(());
    }
    let Some(original) = thread.injected.take() else {
        return thread.translator.exit(id, call.result(), segment, &mut process.timers);
    };
    process.program = match std::mem::take(&mut process.program) {
        Program::Installing(install) => match install.finish(id, call.result()) {
            Ok(retry) => retry.map_or(Program::Patched, Program::Installing),
            Err(e) => unreachable_program(id, &e),
        },
        other => other,
    };
    original.set(id)
}

fn unreachable_program(pid: i32, error: &ClockError) -> Program {
    let name = fs::read(format!("/proc/{pid}/comm")).unwrap_or_default();
    Program::Unreachable(format!(
        "the clock of {:?} cannot be skewed: {error}",
        String::from_utf8_lossy(&name).trim_end()
    ))
}
