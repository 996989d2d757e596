//! The segment that holds the shim and the kernel. It is a System V segment, because a process can attach one without
//! access to any file.
#![expect(unsafe_code, reason = "the kernel is in shared memory")]

use std::io;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use duress_kernel::{DiskQueue, DiskQueues, Kernel, ThreadId, shim};

use crate::{Host, Nanos, Tid, sys};

/// The supervisor's mapping of the segment. The programs change the kernel only while [`Running`] borrows this value.
pub(crate) struct SharedKernel {
    pub segment: i32,
    attachment: Arc<Attachment>,
}

/// The start of an attached segment.
#[derive(Debug)]
struct Attachment(*mut u8);

// SAFETY: other threads only read the time or use an atomic field, and any thread may detach a segment.
unsafe impl Send for Attachment {}
// SAFETY: as for `Send`.
unsafe impl Sync for Attachment {}

impl Attachment {
    fn kernel(&self) -> *mut Kernel {
        self.0.wrapping_add(shim::KERNEL_OFFSET as usize).cast()
    }
}

impl SharedKernel {
    /// Creates the segment. The shim stays disabled if the machine forbids executable shared memory.
    pub(crate) fn create(enables_shim: bool) -> io::Result<SharedKernel> {
        let failed = || io::Error::other(format!("cannot create shared memory: {}", io::Error::last_os_error()));
        assert!(shim::IMAGE.starts_with(&size_of::<Kernel>().to_ne_bytes()), "the shim has another layout");
        assert!(shim::IMAGE.len() as u64 <= shim::CODE_BYTES, "the shim is too large");
        // SAFETY: the kernel picks a free address. The removed segment lives on while it is attached, and is zeroed.
        let (mut shared, is_executable) = unsafe {
            let segment = libc::shmget(libc::IPC_PRIVATE, shim::SEGMENT_BYTES as usize, 0o777 | libc::SHM_NORESERVE);
            let attach =
                |flags| Some(libc::shmat(segment, std::ptr::null(), flags)).filter(|start| *start as isize != -1);
            if segment < 0 {
                return Err(failed());
            }
            let executable = attach(libc::SHM_EXEC);
            let start = executable.or_else(|| attach(0)).ok_or_else(failed);
            libc::shmctl(segment, libc::IPC_RMID, std::ptr::null_mut());
            let start = start?.cast::<u8>();
            start.copy_from(shim::IMAGE.as_ptr(), shim::IMAGE.len());
            (SharedKernel { segment, attachment: Arc::new(Attachment(start)) }, executable.is_some())
        };
        shared.is_shim_enabled = enables_shim && is_executable;
        shared.supervisor = [std::process::id() as i32, sys::own_tid()];
        Ok(shared)
    }

    fn pointer(&self) -> *mut Kernel {
        self.attachment.kernel()
    }

    /// Reads the virtual time. It stands still while a program or the supervisor waits for the reader.
    pub(crate) fn clock(&self) -> impl Fn() -> Nanos + Send + Sync + use<> {
        let attachment = self.attachment.clone();
        move || {
            // SAFETY: the field is an aligned word that stays mapped, and no reference to the whole kernel is made.
            let now = unsafe { AtomicU64::from_ptr(&raw mut (*attachment.kernel()).now) };
            now.load(Ordering::Relaxed)
        }
    }

    pub(crate) fn disk_queue(&self, host: Host) -> SharedDiskQueue {
        SharedDiskQueue { attachment: self.attachment.clone(), host }
    }

    pub(crate) fn relay(&self) -> Relay {
        Relay(self.attachment.clone())
    }

