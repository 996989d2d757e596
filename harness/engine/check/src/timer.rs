//! Enforces `--time-limit` on work that cannot check a deadline, such as a blocked read or a sort.

use std::panic::resume_unwind;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use crate::Error;

/// How long work may continue after the budget, so that a search can report how far it got. The rest of one second is
/// left for printing the results and ending the process.
const GRACE: Duration = Duration::from_millis(700);

/// The default stack size of a main thread on Linux.
const STACK_BYTES: usize = 8 << 20;

/// A time budget that is running.
#[derive(Clone, Copy)]
pub(crate) struct Timer {
    start: Instant,
    budget: Duration,
}

impl Timer {
    pub(crate) fn start(budget: Duration) -> Timer {
        Timer { start: Instant::now(), budget }
    }

    pub(crate) fn elapsed(self) -> Duration {
        self.start.elapsed()
    }

    pub(crate) fn remaining(self) -> Duration {
        self.budget.saturating_sub(self.elapsed())
    }

    /// Runs `work` on another thread. `None` if it is not done by the end of the grace period; the thread is then
    /// abandoned, and runs until `work` returns.
    pub(crate) fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> Result<Option<T>, Error> {
        let Some(timeout) = self.budget.saturating_add(GRACE).checked_sub(self.elapsed()) else { return Ok(None) };
        let (sender, receiver) = mpsc::channel();
        let worker = thread::Builder::new().name("check".into()).stack_size(STACK_BYTES);
        let worker = worker.spawn(move || drop(sender.send(work()))).map_err(Error::Thread)?;
        match receiver.recv_timeout(timeout) {
            Ok(result) => Ok(Some(result)),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => {
                worker.join().map_or_else(|panic| resume_unwind(panic), |()| Ok(None))
            }
        }
    }
}
