//! The calls of programs that FUSE passes on incompletely or not at all.

use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::mpsc;

use duress_linux::procfs;
use nix::errno::Errno;

use super::FuseDisk;
use crate::content::PAGE;
use crate::delay::Release;
use crate::server::TAKE_DISK_ERROR;
use crate::volume::InterruptedWrite;

impl FuseDisk {
    /// Does the work of a program's `syncfs` (with `can_fail`) or `sync`. Blocks while the disk is slow, or until the
    /// `caller` is killed.
    ///
    /// # Errors
    /// The error that the program's call returns.
    pub fn sync_all(&self, can_fail: bool, caller: Option<u32>) -> Result<(), Errno> {
        self.drop_cached_pages();
        let (resume, resumed) = mpsc::channel();
        if let Some(volume) = self.shared.lock().as_mut() {
            let resume = move |release| resume.send(release).unwrap_or_default();
            self.shared.delays.hold(volume.latency(None), caller.unwrap_or_default(), resume);
        } else {
            return Err(Errno::EIO);
        }
        if resumed.recv() != Ok(Release::Due) {
            return Err(Errno::EINTR);
        }
        self.shared.lock().as_mut().map_or(Err(Errno::EIO), |volume| volume.sync_all(can_fail))
    }

    /// Takes the arguments of an `msync` that a thread is about to make, so that it covers only its range. The server
    /// cannot look the range up itself, because a thread that waits for it may hold the lock on the mappings.
    pub fn before_msync(&self, thread: u32, [address, length, flags, ..]: [u64; 6]) {
        let mut mappings = procfs::shared_mappings(thread as i32, address, length);
        // In the other cases the kernel may skip a sync, and its range must not apply to a later one.
        let is_predictable = flags as i32 == libc::MS_SYNC
            && address.is_multiple_of(PAGE)
            && mappings.iter().all(|(mapping, _)| mapping.writable);
        mappings.retain(|(mapping, _)| is_predictable && mapping.device == self.device);
        if let Some(volume) = self.shared.lock().as_mut() {
            volume.expect_syncs(thread, mappings.into_iter().map(|(mapping, range)| (mapping.inode, range)).collect());
        }
    }

    /// For a simulation, passes on a write that a power loss may tear.
    pub fn interrupt_write(&self, write: InterruptedWrite) {
        if let Some(volume) = self.shared.lock().as_mut() {
            volume.interrupt_write(write);
        }
    }
}

/// Completes a `syncfs` on a duplicate of the program's descriptor.
///
/// # Errors
/// A writeback error of any file on the disk, unless an earlier `syncfs` on the descriptor has reported it.
#[expect(unsafe_code, reason = "the request is our own")]
pub fn take_syncfs_error(descriptor: BorrowedFd<'_>) -> Result<(), Errno> {
    // SAFETY: the request has no argument.
    match Errno::result(unsafe { libc::ioctl(descriptor.as_raw_fd(), TAKE_DISK_ERROR as _, 0) }) {
        // The requests for a named pipe do not reach the disk.
        Ok(_) | Err(Errno::ENOTTY) => Ok(()),
        Err(errno) => Err(errno),
    }
}
