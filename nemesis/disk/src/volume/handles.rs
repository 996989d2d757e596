//! The open files and directories, and the writeback errors that each has yet to report.

use std::collections::{BTreeMap, BTreeSet};

use nix::errno::Errno;

use super::{Subject, Volume};
use crate::writeback_errors::WritebackErrors;

/// An open file description.
#[derive(Debug)]
struct Description {
    /// Its cursors in the errors of its file and of the whole disk.
    file: u64,
    disk: u64,
    /// Whether it has `O_DSYNC`.
    is_synchronous: bool,
}

#[derive(Debug, Default)]
pub(super) struct Handles {
    open: BTreeMap<u64, Description>,
    /// The latest handle. Handles are never reused.
    latest: u64,
    disk_errors: WritebackErrors,
    /// The open inodes without a name, whose content ends with their last handle.
    unnamed: BTreeSet<u64>,
    /// The handles that a power loss has invalidated, until they are closed.
    invalid: BTreeSet<u64>,
}

impl Handles {
    /// Invalidates all handles, for a power loss.
    pub(super) fn clear(&mut self) {
        let invalid = self.open.keys().chain(&self.invalid).copied().collect();
        *self = Handles { latest: self.latest, invalid, ..Handles::default() };
    }

    pub(super) fn has_invalid_handles(&self) -> bool {
        !self.invalid.is_empty()
    }

    pub(super) fn set_unnamed(&mut self, inode: u64, is_unnamed: bool) {
        if is_unnamed {
            self.unnamed.insert(inode);
        } else {
            self.unnamed.remove(&inode);
        }
    }

    pub(super) fn has_unnamed_files(&self) -> bool {
        !self.unnamed.is_empty()
    }

    pub(super) fn is_synchronous(&self, handle: u64) -> bool {
        self.open.get(&handle).is_some_and(|description| description.is_synchronous)
    }

    /// Fails with `EIO` if the handle predates a power loss.
    pub(super) fn check(&self, handle: u64) -> nix::Result<()> {
        if self.open.contains_key(&handle) { Ok(()) } else { Err(Errno::EIO) }
    }
}

impl Volume {
    /// Opens a file or a directory, and returns its handle.
    pub(crate) fn open_file(&mut self, inode: u64, flags: i32) -> nix::Result<u64> {
        if flags & libc::O_ACCMODE != libc::O_RDONLY {
            self.check_writable(inode, &[Subject::Inode(inode)])?;
        }
        // The machine is still running, so no power loss interrupted these writes.
        self.pending.interrupted.clear();
        self.tree.open(inode)?;
        self.handles.set_unnamed(inode, self.tree.inode(inode)?.names == 0);
        let file = self.tree.inode(inode)?.errors.new_cursor();
        let disk = self.handles.disk_errors.new_cursor();
        self.handles.latest += 1;
        self.handles
            .open
            .insert(self.handles.latest, Description { file, disk, is_synchronous: flags & libc::O_DSYNC != 0 });
        Ok(self.handles.latest)
    }

    /// Closes a file or a directory.
    pub(crate) fn close_file(&mut self, inode: u64, handle: u64) -> nix::Result<()> {
        if self.handles.open.remove(&handle).is_none() {
            self.handles.invalid.remove(&handle);
            return Ok(());
        }
        if self.pending.emptied.remove(&inode) {
            self.write_back_replacement(inode)?;
        }
        self.tree.close(inode)?;
        self.forget_if_gone(inode);
        Ok(())
    }

    /// Records that some data of a file could not be written back.
    pub(super) fn record_error(&mut self, inode: u64, errno: Errno) {
        if let Some(failed) = self.tree.inodes.get_mut(&inode).filter(|failed| !failed.is_probe) {
            failed.errors.record(errno);
            self.handles.disk_errors.record(errno);
            self.exclude_from_direct_calls(inode);
        }
    }

    /// Fails once for each handle after a writeback error of its file.
    pub(super) fn take_file_error(&mut self, inode: u64, handle: u64) -> nix::Result<()> {
        let cursors = self.handles.open.get_mut(&handle).ok_or(Errno::EIO)?;
        self.tree.inode_mut(inode)?.errors.check(&mut cursors.file)
    }

    /// Fails once for each handle after a writeback error of any file, as `syncfs` has done since Linux 5.8.
    pub(crate) fn take_disk_error(&mut self, handle: u64) -> nix::Result<()> {
        let cursors = self.handles.open.get_mut(&handle).ok_or(Errno::EIO)?;
        self.handles.disk_errors.check(&mut cursors.disk)
    }
}
