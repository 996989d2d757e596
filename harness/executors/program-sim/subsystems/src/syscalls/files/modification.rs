//! Runs the calls that change names and attributes, and records their effects on times, owners and sizes.

use duress_supervisor::{Call, Context, Errno, Outcome};
use libc::{AT_SYMLINK_NOFOLLOW, FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE};

use super::inodes::{Inodes, Timestamp};
use super::path::PathArgument;
use crate::syscalls::identity::{self, FileId};
use crate::syscalls::iocb::Iocb;
use crate::syscalls::machine::{BLOCK_SIZE, FREE_DISK_BLOCKS};
use crate::syscalls::results::checked;

/// The calls for [`change_names`].
#[rustfmt::skip]
pub(super) const NAME_CALLS: &[i64] = &[
    libc::SYS_link, libc::SYS_linkat, libc::SYS_mkdir, libc::SYS_mkdirat, libc::SYS_rename, libc::SYS_renameat,
    libc::SYS_renameat2, libc::SYS_rmdir, libc::SYS_symlink, libc::SYS_symlinkat, libc::SYS_unlink, libc::SYS_unlinkat,
    libc::SYS_mknod, libc::SYS_mknodat,
];
/// The calls for [`change_attributes`].
#[rustfmt::skip]
pub(super) const ATTRIBUTE_CALLS: &[i64] = &[
    libc::SYS_chmod, libc::SYS_chown, libc::SYS_fchmod, libc::SYS_fchmodat, libc::SYS_fchown, libc::SYS_fchownat,
    libc::SYS_fremovexattr, libc::SYS_fsetxattr, libc::SYS_ftruncate, libc::SYS_futimesat, libc::SYS_lchown,
    libc::SYS_lremovexattr, libc::SYS_lsetxattr, libc::SYS_removexattr, libc::SYS_setxattr, libc::SYS_truncate,
    libc::SYS_utime, libc::SYS_utimensat, libc::SYS_utimes,
];
/// The requests of one `io_submit` beyond this number leave the times of their files unchanged.
const MAX_REQUESTS: u64 = 4096;

fn touch_parent(cx: &Context, inodes: &mut Inodes, path: &PathArgument, now: Timestamp) {
    if let Ok(directory) = path.parent().identify(cx, 0) {
        inodes.get(directory.id).modify(now);
    }
}

/// Opens an ordinary path. Only a call that creates a file is run here, because opening a named pipe may block.
pub(super) fn open(
    cx: &mut Context,
    call: &Call,
    inodes: &mut Inodes,
    (path, flags): (&PathArgument, i32),
    now: Timestamp,
) -> Result<Outcome, Errno> {
    let has = |wanted: i32| flags & wanted == wanted;
    if !has(libc::O_TMPFILE) && !has(libc::O_CREAT | libc::O_EXCL) {
        match (has(libc::O_CREAT) || has(libc::O_TRUNC)).then(|| path.identify(cx, 0)) {
            Some(Err(Errno(libc::ENOENT))) if has(libc::O_CREAT) => {}
            Some(Ok(file)) if has(libc::O_TRUNC) && file.kind == libc::S_IFREG => {
                inodes.get(file.id).truncate(0, now);
                return Ok(Outcome::Next);
            }
            _ => return Ok(Outcome::Next),
        }
    }
    let fd = checked(cx.execute_call(call))?;
    inodes.get(identity::of_file(&cx.borrow(call.tid, fd as i32)?)?.id).create(now);
    if !has(libc::O_TMPFILE) {
        touch_parent(cx, inodes, path, now);
    }
    Ok(Outcome::Return(fd))
}

pub(super) fn change_names(cx: &mut Context, call: &Call, inodes: &mut Inodes, now: Timestamp) -> Result<(), Errno> {
    let plain = |index| PathArgument::plain(cx, call, index).map(Some);
    let at = |index| PathArgument::at(cx, call, index).map(Some);
    let (old, new) = match call.number {
        libc::SYS_unlink | libc::SYS_rmdir => (plain(0)?, None),
        libc::SYS_unlinkat => (at(1)?, None),
        libc::SYS_rename | libc::SYS_link => (plain(0)?, plain(1)?),
        libc::SYS_renameat | libc::SYS_renameat2 | libc::SYS_linkat => (at(1)?, at(3)?),
        libc::SYS_mkdir | libc::SYS_mknod => (None, plain(0)?),
        libc::SYS_mkdirat | libc::SYS_mknodat => (None, at(1)?),
        libc::SYS_symlink => (None, plain(1)?),
        _ => (None, at(2)?),
    };
    let identify = |cx: &Context, path: &Option<PathArgument>| path.as_ref()?.identify(cx, AT_SYMLINK_NOFOLLOW).ok();
    let removed = if new.is_none() { identify(cx, &old) } else { None };
    checked(cx.execute_call(call))?;
    match removed.or_else(|| identify(cx, &new)) {
        Some(file) if old.is_none() => inodes.get(file.id).create(now),
        Some(file) => inodes.get(file.id).changed = Some(now),
        None => {}
    }
    let old = old.filter(|_| !matches!(call.number, libc::SYS_link | libc::SYS_linkat));
    old.iter().chain(&new).for_each(|path| touch_parent(cx, inodes, path, now));
    Ok(())
}

