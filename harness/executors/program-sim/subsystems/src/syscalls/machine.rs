//! The hardware that every simulated host reports. By default it has one CPU, because runtimes spin when they see more.

use duress_supervisor::Context;

/// The mask of a host's CPUs.
pub(crate) fn cpu_mask(cx: &Context) -> u64 {
    u64::MAX >> (64 - cx.kernel().cpus)
}

/// The frequency of the CPU and of its time-stamp counter.
pub(crate) const CPU_GHZ: u64 = 2;
pub(crate) const MEMORY_KB: u64 = 4 << 20;
pub(crate) const FREE_MEMORY_KB: u64 = 3 << 20;
/// The resident size of every process. The real one depends on the page cache.
pub(crate) const RESIDENT_KB: u64 = 32 << 10;
pub(crate) const BLOCK_SIZE: u64 = 4096;
/// The size of every file system.
pub(crate) const DISK_BLOCKS: u64 = (64 << 30) / BLOCK_SIZE;
pub(crate) const FREE_DISK_BLOCKS: u64 = DISK_BLOCKS / 4 * 3;
