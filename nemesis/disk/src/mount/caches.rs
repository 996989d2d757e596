//! Keeps the kernel's caches consistent with the volume.
//!
//! The kernel caches names, missing names and attributes without a time limit, so most path lookups cause no request.
//! It updates them for the changes that it requests itself. Every other change of the volume must be followed by an
//! invalidation. That waits for pending requests, so the volume must not be locked meanwhile.
//! It fails only if the disk is unmounted, and then the kernel has nothing left to forget.

use fuser::INodeNo;

use super::FuseDisk;
use crate::tree::Entry;

impl FuseDisk {
    /// Makes the kernel look these names up again.
    pub(super) fn invalidate_entries(&self, entries: &[Entry]) {
        for (directory, name) in entries {
            let _ = self.notifier.inval_entry(INodeNo(*directory), name);
        }
    }

    /// Makes the kernel drop the attributes of these inodes, and write back and drop their pages.
    pub(super) fn invalidate_inodes(&self, inodes: &[u64]) {
        for inode in inodes {
            let _ = self.notifier.inval_inode(INodeNo(*inode), 0, 0);
        }
    }

    /// Makes the kernel write back and drop its pages of all open files, including mapped ones.
    pub fn drop_cached_pages(&self) {
        let mut open = Vec::new();
        if let Some(volume) = self.shared.lock().as_ref() {
            for (number, inode) in &volume.tree.inodes {
                if inode.opens > 0 {
                    open.push(*number);
                }
            }
        }
        self.invalidate_inodes(&open);
        if let Some(volume) = self.shared.lock().as_mut() {
            volume.apply_all_pages();
        }
    }
}
