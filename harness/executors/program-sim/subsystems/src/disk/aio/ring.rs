//! The completion ring of an AIO context, in the program's memory. Its layout is the kernel's `struct aio_ring`,
//! because libaio, fio and Seastar read events from it and advance its head without a system call.

use duress_supervisor::{Context, Errno, Tid};

use crate::syscalls::results::checked;

/// An `io_event`: the request's data and address, and two results.
pub(super) type Event = [u64; 4];

const MAGIC: u32 = 0xa10a_10a1;
/// The size of the header and of each event.
const SLOT: u64 = size_of::<Event>() as u64;
const HEAD: u64 = 8;
const TAIL: u64 = 12;
const PAGE: u64 = 4096;

#[derive(Debug)]
pub(super) struct Ring {
    pub(super) address: u64,
    slots: u32,
    /// The slot of the next event. The program can overwrite its copy. Invariant: `tail < slots`.
    tail: u32,
}

impl Ring {
    /// Maps a ring with as many slots as the kernel provides for `events`.
    pub(super) fn map(cx: &mut Context, tid: Tid, events: u64) -> Result<Ring, Errno> {
        let length = ((events.max(4) * 2 + 3) * SLOT).next_multiple_of(PAGE);
        let (protection, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        let args = [0, length, protection as u64, flags as u64, u64::MAX, 0];
        let address = checked(cx.execute(tid, libc::SYS_mmap, args))? as u64;
        let slots = (length / SLOT - 1) as u32;
        // The ID, size, head, tail, magic number, compatible and incompatible features, and the header's length.
        cx.put(tid, address, &[0, slots, 0, 0, MAGIC, 1, 0, SLOT as u32])?;
        Ok(Ring { address, slots, tail: 0 })
    }

    pub(super) fn unmap(self, cx: &mut Context, tid: Tid) -> Result<(), Errno> {
        let length = self.slot_address(self.slots) - self.address;
        checked(cx.execute(tid, libc::SYS_munmap, [self.address, length, 0, 0, 0, 0])).map(drop)
    }

    /// One slot stays free, to distinguish a full ring from an empty one.
    pub(super) fn capacity(&self) -> u32 {
        self.slots - 1
    }

    fn slot_address(&self, slot: u32) -> u64 {
        self.address + (1 + u64::from(slot)) * SLOT
    }

    fn head(&self, cx: &Context, tid: Tid) -> Result<u32, Errno> {
        Ok(cx.get::<u32>(tid, self.address + HEAD)? % self.slots)
    }

    pub(super) fn unread(&self, cx: &Context, tid: Tid) -> Result<u32, Errno> {
        Ok((self.tail + self.slots - self.head(cx, tid)?) % self.slots)
    }

    pub(super) fn push(&mut self, cx: &Context, tid: Tid, event: &Event) -> Result<(), Errno> {
        cx.put(tid, self.slot_address(self.tail), event)?;
        self.tail = (self.tail + 1) % self.slots;
        cx.put(tid, self.address + TAIL, &self.tail)
    }

    /// Moves up to `max` events to `output`, and returns their number.
    pub(super) fn take(&self, cx: &Context, tid: Tid, max: u64, output: u64) -> Result<u32, Errno> {
        let (mut head, mut count) = (self.head(cx, tid)?, 0);
        while head != self.tail && u64::from(count) < max {
            let event: Event = cx.get(tid, self.slot_address(head))?;
            cx.put(tid, output.wrapping_add(u64::from(count) * SLOT), &event)?;
            (head, count) = ((head + 1) % self.slots, count + 1);
        }
        cx.put(tid, self.address + HEAD, &head).map(|()| count)
    }
}
