//! Prefetching in safe code.
//!
//! Checking a large history is bound by memory latency: each read leads to a random version, writer and row. A
//! loop with unpredictable branches waits for these cache misses one at a time. Loading the addresses of the next
//! block in a tight loop first lets the processor overlap them.

/// How many transactions are prefetched at a time.
pub(crate) const BLOCK: usize = 64;

/// Performs the loads of an iterator and discards the values.
#[inline]
pub(crate) fn prefetch(loads: impl Iterator<Item = u32>) {
    std::hint::black_box(loads.fold(0, |all, value| all ^ value));
}
