//! The code that runs the kernel inside a simulated process, and its place in memory.
//!
//! Every process maps one shared segment at [`BASE`]: the shim's code, its stack, the [`Kernel`] and the
//! [`DiskQueues`]. The supervisor redirects the process's frequent system calls to a *stub*, which jumps to [`ENTRY`]
//! with `rcx` pointing at a `syscall` instruction. The shim returns to that instruction if the call needs Linux or the
//! supervisor, and behind it otherwise. A thread that loses its turn sleeps on a futex with its registers in the kernel,
//! so one stack serves all threads.

#[cfg(shim)]
mod local;
#[cfg(shim)]
mod runtime;

use crate::{DiskQueues, Kernel};

/// The address of the segment. Sanitizers leave this range to the program, and it is a terabyte below its libraries.
pub const BASE: u64 = 0x7f00_0000_0000;
/// The space for the code, at the start of the segment. The seccomp filter lets its system calls pass.
pub const CODE_BYTES: u64 = 64 << 10;
const STACK_BYTES: u64 = 64 << 10;
/// The position of the kernel in the segment.
pub const KERNEL_OFFSET: u64 = CODE_BYTES + STACK_BYTES;
/// The position of the disks' queues in the segment.
pub const DISK_QUEUES_OFFSET: u64 = KERNEL_OFFSET + size_of::<Kernel>() as u64;
/// The size of the segment. Only the pages in use take memory.
pub const SEGMENT_BYTES: u64 = DISK_QUEUES_OFFSET + size_of::<DiskQueues>() as u64;

/// The address of the instruction that accesses the program's memory.
pub const COPY: u64 = BASE + 16;
/// The address at which a thread must continue if that instruction faults.
pub const COPY_FAULT: u64 = BASE + 32;
/// The address to which stubs jump.
pub const ENTRY: u64 = BASE + 48;
/// The size and the alignment of a stub.
pub const STUB_BYTES: u64 = 512;
/// The signal with which the shim hands the turn to the supervisor: `SIGUSR1`.
pub const DOORBELL: i32 = 10;

/// The code. It starts with the size of the kernel, as a check of the build. [`Shared`](crate::Shared) fixes the layout.
#[cfg(not(shim))]
pub static IMAGE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/shim.bin"));
