//! A file system over a node's data directory that fails on demand: it loses what was not synced
//! when the power fails, its syncs fail or lie, it is slow, full, read-only, damaged or unreadable.
//!
//! A [`Disk`] is mounted over a directory by FUSE, within the mount namespace of the run. What is
//! durable is in the directory, what is not is in memory: the first [`Disk::power_loss`] forgets
//! the second. [`Conditions`] say what is wrong meanwhile, and [`Counters`] what came of it, which
//! is the evidence.
//!
//! A [`Model`] decides when a change becomes durable: like ext4, or only as POSIX guarantees. Renames
//! are atomic; permissions and owners are durable at once. Since Linux 6.6 only mapped files go through
//! the kernel's page cache; on older kernels all files do, write-through.
//!
//! Limits: 64 MiB of unsynced bytes, beyond which files are made durable; no device nodes and no
//! extended attributes. The backing directory itself is never synced, so it does not survive a real
//! power loss.
//!
//! It must not know who uses the disk, nor when and why it fails.

mod backing;
mod content;
mod delay;
mod error;
mod intercept;
mod isolated_thread;
mod mount;
mod overlay;
mod server;
mod tree;
mod volume;
mod wire;

pub use error::DiskError;
pub use intercept::intercept_syncs;
pub use isolated_thread::apart;
pub use mount::{Disk, device};
pub use tree::OWN_PREFIX;
pub use volume::{Conditions, Counters, Flip, Loss, LossReport, LostChange, LostPath, Model, PowerCut, Syncs};
pub use wire::DEVICE;
