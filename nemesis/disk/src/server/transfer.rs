//! The requests that wait for the disk: reads, writes and syncs.

use std::borrow::Cow;

use fuser::{ReplyData, ReplyEmpty, ReplyWrite};

use crate::content::WHOLE_FILE;
use crate::volume::{InterruptedWrite, SyncRequest, Volume};

pub(super) struct Transfer<'a> {
    pub(super) inode: u64,
    pub(super) handle: u64,
    /// The calling thread, or zero for the kernel itself.
    pub(super) thread: u32,
    pub(super) operation: Operation,
    /// The bytes of a write. They are copied only if it has to wait.
    pub(super) data: Cow<'a, [u8]>,
}

#[derive(Clone, Copy)]
pub(super) enum Operation {
    Read {
        offset: u64,
        length: u32,
        /// Whether the kernel reads pages into its cache, as for a mapping.
        fills_page_cache: bool,
    },
    Write {
        offset: u64,
        /// The descriptor's status flags, including those that `pwritev2` adds.
        flags: i32,
    },
    SyncFile {
        is_data_only: bool,
    },
    SyncDirectory,
}

/// The result of a transfer that succeeded.
#[derive(Default)]
pub(super) struct Outcome {
    read: Vec<u8>,
    written: u32,
}

pub(super) enum Reply {
    Read(ReplyData),
    Write(ReplyWrite),
    Sync(ReplyEmpty),
}

impl Reply {
    pub(super) fn send(self, result: Result<Outcome, fuser::Errno>) {
        match (self, result) {
            (Reply::Read(reply), Ok(outcome)) => reply.data(&outcome.read),
            (Reply::Write(reply), Ok(outcome)) => reply.written(outcome.written),
            (Reply::Sync(reply), Ok(_)) => reply.ok(),
            (Reply::Read(reply), Err(errno)) => reply.error(errno),
            (Reply::Write(reply), Err(errno)) => reply.error(errno),
            (Reply::Sync(reply), Err(errno)) => reply.error(errno),
        }
    }
}

impl Transfer<'_> {
    pub(super) fn into_owned(self) -> Transfer<'static> {
        let Transfer { inode, handle, thread, operation, data } = self;
        Transfer { inode, handle, thread, operation, data: Cow::Owned(data.into_owned()) }
    }

    pub(super) fn fills_page_cache(&self) -> bool {
        matches!(self.operation, Operation::Read { fills_page_cache: true, .. })
    }

    /// `is_cached` says whether the file goes through the page cache.
    pub(super) fn perform(&self, volume: &mut Volume, is_cached: bool) -> nix::Result<Outcome> {
        let Transfer { inode, handle, thread, .. } = *self;
        volume.read_clock();
        volume.tick(volume.now())?;
        let mut outcome = Outcome::default();
        match self.operation {
            Operation::Read { offset, length, .. } => {
                outcome.read = volume.read(inode, handle, offset, length.into())?
            }
            Operation::Write { offset, flags } => outcome.written = self.write(volume, offset, flags, is_cached)?,
            Operation::SyncFile { is_data_only } => {
                let sync = SyncRequest { inode, handle: Some(handle), range: WHOLE_FILE, is_data_only };
                volume.sync_expected(thread, sync)?;
            }
            Operation::SyncDirectory => volume.sync_directory(inode)?,
        }
        Ok(outcome)
    }

    fn write(&self, volume: &mut Volume, offset: u64, flags: i32, is_cached: bool) -> nix::Result<u32> {
        let Transfer { inode, handle, thread, .. } = *self;
        let range = volume.write(inode, handle, offset, &self.data)?;
        let written = (range.end - range.start) as u32;
        if has(flags, libc::O_DSYNC) && is_cached {
            // After a write through the page cache the kernel sends the sync itself.
            volume.expect_sync_of_write(thread, inode, range);
        } else if has(flags, libc::O_DSYNC) {
            let is_data_only = !has(flags, libc::O_SYNC);
            volume.sync_file(SyncRequest { inode, handle: Some(handle), range, is_data_only })?;
        } else if has(flags, libc::O_DIRECT) {
            volume.submit_early(inode, range)?;
        }
        Ok(written)
    }

    /// Drops a transfer whose caller was killed while it waited.
    pub(super) fn abandon(self, volume: &mut Volume) {
        if let Operation::Write { offset, flags } = self.operation
            && (has(flags, libc::O_DSYNC) || has(flags, libc::O_DIRECT))
        {
            let write = InterruptedWrite { inode: self.inode, offset: Some(offset), data: self.data.into_owned() };
            volume.interrupt_write(write);
        }
    }
}

fn has(flags: i32, flag: i32) -> bool {
    flags & flag == flag
}
