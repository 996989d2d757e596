//! A fault-injecting file system for a node's data directory. It simulates power losses, failed or ignored syncs,
//! corruption, I/O errors, and a slow, full or read-only disk.
//!
//! A [`FuseDisk`] is a FUSE mount in the run's mount namespace. Durable data is in the underlying directory. Unsynced data
//! is in memory, and [`FuseDisk::power_loss`] discards it. [`DiskConditions`] holds the active faults, and [`DiskCounters`] records
//! their effects as evidence. [Rules](FuseDisk::set_rules) limit a fault to some files or a share of the calls.
//!
//! A [`Model`] decides when a change becomes durable: like ext4, or only as POSIX guarantees. Renames are atomic;
//! permissions and owners are durable at once. The kernel caches names and attributes. Since Linux 6.6 only mapped files
//! go through its page cache; on older kernels all files do, write-through.
//!
//! Limits: 64 MiB of unsynced bytes, beyond which files are made durable; no device nodes and no extended attributes,
//! apart from those that overlayfs needs for a container's writable [`LAYER`].
//! The backing directory itself is never synced, so it does not survive a real power loss.
//!
//! [`change_data`] wipes, restores or damages a data directory, with or without a mount.
//!
//! This crate must not depend on targets or fault schedules.

mod backing;
mod content;
mod data;
mod delay;
mod error;
mod file_glob;
mod intercept;
mod isolated_thread;
mod mount;
mod outside;
mod overlay;
mod overlays;
mod probe;
mod ranges;
mod server;
mod tree;
mod volume;
mod writeback_errors;

pub use data::change_data;
pub use delay::Latency;
pub use error::DiskError;
pub use intercept::{call_handler, intercept_calls};
pub use isolated_thread::on_isolated_thread;
pub use mount::{FuseDisk, open_device, take_syncfs_error};
pub use outside::OutsideFiles;
pub use overlays::{Overlay, OverlayDevices};
pub use probe::Prober;
pub use tree::PROBE_PREFIX;
pub use volume::layer::{LAYER, LAYER_FILES, LAYER_MOUNTS, LAYER_MOUNTS_WORK, LAYER_WORK};
pub use volume::{
    DirectCall, DirectCalls, DirectOperation, DiskConditions, DiskCounters, FlippedBit, InterruptedWrite, LossReport,
    LossTotals, LostChange, LostPath, Model, PowerCut, SyncBehavior, VirtualClock,
};

/// The path of the FUSE device.
pub const DEVICE: &str = "/dev/fuse";
