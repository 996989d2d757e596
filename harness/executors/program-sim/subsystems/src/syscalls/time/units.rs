//! Conversions between nanoseconds and the kernel's time structures.

use duress_supervisor::{Errno, Nanos};

pub(crate) const SECOND: Nanos = 1_000_000_000;
/// The unit of `times` and of the times in `/proc`.
pub(crate) const TICK: Nanos = SECOND / 100;

/// A pair of seconds and a fraction. The discriminant is the fraction's unit in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Format {
    Timespec = 1,
    Timeval = 1_000,
}

impl Format {
    pub(crate) fn encode(self, nanos: Nanos) -> [u64; 2] {
        [nanos / SECOND, nanos % SECOND / self as u64]
    }

    pub(crate) fn decode(self, [seconds, fraction]: [u64; 2]) -> Result<Nanos, Errno> {
        if seconds > i64::MAX as u64 || fraction >= SECOND / self as u64 {
            return Err(Errno(libc::EINVAL));
        }
        Ok(seconds.saturating_mul(SECOND).saturating_add(fraction * self as u64))
    }
}
