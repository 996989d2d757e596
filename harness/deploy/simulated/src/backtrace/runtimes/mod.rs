//! Reads the stacks that only a language's runtime knows, from the memory of a stopped process.
//!
//! No code of the program runs, so the run does not change. The runtime may be in the middle of an update, so any read can
//! fail or give nonsense, and every loop has a bound.

pub(crate) mod go;
pub(super) mod java;
pub(super) mod python;

use duress_supervisor::{Context, Plain, Tid};

/// The memory of a thread's process. Each method reads at an offset from an address.
#[derive(Clone, Copy)]
struct Memory<'a> {
    cx: &'a Context,
    tid: Tid,
}

impl Memory<'_> {
    /// A longer table or name counts as unreadable.
    const MAX_BYTES: u64 = 1 << 20;
    const MAX_NAME_LENGTH: u64 = 1024;

    fn get<T: Plain>(self, address: u64, offset: u64) -> Option<T> {
        self.cx.get(self.tid, address.checked_add(offset)?).ok()
    }

    /// A pointer, unless it is null.
    fn pointer(self, address: u64, offset: u64) -> Option<u64> {
        self.get(address, offset).filter(|pointer| *pointer != 0)
    }

    fn bytes(self, address: u64, offset: u64, length: u64) -> Option<Vec<u8>> {
        if length > Memory::MAX_BYTES {
            return None;
        }
        self.cx.read_vec(self.tid, address.checked_add(offset)?, length as usize).ok()
    }

    /// The C string behind a pointer.
    fn string(self, address: u64, offset: u64) -> Option<String> {
        String::from_utf8(self.cx.read_string(self.tid, self.pointer(address, offset)?).ok()?).ok()
    }
}
