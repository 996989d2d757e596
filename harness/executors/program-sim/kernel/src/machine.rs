//! The kernel's access to the world outside its own state.

use crate::abi::{EINVAL, SECOND};
use crate::plain::{Plain, bytes_of, bytes_of_mut, zeroed};
use crate::{Call, DiskQueue, Errno, FileId, FutexKey, Host, Kernel, Nanos};

/// The memory of the calling process, and the real machine. The default methods do nothing.
#[expect(unused_variables, reason = "the default methods name their parameters")]
pub trait Machine {
    /// Fills `buffer` from the process's memory. A bad address gives `EFAULT`.
    fn read(&self, address: u64, buffer: &mut [u8]) -> Result<(), Errno>;

    /// Copies `bytes` to the process's memory.
    fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno>;

    /// Succeeds in the supervisor.
    fn require_supervisor(&self) -> Result<(), Errno> {
        Err(Errno::DEFERRED)
    }

    /// Enters a real descriptor that the process's table lacks into that table. The shim defers all but stored files.
    fn adopt(&mut self, kernel: &mut Kernel, call: &Call, fd: i32) -> Result<FileId, Errno> {
        Err(Errno::DEFERRED)
    }

    /// Lets Linux run a call, if that takes no stop, and returns its raw result.
    fn execute(&self, call: &Call) -> Option<i64> {
        None
    }

    /// The queue of a host's disk, if calls can be [executed](Self::execute).
    fn disk_queue(&self, host: Host) -> Option<&DiskQueue> {
        None
    }

    /// Writes the path of a descriptor, and returns its length, which is 0 after an error.
    fn path_of(&self, fd: i32, path: &mut [u8]) -> usize {
        0
    }

    /// The `poll` events of a foreign file.
    fn poll(&self, file: FileId) -> Result<u32, Errno> {
        Err(Errno::DEFERRED)
    }

    /// [Reports](Kernel::notify) the new events of all foreign files.
    fn collect_events(&mut self, kernel: &mut Kernel) -> Result<(), Errno> {
        Err(Errno::DEFERRED)
    }

    /// The size of the process's real descriptor table.
    fn table_size(&self) -> Result<usize, Errno> {
        Err(Errno::DEFERRED)
    }

    /// The identity of a futex word in a shared mapping, or `None` if the mapping is private.
    fn shared_futex(&self, address: u64) -> Result<Option<FutexKey>, Errno> {
        Err(Errno::DEFERRED)
    }

    /// The instant at which a skewed `clock` of `host` reads `reading` nanoseconds.
    fn instant(&self, host: Host, clock: i32, reading: u64, now: Nanos) -> Result<Nanos, Errno> {
        Err(Errno::DEFERRED)
    }

    /// The nanoseconds on a drifting `clock` of `host`.
    fn reading(&self, host: Host, clock: i32, now: Nanos) -> Result<u64, Errno> {
        Err(Errno::DEFERRED)
    }

    /// Reads a value.
    fn get<T: Plain>(&self, address: u64) -> Result<T, Errno> {
        let mut value = zeroed();
        self.read(address, bytes_of_mut(&mut value))?;
        Ok(value)
    }

    /// Writes a value.
    fn put<T: Plain>(&self, address: u64, value: &T) -> Result<(), Errno> {
        self.write(address, bytes_of(value))
    }

    /// Reads a `timespec` as nanoseconds, saturating at `i64::MAX`. A field out of range gives `EINVAL`.
    fn read_timespec(&self, address: u64) -> Result<u64, Errno> {
        match self.get::<[i64; 2]>(address)? {
            [seconds @ (0..), nanos @ 0..1_000_000_000] => {
                Ok(seconds.saturating_mul(SECOND as i64).saturating_add(nanos) as u64)
            }
            _ => Err(EINVAL),
        }
    }
}
