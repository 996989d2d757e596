//! The requests that resolve a path or return attributes.
//!
//! They have no effect on the volume, not even on its clock. Their number differs between runs of one simulation: the
//! kernel asks again for whatever it has evicted from its caches, and the supervisor looks up paths too.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use fuser::{FileAttr, FileType, INodeNo};
use nix::errno::Errno;

use crate::content::PAGE;
use crate::tree::InodeKind;
use crate::volume::Volume;

/// How long the kernel may cache a name, its absence or the attributes of an inode: ten years. The kernel tracks the
/// changes that it requests itself, and is notified of the others.
pub(super) const CACHE_TIMEOUT: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

pub(super) fn entry(volume: &Volume, directory: u64, name: &OsStr) -> nix::Result<FileAttr> {
    match volume.tree.lookup(directory, name) {
        Ok(inode) => attributes(volume, inode),
        // Inode 0 means that the name does not exist, whatever the other attributes are. Unlike `ENOENT`, it is cached.
        Err(Errno::ENOENT) => Ok(FileAttr { ino: INodeNo(0), ..attributes(volume, INodeNo::ROOT.0)? }),
        Err(errno) => Err(errno),
    }
}

pub(super) fn link_target(volume: &Volume, inode: u64) -> nix::Result<PathBuf> {
    match &volume.tree.inode(inode)?.kind {
        InodeKind::Link(target) => Ok(target.clone()),
        _ => Err(Errno::EINVAL),
    }
}

pub(super) fn attributes(volume: &Volume, number: u64) -> nix::Result<FileAttr> {
    let inode = volume.tree.inode(number)?;
    let size = match &inode.kind {
        InodeKind::File(content) => content.size(),
        InodeKind::Link(target) => target.as_os_str().len() as u64,
        InodeKind::Directory(_) => PAGE,
        InodeKind::Special(_) => 0,
    };
    Ok(FileAttr {
        ino: INodeNo(number),
        size,
        blocks: size.div_ceil(512),
        atime: inode.accessed,
        mtime: inode.modified,
        ctime: inode.changed,
        crtime: inode.changed,
        kind: file_type(&inode.kind),
        perm: inode.owner.mode as u16,
        // For a directory this is 1, which tells `find` and others that subdirectories are not counted.
        nlink: inode.names,
        uid: inode.owner.user,
        gid: inode.owner.group,
        rdev: 0,
        blksize: PAGE as u32,
        flags: 0,
    })
}

pub(super) fn file_type(kind: &InodeKind) -> FileType {
    match kind {
        InodeKind::File(_) => FileType::RegularFile,
        InodeKind::Directory(_) => FileType::Directory,
        InodeKind::Link(_) => FileType::Symlink,
        InodeKind::Special(libc::S_IFSOCK) => FileType::Socket,
        InodeKind::Special(libc::S_IFIFO) => FileType::NamedPipe,
        InodeKind::Special(_) => FileType::CharDevice,
    }
}

/// The sizes that `statfs` reports.
pub(super) struct Space {
    pub(super) blocks: u64,
    pub(super) free_blocks: u64,
    pub(super) available_blocks: u64,
    pub(super) inodes: u64,
    pub(super) free_inodes: u64,
    pub(super) block_size: u32,
    pub(super) fragment_size: u32,
}

pub(super) fn space(volume: &Volume) -> nix::Result<Space> {
    /// The numbers of blocks and of inodes in a simulation. The real ones depend on the machine.
    const SIMULATED_CAPACITY: u64 = 1 << 24;

    let mut space = if volume.is_simulated() {
        Space {
            blocks: SIMULATED_CAPACITY,
            free_blocks: SIMULATED_CAPACITY,
            available_blocks: SIMULATED_CAPACITY,
            inodes: SIMULATED_CAPACITY,
            free_inodes: SIMULATED_CAPACITY,
            block_size: PAGE as u32,
            fragment_size: PAGE as u32,
        }
    } else {
        let backing = volume.tree.backing.space()?;
        Space {
            blocks: backing.blocks(),
            free_blocks: backing.blocks_free(),
            available_blocks: backing.blocks_available(),
            inodes: backing.files(),
            free_inodes: backing.files_free(),
            block_size: backing.block_size() as u32,
            fragment_size: backing.fragment_size() as u32,
        }
    };
    if volume.conditions.full {
        space.free_blocks = 0;
        space.available_blocks = 0;
    }
    Ok(space)
}
