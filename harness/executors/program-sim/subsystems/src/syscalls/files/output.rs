//! Lets programs only append to their logs, as if their output were a pipe.
//!
//! A real pipe would need a reader, and a line would reach the log and its triggers later than it was written. But a
//! program can open a file again, as in `echo x > /dev/stderr`, and would then erase or overwrite it.

use std::collections::BTreeSet;

use duress_kernel::Inode;
use duress_supervisor::{Call, Context, Pid, Tid};

use super::path::PathArgument;
use crate::syscalls::identity::{self, FileId};
use crate::syscalls::results::checked;

/// The files that the controller has given to its children as their standard output or standard error.
#[derive(Debug, Default)]
pub(super) struct Outputs {
    files: BTreeSet<FileId>,
    /// The children that have yet to execute their program.
    starting: BTreeSet<Pid>,
}

impl Outputs {
    pub(super) fn fork(&mut self, cx: &Context, parent: Pid, child: Pid) {
        if parent == cx.controller() {
            self.starting.insert(child);
        }
    }

    pub(super) fn exec(&mut self, cx: &mut Context, pid: Pid) {
        if !self.starting.remove(&pid) {
            return;
        }
        for fd in [libc::STDOUT_FILENO, libc::STDERR_FILENO] {
            self.files.extend(regular_file(cx, pid, fd));
            mark_log(cx, pid, fd);
        }
    }

    /// Whether a descriptor of a program is a log.
    pub(super) fn contains(&self, cx: &Context, tid: Tid, fd: i32) -> bool {
        cx.pid(tid) != Some(cx.controller()) && regular_file(cx, tid, fd).is_some_and(|file| self.files.contains(&file))
    }

    /// If a call opens a log for writing through a link, runs it with `O_APPEND` and returns its raw result.
    pub(super) fn reopen(&self, cx: &mut Context, call: &Call, path: &PathArgument, flags: i32) -> Option<i64> {
        let appending = flags & !libc::O_TRUNC | libc::O_APPEND;
        let follows_links = flags & (libc::O_EXCL | libc::O_NOFOLLOW) == 0;
        if flags & libc::O_ACCMODE == libc::O_RDONLY || flags == appending || !follows_links || !may_be_link(cx, path) {
            return None;
        }
        let name = call.args[usize::from(call.number == libc::SYS_openat)];
        let arguments = |flags: i32| [path.directory as u64, name, flags as u64, 0, 0, 0];
        // Only the caller can resolve `/proc/self`.
        let probe = checked(cx.execute(call.tid, libc::SYS_openat, arguments(libc::O_PATH))).ok()?;
        let is_log = self.contains(cx, call.tid, probe as i32);
        cx.execute(call.tid, libc::SYS_close, [probe as u64, 0, 0, 0, 0, 0]);
        if !is_log {
            return None;
        }
        let result = cx.execute(call.tid, libc::SYS_openat, arguments(appending));
        mark_log(cx, call.tid, result as i32);
        Some(result)
    }
}

fn mark_log(cx: &mut Context, tid: Tid, fd: i32) {
    if let Some((device, number)) = regular_file(cx, tid, fd) {
        cx.mark_log(tid, fd, Inode { device, number });
    }
}

fn may_be_link(cx: &Context, path: &PathArgument) -> bool {
    match path.identify(cx, libc::AT_SYMLINK_NOFOLLOW) {
        Ok(file) => file.kind == libc::S_IFLNK,
        // The supervisor does not find the entries of `/proc/self/fd` and `/dev/fd`.
        Err(_) => path.parent().name.ends_with("fd"),
    }
}

fn regular_file(cx: &Context, tid: Tid, fd: i32) -> Option<FileId> {
    let file = identity::of_file(&cx.borrow(tid, fd).ok()?).ok()?;
    (file.kind == libc::S_IFREG).then_some(file.id)
}
