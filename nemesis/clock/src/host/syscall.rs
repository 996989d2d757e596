//! The system call at which a thread is stopped, and the words that its arguments point to.

use duress_linux::ptrace;

const PTRACE_GET_SYSCALL_INFO: i64 = 0x420e;

/// `struct ptrace_syscall_info`.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(super) struct Syscall {
    op: u8,
    padding: [u8; 3],
    arch: u32,
    instruction: u64,
    pub(super) stack: u64,
    /// The system call number before the call, its return value after it.
    number_or_result: i64,
    pub(super) args: [u64; 6],
    filter_data: u64,
}

impl Syscall {
    pub(super) fn of(thread: i32) -> nix::Result<Syscall> {
        // SAFETY: the kernel writes at most the given size, and every bit pattern is a valid `Syscall`.
        unsafe { ptrace::transfer(PTRACE_GET_SYSCALL_INFO, thread, size_of::<Syscall>() as u64, Syscall::default()) }
    }

    pub(super) fn is_entry(&self) -> bool {
        self.op == 1
    }

    pub(super) fn number(&self) -> i64 {
        self.number_or_result
    }

    pub(super) fn result(&self) -> i64 {
        self.number_or_result
    }
}

pub(super) fn read_words<const N: usize>(thread: i32, address: u64) -> nix::Result<[i64; N]> {
    let mut words = [[0; 8]; N];
    ptrace::read(thread, address, words.as_flattened_mut())?;
    Ok(words.map(i64::from_ne_bytes))
}

pub(super) fn write_words<const N: usize>(thread: i32, address: u64, words: [i64; N]) -> nix::Result<()> {
    ptrace::write(thread, address, words.map(i64::to_ne_bytes).as_flattened())
}
