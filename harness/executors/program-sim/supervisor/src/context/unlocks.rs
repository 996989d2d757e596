//! Preempts loops that poll shared state under a lock.
//!
//! Such a loop often allocates memory or updates statistics, so its state never recurs, and no [probe](super::spin) can
//! prove that it waits. But the number of its unlocks is the same in every run, and so it can take the place of a time slice.

use std::mem::offset_of;

use duress_kernel::ClockPage;

use super::inject::result;
use super::memory::PAGE;
use super::patch::{JUMP, UNLOCK_PAGE, displacement};
use crate::sys::SYSCALL;
use crate::{Context, Errno, Tid};

/// A thread yields after this many unlocks without a system call. They take about as long as its longest yield.
const MAX_UNLOCKS: u32 = 16_384;
/// The room for the code of one function.
const SLOT_BYTES: usize = 128;
const JUMP_BYTES: u64 = 5;

/// The code for `slot` that counts a call of the function at `entry`, and continues with a copy of its `prologue`.
fn counting_code(slot: u64, entry: u64, prologue: &[u8]) -> Vec<u8> {
    let counter = Context::CLOCK_PAGE + offset_of!(ClockPage, unlocks) as u64;
    // mov [rsp], rax; mov eax, SYS_sched_yield; syscall; pop rax; ret
    let yielding =
        [&[0x48, 0x89, 0x04, 0x24, 0xb8, libc::SYS_sched_yield as u8, 0, 0, 0], &SYSCALL[..], &[0x58, 0xc3]].concat();
    // push rax; call the prologue
    let unlocking = [0x50, 0xe8, yielding.len() as u8, 0, 0, 0];
    let parts: [&[u8]; 9] = [
        // mov rax, counter; inc qword [rax]; cmp qword [rax], MAX_UNLOCKS; jb the prologue
        &[0x48, 0xb8],
        &counter.to_le_bytes(),
        &[0x48, 0xff, 0, 0x48, 0x81, 0x38],
        &MAX_UNLOCKS.to_le_bytes(),
        &[0x72, (unlocking.len() + yielding.len()) as u8],
        &unlocking,
        &yielding,
        prologue,
        &[JUMP],
    ];
    let mut code = parts.concat();
    code.extend(displacement(slot + code.len() as u64 + 4, entry + prologue.len() as u64));
    code
}

impl Context {
    /// Makes a process with one thread count its calls of these functions. Each has its address, and the first
    /// instructions, which must have room for a jump and work at any address.
    ///
    /// # Errors
    /// If the process counts already, as the child of a counting one does.
    pub fn count_unlocks(&mut self, tid: Tid, functions: &[(u64, &[u8])]) -> Result<(), Errno> {
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
        let args = [UNLOCK_PAGE, PAGE, (libc::PROT_READ | libc::PROT_EXEC) as u64, flags as u64, u64::MAX, 0];
        result(self.execute(tid, libc::SYS_mmap, args))?;
        for (&(entry, prologue), slot) in functions.iter().zip((UNLOCK_PAGE..UNLOCK_PAGE + PAGE).step_by(SLOT_BYTES)) {
            if entry.abs_diff(slot) < i32::MAX as u64 - PAGE && self.read_vec(tid, entry, prologue.len())? == prologue {
                self.write_code(tid, slot, &counting_code(slot, entry, prologue))?;
                self.write_code(tid, entry, &[&[JUMP], &displacement(entry + JUMP_BYTES, slot)[..]].concat())?;
            }
        }
        Ok(())
    }
}
