//! The shim's access to the process in which it runs.

use core::arch::asm;

use super::{BASE, DISK_QUEUES_OFFSET};
use crate::abi::{F_GETFL, FCNTL, O_DSYNC, READLINK};
use crate::inode::identify;
use crate::{Call, DiskQueue, DiskQueues, Errno, FileId, Host, Kernel, Machine, Stored};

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

/// Lets Linux run a call of the program, or one that inspects or positions its descriptor.
pub(super) fn execute(call: &Call) -> i64 {
    // SAFETY: the program has made this call itself, or it writes only to a buffer that the kernel holds.
    unsafe { syscall(call.number, call.args) }
}

/// Describes a descriptor if it is a stored file.
fn stored(call: &Call, fd: i32) -> Option<Stored> {
    let file = identify(&Local, call, fd, c"".as_ptr() as u64)?;
    // SAFETY: the call takes no pointers.
    let flags = || unsafe { syscall(FCNTL, [fd as u64, F_GETFL, 0, 0, 0, 0]) } as u64;
    let syncs_writes = !file.is_directory && flags() & O_DSYNC != 0;
    Some(Stored { syncs_writes, ..file })
}

impl Machine for Local {
    fn read(&self, address: u64, buffer: &mut [u8]) -> Result<(), Errno> {
        copy(buffer.as_mut_ptr() as u64, address, buffer.len())
    }

    fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        copy(address, bytes.as_ptr() as u64, bytes.len())
    }

    fn adopt(&mut self, kernel: &mut Kernel, call: &Call, fd: i32) -> Result<FileId, Errno> {
        kernel.adopt_stored(call, fd, stored(call, fd).ok_or(Errno::DEFERRED)?)
    }

    fn execute(&self, call: &Call) -> Option<i64> {
        Some(execute(call))
    }

    fn disk_queue(&self, host: Host) -> Option<&DiskQueue> {
        // SAFETY: the segment is mapped at `BASE`, and the queues have only atomic fields.
        let queues = unsafe { &*((BASE + DISK_QUEUES_OFFSET) as *const DiskQueues) };
        queues.get(host as usize)
    }

    fn path_of(&self, fd: i32, path: &mut [u8]) -> usize {
        const DIRECTORY: &[u8] = b"/proc/self/fd/";
        let mut link = [0; 32];
        let mut rest = fd as u32;
        link[..DIRECTORY.len()].copy_from_slice(DIRECTORY);
        for digit in link[DIRECTORY.len()..][..=rest.max(1).ilog10() as usize].iter_mut().rev() {
            (*digit, rest) = (b'0' + (rest % 10) as u8, rest / 10);
        }
        // SAFETY: the link is terminated, and Linux writes at most `path.len()` bytes.
        unsafe { syscall(READLINK, [link.as_ptr() as u64, path.as_mut_ptr() as u64, path.len() as u64, 0, 0, 0]) }
            .max(0) as usize
    }
}
