//! Locks: mutual exclusion with leases and fencing tokens, semaphores, read/write locks and fairness.

pub(crate) mod fair;
mod holders;
mod mutual_exclusion;
pub(crate) mod read_write;
pub(crate) mod semaphore;

pub use self::mutual_exclusion::MutualExclusion;
