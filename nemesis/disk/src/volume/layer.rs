//! The writable layer of a container: the upper and the work directory of an overlayfs mount.
//!
//! A disk that starts with a [`LAYER`] accepts whiteouts and the extended attributes of overlayfs.

use std::ffi::OsStr;
use std::mem::{replace, take};

use nix::errno::Errno;

use super::{Model, Volume};
use crate::tree::{InodeKind, Owner, ROOT};

/// The directory of the layer in a node's data directory. No volume has such a name.
pub const LAYER: &str = "@layer";
/// The upper directory, in the [`LAYER`].
pub const LAYER_FILES: &str = "files";
/// The work directory, in the [`LAYER`].
pub const LAYER_WORK: &str = "work";
/// The parent of the upper directories of mounted host directories, in the [`LAYER`].
pub const LAYER_MOUNTS: &str = "mounts";
/// The parent of their work directories, in the [`LAYER`].
pub const LAYER_MOUNTS_WORK: &str = "mounts-work";

/// The extended attributes of a mount with the option `userxattr`.
const ATTRIBUTE_PREFIX: &[u8] = b"user.overlay.";

impl Volume {
    fn layer(&self) -> Option<u64> {
        self.has_layer.then(|| self.tree.lookup(ROOT, LAYER.as_ref()).ok())?
    }

    /// The durability model of an inode. overlayfs creates the parents of a changed file itself, and does not sync
    /// them, so no program could be correct in a layer without a journal.
    pub(super) fn model_of(&self, inode: u64) -> Model {
        let is_below =
            |layer| Some(self.tree.ancestors(self.tree.inode(inode).ok()?.links.first()?.0).any(|at| at == layer));
        if self.layer().and_then(is_below) == Some(true) { Model::Ext4 } else { self.model }
    }

    /// Whether a directory is one in which overlayfs prepares changes, and tests the disk when it is mounted.
    pub(crate) fn is_work_directory(&self, inode: u64) -> bool {
        let Some(layer) = self.layer() else { return false };
        let work = [LAYER_WORK, LAYER_MOUNTS_WORK].map(|name| self.tree.lookup(layer, name.as_ref()).ok());
        self.tree.ancestors(inode).any(|at| work.contains(&Some(at)))
    }

    /// Serves a request for a work directory. If those tests failed, the container would stay read-only after the fault.
    pub(crate) fn without_faults<T>(&mut self, serve: impl FnOnce(&mut Volume) -> T) -> T {
        let before = (take(&mut self.conditions), replace(&mut self.maintenance, true), self.modifications);
        let result = serve(self);
        (self.conditions, self.maintenance, self.modifications) = before;
        result
    }

    /// The rest of a rename with `RENAME_WHITEOUT`. The old name becomes durable together with the new one.
    pub(super) fn leave_whiteout(&mut self, (parent, name): (u64, &OsStr)) -> nix::Result<()> {
        let owner = Owner { mode: 0, ..self.tree.inode(parent)?.owner };
        self.tree.make(parent, name, InodeKind::Special(libc::S_IFCHR), owner).map(drop)
    }

    pub(crate) fn attribute(&self, inode: u64, name: &OsStr) -> nix::Result<&[u8]> {
        check_attribute(name)?;
        self.tree.inode(inode)?.attributes.get(name).map(Vec::as_slice).ok_or(Errno::ENODATA)
    }

    /// Sets or removes an extended attribute. Like permissions, it is durable at once.
    pub(crate) fn set_attribute(&mut self, inode: u64, name: &OsStr, value: Option<&[u8]>) -> nix::Result<()> {
        check_attribute(name)?;
        let attributes = &mut self.tree.inode_mut(inode)?.attributes;
        match value {
            Some(value) => _ = attributes.insert(name.into(), value.into()),
            None => _ = attributes.remove(name).ok_or(Errno::ENODATA)?,
        }
        Ok(())
    }
}

fn check_attribute(name: &OsStr) -> nix::Result<()> {
    if name.as_encoded_bytes().starts_with(ATTRIBUTE_PREFIX) { Ok(()) } else { Err(Errno::EOPNOTSUPP) }
}
