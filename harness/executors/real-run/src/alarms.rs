//! The timers of a run's schedule, on a thread of their own.
//!
//! Unlike tokio's timers they are precise to microseconds, and a pending one causes no system call until it is due. A
//! simulated run therefore does not depend on the faults that lie in its future, so a hunt can branch from any moment.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The wait without a pending alarm. A wait without a timeout would read the clock less often.
const IDLE: Duration = Duration::from_secs(24 * 3600);

/// The action of an alarm. It must not block.
pub(crate) type Action = Box<dyn FnOnce() + Send>;

/// Runs actions at their times, until it is dropped.
pub(crate) struct Alarms(Arc<(Mutex<Queue>, Condvar)>);

#[derive(Default)]
struct Queue {
    /// By time, and then in the order in which they were set.
    pending: BTreeMap<(Instant, u64), Action>,
    added: u64,
    is_closed: bool,
}

fn lock(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Alarms {
    pub(crate) fn start() -> Alarms {
        let shared = Arc::new((Mutex::default(), Condvar::new()));
        let alarms = Alarms(shared.clone());
        std::thread::spawn(move || {
            let mut queue = lock(&shared.0);
            let changed = &shared.1;
            while !queue.is_closed {
                let now = Instant::now();
                while let Some(due) = queue.pending.first_entry().filter(|first| first.key().0 <= now) {
                    due.remove()();
                }
                let wait = queue.pending.first_key_value().map_or(IDLE, |((at, _), _)| *at - now);
                queue = changed.wait_timeout(queue, wait).unwrap_or_else(PoisonError::into_inner).0;
            }
        });
        alarms
    }

    /// Sets any number of alarms with the same system calls.
    pub(crate) fn set(&self, alarms: Vec<(Instant, Action)>) {
        let mut queue = lock(&self.0.0);
        for (at, action) in alarms {
            let order = queue.added;
            queue.pending.insert((at, order), action);
            queue.added += 1;
        }
        drop(queue);
        self.0.1.notify_one();
    }
}

impl Drop for Alarms {
    fn drop(&mut self) {
        lock(&self.0.0).is_closed = true;
        self.0.1.notify_one();
    }
}

impl std::fmt::Debug for Alarms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Alarms").finish_non_exhaustive()
    }
}
