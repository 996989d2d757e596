//! Lets the controller wait for writes to a log. With inotify, each write would need the supervisor.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use duress_supervisor::{Context, Errno, Tid, control};
use nix::sys::eventfd::{EfdFlags, EventFd};

use crate::syscalls::identity;

pub(super) const SUBSYSTEM: &str = "files";

/// Returns a non-blocking eventfd that counts the later writes to a file. Only the controller may call this.
///
/// # Errors
/// If a descriptor cannot be created, or the caller is not the controller of a simulation.
pub fn follow_writes(file: BorrowedFd<'_>) -> io::Result<OwnedFd> {
    let counter = OwnedFd::from(EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)?);
    let followed: Result<(), i32> = control::call(SUBSYSTEM, &[file.as_raw_fd(), counter.as_raw_fd()])?;
    followed.map(|()| counter).map_err(io::Error::from_raw_os_error)
}

/// The supervisor's end of [`follow_writes`].
pub(super) fn serve(cx: &mut Context, tid: Tid, [file, counter]: [i32; 2]) -> Result<(), Errno> {
    let inode = identity::of_file(&cx.borrow(tid, file)?)?.inode();
    let counter = cx.lookup(tid, counter).ok_or(Errno(libc::EBADF))?;
    cx.kernel_mut().follow_writes(inode, counter)
}
