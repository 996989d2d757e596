//! Recognizes the calls that change a disk, for traps and for the timeline of a hunt.

use std::os::unix::ffi::OsStrExt;

use duress_deploy_api::traps::DiskCall;
use duress_kernel::FileName;
use duress_supervisor::{Call, Context};

use crate::syscalls::identity;
use crate::syscalls::iocb::{FDSYNC, FSYNC, Iocb};

/// The calls that [`disk_change`] recognizes. All of them stop in every run.
#[rustfmt::skip]
pub const CHANGING_CALLS: [i64; 11] = [
    libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64, libc::SYS_pwritev, libc::SYS_pwritev2, libc::SYS_fsync,
    libc::SYS_fdatasync, libc::SYS_rename, libc::SYS_renameat, libc::SYS_renameat2, libc::SYS_io_submit,
];

/// The kind of a call that is about to change a regular file or a directory, and the file's name. Standard output and
/// standard error do not count. Of several asynchronous requests, the first counts.
pub fn disk_change(cx: &Context, call: &Call) -> Option<(DiskCall, FileName)> {
    let renamed = |index: usize| {
        Some((DiskCall::Rename, cx.kernel().storage.name_in(&cx.read_string(call.tid, call.args[index]).ok()?)))
    };
    let (kind, fd) = match call.number {
        _ if call.woken.is_some() => return None,
        libc::SYS_rename => return renamed(1),
        libc::SYS_renameat | libc::SYS_renameat2 => return renamed(3),
        libc::SYS_fsync | libc::SYS_fdatasync => (DiskCall::Sync, call.args[0] as i32),
        libc::SYS_io_submit => match Iocb::read(cx, call, 0).ok()?.1 {
            request if request.is_write() => (DiskCall::Write, request.descriptor),
            Iocb { opcode: FSYNC | FDSYNC, descriptor, .. } => (DiskCall::Sync, descriptor),
            _ => return None,
        },
        number if CHANGING_CALLS.contains(&number) => (DiskCall::Write, call.args[0] as i32),
        _ => return None,
    };
    if matches!(fd, libc::STDOUT_FILENO | libc::STDERR_FILENO) {
        return None;
    }
    let path = std::fs::read_link(format!("/proc/{}/fd/{fd}", call.tid)).ok().filter(|path| path.is_absolute())?;
    let file = identity::of_file(&cx.borrow(call.tid, fd).ok()?).ok()?;
    matches!(file.kind, libc::S_IFREG | libc::S_IFDIR)
        .then(|| (kind, cx.kernel().storage.name_in(path.as_os_str().as_bytes())))
}
