//! Running processes on hosts: pausing, killing and measuring them.

mod stall;
mod throttle;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddrV4;
use std::os::unix::net::UnixStream;
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use duress_clock::HostClock;
use duress_deploy_api::{ProcessState, Resource};
use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use parking_lot::Mutex;

use self::stall::Stall;
use self::throttle::Throttler;
use super::hosts::HostNamespace;
use super::limits;
use super::output::OutputPipe;
use super::pid_namespace::{self, AbortWatch};
use super::process_tree::{ProcessTree, UtsNamespace};
use super::procfs;
use crate::DeployError;
use crate::pidfd::PidFd;

/// How long a process may take to stop, resume or die. Only a slow disk can delay that.
const STATE_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a process's descendants may take to die.
const DESCENDANT_TIMEOUT: Duration = Duration::from_secs(1);

/// A process on a host. Dropping it kills it.
#[derive(Debug)]
pub struct LocalProcess {
    pub(super) target: Arc<SignalTarget>,
    namespace: HostNamespace,
    control: Mutex<Option<UnixStream>>,
    state: Mutex<ChildState>,
    throttler: Mutex<Option<Throttler>>,
    stalls: Mutex<Vec<Stall>>,
    /// The host's clock, if its supervisor traces this process.
    clock: Option<Arc<HostClock>>,
    /// Set unless the process writes to its log directly.
    output: Option<Arc<OutputPipe>>,
    /// Whether the process is PID 1 of a container.
    is_init: bool,
    pub(crate) aborts: AbortWatch,
}

/// The identity of a process and the means to signal it, shared with the throttling thread.
#[derive(Debug)]
pub(super) struct SignalTarget {
    pub(super) host: String,
    pid: u32,
    handle: PidFd,
    /// All descendants, regardless of process group or session.
    tree: ProcessTree,
    /// Whether the process is paused. The lock serializes SIGSTOP and SIGCONT.
    paused: Mutex<bool>,
}

/// The mutable state of a child process.
#[derive(Debug)]
struct ChildState {
    child: Child,
    /// The soft limits before the first change, of those that were changed.
    limits_before: BTreeMap<Resource, u64>,
    ended: Option<ExitRecord>,
}

#[derive(Clone, Copy, Debug)]
struct ExitRecord {
    status: ExitStatus,
    cpu_time: Duration,
}

impl LocalProcess {
    /// Takes ownership of a child that has just been started. If that fails, the child is killed.
    pub(super) fn adopt(
        mut child: Child,
        uts: UtsNamespace,
        host: &str,
        namespace: &HostNamespace,
        control: Option<UnixStream>,
        clock: Option<Arc<HostClock>>,
        output: Option<Arc<OutputPipe>>,
    ) -> io::Result<LocalProcess> {
        let pid = child.id();
        let handle = PidFd::open(pid).inspect_err(|_| {
            // A failure to kill it would be one more symptom of the error that is returned.
            let _ = child.kill().and_then(|()| child.wait());
        })?;
        let tree = ProcessTree::new(pid, uts);
        let paused = Mutex::new(false);
        Ok(LocalProcess {
            target: Arc::new(SignalTarget { host: host.into(), pid, handle, tree, paused }),
            namespace: namespace.clone(),
            control: Mutex::new(control),
            state: Mutex::new(ChildState { child, limits_before: BTreeMap::new(), ended: None }),
            throttler: Mutex::default(),
            stalls: Mutex::default(),
            clock,
            output,
            is_init: duress_linux::procfs::is_nested_init(pid as i32),
            aborts: AbortWatch::default(),
        })
    }
}

impl SignalTarget {
    /// Signals the process and all its descendants.
    fn signal(&self, signal: Signal) -> Result<(), DeployError> {
        match self.handle.send(signal) {
            // The process was still unreaped, so its PID cannot name another process group.
            Ok(()) => {
                let _ = killpg(Pid::from_raw(self.pid as i32), signal);
                self.tree.signal(signal);
                Ok(())
            }
            Err(Errno::ESRCH) => Ok(()),
            Err(e) => Err(DeployError::kernel(format!("send {signal} to process {}", self.pid), e)),
        }
    }

    /// Kills the descendants and waits briefly for them to exit, because the next incarnation may need their ports or
    /// file locks.
    fn kill_descendants(&self) {
        let deadline = Instant::now() + DESCENDANT_TIMEOUT;
        while self.tree.signal(Signal::SIGKILL) > 0 && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Stops or resumes the process for throttling, without waiting. A [paused](LocalProcess::pause) process stays paused.
    pub(super) fn set_stopped(&self, stopped: bool) -> Result<(), DeployError> {
        let paused = self.paused.lock();
        if *paused {
            return Ok(());
        }
        self.signal(if stopped { Signal::SIGSTOP } else { Signal::SIGCONT })
    }
}

impl LocalProcess {
    /// The process id, as numbered inside the sandbox.
    pub fn pid(&self) -> u32 {
        self.target.pid
    }

