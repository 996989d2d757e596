//! The records about a thread that spins.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use duress_kernel::bytes_of;

use crate::Nanos;
use crate::sys::Registers;

/// The trap and resume flags, which depend on how the thread was stopped.
const DEBUG_FLAGS: u64 = 1 << 8 | 1 << 16;

/// The general registers of a thread. The outermost frame sorts first. Registers that two states share cannot affect
/// their order, which matters because unused ones hold leftovers that differ between runs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub sp: Reverse<u64>,
    pub ip: u64,
    registers: Vec<u8>,
}

impl Position {
    pub(super) fn of(registers: Registers) -> Self {
        let bytes = bytes_of(&Registers { eflags: registers.eflags & !DEBUG_FLAGS, ..registers }).to_vec();
        Self { sp: Reverse(registers.rsp), ip: registers.rip, registers: bytes }
    }
}

/// The positions in which a thread has hit the breakpoints of spins since its last stop.
#[derive(Default)]
pub(crate) struct Hits {
    /// The thread's virtual CPU time, which identifies that stop.
    pub cpu_time: Nanos,
    /// The hash of the memory at the latest hit, from the second one on.
    pub positions: BTreeMap<Position, Option<u64>>,
}

/// The latest spin of a thread.
pub(crate) struct Backoff {
    pub position: Position,
    /// The thread's virtual CPU time afterwards. Any further stop changes it.
    pub cpu_time: Nanos,
    /// The number of preceding spins at the same position, with no other stop between them.
    pub repeats: u32,
    /// The virtual CPU time of all of the thread's repeated spins.
    pub idle_time: Nanos,
    /// The activity of the process afterwards.
    pub activity: Nanos,
    pub interval: Nanos,
    pub timeout: Nanos,
}
