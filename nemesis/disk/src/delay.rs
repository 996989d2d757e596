//! The replies that a slow disk holds back.

use std::fmt;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// A queue of delayed replies. Each has a blocked caller, which bounds their number.
#[derive(Default)]
pub(crate) struct Delays {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    held: Vec<DelayedReply>,
    closed: bool,
}

struct DelayedReply {
    since: Instant,
    delay: Duration,
    send: Box<dyn FnOnce() + Send>,
}

impl fmt::Debug for Delays {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delays").finish_non_exhaustive()
    }
}

impl Delays {
    /// Calls `send` after `delay`.
    pub(crate) fn hold(&self, delay: Duration, send: impl FnOnce() + Send + 'static) {
        self.state.lock().held.push(DelayedReply { since: Instant::now(), delay, send: Box::new(send) });
        self.changed.notify_one();
    }

    /// Shortens the delay of every held reply to at most `limit`: a stall ends when its fault is healed.
    pub(crate) fn shorten(&self, limit: Duration) {
        self.state.lock().held.iter_mut().for_each(|held| held.delay = held.delay.min(limit));
        self.changed.notify_one();
    }

    /// Makes [`run`](Self::run) send all held replies and return.
    pub(crate) fn close(&self) {
        self.state.lock().closed = true;
        self.changed.notify_one();
    }

    /// Sends replies as they become due, until the queue is closed.
    pub(crate) fn run(&self) {
        let mut state = self.state.lock();
        loop {
            let (now, closed) = (Instant::now(), state.closed);
            let due: Vec<DelayedReply> =
                state.held.extract_if(.., |held| closed || held.since + held.delay <= now).collect();
            if !due.is_empty() {
                drop(state);
                due.into_iter().for_each(|held| (held.send)());
                state = self.state.lock();
            } else if closed {
                return;
            } else if let Some(next) = state.held.iter().map(|held| held.since + held.delay).min() {
                self.changed.wait_until(&mut state, next);
            } else {
                self.changed.wait(&mut state);
            }
        }
    }
}