    /// The name of the process's host.
    pub fn host(&self) -> &str {
        &self.target.host
    }

    /// The host's network namespace.
    pub(crate) fn namespace(&self) -> &HostNamespace {
        &self.namespace
    }

    /// Takes the local end of the control channel, a blocking stream.
    pub fn take_control(&self) -> Option<UnixStream> {
        self.control.lock().take()
    }

    /// Sends SIGKILL and waits for all threads to exit. Does nothing if the process has already exited.
    ///
    /// # Errors
    /// If the process is still alive after 10 s, or the kernel refuses.
    pub fn kill(&self) -> Result<(), DeployError> {
        if self.state.lock().ended.is_some() {
            return Ok(());
        }
        self.target.signal(Signal::SIGKILL)?;
        match self.wait(STATE_CHANGE_TIMEOUT)? {
            Some(_) => Ok(()),
            None => Err(self.wrong_state(ProcessState::Gone)),
        }
    }

    /// Signals the process but not its descendants. Does nothing if it has exited.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn send(&self, signal: Signal) -> Result<(), DeployError> {
        match self.target.handle.send(signal) {
            Ok(()) | Err(Errno::ESRCH) => Ok(()),
            Err(e) => Err(DeployError::kernel(format!("send {signal} to process {}", self.pid()), e)),
        }
    }

    /// Sends SIGSTOP and waits until /proc shows all threads as stopped.
    ///
    /// # Errors
    /// If the process has exited or is not stopped after 10 s, or the kernel refuses.
    pub fn pause(&self) -> Result<(), DeployError> {
        self.set_paused(true)
    }

    /// Sends SIGCONT and waits until /proc shows the process as running.
    ///
    /// # Errors
    /// If the process has exited or is not running after 10 s, or the kernel refuses.
    pub fn resume(&self) -> Result<(), DeployError> {
        self.set_paused(false)
    }

    fn set_paused(&self, pause: bool) -> Result<(), DeployError> {
        let (signal, wanted) = match pause {
            true => (Signal::SIGSTOP, ProcessState::Stopped),
            false => (Signal::SIGCONT, ProcessState::Running),
        };
        // Hold the lock so that the throttling thread cannot interfere before the state is confirmed.
        let mut paused = self.target.paused.lock();
        *paused = pause;
        // A stalled thread is traced whenever no stop signal holds it.
        self.trace_stalled_threads(true);
        self.target.signal(signal)?;
        self.trace_stalled_threads(!pause);
        self.wait_for_state(wanted)
    }

