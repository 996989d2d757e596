//! Maps the [completion ring](AioRing) of an AIO context into a program.

use duress_kernel::{AioRing, Machine};
use duress_supervisor::{Call, Context, Errno, Tid};

use crate::syscalls::results::checked;

const PAGE: u64 = 4096;

/// The memory of a stopped thread.
pub(super) struct Memory<'a>(pub(super) &'a Context, pub(super) Tid);

impl Machine for Memory<'_> {
    fn read(&self, address: u64, buffer: &mut [u8]) -> Result<(), Errno> {
        self.0.read(self.1, address, buffer)
    }

    fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        self.0.write(self.1, address, bytes)
    }
}

/// The size of a ring with as many slots as Linux provides for `events`.
fn bytes(events: u64) -> u64 {
    AioRing::bytes(events.max(4) * 2 + 2).next_multiple_of(PAGE)
}

/// Returns the address of a new ring.
pub(super) fn map(cx: &mut Context, call: &Call, events: u64) -> Result<u64, Errno> {
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let args = [0, bytes(events), protection as u64, flags as u64, u64::MAX, 0];
    let address = checked(cx.execute(call.tid, libc::SYS_mmap, args))? as u64;
    AioRing::create(&Memory(cx, call.tid), address, bytes(events), call.pid).map(|()| address)
}

pub(super) fn unmap(cx: &mut Context, tid: Tid, address: u64, events: u64) -> Result<(), Errno> {
    checked(cx.execute(tid, libc::SYS_munmap, [address, bytes(events), 0, 0, 0, 0])).map(drop)
}