    /// Lets a thread run its own code, and hand its turn to other threads. `resume` continues it if ptrace has stopped it.
    pub(crate) fn run(&mut self, id: ThreadId, resume: impl FnOnce()) -> Running<'_> {
        let first = self.thread(id).tid;
        self.running.store(first, Ordering::Relaxed);
        if self.thread(id).frame.is_some() {
            return self.wake(id);
        }
        resume();
        Running { kernel: self, first }
    }

    /// Wakes a thread that sleeps in the shim. Unless it has the turn, it leaves the shim and stops at its call.
    pub(crate) fn wake(&mut self, id: ThreadId) -> Running<'_> {
        let first = self.thread(id).tid;
        let word: *const AtomicU32 = self.turn_word(id);
        // SAFETY: the word is mapped and atomic.
        unsafe {
            (*word).store(1, Ordering::Release);
            libc::syscall(libc::SYS_futex, word, libc::FUTEX_WAKE, 1);
        }
        Running { kernel: self, first }
    }
}

/// The kernel while a simulated thread runs and may change it. This value borrows the [`SharedKernel`] exclusively, and
/// offers only atomic fields. Unless it ends with [`stopped`](Self::stopped), it interrupts the running thread.
#[must_use = "dropping it interrupts the running thread"]
pub(crate) struct Running<'a> {
    kernel: &'a mut SharedKernel,
    /// The thread that the supervisor has resumed.
    first: Tid,
}

/// The thread that is running, or 0 if the supervisor has the turn, and the number of stops so far.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Activity {
    pub tid: Tid,
    stops: u64,
}

impl Running<'_> {
    pub(crate) fn activity(&self) -> Activity {
        let kernel = self.kernel.pointer();
        // SAFETY: both fields are atomic, and no reference to the whole kernel is made.
        let (running, stops) = unsafe { (&(*kernel).running, &(*kernel).trace.stops) };
        Activity { tid: running.load(Ordering::Acquire), stops: stops.load(Ordering::Relaxed) }
    }

    /// Returns the kernel, after the running thread has stopped or has handed its turn to the supervisor.
    pub(crate) fn stopped(self) {
        std::mem::forget(self);
    }
}

impl Drop for Running<'_> {
    /// An interrupted thread may still be blocked in Linux, but it stops before its next instruction.
    fn drop(&mut self) {
        match self.activity().tid {
            0 => sys::interrupt(self.first),
            tid => sys::interrupt(tid),
        }
    }
}

/// Another thread's access to [`Kernel::relay`].
pub(crate) struct Relay(Arc<Attachment>);

impl Relay {
    /// Returns whether the shim has asked for the supervisor within `timeout`.
    pub(crate) fn wait(&self, timeout: Duration) -> bool {
        let timeout = [timeout.as_secs(), timeout.subsec_nanos().into()];
        // SAFETY: the field is atomic, and no reference to the whole kernel is made.
        let word = unsafe { &(*self.0.kernel()).relay };
        // SAFETY: the word is mapped, and `timeout` has the layout of a `timespec`.
        unsafe { libc::syscall(libc::SYS_futex, word.as_ptr(), libc::FUTEX_WAIT, 0, &raw const timeout) };
        word.swap(0, Ordering::AcqRel) != 0
    }
}

/// Any thread's access to the queue of a host's disk.
#[derive(Debug)]
pub struct SharedDiskQueue {
    attachment: Arc<Attachment>,
    host: Host,
}

impl Deref for SharedDiskQueue {
    type Target = DiskQueue;

    fn deref(&self) -> &DiskQueue {
        let queues: *const DiskQueues = self.attachment.0.wrapping_add(shim::DISK_QUEUES_OFFSET as usize).cast();
        // SAFETY: the queues stay mapped, lie outside the kernel and have only atomic fields.
        let queues = unsafe { &*queues };
        &queues[self.host as usize]
    }
}

impl Deref for SharedKernel {
    type Target = Kernel;

    fn deref(&self) -> &Kernel {
        // SAFETY: the mapping is aligned, and zeros are a valid kernel. No thread runs, or `Running` would borrow `self`.
        unsafe { &*self.pointer() }
    }
}

impl DerefMut for SharedKernel {
    fn deref_mut(&mut self) -> &mut Kernel {
        // SAFETY: as for `deref`.
        unsafe { &mut *self.pointer() }
    }
}

impl Drop for Attachment {
    fn drop(&mut self) {
        // SAFETY: nothing refers to the mapping any more.
        unsafe { libc::shmdt(self.0.cast()) };
    }
}
