//! Lets programs read virtual time without a stop.
//!
//! Each new program's vDSO is overwritten with the image in `vdso.s`. Only one thread runs at a time, so a single
//! shared page serves all hosts: it is filled in before each thread resumes.
#![expect(unsafe_code, reason = "the image is an assembler symbol, and the page is shared memory")]

use std::fs::File;
use std::mem::offset_of;
use std::os::unix::fs::FileExt;

use duress_supervisor::{Context, Errno, Nanos, Pid};

use crate::syscalls::procfs;
use crate::syscalls::results::checked;

/// The virtual time that one read takes, so that a loop that watches the clock ends.
pub(super) const READ_COST: Nanos = 100;
/// After this many reads in a row the vDSO makes a system call, which lets other threads run.
const MAX_READS: u64 = 200;
const IMAGE_SIZE: usize = 2048;

std::arch::global_asm!(
    include_str!("vdso.s"),
    size = const IMAGE_SIZE,
    max_reads = const MAX_READS,
    total = const offset_of!(Page, total),
    reads = const offset_of!(Page, reads),
    times = const offset_of!(Page, times),
    steps = const offset_of!(Page, steps),
);

// SAFETY: `vdso.s` defines the symbol as `IMAGE_SIZE` read-only bytes.
unsafe extern "C" {
    safe static duress_vdso: [u8; IMAGE_SIZE];
}

/// The data of the vDSO. The slots are the realtime, monotonic, boottime and raw clocks.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(super) struct Page {
    /// The reads of all clocks since the thread resumed.
    pub(super) total: u64,
    /// The reads of each clock since the thread resumed.
    pub(super) reads: [u64; 4],
    /// The nanoseconds on each clock when the thread resumed.
    pub(super) times: [u64; 4],
    /// The nanoseconds that each clock advances in [`READ_COST`].
    pub(super) steps: [u64; 4],
}

/// The shared page. It is a System V segment, because a process can attach one without access to any file.
#[derive(Debug)]
pub(super) struct Vdso {
    segment: i32,
    page: *mut Page,
}

impl Vdso {
    pub(super) fn create() -> Result<Vdso, Errno> {
        // SAFETY: the kernel picks a free address. The removed segment lives on while it is attached.
        unsafe {
            let segment = libc::shmget(libc::IPC_PRIVATE, size_of::<Page>(), 0o666);
            if segment < 0 {
                return Err(Errno::last());
            }
            let page = libc::shmat(segment, std::ptr::null(), 0);
            let vdso = if page as isize == -1 { Err(Errno::last()) } else { Ok(Vdso { segment, page: page.cast() }) };
            libc::shmctl(segment, libc::IPC_RMID, std::ptr::null_mut());
            vdso
        }
    }

    /// Replaces the vDSO of a process that has just loaded a program.
    pub(super) fn install(&self, cx: &mut Context, pid: Pid) -> Result<(), Errno> {
        let address = match procfs::auxiliary_value(pid, libc::AT_SYSINFO_EHDR) {
            // Without a vDSO, the program makes system calls.
            Err(Errno(libc::ENOENT)) => return Ok(()),
            other => other?,
        };
        let page = checked(cx.execute(pid, libc::SYS_shmat, [self.segment as u64, 0, 0, 0, 0, 0]))?;
        let mut image = duress_vdso;
        image[IMAGE_SIZE - 8..].copy_from_slice(&page.to_ne_bytes());
        // Unlike `process_vm_writev`, this file can write to read-only pages.
        Ok(File::options().write(true).open(format!("/proc/{pid}/mem"))?.write_all_at(&image, address)?)
    }

    pub(super) fn publish(&mut self, page: Page) {
        // SAFETY: the page is attached, and all traced threads are stopped.
        unsafe { self.page.write(page) }
    }

    /// Returns the reads of each clock and resets them.
    pub(super) fn take_reads(&mut self) -> [u64; 4] {
        // SAFETY: as in `publish`. Any bytes are a valid `Page`.
        let page = unsafe { &mut *self.page };
        std::mem::take(&mut page.reads).map(|reads| reads.min(MAX_READS))
    }
}

impl Drop for Vdso {
    fn drop(&mut self) {
        // SAFETY: nothing else refers to the page.
        unsafe { libc::shmdt(self.page.cast()) };
    }
}
