//! The requests that create an inode or change its attributes.

use std::ffi::OsStr;
use std::time::SystemTime;

use fuser::{FileAttr, FileType, Mode, SetAttr, TimeOrNow};
use nix::errno::Errno;

use super::lookups::attributes;
use crate::content::FileContent;
use crate::tree::{InodeKind, Owner, file_time};
use crate::volume::Volume;

/// The owner of a new inode. The kernel has applied the umask.
pub(super) fn owner(creator: fuser::Owner, mode: Mode) -> Owner {
    Owner { mode: mode.bits().into(), user: creator.uid, group: creator.gid }
}

/// The inode that `mknod` creates. The only device is the whiteout of an overlay.
pub(super) fn node_kind(volume: &Volume, file_type: FileType, device: u32) -> nix::Result<InodeKind> {
    match file_type {
        FileType::RegularFile => Ok(InodeKind::File(FileContent::default())),
        FileType::Socket => Ok(InodeKind::Special(libc::S_IFSOCK)),
        FileType::NamedPipe => Ok(InodeKind::Special(libc::S_IFIFO)),
        FileType::CharDevice if device == 0 && volume.has_layer => Ok(InodeKind::Special(libc::S_IFCHR)),
        _ => Err(Errno::EPERM),
    }
}

/// Creates an inode without opening it.
pub(super) fn make(
    volume: &mut Volume,
    directory: u64,
    name: &OsStr,
    kind: InodeKind,
    owner: Owner,
) -> nix::Result<FileAttr> {
    let made = volume.make(directory, name, kind, owner)?;
    volume.tree.release_object(made);
    attributes(volume, made)
}

pub(super) fn set_attributes(volume: &mut Volume, inode: u64, changes: SetAttr) -> nix::Result<FileAttr> {
    if let Some(size) = changes.size {
        volume.truncate(inode, size)?;
    }
    let changes_owner = changes.mode.is_some() || changes.uid.is_some() || changes.gid.is_some();
    // Every change but a plain truncation meets the faults of a change of owner.
    if changes_owner || changes.size.is_none() {
        volume.set_owner(inode, |owner| {
            owner.mode = changes.mode.map_or(owner.mode, |mode| mode.bits().into());
            owner.user = changes.uid.unwrap_or(owner.user);
            owner.group = changes.gid.unwrap_or(owner.group);
        })?;
    }
    let changed = volume.tree.inode_mut(inode)?;
    changed.accessed = changes.atime.map_or(changed.accessed, resolve);
    changed.modified = changes.mtime.map_or(changed.modified, resolve);
    attributes(volume, inode)
}

fn resolve(time: TimeOrNow) -> SystemTime {
    match time {
        TimeOrNow::SpecificTime(time) => time,
        TimeOrNow::Now => file_time(),
    }
}
