//! Processes: their hosts and descriptors, pausing, throttling and death.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::os::fd::OwnedFd;
use std::rc::Rc;

use duress_kernel::{ProcessId, ThreadId};

use super::code::Alias;
use super::patch::Patches;
use super::thread::{Thread, arguments};
use crate::context::Event;
use crate::sys::{self, Resume, Status};
use crate::{Call, Context, End, Errno, Host, Nanos, Pid, Tid};

pub(crate) struct Process {
    pub id: ProcessId,
    /// The threads in the order of their creation.
    pub threads: Vec<Tid>,
    pub parent: Pid,
    /// The thread that forked the process.
    pub creator: Tid,
    /// The ancestor that the first process forked, possibly the process itself.
    pub family: Pid,
    /// PID 1 of the process's container, possibly the process itself.
    pub init: Option<Pid>,
    /// Whether `creator` is suspended in `vfork`.
    pub vforked: bool,
    /// The signal to send when `creator` exits, or 0.
    pub parent_death_signal: i32,
    /// Whether the process adopts the orphans among its descendants.
    pub is_subreaper: bool,
    /// Whether the process runs the same executable as the first one.
    pub is_harness: bool,
    /// The stop signal or `SIGCONT` that the parent has not waited for yet.
    pub job_change: Option<i32>,
    /// The `struct sigaction` of `SIGSEGV`.
    pub fault_action: [u64; 4],
    pub(super) aliases: Vec<Alias>,
    /// Shared by the processes that share their memory.
    pub(super) patches: Rc<RefCell<Patches>>,
    /// The refused calls of the process and of its children that have failed.
    pub(super) refusals: BTreeSet<String>,
    /// The virtual CPU time of the threads that have exited.
    exited_cpu_time: Nanos,
    pub(super) pidfd: OwnedFd,
}

impl Process {
    pub(crate) fn new(id: ProcessId, pid: Pid, parent: Pid, creator: Tid, family: Pid) -> Result<Self, Errno> {
        Ok(Self {
            id,
            threads: vec![pid],
            parent,
            creator,
            family,
            init: None,
            vforked: false,
            parent_death_signal: 0,
            is_subreaper: false,
            is_harness: false,
            job_change: None,
            fault_action: [0; 4],
            aliases: Vec::new(),
            patches: Rc::default(),
            refusals: BTreeSet::new(),
            exited_cpu_time: 0,
            pidfd: sys::pidfd_open(pid)?,
        })
    }
}

impl Context {
    /// Records the first process, which is stopped at its `execve`, and returns that call.
    pub(crate) fn add_controller(&mut self, pid: Pid) -> Result<Call, Errno> {
        let id = self.kernel.create_process(pid, 0, None, false)?;
        (self.controller, self.kernel.controller) = (pid, pid);
        self.processes.insert(pid, Process::new(id, pid, 0, 0, pid)?);
        let thread = self.add_thread(pid, pid, false)?;
        self.thread_mut(pid)?.at_entry = true;
        let number = libc::SYS_execve;
        let args = arguments(&self.registers(pid));
        let woken = None.into();
        Ok(Call {
            thread,
            tid: pid,
            pid,
            host: 0,
            number,
            args,
            site: 0,
            is_free: false,
            started: 0,
            woken,
            progress: 0,
        })
    }

    /// Records a stopped thread of a known process, and queues it.
    pub(crate) fn add_thread(&mut self, tid: Tid, pid: Pid, signalled: bool) -> Result<ThreadId, Errno> {
        let process = self.processes.get(&pid).ok_or(Errno(libc::ESRCH))?.id;
        let id =
            self.kernel.create_thread(tid, process).map_err(|_| self.abort_thread(tid, "is one thread too many"))?;
        self.kernel.thread_mut(id).signalled = signalled;
        self.threads.insert(tid, Thread::new(id, tid, pid));
        self.kernel.thread_mut(id).local_tid = self.assign_local_id(tid);
        Ok(id)
    }

    pub(crate) fn process(&self, tid: Tid) -> Result<&Process, Errno> {
        self.processes.get(&self.thread(tid)?.pid).ok_or(Errno(libc::ESRCH))
    }

    pub(crate) fn process_mut(&mut self, tid: Tid) -> Result<&mut Process, Errno> {
        let pid = self.thread(tid)?.pid;
        self.processes.get_mut(&pid).ok_or(Errno(libc::ESRCH))
    }

    pub(crate) fn select_processes(&self, select: impl Fn(Pid, &Process) -> bool) -> Vec<Pid> {
        self.processes.iter().filter(|&(&pid, process)| select(pid, process)).map(|(&pid, _)| pid).collect()
    }

    /// The first process.
    pub fn controller(&self) -> Pid {
        self.controller
    }

