//! Accesses a disk from the process that serves it, without risking an unkillable process.
#![expect(unsafe_code, reason = "no library closes a range of descriptors in one thread only")]

use std::panic::resume_unwind;
use std::thread;

/// Runs `work`, which accesses a [`FuseDisk`](crate::FuseDisk) of this process, on a thread with its own descriptor table.
///
/// A thread waiting for a FUSE reply cannot be killed, and the kernel aborts the request only once the FUSE device is
/// closed. A thread that shared the server's descriptors would keep the device open after the server threads were
/// killed, and hang forever. This thread therefore drops the inherited descriptors, which requires Linux 5.9.
pub fn on_isolated_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let work = || {
        // SAFETY: the descriptors are closed only in this thread's unshared table. `work` uses none of them, and opens
        // the files that it needs.
        unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, libc::CLOSE_RANGE_UNSHARE) };
        work()
    };
    thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|panic| resume_unwind(panic))
}
