//! The node's wall clock and monotonic clock.
//!
//! Both are read with `clock_gettime`, which goes through the vDSO, so injected clock skew affects them.

use std::io;
use std::time::Duration;

use duress_target_api::ClockReading;
use nix::sys::time::TimeSpec;
use nix::time::{ClockId, clock_gettime};

/// Reads `CLOCK_REALTIME` and `CLOCK_MONOTONIC`.
pub(crate) fn now() -> ClockReading {
    ClockReading { wall: read(ClockId::CLOCK_REALTIME), monotonic: monotonic() }
}

/// Reads `CLOCK_MONOTONIC`.
pub(crate) fn monotonic() -> Duration {
    read(ClockId::CLOCK_MONOTONIC)
}

fn read(clock: ClockId) -> Duration {
    // Both clocks exist on every Linux and the call has no other way to fail.
    let reading = clock_gettime(clock).map_err(io::Error::from).unwrap_or(TimeSpec::new(0, 0));
    // A wall clock set before 1970 reads as the epoch.
    let seconds = u64::try_from(reading.tv_sec()).unwrap_or(0);
    Duration::new(seconds, u32::try_from(reading.tv_nsec()).unwrap_or(0))
}