pub(super) fn change_attributes(
    cx: &mut Context,
    call: &Call,
    inodes: &mut Inodes,
    now: Timestamp,
) -> Result<(), Errno> {
    checked(cx.execute_call(call))?;
    // The file, its flags, and the index of the first argument after the file.
    let (path, flags, next) = match call.number {
        libc::SYS_fchmod | libc::SYS_fchown | libc::SYS_fremovexattr | libc::SYS_fsetxattr | libc::SYS_ftruncate => {
            (PathArgument::descriptor(call), 0, 1)
        }
        libc::SYS_lchown | libc::SYS_lremovexattr | libc::SYS_lsetxattr => {
            (PathArgument::plain(cx, call, 0)?, AT_SYMLINK_NOFOLLOW, 1)
        }
        libc::SYS_fchmodat | libc::SYS_futimesat => (PathArgument::at(cx, call, 1)?, 0, 2),
        libc::SYS_fchownat => (PathArgument::at(cx, call, 1)?, call.args[4] as i32, 2),
        libc::SYS_utimensat => (PathArgument::at(cx, call, 1)?, call.args[3] as i32, 2),
        _ => (PathArgument::plain(cx, call, 0)?, 0, 1),
    };
    let Ok(file) = path.identify(cx, flags & AT_SYMLINK_NOFOLLOW) else { return Ok(()) };
    let inode = inodes.get(file.id);
    let value = call.args[next];
    match call.number {
        libc::SYS_truncate | libc::SYS_ftruncate => inode.truncate(value, now),
        libc::SYS_chown | libc::SYS_fchown | libc::SYS_fchownat | libc::SYS_lchown => {
            for (owner, id) in inode.owner.iter_mut().zip(&call.args[next..]) {
                *owner = Some(*id as u32).filter(|id| *id != u32::MAX).or(*owner);
            }
        }
        libc::SYS_utime | libc::SYS_utimes | libc::SYS_futimesat | libc::SYS_utimensat => {
            let times: [Timestamp; 2] = match call.number {
                _ if value == 0 => [now; 2],
                libc::SYS_utime => cx.get::<[u64; 2]>(call.tid, value)?.map(|seconds| [seconds, 0]),
                libc::SYS_utimensat => cx.get(call.tid, value)?,
                _ => cx.get::<[[u64; 2]; 2]>(call.tid, value)?.map(|[seconds, micros]| [seconds, micros * 1000]),
            };
            if times.iter().all(|time| time[1] as i64 == libc::UTIME_OMIT) {
                return Ok(());
            }
            for (field, time) in [&mut inode.accessed, &mut inode.modified].into_iter().zip(times) {
                match time[1] as i64 {
                    libc::UTIME_OMIT => {}
                    libc::UTIME_NOW => *field = Some(now),
                    _ => *field = Some(time),
                }
            }
        }
        _ => {}
    }
    inode.changed = Some(now);
    Ok(())
}

/// `fallocate`. A tmpfs would fill the range with pages of zeros, so the reservation is only recorded. It also lacks
/// `FALLOC_FL_ZERO_RANGE`. A disk with faults is sparse by itself.
pub(super) fn allocate(cx: &mut Context, call: &Call, inodes: &mut Inodes, now: Timestamp) -> Result<(), Errno> {
    const PUNCH: i32 = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    let [fd, _, offset, length, ..] = call.args;
    let mode = call.args[1] as i32;
    let file = identity::of_argument(cx, call, 0)?;
    let range = offset..offset.saturating_add(length);
    let is_emulated = mode & !(FALLOC_FL_KEEP_SIZE | FALLOC_FL_ZERO_RANGE) == 0
        && file.kind == libc::S_IFREG
        && inodes.writes_to_memory(file.id.0);
    if !is_emulated || length == 0 || range.end > i64::MAX as u64 {
        checked(cx.execute_call(call))?;
        if mode == PUNCH {
            inodes.get(file.id).release(range);
        }
    } else {
        let size = identity::status(&*cx.borrow_argument(call, 0)?)?.size;
        // Punching beyond the end changes nothing, but fails if the descriptor is not writable.
        let zeroed = if mode & FALLOC_FL_ZERO_RANGE == 0 { [size, 1] } else { [offset, length] };
        checked(cx.execute(call.tid, libc::SYS_fallocate, [fd, PUNCH as u64, zeroed[0], zeroed[1], 0, 0]))?;
        if length > FREE_DISK_BLOCKS * BLOCK_SIZE {
            return Err(Errno(libc::ENOSPC));
        }
        if mode & FALLOC_FL_KEEP_SIZE == 0 && range.end > size {
            checked(cx.execute(call.tid, libc::SYS_ftruncate, [fd, range.end, 0, 0, 0, 0]))?;
        }
        inodes.get(file.id).reserve(range);
    }
    inodes.get(file.id).modify(now);
    Ok(())
}

/// The files that a call of `io_submit` writes to.
pub(super) fn written_by_requests(cx: &Context, call: &Call) -> Vec<FileId> {
    let requests = (0..call.args[1].min(MAX_REQUESTS)).map_while(|index| Iocb::read(cx, call, index).ok());
    let file = |iocb: Iocb| identity::of_descriptor(cx, call, iocb.descriptor).ok();
    requests.filter(|(_, iocb)| iocb.is_write()).filter_map(|(_, iocb)| Some(file(iocb)?.id)).collect()
}

/// The files with shared writable mappings in the range of an `msync`. Writes to memory are not seen, and POSIX lets
/// the times of the file change as late as this call.
pub(super) fn written_by_mappings(call: &Call) -> Vec<FileId> {
    let mappings = duress_linux::procfs::shared_mappings(call.tid, call.args[0], call.args[1]).into_iter();
    mappings.filter(|(mapping, _)| mapping.writable).map(|(mapping, _)| (mapping.device, mapping.inode)).collect()
}