    /// Whether a process runs the same executable as the first one.
    pub fn is_harness(&self, pid: Pid) -> bool {
        self.process(pid).is_ok_and(|process| process.is_harness)
    }

    /// The process of a live thread.
    pub fn pid(&self, tid: Tid) -> Option<Pid> {
        self.thread(tid).ok().map(|thread| thread.pid)
    }

    /// All live processes, in ascending order.
    pub fn processes(&self) -> Vec<Pid> {
        self.processes.keys().copied().collect()
    }

    /// The threads of a process, in the order of their creation.
    pub fn threads(&self, pid: Pid) -> Vec<Tid> {
        self.process(pid).map(|process| process.threads.clone()).unwrap_or_default()
    }

    /// The live processes among a child of the first process and its descendants, including orphans.
    pub fn family(&self, pid: Pid) -> Vec<Pid> {
        self.select_processes(|_, process| process.family == pid)
    }

    /// The host of a live thread or of the process whose exit is being reported, and 0 otherwise.
    pub fn host(&self, tid: Tid) -> Host {
        match (self.thread(tid), self.events.front()) {
            (Ok(thread), _) => self.kernel.process_of(thread.id).host,
            (_, Some(&Event::Exit { pid, host, .. })) if pid == tid => host,
            _ => 0,
        }
    }

    /// Sets the host of the processes and sockets that a thread creates from now on. Its new threads inherit that.
    pub fn act_for(&mut self, tid: Tid, host: Host) {
        if let Ok(thread) = self.thread_mut(tid) {
            thread.acts_for = Some(host);
        }
    }

    /// The host of the processes and sockets that a thread creates.
    pub fn acting_host(&self, tid: Tid) -> Host {
        self.thread(tid).ok().and_then(|thread| thread.acts_for).unwrap_or_else(|| self.host(tid))
    }

    /// Duplicates a thread's descriptor into the supervisor. A peer sees no end of file while the duplicate is open.
    pub fn borrow(&self, tid: Tid, fd: i32) -> Result<OwnedFd, Errno> {
        sys::pidfd_getfd(&self.process(tid)?.pidfd, fd)
    }

    /// Like [`borrow`](Self::borrow), for an argument of the call that is being dispatched. The subsystems share one
    /// duplicate of the first argument, because up to three of them inspect every `write`.
    pub fn borrow_argument(&self, call: &Call, index: usize) -> Result<Rc<OwnedFd>, Errno> {
        let borrow = || self.borrow(call.tid, call.args[index] as i32).map(Rc::new);
        if index == 0 { self.first_argument.get_or_init(borrow).clone() } else { borrow() }
    }

    /// The virtual time for which a thread has run.
    pub fn thread_cpu_time(&self, tid: Tid) -> Nanos {
        self.scheduled(tid).map_or(0, |thread| thread.cpu_time)
    }

    /// The virtual time for which the past and present threads of a process have run.
    pub fn cpu_time(&self, pid: Pid) -> Nanos {
        self.process(pid).map_or(0, |process| {
            process.exited_cpu_time + process.threads.iter().map(|&tid| self.thread_cpu_time(tid)).sum::<Nanos>()
        })
    }

    /// Pauses or resumes a process, without a signal. Resuming also ends a stop by `SIGSTOP`.
    pub fn set_paused(&mut self, pid: Pid, paused: bool) {
        self.reschedule(pid, |process| {
            process.paused = paused;
            process.group_stopped &= paused;
        });
    }

    /// Lets a process run only at the start of each period. The pair is the running time and the period.
    pub fn set_duty_cycle(&mut self, pid: Pid, duty_cycle: Option<(Nanos, Nanos)>) {
        self.reschedule(pid, |process| {
            process.duty_cycle = duty_cycle.filter(|&(run, period)| run < period).map(Into::into).into()
        });
    }

    /// Whether a process is paused or stopped by a signal.
    pub fn is_paused(&self, pid: Pid) -> bool {
        self.id(pid).map(|id| self.kernel.process_of(id)).is_some_and(|process| process.paused || process.group_stopped)
    }

    /// Whether a process is [paused](Self::is_paused) or in the idle part of its duty cycle.
    pub fn is_stopped(&self, pid: Pid) -> bool {
        self.id(pid).is_some_and(|id| self.kernel.process_of(id).hold(self.now()).is_some())
    }

    /// Applies a change that may stop or continue a process.
    pub(crate) fn reschedule(&mut self, pid: Pid, change: impl FnOnce(&mut duress_kernel::Process)) {
        let Ok(&Process { id, .. }) = self.process(pid) else { return };
        change(self.kernel.process_mut(id));
        for id in self.processes[&self.kernel.process(id).pid].threads.iter().map(|tid| self.threads[tid].id) {
            if self.kernel.has_turn(id) {
                self.kernel.enqueue(id);
            }
            self.kernel.release_thread(id);
        }
    }