    /// Stops or resumes the process for throttling, without waiting. A [paused](LocalProcess::pause) process stays paused.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn set_stopped(&self, stopped: bool) -> Result<(), DeployError> {
        self.target.set_stopped(stopped)
    }

    /// The current usage of a resource.
    ///
    /// # Errors
    /// If the process has exited, or /proc cannot be read.
    pub fn used(&self, resource: Resource) -> Result<u64, DeployError> {
        let used = self.with_pid(|_, pid| limits::used(pid, resource));
        used.map_err(|e| DeployError::kernel(format!("read the resource usage of process {}", self.pid()), e))
    }

    /// The sorted TCP listening addresses of the process and its descendants.
    ///
    /// # Errors
    /// If the process has exited, or /proc cannot be read.
    pub fn listening(&self) -> Result<Vec<SocketAddrV4>, DeployError> {
        let found = self.with_pid(|_, _| procfs::listening(&self.target.tree.all()));
        found.map_err(|e| DeployError::kernel(format!("read the sockets of process {}", self.pid()), e))
    }

    /// The active limit of a resource, or `u64::MAX` if unlimited.
    ///
    /// # Errors
    /// If the process has exited, or /proc cannot be read.
    pub fn limit(&self, resource: Resource) -> Result<u64, DeployError> {
        let limit = self.with_pid(|_, pid| limits::soft_limit(pid, resource));
        limit.map_err(|e| DeployError::kernel(format!("read the limits of process {}", self.pid()), e))
    }

    /// Computes the limit that leaves `spare` above the current usage.
    ///
    /// # Errors
    /// If the process has exited, or /proc cannot be read.
    pub fn limit_with_spare(&self, resource: Resource, spare: u64) -> Result<u64, DeployError> {
        let limit = self.with_pid(|_, pid| limits::with_spare(pid, resource, spare));
        limit.map_err(|e| DeployError::kernel(format!("read the resource usage of process {}", self.pid()), e))
    }

    /// Sets the soft limit of a resource; `None` restores the original. A program can bypass this by raising its own
    /// limit.
    ///
    /// # Errors
    /// If the process has exited, or the kernel refuses.
    pub fn set_limit(&self, resource: Resource, limit: Option<u64>) -> Result<(), DeployError> {
        let set = self.with_pid(|state, pid| {
            let Some(limit) = limit.or_else(|| state.limits_before.get(&resource).copied()) else { return Ok(()) };
            let old = limits::set(pid, resource, limit)?;
            state.limits_before.entry(resource).or_insert(old);
            Ok(())
        });
        set.map_err(|e| DeployError::kernel(format!("limit process {}", self.pid()), e))
    }

    /// Calls `f` while the process is unreaped, so that its PID cannot be reused.
    fn with_pid<T>(&self, f: impl FnOnce(&mut ChildState, u32) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.state.lock();
        if state.ended.is_some() { Err(io::ErrorKind::NotFound.into()) } else { f(&mut state, self.program()) }
    }

    /// The process to which limits and CPU time refer.
    fn program(&self) -> u32 {
        if self.is_init { limits::program_of(self.pid()) } else { self.pid() }
    }

    /// Completes the log. This precedes every report of an exit.
    fn flush_output(&self) {
        if let Some(output) = &self.output {
            output.flush();
        }
    }

    /// The current state according to /proc.
    pub fn state(&self) -> ProcessState {
        let state = self.state.lock();
        if state.ended.is_some() {
            return ProcessState::Gone;
        }
        // The process is unreaped, so the PID still refers to it.
        let seen = procfs::state(self.pid(), self.clock.as_deref()).unwrap_or_else(|e| {
            tracing::warn!(host = self.host(), pid = self.pid(), error = %e, "cannot read the state of a process");
            ProcessState::Unknown
        });
        if seen == ProcessState::Gone {
            self.flush_output();
        }
        seen
    }

    /// The exit status, if the process has exited.
    ///
    /// # Errors
    /// If waiting fails.
    pub fn try_wait(&self) -> Result<Option<ExitStatus>, DeployError> {
        self.wait(Duration::ZERO)
    }

    /// Waits for the process to exit. Returns `None` on timeout.
    ///
    /// # Errors
    /// If waiting fails.
    pub fn wait(&self, timeout: Duration) -> Result<Option<ExitStatus>, DeployError> {
        if let Some(ended) = self.state.lock().ended {
            return Ok(Some(ended.status));
        }
        let failed = |e| DeployError::kernel("wait for a process", e);
        let has_exited = match self.is_init {
            true => pid_namespace::wait_for_exit(self.pid(), &self.target.handle, timeout),
            false => self.target.handle.wait_for_exit(timeout),
        };
        if !has_exited.map_err(failed)? {
            return Ok(None);
        }
        let mut state = self.state.lock();
        // Another thread may have reaped it meanwhile.
        if let Some(ended) = state.ended {
            return Ok(Some(ended.status));
        }
        // Reaping destroys the CPU clock, so read it first.
        let cpu_time = procfs::cpu_time(self.pid()).unwrap_or_default();
        let status = self.aborts.correct(state.child.wait().map_err(failed)?);
        self.target.kill_descendants();
        self.flush_output();
        state.ended = Some(ExitRecord { status, cpu_time });
        Ok(Some(status))
    }

    /// The user and system CPU time of all threads so far, or the final total after exit. Excludes children. Zero if it
    /// cannot be read.
    pub fn cpu_time(&self) -> Duration {
        match self.state.lock().ended {
            Some(ended) => ended.cpu_time,
            None => procfs::cpu_time(self.program()).unwrap_or_default(),
        }
    }

    /// Polls /proc with exponential backoff until it shows `wanted`. No event covers all threads.
    fn wait_for_state(&self, wanted: ProcessState) -> Result<(), DeployError> {
        let deadline = Instant::now() + STATE_CHANGE_TIMEOUT;
        let mut backoff = Duration::from_micros(20);
        loop {
            let seen = self.state();
            if seen == wanted && (wanted != ProcessState::Stopped || self.target.tree.is_stopped(self.clock.as_deref()))
            {
                return Ok(());
            }
            if seen == ProcessState::Gone || Instant::now() >= deadline {
                return Err(self.wrong_state(wanted));
            }
            thread::sleep(backoff);
            backoff = (backoff * 2).min(Duration::from_millis(5));
        }
    }

    fn wrong_state(&self, wanted: ProcessState) -> DeployError {
        let pid = self.pid();
        let host = self.host().into();
        let seen = self.state();
        DeployError::State { pid, host, wanted, seen, within: STATE_CHANGE_TIMEOUT }
    }
}

impl Drop for LocalProcess {
    fn drop(&mut self) {
        if let Err(e) = self.kill() {
            tracing::warn!(host = self.host(), pid = self.pid(), error = %e, "a process is still running after its handle was dropped");
        }
    }
}
