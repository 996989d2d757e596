//! Throttles a process by stopping and resuming it once per time slice. A cgroup CPU quota would do the same, but is
//! rarely available to unprivileged users.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use duress_deploy_api::{ProcessState, Slowness, Watched};

use super::{Held, Process, lock};
use crate::DeployError;

/// How often a process's state is sampled.
const LOOK: Duration = Duration::from_millis(1);
/// A whole slice, in parts per million.
const ALL: u32 = 1_000_000;

/// A thread that throttles a process. Dropping it ends the throttling asynchronously.
#[derive(Debug)]
pub(super) struct Slow {
    /// The fraction of each slice that the process runs, in parts per million.
    share: Arc<AtomicU32>,
    slice: Duration,
    over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Slow {
    fn start(process: Arc<Held>, Slowness { share, slice }: Slowness) -> io::Result<Slow> {
        let (parts, over) = (Arc::new(AtomicU32::new(share)), Arc::new(AtomicBool::new(false)));
        let theirs = (parts.clone(), over.clone());
        let work = move || {
            let began = Instant::now();
            let doze = |asleep| {
                if let Err(error) = process.doze(asleep) {
                    tracing::warn!(host = process.host, "can't slow it: {error}");
                }
            };
            let mut number = 0;
            while !theirs.1.load(Ordering::Relaxed) {
                let awake = slice.mul_f64(f64::from(theirs.0.load(Ordering::Relaxed).min(ALL)) / f64::from(ALL));
                let sleep_until = |at: Duration| thread::sleep(at.saturating_sub(began.elapsed()));
                doze(false);
                sleep_until(slice * number + awake);
                if awake < slice {
                    doze(true);
                }
                number += 1;
                sleep_until(slice * number);
                // After a late wakeup, skip the missed slices instead of catching up.
                number = number.max((began.elapsed().as_nanos() / slice.as_nanos().max(1)) as u32);
            }
            doze(false);
        };
        let thread = thread::Builder::new().name("slow".into()).spawn(work)?;
        Ok(Slow { share: parts, slice, over, thread: Some(thread) })
    }

    /// Ends the throttling and waits for the thread to exit.
    fn stop(mut self) {
        self.over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // The thread cannot panic.
            let _ = thread.join();
        }
    }
}

impl Drop for Slow {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
    }
}

impl Process {
    /// Throttles the process to a duty cycle. `None` removes the throttle and waits for that to take effect. A
    /// [paused](Process::pause) process stays paused.
    ///
    /// # Errors
    /// If the throttling thread cannot be spawned.
    pub fn slow(&self, slowness: Option<Slowness>) -> Result<(), DeployError> {
        let mut slow = lock(&self.slow);
        match (slow.as_ref(), slowness) {
            (Some(slow), Some(Slowness { share, slice })) if slow.slice == slice => {
                slow.share.store(share, Ordering::Relaxed);
            }
            (_, slowness) => {
                if let Some(slow) = slow.take() {
                    slow.stop();
                }
                let started = slowness.map(|slowness| Slow::start(self.held.clone(), slowness)).transpose();
                *slow = started.map_err(|e| DeployError::kernel("start a thread", e))?;
            }
        }
        Ok(())
    }

    /// Samples the process's activity, blocking for `duration`.
    pub fn watch(&self, duration: Duration) -> Watched {
        let (began, before) = (Instant::now(), self.cpu_time());
        let (mut looks, mut stopped) = (0_u32, 0_u32);
        while began.elapsed() < duration {
            looks += 1;
            stopped += u32::from(self.state() == ProcessState::Stopped);
            thread::sleep(LOOK);
        }
        Watched {
            stopped: f64::from(stopped) / f64::from(looks.max(1)),
            used: self.cpu_time().saturating_sub(before).as_secs_f64() / began.elapsed().as_secs_f64(),
        }
    }
}
