//! Samples a process's clocks over time.

use std::thread;
use std::time::{Duration, Instant};

pub use duress_deploy_api::clocks::ClockSamples;

use crate::{ClockError, ClockState, read};

/// The interval between samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(1);

/// Samples a process's clocks until `is_done` accepts the samples or `timeout` has passed. The process is not stopped,
/// and need not be a child.
///
/// # Errors
/// See [`ClockError`].
pub fn watch(pid: i32, timeout: Duration, is_done: impl Fn(&ClockSamples) -> bool) -> Result<ClockSamples, ClockError> {
    sample(|| read(pid), timeout, is_done)
}

/// Calls `read` repeatedly until `is_done` accepts the samples or `timeout` has passed.
///
/// # Errors
/// The first error of `read`.
pub fn sample<E>(
    read: impl Fn() -> Result<ClockState, E>,
    timeout: Duration,
    is_done: impl Fn(&ClockSamples) -> bool,
) -> Result<ClockSamples, E> {
    let deadline = Instant::now() + timeout;
    let mut samples = ClockSamples::new(read()?);
    while !is_done(&samples) && Instant::now() < deadline {
        thread::sleep(SAMPLE_INTERVAL);
        samples.record(read()?);
    }
    Ok(samples)
}
