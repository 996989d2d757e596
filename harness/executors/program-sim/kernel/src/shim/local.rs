//! The shim's access to the process in which it runs.

use core::arch::asm;

use crate::abi::{FCNTL, READLINK, STATX};
use crate::{Call, Errno, FileId, Inode, Kernel, Machine, Stored};

unsafe extern "C" {
    /// Returns 0 or an error number.
    fn shim_copy(destination: u64, source: u64, length: usize) -> i32;
}

pub(super) struct Local;

fn copy(destination: u64, source: u64, length: usize) -> Result<(), Errno> {
    // SAFETY: one range is a slice. If the other is not mapped, the supervisor skips the faulting instruction.
    match unsafe { shim_copy(destination, source, length) } {
        0 => Ok(()),
        errno => Err(Errno(errno)),
    }
}

/// Makes one of the [`SHIM_CALLS`](crate::SHIM_CALLS).
///
/// # Safety
/// The call must access only the program's memory, or buffers that the caller has borrowed.
unsafe fn syscall(mut number: i64, [rdi, rsi, rdx, r10, r8, r9]: [u64; 6]) -> i64 {
    // SAFETY: guaranteed by the caller.
    unsafe {
        asm!(
            "syscall", inout("rax") number, in("rdi") rdi, in("rsi") rsi, in("rdx") rdx, in("r10") r10, in("r8") r8,
            in("r9") r9, out("rcx") _, out("r11") _,
        )
    };
    number
}

/// Lets Linux run a program's call.
pub(super) fn execute(call: &Call) -> i64 {
    // SAFETY: the program has made this call itself.
    unsafe { syscall(call.number, call.args) }
}

/// Describes a descriptor if it is a stored file. Its file system is not asked, because it may be a disk with faults.
fn stored(fd: i32) -> Option<Stored> {
    // `AT_EMPTY_PATH | AT_STATX_DONT_SYNC`, and `STATX_TYPE | STATX_INO`.
    const FLAGS_AND_MASK: [u64; 2] = [0x5000, 0x101];
    const F_GETFL: u64 = 3;
    const O_DSYNC: i64 = 0x1000;
    let (mut words, [flags, mask]) = ([0u32; 64], FLAGS_AND_MASK);
    let args = [fd as u64, c"".as_ptr() as u64, flags, mask, words.as_mut_ptr() as u64, 0];
    // SAFETY: the path is terminated, and `words` has the size of a `struct statx`.
    let is_directory = match (unsafe { syscall(STATX, args) }, words[7] & 0o170_000) {
        (0, 0o100_000) => false,
        (0, 0o040_000) => true,
        _ => return None,
    };
    // As in `makedev`.
    let [major, minor] = [words[34], words[35]].map(u64::from);
    let device = (major & !0xfff) << 32 | (major & 0xfff) << 8 | (minor & !0xff) << 12 | minor & 0xff;
    let inode = Inode { device, number: u64::from(words[9]) << 32 | u64::from(words[8]) };
    // SAFETY: the call takes no pointers.
    let syncs_writes = !is_directory && unsafe { syscall(FCNTL, [fd as u64, F_GETFL, 0, 0, 0, 0]) } & O_DSYNC != 0;
    Some(Stored { inode, is_directory, syncs_writes, is_named: false, is_log: false })
}

impl Machine for Local {
    fn read(&self, address: u64, buffer: &mut [u8]) -> Result<(), Errno> {
        copy(buffer.as_mut_ptr() as u64, address, buffer.len())
    }

    fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        copy(address, bytes.as_ptr() as u64, bytes.len())
    }

    fn adopt(&mut self, kernel: &mut Kernel, call: &Call, fd: i32) -> Result<FileId, Errno> {
        kernel.adopt_stored(call, fd, stored(fd).ok_or(Errno::DEFERRED)?)
    }

    fn execute(&self, call: &Call) -> Option<i64> {
        Some(execute(call))
    }

    fn path_of(&self, fd: i32, path: &mut [u8]) -> usize {
        const DIRECTORY: &[u8] = b"/proc/self/fd/";
        let (mut link, mut rest) = ([0; 32], fd as u32);
        link[..DIRECTORY.len()].copy_from_slice(DIRECTORY);
        for digit in link[DIRECTORY.len()..][..=rest.max(1).ilog10() as usize].iter_mut().rev() {
            (*digit, rest) = (b'0' + (rest % 10) as u8, rest / 10);
        }
        // SAFETY: the link is terminated, and Linux writes at most `path.len()` bytes.
        unsafe { syscall(READLINK, [link.as_ptr() as u64, path.as_mut_ptr() as u64, path.len() as u64, 0, 0, 0]) }
            .max(0) as usize
    }
}
