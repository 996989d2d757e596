//! Lets programs read virtual time without a stop. Each new program's vDSO is overwritten with the image in `vdso.s`.
#![expect(unsafe_code, reason = "the image is an assembler symbol")]

use std::fs::File;
use std::mem::offset_of;
use std::os::unix::fs::FileExt;

use duress_kernel::{ClockPage, MAX_READS};
use duress_supervisor::{Context, Errno, Pid};

use crate::syscalls::procfs;

const IMAGE_SIZE: usize = 2048;

std::arch::global_asm!(
    include_str!("vdso.s"),
    size = const IMAGE_SIZE,
    page = const Context::CLOCK_PAGE,
    max_reads = const MAX_READS,
    total = const offset_of!(ClockPage, total),
    reads = const offset_of!(ClockPage, reads),
    times = const offset_of!(ClockPage, times),
    steps = const offset_of!(ClockPage, steps),
    stack = const offset_of!(ClockPage, stack),
    repeats = const offset_of!(ClockPage, repeats),
    max_repeats = const offset_of!(ClockPage, max_repeats),
);

// SAFETY: `vdso.s` defines the symbol as `IMAGE_SIZE` read-only bytes.
unsafe extern "C" {
    safe static duress_vdso: [u8; IMAGE_SIZE];
}

/// Replaces the vDSO of a process that has just loaded a program.
pub(super) fn install(pid: Pid) -> Result<(), Errno> {
    let address = match procfs::auxiliary_value(pid, libc::AT_SYSINFO_EHDR) {
        // Without a vDSO, the program makes system calls.
        Err(Errno(libc::ENOENT)) => return Ok(()),
        other => other?,
    };
    // Unlike `process_vm_writev`, this file can write to read-only pages.
    Ok(File::options().write(true).open(format!("/proc/{pid}/mem"))?.write_all_at(&duress_vdso, address)?)
}
