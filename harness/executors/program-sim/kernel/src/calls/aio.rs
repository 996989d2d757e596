//! The completion ring of an AIO context, from which `io_getevents` takes events.
//!
//! The ring is in the program's memory. Its layout is Linux's `struct aio_ring`, because libaio, fio and Seastar read
//! events from it and advance its head without a system call. The supervisor creates and fills it.

use crate::{Call, Errno, Kernel, Machine, Outcome, Pid};

/// An `io_event`: the request's data and address, and two results.
pub type AioEvent = [u64; 4];

const MAGIC: u32 = 0xa10a_10a1;
/// The size of the header and of each event.
const SLOT: u64 = size_of::<AioEvent>() as u64;
const HEAD: u64 = 8;
const TAIL: u64 = 12;

/// A copy of the header of a ring.
#[derive(Clone, Copy, Debug)]
pub struct AioRing {
    address: u64,
    /// The process that may use the context, or 0 once `io_destroy` has begun. Linux has an index here.
    owner: u32,
    /// Invariant: head < slots, and tail < slots.
    slots: u32,
    head: u32,
    tail: u32,
}

impl AioRing {
    /// The bytes of a ring with this many slots.
    pub fn bytes(slots: u64) -> u64 {
        (1 + slots) * SLOT
    }

    /// Writes the header of an empty ring that fills `bytes`.
    pub fn create(machine: &impl Machine, address: u64, bytes: u64, owner: Pid) -> Result<(), Errno> {
        // The header ends with the compatible and incompatible features, and its own length.
        machine.put(address, &[owner as u32, (bytes / SLOT - 1) as u32, 0, 0, MAGIC, 1, 0, SLOT as u32])
    }

    /// Reads a header. Fails if the program has overwritten or unmapped it.
    pub fn load(machine: &impl Machine, address: u64) -> Result<AioRing, Errno> {
        match machine.get::<[u32; 5]>(address)? {
            [owner, slots @ (1..), head, tail, MAGIC] => {
                Ok(AioRing { address, owner, slots, head: head % slots, tail: tail % slots })
            }
            _ => Err(crate::abi::EINVAL),
        }
    }

    /// Leaves all further calls on a ring to the supervisor.
    pub fn disown(machine: &impl Machine, address: u64) -> Result<(), Errno> {
        machine.put(address, &0u32)
    }

    /// The number of events that the program has yet to take.
    pub fn unread(&self) -> u64 {
        (u64::from(self.tail) + u64::from(self.slots) - u64::from(self.head)) % u64::from(self.slots)
    }

    /// The number of events that still fit. One slot stays free, to distinguish a full ring from an empty one.
    pub fn room(&self) -> u64 {
        u64::from(self.slots) - 1 - self.unread()
    }

    fn slot(&self, index: u32) -> u64 {
        self.address.wrapping_add(AioRing::bytes(index.into()))
    }

    /// Appends an event.
    pub fn push(self, machine: &impl Machine, event: &AioEvent) -> Result<(), Errno> {
        machine.put(self.slot(self.tail), event)?;
        machine.put(self.address + TAIL, &((self.tail + 1) % self.slots))
    }

    /// Moves up to `max` events to `output`, and returns their number.
    pub fn take(mut self, machine: &impl Machine, max: u64, output: u64) -> Result<Outcome, Errno> {
        let count = self.unread().min(max);
        for index in 0..count {
            machine.put(output.wrapping_add(index * SLOT), &machine.get::<AioEvent>(self.slot(self.head))?)?;
            self.head = (self.head + 1) % self.slots;
        }
        machine.put(self.address + HEAD, &self.head).map(|()| Outcome::Return(count as i64))
    }
}

impl Kernel {
    /// Completes an `io_getevents` that need not wait.
    pub(super) fn aio_events(&self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let [address, min, max, output, timeout, _] = call.args;
        if call.woken.is_some()
            || min > max
            || (max as i64) < 0
            || timeout != 0 && machine.read_timespec(timeout).is_err()
        {
            return Ok(Outcome::Next);
        }
        match AioRing::load(machine, address) {
            Ok(ring) if ring.owner == call.pid as u32 && ring.unread() >= min => ring.take(machine, max, output),
            _ => Ok(Outcome::Next),
        }
    }
}
