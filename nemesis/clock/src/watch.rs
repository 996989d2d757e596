//! Looking at a process's clocks for a while.

use std::thread;
use std::time::{Duration, Instant};

pub use duress_deploy_api::clocks::Watch;

use crate::{ClockError, State, read};

/// How often is looked.
const LOOK: Duration = Duration::from_millis(1);

/// Watches a process's clocks until `enough` has been seen, or for so long. The process isn't
/// stopped for that, and need not be a child.
///
/// # Errors
/// See [`ClockError`].
pub fn watch(pid: i32, within: Duration, enough: impl Fn(&Watch) -> bool) -> Result<Watch, ClockError> {
    sample(|| read(pid), within, enough)
}

/// Calls `read` repeatedly until `enough` accepts the samples or `within` has passed.
pub(crate) fn sample(
    read: impl Fn() -> Result<State, ClockError>,
    within: Duration,
    enough: impl Fn(&Watch) -> bool,
) -> Result<Watch, ClockError> {
    let until = Instant::now() + within;
    let mut seen = Watch::new(read()?);
    while !enough(&seen) && Instant::now() < until {
        thread::sleep(LOOK);
        seen.look(read()?);
    }
    Ok(seen)
}
