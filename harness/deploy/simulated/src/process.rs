//! The controller's handle to a simulated process.

use std::os::unix::net::UnixStream;
use std::process::Child;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use duress_core::history::fault_details::StackFrame;
use duress_deploy_api::{
    AcceptProbe, DutyCycle, Error, ErrorKind, Exit, Process, ProcessActivity, ProcessId, ProcessState, Resource,
};
use duress_local::PidFd;
use duress_supervisor::Pid;
use parking_lot::Mutex;

use crate::process_control::{Operation, Request};

/// How long a killed process may take to exit, in virtual time.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the state of a throttled process is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(crate) struct SimulatedProcess {
    pid: Pid,
    handle: PidFd,
    child: Mutex<Child>,
    control: Mutex<Option<UnixStream>>,
    /// Set once the process is reaped, after which its PID may be reused.
    exit: OnceLock<Exit>,
    /// The latest reading of the virtual CPU time, in nanoseconds.
    cpu_time: AtomicU64,
}

impl SimulatedProcess {
    pub(crate) fn adopt(child: Child, control: Option<UnixStream>) -> Result<SimulatedProcess, Error> {
        Ok(SimulatedProcess {
            pid: child.id() as Pid,
            handle: PidFd::open(child.id()).map_err(|e| Error::failed(format!("cannot watch a process: {e}")))?,
            child: Mutex::new(child),
            control: Mutex::new(control),
            exit: OnceLock::new(),
            cpu_time: AtomicU64::new(0),
        })
    }

    fn request(&self, operation: Operation) -> Result<u64, Error> {
        match self.exit.get() {
            Some(exit) => Err(Error::gone(format!("process {} has ended with {exit}", self.pid))),
            None => Request::Live(self.pid, operation).send(),
        }
    }

    fn request_unless_gone(&self, operation: Operation) -> Result<(), Error> {
        match self.request(operation) {
            Err(error) if error.kind != ErrorKind::Gone => Err(error),
            _ => Ok(()),
        }
    }
}

impl Process for SimulatedProcess {
    fn id(&self) -> ProcessId {
        ProcessId(self.pid as u64)
    }

    fn take_control(&self) -> Option<UnixStream> {
        self.control.lock().take()
    }

    fn kill(&self) -> Result<(), Error> {
        if self.exit.get().is_none() {
            // The supervisor forgets the CPU time of a dead process.
            self.cpu_time();
            Request::Kill(self.pid).send()?;
        }
        self.wait(KILL_TIMEOUT)?.map(drop).ok_or_else(|| Error::failed(format!("process {} survived a kill", self.pid)))
    }

    fn ask_to_end(&self, signal: i32) -> Result<(), Error> {
        self.request_unless_gone(Operation::Signal(signal))
    }

    fn wait(&self, timeout: Duration) -> Result<Option<Exit>, Error> {
        let failed = |e| Error::failed(format!("cannot wait for process {}: {e}", self.pid));
        if self.exit.get().is_none() && self.handle.wait_for_exit(timeout).map_err(failed)? {
            let mut child = self.child.lock();
            if self.exit.get().is_none() {
                // Descendants would keep ports and file locks from the next incarnation.
                Request::Kill(self.pid).send()?;
                let status = child.wait().map_err(failed)?;
                self.exit.get_or_init(|| status.into());
            }
        }
        Ok(self.exit.get().copied())
    }

    fn state(&self) -> ProcessState {
        match self.request(Operation::IsStopped) {
            Ok(0) => ProcessState::Running,
            Ok(_) => ProcessState::Stopped,
            Err(error) if error.kind == ErrorKind::Gone => ProcessState::Gone,
            Err(_) => ProcessState::Unknown,
        }
    }

    fn cpu_time(&self) -> Duration {
        if let Ok(nanos) = self.request(Operation::CpuTime) {
            self.cpu_time.store(nanos, Ordering::Relaxed);
        }
        Duration::from_nanos(self.cpu_time.load(Ordering::Relaxed))
    }

    fn pause(&self) -> Result<(), Error> {
        self.request(Operation::SetPaused(true)).map(drop)
    }

    fn resume(&self) -> Result<(), Error> {
        self.request(Operation::SetPaused(false)).map(drop)
    }

    fn slow(&self, duty_cycle: Option<DutyCycle>) -> Result<(), Error> {
        self.request_unless_gone(Operation::Slow(duty_cycle))
    }

    fn watch(&self, duration: Duration) -> ProcessActivity {
        let began = Instant::now();
        let cpu_before = self.cpu_time();
        let mut samples = 0_u32;
        let mut stopped = 0_u32;
        while samples == 0 || began.elapsed() < duration {
            samples += 1;
            stopped += u32::from(self.state() == ProcessState::Stopped);
            std::thread::sleep(SAMPLE_INTERVAL);
        }
        let used = self.cpu_time().saturating_sub(cpu_before).div_duration_f64(began.elapsed());
        ProcessActivity { stopped: f64::from(stopped) / f64::from(samples), used }
    }

    fn used(&self, resource: Resource) -> Result<u64, Error> {
        self.request(Operation::Used(resource))
    }

    fn limit(&self, resource: Resource) -> Result<u64, Error> {
        self.request(Operation::Limit(resource))
    }

    fn limit_with_spare(&self, resource: Resource, spare: u64) -> Result<u64, Error> {
        self.request(Operation::LimitWithSpare(resource, spare))
    }

    fn set_limit(&self, resource: Resource, limit: Option<u64>) -> Result<(), Error> {
        self.request(Operation::SetLimit(resource, limit)).map(drop)
    }

    fn knock(&self, _attempts: u32) -> Result<AcceptProbe, Error> {
        Err(Error::failed("the simulator cannot verify a limit on open files"))
    }

    fn stall_thread(&self, choice: u64) -> Result<(), Error> {
        self.request(Operation::Stall(choice)).map(drop)
    }

    fn release_threads(&self) -> Result<(), Error> {
        self.request_unless_gone(Operation::ReleaseThreads)
    }

    fn stalled_threads(&self) -> usize {
        self.request(Operation::StalledThreads).unwrap_or(0) as usize
    }

    fn cpu_time_if_blocked(&self) -> Option<Duration> {
        self.request(Operation::CpuTimeIfBlocked).ok().filter(|time| *time > 0).map(Duration::from_nanos)
    }

    fn request_stacks(&self, may_exit: bool) -> bool {
        self.request(Operation::RequestStacks { may_exit }).is_ok_and(|asked| asked > 0)
    }

    fn backtrace(&self) -> Vec<StackFrame> {
        self.exit.get().map(|exit| crate::backtrace::of_exit(self.pid, *exit)).unwrap_or_default()
    }
}

impl Drop for SimulatedProcess {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            tracing::warn!(pid = self.pid, %error, "a process is still running after its handle was dropped");
        }
    }
}
