//! Samples a process's clocks over time.

use std::thread;
use std::time::{Duration, Instant};

pub use duress_deploy_api::clocks::Watch;

use crate::{ClockError, State, read};

/// The interval between samples.
const LOOK: Duration = Duration::from_millis(1);

/// Samples a process's clocks until `is_done` accepts the samples or `timeout` has passed. The process is not stopped,
/// and need not be a child.
///
/// # Errors
/// See [`ClockError`].
pub fn watch(pid: i32, within: Duration, enough: impl Fn(&Watch) -> bool) -> Result<Watch, ClockError> {
    sample(|| read(pid), within, enough)
}

/// Calls `read` repeatedly until `is_done` accepts the samples or `timeout` has passed.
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
