//! Connects the model of a disk to the queue of the calls that the shim has completed.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use duress_disk::{DirectCall, DirectCalls, DirectOperation};
use duress_kernel::QueuedOperation;
use duress_supervisor::SharedDiskQueue;
use nix::errno::Errno;

#[derive(Debug)]
pub(super) struct ShimCalls {
    pub(super) queue: SharedDiskQueue,
    /// The first error with which the model has failed to apply a call.
    pub(super) failure: Arc<OnceLock<Errno>>,
}

impl DirectCalls for ShimCalls {
    fn pop(&self) -> Option<DirectCall> {
        let (call, data) = self.queue.pop()?;
        let operation = match call.operation {
            QueuedOperation::Write { offset, .. } => DirectOperation::Write { offset, data },
            QueuedOperation::Sync { is_data_only } => DirectOperation::Sync { is_data_only },
        };
        Some(DirectCall { time: Duration::from_nanos(call.time), inode: call.inode, operation })
    }

    fn set_open(&self, is_open: bool) {
        self.queue.set_open(is_open);
    }

    fn exclude(&self, inode: u64) {
        self.queue.exclude(inode);
    }

    fn abort(&self, errno: Errno) {
        self.failure.get_or_init(|| errno);
    }
}
