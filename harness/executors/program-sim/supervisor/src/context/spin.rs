//! Detects loops that wait for another thread without making a system call.
//!
//! A thread that computes for long is interrupted and single-stepped. If its registers and memory return to an earlier
//! state, it would loop forever, so the number of iterations so far has left no trace. The thread is then stepped to a
//! canonical point of the loop and descheduled. Any other thread continues unchanged. Either way, the real moment of
//! the interruption does not affect the simulation.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use duress_kernel::{bytes_of, bytes_of_mut};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::memory::PAGE;
use super::patch::is_simulator_memory;
use super::signals::bit;
use super::thread::NO_CALL;
use crate::sys::{self, Registers, Resume, SYSCALL, Status};
use crate::{Context, Errno, Tid, procfs};

/// The CPU time before the first probe, and that probe's length in instructions. Both double with each probe, so that
/// probing slows a long computation by a constant fraction.
pub(super) const FIRST_PROBE: (Duration, usize) = (Duration::from_millis(20), 128);
/// The trap and resume flags, which depend on how the thread was stopped.
const DEBUG_FLAGS: u64 = 1 << 8 | 1 << 16;

/// The reason why a probe ended without finding a spin.
pub(super) enum Progress {
    Computing,
    /// The thread reached a stop of its own.
    Stopped(Status),
    Failed(Errno),
}

impl From<Errno> for Progress {
    fn from(errno: Errno) -> Self {
        Self::Failed(errno)
    }
}

impl Context {
    pub(super) fn abort_spin(&mut self, tid: Tid) -> Errno {
        let address = sys::registers(tid).rip;
        let maps = self.maps(tid);
        let mut mappings = maps.lines().filter_map(procfs::Mapping::parse);
        let file = mappings.find(|mapping| mapping.range.contains(&address) && !mapping.path.is_empty());
        let file = file.map(|file| format!(" ({}+{:#x})", file.path, file.file_offset(address))).unwrap_or_default();
        let limit = self.spin_limit;
        let predicate = format!(
            "ran for {limit:?} of CPU time without a simulated system call, at address {address:#x}{file}; a spin loop \
             that changes registers or memory cannot be simulated"
        );
        self.abort_thread(tid, &predicate)
    }

    /// Succeeds if an interrupted thread spins, and leaves it at the loop's canonical point.
    pub(super) fn probe(&mut self, tid: Tid, steps: usize) -> Result<(), Progress> {
        if sys::registers(tid).orig_rax != NO_CALL {
            return Err(Progress::Computing);
        }
        // A step raises SIGTRAP. If the signal were blocked, the kernel would reset its handler.
        let mask = sys::signal_mask(tid);
        sys::set_signal_mask(tid, mask & !bit(libc::SIGTRAP));
        let result = self.find_cycle(tid, steps);
        sys::set_signal_mask(tid, mask);
        result
    }

    fn find_cycle(&mut self, tid: Tid, steps: usize) -> Result<(), Progress> {
        let states = self.step(tid, steps)?;
        let period = period(&states).ok_or(Progress::Computing)?;
        let before = self.memory_hash(tid)?;
        let cycle = self.step(tid, period)?;
        if !states.ends_with(&cycle) || self.memory_hash(tid)? != before {
            return Err(Progress::Computing);
        }
        self.step(tid, least_rotation(&cycle) + 1).map(drop)
    }

    /// Runs `count` instructions, and returns a hash of the registers after each.
    fn step(&mut self, tid: Tid, count: usize) -> Result<Vec<u64>, Progress> {
        const PUSHF: u8 = 0x9c;
        let mut states = Vec::new();
        let mut registers = sys::registers(tid);
        for _ in 0..count {
            // Both instructions would reveal the trap flag, and a call may change state in the kernel.
            if is_simulator_memory(registers.rip)
                || matches!(self.get(tid, registers.rip), Ok(SYSCALL | [PUSHF, _]) | Err(_))
            {
                return Err(Progress::Computing);
            }
            sys::resume(tid, Resume::Step, 0);
            match self.wait_in_kernel(tid, tid)?.1 {
                Status::Signal(libc::SIGTRAP) if sys::signal_info(tid)[2] == libc::TRAP_TRACE => {}
                Status::Interrupted => return Err(Progress::Computing),
                status => return Err(Progress::Stopped(status)),
            }
            registers = sys::registers(tid);
            states.push(xxh3_64(bytes_of(&Registers { eflags: registers.eflags & !DEBUG_FLAGS, ..registers })));
        }
        Ok(states)
    }

    /// Hashes a thread's floating-point registers and the writable pages that its process has touched.
    fn memory_hash(&self, tid: Tid) -> Result<u64, Progress> {
        const PRESENT_OR_SWAPPED: u64 = 0b11 << 62;
        let pagemap = File::open(format!("/proc/{tid}/pagemap")).map_err(|_| Progress::Computing)?;
        // A loop that reads a clock makes a call sooner or later.
        let mut hash = xxh3_64_with_seed(&sys::float_registers(tid)?, self.kernel.clock_page.total);
        let (mut entries, mut page) = ([0u64; 512], [0; PAGE as usize]);
        for mapping in procfs::mappings(tid)
            .into_iter()
            .filter(|mapping| mapping.writable && !is_simulator_memory(mapping.range.start))
        {
            for (index, address) in mapping.range.step_by(page.len()).enumerate() {
                let slot = index % entries.len();
                if slot == 0 {
                    pagemap.read_at(bytes_of_mut(&mut entries), address / PAGE * 8).map_err(|_| Progress::Computing)?;
                }
                if entries[slot] & PRESENT_OR_SWAPPED != 0 && self.read(tid, address, &mut page).is_ok() {
                    hash = xxh3_64_with_seed(&page, hash);
                }
            }
        }
        Ok(hash)
    }
}

/// The shortest period of a sequence that repeats at least twice.
fn period(states: &[u64]) -> Option<usize> {
    (1..=states.len() / 2).find(|&period| states.starts_with(&states[period..]))
}

/// The start of the lexicographically least rotation. The least element alone could occur twice in the cycle.
fn least_rotation(cycle: &[u64]) -> usize {
    let rotation = |start: usize| cycle[start..].iter().chain(&cycle[..start]);
    (0..cycle.len()).min_by(|&a, &b| rotation(a).cmp(rotation(b))).unwrap_or(0)
}
