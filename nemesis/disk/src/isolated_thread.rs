//! Accesses a disk from the process that serves it, without risking an unkillable process.
#![expect(unsafe_code, reason = "no library closes a range of descriptors in one thread only")]

use std::panic::resume_unwind;
use std::sync::mpsc::{self, Sender};
use std::{io, thread};

use nix::sys::signal::{SigSet, Signal};

/// Runs `work`, which accesses a [`FuseDisk`](crate::FuseDisk) of this process, on a thread with its own descriptor table.
///
/// A thread waiting for a FUSE reply cannot be killed, and the kernel aborts the request only once the FUSE device is
/// closed. A thread that shared the server's descriptors would keep the device open after the server threads were
/// killed, and hang forever. This thread therefore drops the inherited descriptors, which requires Linux 5.9.
pub fn on_isolated_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let work = || {
        drop_descriptors();
        work()
    };
    thread::scope(|scope| scope.spawn(work).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

fn drop_descriptors() {
    // SAFETY: the descriptors are closed only in this thread's unshared table. Its work uses none of them, and opens the
    // files that it needs.
    unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, libc::CLOSE_RANGE_UNSHARE) };
}

/// A lasting thread for such work. In a simulation, each new thread takes a process ID from the programs. So work that
/// depends on which calls the supervisor happens to see must not start any, or it would change the run.
#[derive(Debug)]
pub(crate) struct IsolatedThread(Sender<Box<dyn FnOnce() + Send>>);

impl IsolatedThread {
    pub(crate) fn start() -> io::Result<IsolatedThread> {
        let (jobs, queue) = mpsc::channel::<Box<dyn FnOnce() + Send>>();
        // Signals are meant for the other threads, except for the faults of trapped instructions.
        let mut blocked = SigSet::all();
        blocked.remove(Signal::SIGSEGV);
        thread::Builder::new().name("isolated".into()).spawn(move || {
            drop_descriptors();
            blocked.thread_block().map(|()| queue.into_iter().for_each(|job| job()))
        })?;
        let thread = IsolatedThread(jobs);
        // Until it has dropped its descriptors, it keeps open those that other threads close.
        thread.run(|| ()).ok_or_else(|| io::Error::other("a new thread has ended at once"))?;
        Ok(thread)
    }

    /// `None` if the thread has ended.
    pub(crate) fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (report, result) = mpsc::channel();
        self.0.send(Box::new(move || drop(report.send(work())))).ok()?;
        result.recv().ok()
    }
}
