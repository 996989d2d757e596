//! Using disks that this process serves.
#![expect(unsafe_code, reason = "no library closes a range of descriptors in one thread only")]

use std::panic::resume_unwind;
use std::thread;

/// Does something with files on a [`Disk`](crate::Disk) of this process, in a thread that could not serve it.
///
/// A thread that waits for a disk can't be killed before it is answered; and the kernel gives up on who
/// answers only when nobody has the disk's connection open any more. One that has it open itself, as all
/// threads of a process do that serves disks, waits for ever once the others are dead, and keeps the process.
/// So this one has no files but those that it opens. (Linux before 5.9 leaves it all of them.)
pub fn apart<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let work = || {
        // SAFETY: from here on this thread has a table of files of its own, and nothing in it that `work` could
        // use: it opens what it needs.
        unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, libc::CLOSE_RANGE_UNSHARE) };
        work()
    };
    thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|panic| resume_unwind(panic))
}
