//! The requests that resolve a path or return attributes.
//!
//! They have no effect on the volume, not even on its clock. Their number differs between runs of one simulation: the
//! kernel asks again for whatever it has evicted from its caches, and the supervisor looks up paths too.

use std::os::unix::ffi::OsStrExt;

use nix::errno::Errno;

use crate::tree::InodeKind;
use crate::volume::Volume;
use crate::wire::{Attributes, Body, Request, op};

/// The requests for [`answer`].
pub(super) const OPCODES: [u32; 4] = [op::LOOKUP, op::GETATTR, op::READLINK, op::STATX];

pub(super) fn answer(volume: &Volume, mut request: Request<'_>) -> nix::Result<Body> {
    match request.opcode {
        op::LOOKUP => match volume.tree.lookup(request.inode, request.name()?) {
            Ok(inode) => entry(volume, inode),
            Err(Errno::ENOENT) => Ok(Body::missing_entry()),
            Err(errno) => Err(errno),
        },
        op::GETATTR => Ok(Body::status(&attributes(volume, request.inode)?)),
        op::READLINK => match &volume.tree.inode(request.inode)?.kind {
            InodeKind::Link(target) => Ok(Body(target.as_os_str().as_bytes().to_vec())),
            _ => Err(Errno::EINVAL),
        },
        // The kernel then uses `GETATTR` instead.
        op::STATX => Err(Errno::ENOSYS),
        opcode => unreachable!("request {opcode} is no lookup"),
    }
}

pub(super) fn entry(volume: &Volume, inode: u64) -> nix::Result<Body> {
    Ok(Body::entry(&attributes(volume, inode)?))
}

pub(super) fn attributes(volume: &Volume, number: u64) -> nix::Result<Attributes> {
    let inode = volume.tree.inode(number)?;
    let size = match &inode.kind {
        InodeKind::File(content) => content.size(),
        InodeKind::Link(target) => target.as_os_str().len() as u64,
        InodeKind::Directory(_) => 4096,
        InodeKind::Special(_) => 0,
    };
    Ok(Attributes {
        inode: number,
        size,
        times: [inode.accessed, inode.modified, inode.changed],
        mode: inode.kind.file_type() | inode.owner.mode,
        // For a directory this is 1, which tells `find` and others that subdirectories are not counted.
        links: inode.names,
        user: inode.owner.user,
        group: inode.owner.group,
    })
}
