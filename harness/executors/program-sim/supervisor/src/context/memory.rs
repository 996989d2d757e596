//! Access to the memory of traced processes. A bad address gives `EFAULT`, as it does in the kernel.

use duress_kernel::{Plain, bytes_of, bytes_of_mut, zeroed};
use duress_linux::ptrace;

use crate::{Context, Errno, Tid};

pub(crate) const PAGE: u64 = 4096;
/// The bytes below the stack pointer that the ABI reserves for leaf functions.
const RED_ZONE: u64 = 128;

impl Context {
    /// Fills `buffer` from a thread's memory.
    pub fn read(&self, tid: Tid, address: u64, buffer: &mut [u8]) -> Result<(), Errno> {
        Ok(ptrace::read(tid, address, buffer)?)
    }

    /// Copies `bytes` to a thread's memory.
    pub fn write(&self, tid: Tid, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        Ok(ptrace::write(tid, address, bytes)?)
    }

    /// Reads `length` bytes. The vector grows in steps, so that a bogus length fails before it exhausts memory.
    pub fn read_vec(&self, tid: Tid, address: u64, length: usize) -> Result<Vec<u8>, Errno> {
        let mut bytes = Vec::new();
        while bytes.len() < length {
            let start = bytes.len();
            bytes.resize(length.min(start + (1 << 20)), 0);
            self.read(tid, address + start as u64, &mut bytes[start..])?;
        }
        Ok(bytes)
    }

    /// Reads a C string shorter than `PATH_MAX`, without its terminator.
    pub fn read_string(&self, tid: Tid, address: u64) -> Result<Vec<u8>, Errno> {
        let mut bytes = Vec::new();
        while bytes.len() < libc::PATH_MAX as usize {
            let start = bytes.len();
            let next = address + start as u64;
            // The following page may be unmapped.
            bytes.resize(start + (PAGE - next % PAGE).min(256) as usize, 0);
            self.read(tid, next, &mut bytes[start..])?;
            if let Some(length) = bytes[start..].iter().position(|&byte| byte == 0) {
                bytes.truncate(start + length);
                return Ok(bytes);
            }
        }
        Err(Errno(libc::ENAMETOOLONG))
    }

    /// Reads a value.
    pub fn get<T: Plain>(&self, tid: Tid, address: u64) -> Result<T, Errno> {
        let mut value = zeroed();
        self.read(tid, address, bytes_of_mut(&mut value))?;
        Ok(value)
    }

    /// Writes a value.
    pub fn put<T: Plain>(&self, tid: Tid, address: u64, value: &T) -> Result<(), Errno> {
        self.write(tid, address, bytes_of(value))
    }

    /// Reads a `timespec` as nanoseconds, saturating at `i64::MAX`. A field out of range gives `EINVAL`.
    pub fn read_timespec(&self, tid: Tid, address: u64) -> Result<u64, Errno> {
        match self.get::<[i64; 2]>(tid, address)? {
            [seconds @ (0..), nanos @ 0..1_000_000_000] => {
                Ok(seconds.saturating_mul(1_000_000_000).saturating_add(nanos) as u64)
            }
            _ => Err(Errno(libc::EINVAL)),
        }
    }

    /// The address of `length` unused bytes on a stopped thread's stack. Goroutines have only a few hundred to spare.
    pub fn scratch(&self, tid: Tid, length: usize) -> u64 {
        self.registers(tid).rsp.saturating_sub(RED_ZONE).saturating_sub(length as u64) & !15
    }
}
