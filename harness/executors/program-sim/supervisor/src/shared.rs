//! The segment that holds the shim and the kernel. It is a System V segment, because a process can attach one without
//! access to any file.
#![expect(unsafe_code, reason = "the kernel is in shared memory")]

use std::io;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicU32, Ordering};

use duress_kernel::{Kernel, shim};

use crate::{Tid, sys};

/// The supervisor's mapping of the segment. It may be dereferenced only while no simulated thread runs.
pub(crate) struct SharedKernel {
    pub segment: i32,
    start: *mut u8,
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
            (SharedKernel { segment, start }, executable.is_some())
        };
        shared.is_shim_enabled = enables_shim && is_executable;
        shared.supervisor = [std::process::id() as i32, sys::own_tid()];
        Ok(shared)
    }

    fn pointer(&self) -> *mut Kernel {
        self.start.wrapping_add(shim::KERNEL_OFFSET as usize).cast()
    }

    /// The thread that is running, or 0, and the number of stops so far. A thread may be running.
    pub(crate) fn progress(&self) -> (Tid, u64) {
        let kernel = self.pointer();
        // SAFETY: both fields are aligned words, and no reference to the whole kernel is made.
        unsafe { ((*kernel).running.load(Ordering::Acquire), (&raw const (*kernel).trace.stops).read_volatile()) }
    }
}

/// Wakes the thread that sleeps on a word of the kernel.
pub(crate) fn wake(word: &AtomicU32) {
    word.store(1, Ordering::Release);
    // SAFETY: the word is mapped.
    unsafe { libc::syscall(libc::SYS_futex, word.as_ptr(), libc::FUTEX_WAKE, 1) };
}

impl Deref for SharedKernel {
    type Target = Kernel;

    fn deref(&self) -> &Kernel {
        // SAFETY: the mapping is aligned, zeros are a valid kernel, and no thread runs.
        unsafe { &*self.pointer() }
    }
}

impl DerefMut for SharedKernel {
    fn deref_mut(&mut self) -> &mut Kernel {
        // SAFETY: as for `deref`.
        unsafe { &mut *self.pointer() }
    }
}

impl Drop for SharedKernel {
    fn drop(&mut self) {
        // SAFETY: nothing refers to the mapping any more.
        unsafe { libc::shmdt(self.start.cast()) };
    }
}
