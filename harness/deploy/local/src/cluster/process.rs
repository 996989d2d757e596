//! Running processes on hosts: pausing, killing and measuring them.

mod throttle;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddrV4;
use std::os::unix::net::UnixStream;
use std::process::{Child, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use duress_clock::HostClock;
use duress_deploy_api::{ProcessState, Resource};
use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use self::throttle::Slow;
use super::hosts::HostNamespace;
use super::limits;
use super::process_tree::Family;
use super::procfs;
use crate::DeployError;
use crate::pidfd::PidFd;

/// How long a process may take to stop, go on or die. Waiting for a slow disk is the one thing
/// that can hold it up.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long what a process leaves behind may take to die.
const LEFTOVERS: Duration = Duration::from_secs(1);

/// A process on a host. Dropping it kills it.
#[derive(Debug)]
pub struct Process {
    pub(super) held: Arc<Held>,
    namespace: HostNamespace,
    control: Mutex<Option<UnixStream>>,
    state: Mutex<State>,
    slow: Mutex<Option<Slow>>,
    /// The host's clock, if its supervisor traces this process.
    clock: Option<Arc<HostClock>>,
}

/// By what it is known, and stopped.
#[derive(Debug)]
pub(super) struct Held {
    pub(super) host: String,
    pid: u32,
    handle: PidFd,
    /// Whatever it has started, in whatever groups and sessions.
    family: Family,
    /// Held while it is stopped or let go on.
    paused: Mutex<bool>,
}

/// What becomes of it.
#[derive(Debug)]
struct State {
    child: Child,
    /// The soft limits before the first change, of those that were changed.
    limits_before: BTreeMap<Resource, u64>,
    ended: Option<Ended>,
}

#[derive(Clone, Copy, Debug)]
struct Ended {
    status: ExitStatus,
    cpu_time: Duration,
}

impl Process {
    /// Takes ownership of a child that has just been started. If that fails, the child is killed.
    pub(super) fn adopt(
        mut child: Child,
        host: &str,
        namespace: &HostNamespace,
        control: Option<UnixStream>,
        clock: Option<Arc<HostClock>>,
    ) -> io::Result<Process> {
        let pid = child.id();
        let handle = PidFd::open(pid).inspect_err(|_| {
            // A failure to kill it would be one more symptom of the error that is returned.
            let _ = child.kill().and_then(|()| child.wait());
        })?;
        let (family, paused) = (Family::of(pid), Mutex::new(false));
        Ok(Process {
            held: Arc::new(Held { host: host.into(), pid, handle, family, paused }),
            namespace: namespace.clone(),
            control: Mutex::new(control),
            state: Mutex::new(State { child, limits_before: BTreeMap::new(), ended: None }),
            slow: Mutex::default(),
            clock,
        })
    }
}

impl Held {
    /// To it and to all that it has started.
    fn signal(&self, signal: Signal) -> Result<(), DeployError> {
        match self.handle.send(signal) {
            // Not reaped yet, or only just: its number is no other group's.
            Ok(()) => {
                let _ = killpg(Pid::from_raw(self.pid as i32), signal);
                self.family.signal(signal);
                Ok(())
            }
            Err(Errno::ESRCH) => Ok(()),
            Err(e) => Err(DeployError::kernel(format!("send {signal} to process {}", self.pid), e)),
        }
    }

    /// Kills what it leaves behind, and waits a moment until that is gone: its next life may need the
    /// ports, or the locks on its files.
    fn sweep(&self) {
        let deadline = Instant::now() + LEFTOVERS;
        while self.family.signal(Signal::SIGKILL) > 0 && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Stops it or lets it go on for a moment, as one does again and again to slow it down; one
    /// that is [paused](Process::pause) stays so. Doesn't wait for the effect.
    pub(super) fn doze(&self, asleep: bool) -> Result<(), DeployError> {
        let paused = lock(&self.paused);
        if *paused {
            return Ok(());
        }
        self.signal(if asleep { Signal::SIGSTOP } else { Signal::SIGCONT })
    }
}

impl Process {
    /// The process id, as numbered inside the sandbox.
    pub fn pid(&self) -> u32 {
        self.held.pid
    }

    /// The host it runs on.
    pub fn host(&self) -> &str {
        &self.held.host
    }

    /// The host's network namespace.
    pub(crate) fn namespace(&self) -> &HostNamespace {
        &self.namespace
    }

    /// This side of the control channel, once. It is in blocking mode.
    pub fn take_control(&self) -> Option<UnixStream> {
        lock(&self.control).take()
    }

    /// Kills it (SIGKILL) and waits until it is gone, every thread of it. Killing what has ended
    /// already does nothing.
    ///
    /// # Errors
    /// If it isn't gone after 10 s, or the kernel refuses.
    pub fn kill(&self) -> Result<(), DeployError> {
        if lock(&self.state).ended.is_some() {
            return Ok(());
        }
        self.held.signal(Signal::SIGKILL)?;
        match self.wait(PATIENCE)? {
            Some(_) => Ok(()),
            None => Err(self.wrong_state(ProcessState::Gone)),
        }
    }

    /// Sends it, and nobody else, a signal. One that has ended already gets none.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn send(&self, signal: Signal) -> Result<(), DeployError> {
        match self.held.handle.send(signal) {
            Ok(()) | Err(Errno::ESRCH) => Ok(()),
            Err(e) => Err(DeployError::kernel(format!("send {signal} to process {}", self.pid()), e)),
        }
    }

    /// Stops it (SIGSTOP) and returns when /proc shows every thread of it stopped.
    ///
    /// # Errors
    /// If it isn't stopped after 10 s (perhaps because it has ended), or the kernel refuses.
    pub fn pause(&self) -> Result<(), DeployError> {
        self.set_paused(true)
    }

    /// Lets it go on (SIGCONT) and returns when /proc shows it doing so.
    ///
    /// # Errors
    /// If it doesn't run after 10 s (perhaps because it has ended), or the kernel refuses.
    pub fn resume(&self) -> Result<(), DeployError> {
        self.set_paused(false)
    }

    fn set_paused(&self, pause: bool) -> Result<(), DeployError> {
        let (signal, wanted) = match pause {
            true => (Signal::SIGSTOP, ProcessState::Stopped),
            false => (Signal::SIGCONT, ProcessState::Running),
        };
        // Whoever slows it must not interfere before the effect is seen.
        let mut paused = lock(&self.held.paused);
        *paused = pause;
        self.held.signal(signal)?;
        self.until(wanted)
    }

    /// Stops it or lets it go on for a moment, as one does again and again to slow it down; one
    /// that is [paused](Process::pause) stays so. Doesn't wait for the effect.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn doze(&self, asleep: bool) -> Result<(), DeployError> {
        self.held.doze(asleep)
    }

    /// How much of something it has now.
    ///
    /// # Errors
    /// If it has ended, or /proc can't be read.
    pub fn used(&self, resource: Resource) -> Result<u64, DeployError> {
        let used = self.alive(|_, pid| limits::used(pid, resource));
        used.map_err(|e| DeployError::kernel(format!("read what process {} uses", self.pid()), e))
    }

    /// Where its TCP sockets listen, and those of what it has started, in the order of the addresses.
    ///
    /// # Errors
    /// If it has ended, or /proc can't be read.
    pub fn listening(&self) -> Result<Vec<SocketAddrV4>, DeployError> {
        let found = self.alive(|_, _| procfs::listening(&self.held.family.all()));
        found.map_err(|e| DeployError::kernel(format!("read the sockets of process {}", self.pid()), e))
    }

    /// The limit in force on what it may have, as the kernel tells it; the largest number for none.
    ///
    /// # Errors
    /// If it has ended, or /proc can't be read.
    pub fn limit(&self, resource: Resource) -> Result<u64, DeployError> {
        let limit = self.alive(|_, pid| limits::in_force(pid, resource));
        limit.map_err(|e| DeployError::kernel(format!("read the limits of process {}", self.pid()), e))
    }

    /// The limit with which it may have so much more than it has now.
    ///
    /// # Errors
    /// If it has ended, or /proc can't be read.
    pub fn limit_with_spare(&self, resource: Resource, spare: u64) -> Result<u64, DeployError> {
        let limit = self.alive(|_, pid| limits::with_spare(pid, resource, spare));
        limit.map_err(|e| DeployError::kernel(format!("read what process {} uses", self.pid()), e))
    }

    /// Limits what it may have; `None` gives back what it had at first. It is the soft limit: a
    /// program that raises its own limits gets around it.
    ///
    /// # Errors
    /// If it has ended, or the kernel refuses.
    pub fn set_limit(&self, resource: Resource, limit: Option<u64>) -> Result<(), DeployError> {
        let set = self.alive(|state, pid| {
            let Some(limit) = limit.or_else(|| state.limits_before.get(&resource).copied()) else { return Ok(()) };
            let old = limits::set(pid, resource, limit)?;
            state.limits_before.entry(resource).or_insert(old);
            Ok(())
        });
        set.map_err(|e| DeployError::kernel(format!("limit process {}", self.pid()), e))
    }

    /// Does something to it while its number is certainly its own.
    fn alive<T>(&self, f: impl FnOnce(&mut State, u32) -> io::Result<T>) -> io::Result<T> {
        let mut state = lock(&self.state);
        if state.ended.is_some() { Err(io::ErrorKind::NotFound.into()) } else { f(&mut state, self.pid()) }
    }

    /// What it is doing, as /proc has it now.
    pub fn state(&self) -> ProcessState {
        let state = lock(&self.state);
        if state.ended.is_some() {
            return ProcessState::Gone;
        }
        // Not reaped yet, so the number is still this process's.
        procfs::state(self.pid(), self.clock.as_deref()).unwrap_or_else(|e| {
            tracing::warn!(host = self.host(), pid = self.pid(), error = %e, "can't read the state of a process");
            ProcessState::Unknown
        })
    }

    /// Its exit status, if it has ended.
    ///
    /// # Errors
    /// If the kernel refuses to tell.
    pub fn try_wait(&self) -> Result<Option<ExitStatus>, DeployError> {
        self.wait(Duration::ZERO)
    }

    /// Waits for its end; none if it has not ended `within` that time.
    ///
    /// # Errors
    /// If the kernel refuses to tell.
    pub fn wait(&self, within: Duration) -> Result<Option<ExitStatus>, DeployError> {
        if let Some(ended) = lock(&self.state).ended {
            return Ok(Some(ended.status));
        }
        let failed = |e| DeployError::kernel("wait for a process", e);
        if !self.held.handle.ended(within).map_err(failed)? {
            return Ok(None);
        }
        let mut state = lock(&self.state);
        // Somebody else may have waited as well.
        if let Some(ended) = state.ended {
            return Ok(Some(ended.status));
        }
        // The clock goes with the process, so it is read before reaping.
        let cpu_time = procfs::cpu_time(self.pid()).unwrap_or_default();
        let status = state.child.wait().map_err(failed)?;
        self.held.sweep();
        state.ended = Some(Ended { status, cpu_time });
        Ok(Some(status))
    }

    /// CPU time it has used so far, user and system, all threads; in the end, all it ever used.
    /// Children it started itself don't count. Zero should the kernel refuse to tell.
    pub fn cpu_time(&self) -> Duration {
        match lock(&self.state).ended {
            Some(ended) => ended.cpu_time,
            None => procfs::cpu_time(self.pid()).unwrap_or_default(),
        }
    }

    /// Waits until /proc shows the wanted state. There is no event to wait for that covers every
    /// thread, so it looks again and again, ever more slowly.
    fn until(&self, wanted: ProcessState) -> Result<(), DeployError> {
        let deadline = Instant::now() + PATIENCE;
        let mut pause = Duration::from_micros(20);
        loop {
            let seen = self.state();
            if seen == wanted
                && (wanted != ProcessState::Stopped || self.held.family.stands_still(self.clock.as_deref()))
            {
                return Ok(());
            }
            if seen == ProcessState::Gone || Instant::now() >= deadline {
                return Err(self.wrong_state(wanted));
            }
            thread::sleep(pause);
            pause = (pause * 2).min(Duration::from_millis(5));
        }
    }

    fn wrong_state(&self, wanted: ProcessState) -> DeployError {
        let (pid, host, seen) = (self.pid(), self.host().into(), self.state());
        DeployError::State { pid, host, wanted, seen, within: PATIENCE }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(e) = self.kill() {
            tracing::warn!(host = self.host(), pid = self.pid(), error = %e, "a process outlives its owner");
        }
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
