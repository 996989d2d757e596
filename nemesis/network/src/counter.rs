//! Counters that have a single writer.

use std::sync::atomic::{AtomicU64, Ordering};

/// Adds to a counter that only the calling thread writes, which spares the locked instruction.
#[inline]
pub(crate) fn add(counter: &AtomicU64, n: u64) {
    counter.store(counter.load(Ordering::Relaxed).wrapping_add(n), Ordering::Relaxed);
}
