//! Time and global state in a system without a shared clock.
//!
//! - [`ClockSync`] synchronizes physical clocks, and states the remaining error.
//! - [`LogicalClocks`] orders events by causality instead.
//! - [`Snapshots`] records a consistent global state.

mod logical;
mod snapshot;
mod synchronization;

pub use logical::LogicalClocks;
pub use snapshot::Snapshots;
pub use synchronization::ClockSync;
