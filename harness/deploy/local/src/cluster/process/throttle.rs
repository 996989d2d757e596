//! Throttles a process by stopping and resuming it once per time slice. A cgroup CPU quota would do the same, but is
//! rarely available to unprivileged users.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use duress_deploy_api::{DutyCycle, ProcessActivity, ProcessState};

use super::{LocalProcess, SignalTarget};
use crate::DeployError;

/// How often a process's state is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(1);
/// A whole slice, in parts per million.
const ALL: u32 = 1_000_000;

/// A thread that throttles a process. Dropping it ends the throttling asynchronously.
#[derive(Debug)]
pub(super) struct Throttler {
    /// The fraction of each slice that the process runs, in parts per million.
    share: Arc<AtomicU32>,
    slice: Duration,
    stopping: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Throttler {
    fn start(process: Arc<SignalTarget>, DutyCycle { share, slice }: DutyCycle) -> io::Result<Throttler> {
        let parts = Arc::new(AtomicU32::new(share));
        let stopping = Arc::new(AtomicBool::new(false));
        let shared = (parts.clone(), stopping.clone());
        let work = move || {
            let began = Instant::now();
            let set_stopped = |stopped| {
                if let Err(error) = process.set_stopped(stopped) {
                    tracing::warn!(host = process.host, "cannot throttle the process: {error}");
                }
            };
            let mut number = 0;
            while !shared.1.load(Ordering::Relaxed) {
                let awake = slice.mul_f64(f64::from(shared.0.load(Ordering::Relaxed).min(ALL)) / f64::from(ALL));
                let sleep_until = |at: Duration| thread::sleep(at.saturating_sub(began.elapsed()));
                set_stopped(false);
                sleep_until(slice * number + awake);
                if awake < slice {
                    set_stopped(true);
                }
                number += 1;
                sleep_until(slice * number);
                // After a late wakeup, skip the missed slices instead of catching up.
                number = number.max((began.elapsed().as_nanos() / slice.as_nanos().max(1)) as u32);
            }
            set_stopped(false);
        };
        let thread = thread::Builder::new().name("slow".into()).spawn(work)?;
        Ok(Throttler { share: parts, slice, stopping, thread: Some(thread) })
    }

    /// Ends the throttling and waits for the thread to exit.
    fn stop(mut self) {
        self.stopping.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // The thread cannot panic.
            let _ = thread.join();
        }
    }
}

impl Drop for Throttler {
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::Relaxed);
    }
}

impl LocalProcess {
    /// Throttles the process to a duty cycle. `None` removes the throttle and waits for that to take effect. A
    /// [paused](LocalProcess::pause) process stays paused.
    ///
    /// # Errors
    /// If the throttling thread cannot be spawned.
    pub fn slow(&self, duty_cycle: Option<DutyCycle>) -> Result<(), DeployError> {
        let mut slow = self.throttler.lock();
        match (slow.as_ref(), duty_cycle) {
            (Some(slow), Some(DutyCycle { share, slice })) if slow.slice == slice => {
                slow.share.store(share, Ordering::Relaxed);
            }
            (_, duty_cycle) => {
                if let Some(slow) = slow.take() {
                    slow.stop();
                }
                let started =
                    duty_cycle.map(|duty_cycle| Throttler::start(self.target.clone(), duty_cycle)).transpose();
                *slow = started.map_err(|e| DeployError::kernel("start a thread", e))?;
            }
        }
        Ok(())
    }

    /// Samples the process's activity, blocking for `duration`.
    pub fn watch(&self, duration: Duration) -> ProcessActivity {
        let began = Instant::now();
        let before = self.cpu_time();
        let mut samples = 0_u32;
        let mut stopped = 0_u32;
        while began.elapsed() < duration {
            samples += 1;
            stopped += u32::from(self.state() == ProcessState::Stopped);
            thread::sleep(SAMPLE_INTERVAL);
        }
        ProcessActivity {
            stopped: f64::from(stopped) / f64::from(samples.max(1)),
            used: self.cpu_time().saturating_sub(before).as_secs_f64() / began.elapsed().as_secs_f64(),
        }
    }
}