    /// Kills all processes when the simulation is over. The kernel may be corrupt, so it is left alone.
    pub(crate) fn kill_all(&mut self) {
        self.processes.keys().for_each(|pid| sys::kill(*pid, libc::SIGKILL));
        let processes = std::mem::take(&mut self.processes).into_iter();
        let (inits, others): (Vec<_>, Vec<_>) = processes.partition(|(pid, process)| process.init == Some(*pid));
        // An init is gone only after the rest of its namespace.
        for (_, process) in others {
            process.threads.into_iter().rev().for_each(|tid| _ = self.reap_thread(tid));
        }
        for (init, _) in inits {
            self.reap_init(init);
        }
        while sys::wait(-1, libc::WNOHANG).is_ok() {}
    }

    /// Kills a process. Its descriptors are closed when this returns, unless it is PID 1 of a container and waits for
    /// a parent outside to reap a child.
    pub fn kill(&mut self, pid: Pid) {
        let Some(pid) = self.pid(pid) else { return };
        if self.is_init(pid) {
            return self.end_namespace(pid, libc::SIGKILL);
        }
        sys::kill(pid, libc::SIGKILL);
        self.reap(pid);
    }

    /// Waits until a dying thread is gone, and returns its `wait` status.
    pub(crate) fn reap_thread(&mut self, tid: Tid) -> i32 {
        loop {
            match self.wait_in_kernel(tid, tid) {
                Ok((_, Status::Dead(status))) => return status,
                Ok(_) => sys::resume(tid, Resume::Continue, 0),
                Err(_) => return libc::SIGKILL,
            }
        }
    }

    /// Waits until a dying process is gone. The kernel notifies the parent only then, at a deterministic point.
    pub(crate) fn reap(&mut self, pid: Pid) {
        let Ok(&Process { id, parent, .. }) = self.process(pid) else { return };
        let host = self.host(pid);
        let threads = self.threads(pid);
        // One of these gets a SIGCHLD.
        let mut receivers = self.select_processes(|other, process| other != pid && process.is_subreaper);
        receivers.insert(0, parent);
        // An init inherits the zombies among the process's children.
        receivers.extend(self.init_of(pid).filter(|init| ![pid, parent].contains(init)));
        receivers.iter().for_each(|receiver| self.stop_threads(*receiver));
        let mut status = 0;
        if let Some(recorded) = self.init_status(pid) {
            self.reap_init(pid);
            status = recorded;
        } else {
            // The kernel reports the first thread only after all others have been reaped.
            for &tid in threads.iter().rev() {
                status = self.reap_thread(tid);
            }
        }
        self.end_vfork(pid);
        self.check_refusals(pid, status);
        self.processes.remove(&pid);
        self.events.push_back(Event::Exit { pid, host, status });
        for tid in threads {
            self.forget_thread(tid);
        }
        assert!(self.threads.values().all(|thread| thread.pid != pid), "a thread outlives process {pid}");
        self.kernel.remove_process(id);
        // As PID 1, the supervisor inherits the process's zombie children.
        while let Ok((tid, _)) = sys::wait(-1, libc::WNOHANG) {
            if self.threads.contains_key(&tid) {
                self.lost(tid);
            }
        }
        self.recheck_shared_futexes();
        receivers.into_iter().for_each(|receiver| self.child_changed(receiver));
        if pid == self.controller {
            self.end.get_or_insert(End::Exited(status));
        }
        self.remove_empty_namespaces();
    }

    /// Wakes the threads of a process that wait for children or handle `SIGCHLD`.
    pub(crate) fn child_changed(&mut self, parent: Pid) {
        self.recheck(|_, call| call.pid == parent && matches!(call.number, libc::SYS_wait4 | libc::SYS_waitid));
        self.signal_sent(parent);
    }

    /// Removes the record of a reaped thread.
    pub(crate) fn forget_thread(&mut self, tid: Tid) {
        let Some(thread) = self.threads.remove(&tid) else { return };
        if let Some(process) = self.processes.get_mut(&thread.pid) {
            process.threads.retain(|&other| other != tid);
            process.exited_cpu_time += self.kernel.thread(thread.id).cpu_time;
        }
        self.kernel.remove_thread(thread.id);
        for child in self.select_processes(|_, child| child.creator == tid && child.parent_death_signal != 0) {
            self.signal(child, self.process(child).map_or(0, |child| child.parent_death_signal));
        }
    }

    /// Lets the creator of a process continue if it waits in `vfork`.
    pub(crate) fn end_vfork(&mut self, pid: Pid) {
        if let Ok(process) = self.process_mut(pid)
            && std::mem::take(&mut process.vforked)
        {
            let creator = process.creator;
            if self.pid(creator).is_some() && self.finish_call(creator).is_ok() {
                self.enqueue(creator);
            }
        }
    }
}
