//! Describes the calls that change files.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use duress_stream::{FileCall, FileChange};
use duress_subsystems::disk::disk_change;
use duress_supervisor::{Call, Context, syscall_name};

use super::{MAX_DATA_BYTES, Record};
use crate::sandbox::RUN_DIRECTORY;

/// The number of bytes that are read of a write. It exceeds those that are kept, so that no credential is cut unmasked.
const MAX_READ_BYTES: usize = 8 << 10;
/// Linux's `UIO_MAXIOV`.
const MAX_BUFFERS: u64 = 1024;
/// The starts of the paths that are on no disk.
const VIRTUAL_FILES: [&str; 4] = ["/dev/", "/proc/", "/sys/", "/memfd:"];

/// The calls that are recorded, besides those that a trap can wait for.
#[rustfmt::skip]
pub(crate) const OTHER_FILE_CALLS: [i64; 7] = [
    libc::SYS_creat, libc::SYS_ftruncate, libc::SYS_open, libc::SYS_openat, libc::SYS_truncate, libc::SYS_unlink,
    libc::SYS_unlinkat,
];

impl Record {
    /// Describes a call that has just been made, if a program changes a file with it.
    pub(super) fn file_call(&self, cx: &Context, call: &Call) -> Option<FileCall> {
        if call.is_free || !self.programs.contains_key(&call.pid) {
            return None;
        }
        let [first, second, third, ..] = call.args;
        let (path, change) = match call.number {
            libc::SYS_creat => (plain_path(cx, call, 0)?, FileChange::Overwrite),
            libc::SYS_open => (plain_path(cx, call, 0)?, opening(second)?),
            libc::SYS_openat => {
                let change = opening(third)?;
                (relative_path(cx, call, 1)?, change)
            }
            libc::SYS_truncate => (plain_path(cx, call, 0)?, FileChange::Truncate(second)),
            libc::SYS_ftruncate => (descriptor_path(call, first)?, FileChange::Truncate(second)),
            libc::SYS_unlink => (plain_path(cx, call, 0)?, FileChange::Remove),
            libc::SYS_unlinkat => (relative_path(cx, call, 1)?, FileChange::Remove),
            libc::SYS_rename => {
                (plain_path(cx, call, 0)?, FileChange::Rename(self.shown_path(cx, call, &plain_path(cx, call, 1)?)?))
            }
            libc::SYS_renameat | libc::SYS_renameat2 => {
                let target = self.shown_path(cx, call, &relative_path(cx, call, 3)?)?;
                (relative_path(cx, call, 1)?, FileChange::Rename(target))
            }
            libc::SYS_fsync | libc::SYS_fdatasync => (stored_path(cx, call)?, FileChange::Sync),
            libc::SYS_write | libc::SYS_pwrite64 => {
                (stored_path(cx, call)?, self.write_of(cx, call, &[[second, third]]))
            }
            libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => {
                let path = stored_path(cx, call)?;
                let mut buffers = Vec::new();
                for index in 0..third.min(MAX_BUFFERS) {
                    buffers.push(cx.get(call.tid, second.wrapping_add(16 * index)).ok()?);
                }
                (path, self.write_of(cx, call, &buffers))
            }
            _ => return None,
        };
        Some(FileCall { name: syscall_name(call.number).into(), path: self.shown_path(cx, call, &path)?, change })
    }

    /// `buffers` has addresses and lengths.
    fn write_of(&self, cx: &Context, call: &Call, buffers: &[[u64; 2]]) -> FileChange {
        let mut start = Vec::new();
        let mut length = 0_u64;
        for &[address, size] in buffers {
            let wanted = (MAX_READ_BYTES - start.len()).min(size as usize);
            start.extend(cx.read_vec(call.tid, address, wanted).unwrap_or_default());
            length = length.saturating_add(size);
        }
        let mut masked = self.mask.bytes(&start);
        let is_cut = masked.len() > MAX_DATA_BYTES || (start.len() as u64) < length;
        masked.truncate(MAX_DATA_BYTES);
        let data = duress_stream::escape(&masked, MAX_DATA_BYTES) + if is_cut { "…" } else { "" };
        FileChange::Write { length, data }
    }

    /// A path as reports show it. `None` for the files of the harness and of the kernel.
    fn shown_path(&self, cx: &Context, call: &Call, path: &Path) -> Option<String> {
        let bytes = path.as_os_str().as_bytes();
        let is_virtual = VIRTUAL_FILES.iter().any(|start| bytes.starts_with(start.as_bytes()));
        if is_virtual || cx.kernel().storage.name_in(bytes).as_bytes().is_empty() {
            return None;
        }
        let data = Path::new(RUN_DIRECTORY).join("nodes").join(self.origin.name(call.host)?).join("data");
        let shown = match path.strip_prefix(data) {
            Ok(inside) if inside.as_os_str().is_empty() => Path::new("."),
            Ok(inside) => inside,
            Err(_) => path,
        };
        Some(self.text(shown.as_os_str().as_bytes(), MAX_DATA_BYTES))
    }
}

fn opening(flags: u64) -> Option<FileChange> {
    if flags as i32 & libc::O_TRUNC != 0 {
        Some(FileChange::Overwrite)
    } else if flags as i32 & libc::O_CREAT != 0 {
        Some(FileChange::Create)
    } else {
        None
    }
}

/// The path of the first argument, if that is a regular file or a directory, and not the program's output.
fn stored_path(cx: &Context, call: &Call) -> Option<PathBuf> {
    // Most writes go to sockets and pipes, which the simulated kernel knows without asking Linux.
    let file = cx.lookup(call.tid, call.args[0] as i32);
    if file.is_some_and(|file| cx.kernel().file(file).stored.is_none()) {
        return None;
    }
    disk_change(cx, call)?;
    descriptor_path(call, call.args[0])
}

fn descriptor_path(call: &Call, descriptor: u64) -> Option<PathBuf> {
    let link = match descriptor as i32 {
        libc::AT_FDCWD => format!("/proc/{}/cwd", call.tid),
        descriptor => format!("/proc/{}/fd/{descriptor}", call.tid),
    };
    fs::read_link(link).ok()
}

/// Argument `index`, relative to the working directory.
fn plain_path(cx: &Context, call: &Call, index: usize) -> Option<PathBuf> {
    absolute_path(cx, call, libc::AT_FDCWD as u64, call.args[index])
}

/// Argument `index`, relative to the descriptor that precedes it.
fn relative_path(cx: &Context, call: &Call, index: usize) -> Option<PathBuf> {
    absolute_path(cx, call, call.args[index - 1], call.args[index])
}

/// Links are not followed, because a lookup could reach the simulated disk.
fn absolute_path(cx: &Context, call: &Call, directory: u64, address: u64) -> Option<PathBuf> {
    let name = PathBuf::from(OsStr::from_bytes(&cx.read_string(call.tid, address).ok()?));
    let path = if name.is_absolute() { name } else { descriptor_path(call, directory)?.join(name) };
    Some(path.components().collect())
}
