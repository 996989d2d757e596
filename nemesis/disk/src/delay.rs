//! The calls that wait for a slow disk. A call takes effect when its wait ends, so a power loss meanwhile loses it.

use std::fmt;
use std::time::{Duration, Instant};

use duress_deploy_api::disks::{DiskEffect, DiskRule};
use duress_linux::procfs;
use parking_lot::{Condvar, Mutex};

/// How often to check whether a waiting caller was killed. It cannot exit before it has its reply.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The delays of one call, by cause, so that healing a fault releases only the calls that no other fault delays.
#[derive(Clone, Debug, Default)]
pub struct Latency {
    pub(crate) whole_disk: Duration,
    /// The ID and the delay of each rule that selected the call.
    pub(crate) rules: Vec<(u64, Duration)>,
}

impl Latency {
    /// The longest delay.
    pub fn total(&self) -> Duration {
        self.rules.iter().map(|(_, by)| *by).fold(self.whole_disk, Duration::max)
    }

    /// Limits each delay to the current one of its cause.
    pub fn shorten(&mut self, whole_disk: Duration, rules: &[DiskRule]) {
        self.whole_disk = self.whole_disk.min(whole_disk);
        for (id, by) in &mut self.rules {
            *by = match rules.iter().find(|rule| rule.id == *id).map(|rule| rule.effect) {
                Some(DiskEffect::Delay(current)) => current.min(*by),
                _ => Duration::ZERO,
            };
        }
    }
}

/// The reason why a wait ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Release {
    Due,
    CallerKilled,
}

/// A queue of delayed calls. Each has a blocked caller, which bounds their number.
#[derive(Default)]
pub(crate) struct Delays {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    held: Vec<DelayedCall>,
    closed: bool,
}

struct DelayedCall {
    since: Instant,
    delay: Latency,
    /// Zero if the caller is unknown.
    thread: u32,
    resume: Box<dyn FnOnce(Release) + Send>,
}

impl DelayedCall {
    fn due(&self) -> Instant {
        self.since + self.delay.total()
    }

    fn is_killed(&self) -> bool {
        self.thread != 0 && procfs::is_killed(self.thread as i32)
    }
}

impl fmt::Debug for Delays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delays").finish_non_exhaustive()
    }
}

impl Delays {
    /// Calls `resume` after `delay`, or when `thread` is killed.
    pub(crate) fn hold(&self, delay: Latency, thread: u32, resume: impl FnOnce(Release) + Send + 'static) {
        self.state.lock().held.push(DelayedCall { since: Instant::now(), delay, thread, resume: Box::new(resume) });
        self.changed.notify_one();
    }

    /// [Shortens](Latency::shorten) the delay of every held call: a stall ends when its fault is healed.
    pub(crate) fn shorten(&self, whole_disk: Duration, rules: &[DiskRule]) {
        self.state.lock().held.iter_mut().for_each(|held| held.delay.shorten(whole_disk, rules));
        self.changed.notify_one();
    }

    /// Makes [`run`](Self::run) release all calls and return.
    pub(crate) fn close(&self) {
        self.state.lock().closed = true;
        self.changed.notify_one();
    }

    /// Releases calls as they become due, until the queue is closed.
    pub(crate) fn run(&self) {
        let mut state = self.state.lock();
        let mut next_poll = Instant::now();
        loop {
            let now = Instant::now();
            let closed = state.closed;
            let polls = next_poll <= now;
            if polls {
                next_poll = now + KILL_POLL_INTERVAL;
            }
            let ends = |call: &mut DelayedCall| closed || call.due() <= now || (polls && call.is_killed());
            let released: Vec<DelayedCall> = state.held.extract_if(.., ends).collect();
            if !released.is_empty() {
                drop(state);
                for call in released {
                    let release = if call.is_killed() { Release::CallerKilled } else { Release::Due };
                    (call.resume)(release);
                }
                state = self.state.lock();
            } else if closed {
                return;
            } else if let Some(next) = state.held.iter().map(DelayedCall::due).min() {
                self.changed.wait_until(&mut state, next.min(next_poll));
            } else {
                self.changed.wait(&mut state);
            }
        }
    }
}
