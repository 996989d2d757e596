//! Records when files and directories are modified. Writes through a memory mapping are not seen.

use std::path::{Path, PathBuf};

use duress_supervisor::{Call, Context, Errno, Tid};

use super::inodes::Inodes;
use crate::syscalls::identity;
use crate::syscalls::procfs::absolute_path;
use crate::syscalls::results::checked;
use crate::syscalls::time::units::Format;

/// The calls that [`Modifications::observe`] needs to see.
pub(super) const CALLS: [i64; 23] = [
    libc::SYS_copy_file_range,
    libc::SYS_fallocate,
    libc::SYS_ftruncate,
    libc::SYS_link,
    libc::SYS_linkat,
    libc::SYS_mkdir,
    libc::SYS_mkdirat,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_pwritev2,
    libc::SYS_rename,
    libc::SYS_renameat,
    libc::SYS_renameat2,
    libc::SYS_rmdir,
    libc::SYS_sendfile,
    libc::SYS_splice,
    libc::SYS_symlink,
    libc::SYS_symlinkat,
    libc::SYS_truncate,
    libc::SYS_unlink,
    libc::SYS_unlinkat,
    libc::SYS_write,
    libc::SYS_writev,
];

/// Watches calls that other subsystems or the kernel complete.
#[derive(Debug, Default)]
pub(super) struct Modifications {
    /// A file that the running call creates, with the time. It has no inode before the call ends.
    created: Option<(Tid, PathBuf, u64)>,
}

impl Modifications {
    /// Records the effect of one of [`CALLS`] at the wall-clock time `now`.
    pub(super) fn observe(&mut self, cx: &Context, call: &Call, inodes: &mut Inodes, now: u64) -> Option<()> {
        let tid = call.tid;
        let path = |index: usize| absolute_path(cx, tid, libc::AT_FDCWD, call.args[index]);
        let path_at = |index: usize| absolute_path(cx, tid, call.args[index - 1] as i32, call.args[index]);
        let mut change_entries = |existing: PathBuf, new: Option<PathBuf>| {
            identity::of_path(tid, &existing, libc::AT_SYMLINK_NOFOLLOW).ok()?;
            touch(inodes, tid, existing.parent()?, now);
            touch(inodes, tid, new?.parent()?, now)
        };
        match call.number {
            libc::SYS_unlink | libc::SYS_rmdir => change_entries(path(0)?, None),
            libc::SYS_unlinkat => change_entries(path_at(1)?, None),
            libc::SYS_rename => change_entries(path(0)?, path(1)),
            libc::SYS_renameat | libc::SYS_renameat2 => change_entries(path_at(1)?, path_at(3)),
            libc::SYS_link | libc::SYS_symlink => touch(inodes, tid, path(1)?.parent()?, now),
            libc::SYS_linkat => touch(inodes, tid, path_at(3)?.parent()?, now),
            libc::SYS_symlinkat => touch(inodes, tid, path_at(2)?.parent()?, now),
            libc::SYS_truncate => touch(inodes, tid, &path(0)?, now),
            libc::SYS_mkdir => path(0).map(|path| self.open(inodes, tid, path, libc::O_CREAT, now)),
            libc::SYS_mkdirat => path_at(1).map(|path| self.open(inodes, tid, path, libc::O_CREAT, now)),
            number => {
                let output = if matches!(number, libc::SYS_copy_file_range | libc::SYS_splice) { 2 } else { 0 };
                let file = identity::of_file(&*cx.borrow_argument(call, output).ok()?).ok()?;
                (file.kind == libc::S_IFREG).then(|| inodes.set_modified(file.id, now))
            }
        }
    }

    /// Records the effect of opening a file with `flags`.
    pub(super) fn open(&mut self, inodes: &mut Inodes, tid: Tid, path: PathBuf, flags: i32, now: u64) {
        if flags & (libc::O_CREAT | libc::O_TRUNC) == 0 {
            return;
        }
        match identity::of_path(tid, &path, 0) {
            Ok(file) if flags & libc::O_TRUNC != 0 => inodes.set_modified(file.id, now),
            Ok(_) => {}
            Err(_) => self.created = Some((tid, path, now)),
        }
    }

    /// Records a file that the previous call has created.
    pub(super) fn finish(&mut self, inodes: &mut Inodes) -> Option<()> {
        let (tid, path, time) = self.created.take()?;
        touch(inodes, tid, &path, time)?;
        touch(inodes, tid, path.parent()?, time)
    }
}

/// Returns `None` if the file does not exist.
fn touch(inodes: &mut Inodes, tid: Tid, path: &Path, time: u64) -> Option<()> {
    identity::of_path(tid, path, 0).ok().map(|file| inodes.set_modified(file.id, time))
}

/// Runs a call of the `utime` family.
pub(super) fn set_times(cx: &mut Context, call: &Call, inodes: &mut Inodes, now: u64) -> Result<(), Errno> {
    checked(cx.execute_call(call))?;
    let [first, second, third, fourth, ..] = call.args;
    let (directory, path, times, flags) = match call.number {
        libc::SYS_utimensat => (first as i32, second, third, fourth as i32 & libc::AT_SYMLINK_NOFOLLOW),
        libc::SYS_futimesat => (first as i32, second, third, 0),
        _ => (libc::AT_FDCWD, first, second, 0),
    };
    let time = match call.number {
        _ if times == 0 => Ok(now),
        libc::SYS_utime => Format::Timespec.decode([cx.get(call.tid, times + 8)?, 0]),
        libc::SYS_utimensat => match cx.get::<[u64; 2]>(call.tid, times + 16)? {
            [_, nanos] if nanos == libc::UTIME_OMIT as u64 => return Ok(()),
            [_, nanos] if nanos == libc::UTIME_NOW as u64 => Ok(now),
            time => Format::Timespec.decode(time),
        },
        _ => Format::Timeval.decode(cx.get(call.tid, times + 16)?),
    };
    let file = match absolute_path(cx, call.tid, directory, path) {
        Some(path) => identity::of_path(call.tid, &path, flags),
        None => identity::of_descriptor(cx, call.tid, directory),
    };
    if let Ok(file) = file {
        // A time before 1970 becomes 1970.
        inodes.set_modified(file.id, time.unwrap_or(0));
    }
    Ok(())
}
