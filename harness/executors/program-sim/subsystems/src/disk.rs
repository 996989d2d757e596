//! Disks of simulated programs.
//!
//! A run with disk faults uses the same FUSE file system as a real run ([`duress_disk`]), served by untraced threads
//! of the supervisor. On a healthy disk, most syncs and overwrites reach it through a [queue](duress_kernel::DiskQueue)
//! instead of FUSE. Its requests take no virtual time. [`DiskSubsystem`] adds latency by parking calls before Linux
//! runs them: synchronous writes and the syncs of whole disks always, and other calls while a disk is slow. It also
//! serves Linux AIO. [`VirtualDisks`] controls the disks from inside the simulation.

mod aio;
mod changes;
mod direct;
mod in_flight;
mod mount;
mod protocol;
mod stub;
mod subsystem;
mod worker;

pub use changes::{CHANGING_CALLS, disk_change};
pub use stub::VirtualDisks;
pub use subsystem::DiskSubsystem;
