//! The calls that a simulator completes itself, without FUSE, and reports afterwards.
//!
//! The volume allows a call only if it must succeed, and if it has the same effect as the FUSE request would have had.
//! It applies the reported calls before the next request, each at its own time. Linux sends the release of a file in the
//! background, so a release and a direct call have no known order. No call is therefore allowed while a release would
//! change any content.

use std::fmt;
use std::time::Duration;

use nix::errno::Errno;

use super::{DiskConditions, SyncRequest, Volume};
use crate::content::WHOLE_FILE;

/// A call that has succeeded.
#[derive(Clone, Debug)]
pub struct DirectCall {
    /// The virtual time at which it completed.
    pub time: Duration,
    pub inode: u64,
    pub operation: DirectOperation,
}

/// The operation of a [`DirectCall`].
#[derive(Clone, Debug)]
pub enum DirectOperation {
    /// A write within the file's length, through a descriptor without `O_DSYNC` or `O_DIRECT`.
    Write { offset: u64, data: Vec<u8> },
    /// `fsync` of a file or a directory, or with `is_data_only` `fdatasync`.
    Sync { is_data_only: bool },
}

/// A simulator's queue of direct calls. It refuses all calls at first.
pub trait DirectCalls: fmt::Debug + Send {
    /// Takes the oldest call.
    fn pop(&self) -> Option<DirectCall>;

    /// Allows or refuses further calls.
    fn set_open(&self, is_open: bool);

    /// Refuses all further calls on an inode.
    fn exclude(&self, inode: u64);

    /// Ends the simulation, because the backing directory has failed a call that has already succeeded.
    fn abort(&self, errno: Errno);
}

impl Volume {
    /// Applies the calls that the simulator has completed.
    pub(crate) fn apply_direct_calls(&mut self) {
        while let Some(call) = self.direct_calls.as_ref().and_then(|queue| queue.pop()) {
            if let Err(errno) = self.apply_direct_call(call)
                && let Some(queue) = &self.direct_calls
            {
                queue.abort(errno);
            }
        }
    }

    fn apply_direct_call(&mut self, DirectCall { time, inode, operation }: DirectCall) -> nix::Result<()> {
        self.set_clock(time);
        self.tick(time)?;
        match operation {
            DirectOperation::Write { offset, data } => self.store(inode, offset, &data).map(drop),
            DirectOperation::Sync { .. } if self.tree.directory(inode).is_ok() => self.sync_directory(inode),
            DirectOperation::Sync { is_data_only } => {
                self.sync_file(SyncRequest { inode, handle: None, range: WHOLE_FILE, is_data_only })
            }
        }
    }

    /// Allows direct calls if the volume's state permits them, and refuses them otherwise.
    pub(crate) fn update_direct_calls(&self) {
        let Some(queue) = &self.direct_calls else { return };
        let has_faults = self.conditions != DiskConditions::default() || self.rules().next().is_some();
        let release_has_effect =
            self.has_deferred_pages() || !self.pending.emptied.is_empty() || self.handles.has_unnamed_files();
        queue.set_open(!has_faults && !release_has_effect && !self.handles.has_invalid_handles());
    }

    /// Refuses direct calls until the next request, because the harness is changing the volume.
    pub(crate) fn suspend_direct_calls(&self) {
        if let Some(queue) = &self.direct_calls {
            queue.set_open(false);
        }
    }

    /// Leaves all further calls on a file to FUSE, because Linux caches its pages or a sync has an error to report.
    pub(crate) fn exclude_from_direct_calls(&self, inode: u64) {
        if let Some(queue) = &self.direct_calls {
            queue.exclude(inode);
        }
    }
}
