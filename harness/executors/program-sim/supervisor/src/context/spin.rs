//! Detects loops that wait for another thread without making a system call.
//!
//! A thread that computes for long is interrupted and [followed](super::walk). If its registers and memory return to an
//! earlier state, it would loop forever, so the number of iterations so far has left no trace. The thread is then taken
//! to a canonical point of the cycle and descheduled. Any other thread continues unchanged. Either way, the real moment
//! of the interruption does not affect the simulation.
//!
//! The canonical point keeps a breakpoint, at which later spins are confirmed without waiting for an interruption. Its
//! insertion, its hits and its removal depend only on the simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use duress_kernel::bytes_of_mut;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::breakpoint::Owner;
use super::memory::PAGE;
use super::patch::is_simulator_memory;
use super::spinner::{Hits, Position};
use super::thread::NO_CALL;
use super::walk::{Limits, Progress, Walk};
use crate::{Context, Errno, Tid, procfs, sys};

/// The CPU time before the first probe, and that probe's length in instructions. Both double with each probe, so that
/// probing slows a long computation by a constant fraction.
const FIRST_PROBE: (Duration, usize) = (Duration::from_millis(20), 128);
/// The longest period of a spin, in CPU time.
const MAX_PERIOD: Duration = Duration::from_secs(1);
/// A breakpoint is removed after this many hits without a spin, because other code may share its place.
const MAX_WASTE: u32 = 256;
/// The number of hits for which a hash of the memory counts. One takes 25 ms in MongoDB, and a usual spin needs up to four
/// before its state repeats.
const HASH_WASTE: u32 = 48;
const PAUSE: [u8; 2] = [0xf3, 0x90];

/// The CPU time of a computation at which the probe with this index is due.
pub(super) fn probe_time(index: u32) -> Duration {
    FIRST_PROBE.0.saturating_mul(2u32.saturating_pow(index))
}

/// Every second probe allows many visits, for cycles in which no instruction is rare.
fn probe_limits(index: u32) -> Limits {
    let steps = FIRST_PROBE.1 << index;
    Limits {
        steps,
        visits: if index.is_multiple_of(2) { 4 } else { steps / 16 },
        time: probe_time(index).min(MAX_PERIOD),
    }
}

/// Chooses among the positions at the least visited addresses of a cycle. The choice does not depend on where the walk
/// started or on its limits, as long as those addresses were not hot.
fn canonical(
    cycle: &[Position],
    visits: &BTreeMap<u64, usize>,
    max_visits: usize,
    is_preferred: impl Fn(u64) -> bool,
) -> Option<Position> {
    let fewest = visits.values().min().filter(|&&fewest| fewest <= max_visits)?;
    let mut rare: Vec<_> = cycle.iter().filter(|position| visits[&position.ip] == *fewest).collect();
    rare.sort_by_cached_key(|position| (!is_preferred(position.ip), *position));
    // Equal positions differ in their memory.
    rare.chunk_by(|a, b| a == b).find(|equal| equal.len() == 1).map(|equal| equal[0].clone())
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

    /// Succeeds if an interrupted thread spins, and leaves it at the cycle's canonical point. `index` counts the
    /// earlier probes of this computation.
    pub(super) fn probe(&mut self, tid: Tid, index: u32) -> Result<(), Progress> {
        if sys::registers(tid).orig_rax != NO_CALL {
            return Err(Progress::Computing);
        }
        let limits = probe_limits(index);
        let mut walk = Walk::new(tid, limits);
        let mut inner = BTreeSet::<u64>::new();
        // The first registers to recur may be those of an inner loop that counts in memory.
        for _ in 0..2 {
            let mut seen = BTreeSet::new();
            while inner.contains(&walk.position.ip) || seen.insert(walk.position.clone()) {
                walk.advance(self)?;
            }
            let start = walk.position.clone();
            let memory = self.memory_hash(tid).ok_or(Progress::Computing)?;
            let mut cycle = Vec::new();
            walk.restart(limits);
            while cycle.last() != Some(&start) {
                walk.advance(self)?;
                cycle.push(walk.position.clone());
            }
            if self.memory_hash(tid) == Some(memory) {
                let point = canonical(&cycle, &walk.visits, limits.visits, |ip| self.follows_pause(tid, ip));
                let point = point.ok_or(Progress::Computing)?;
                walk.restart(limits);
                while walk.position != point {
                    walk.advance(self)?;
                }
                return Ok(self.mark_spin(tid, point.ip)?);
            }
            inner.extend(walk.visits.keys());
        }
        Err(Progress::Computing)
    }

    /// Whether an address is behind a `pause`, with which a program declares that it waits.
    fn follows_pause(&self, tid: Tid, address: u64) -> bool {
        let mut code = [0; 2];
        self.read_without_breakpoints(tid, address.wrapping_sub(2), &mut code).is_ok() && code == PAUSE
    }

    /// Generated code gets no breakpoint, because its program may move it.
    fn mark_spin(&mut self, tid: Tid, address: u64) -> Result<(), Errno> {
        match procfs::mapping_at(tid, address) {
            Some(code) if code.inode != 0 && !code.shared && !code.writable => {
                self.insert_breakpoint(tid, address, Owner::Spin)
            }
            _ => Ok(()),
        }
    }

    /// Whether a thread that has hit the breakpoint of an earlier spin is in the same state as at a previous hit.
    pub(super) fn spins_again(&mut self, tid: Tid) -> Result<bool, Errno> {
        let position = Position::of(self.registers(tid));
        let cpu_time = self.thread_cpu_time(tid);
        let address = position.ip;
        let hits = &mut self.thread_mut(tid)?.hits;
        if hits.cpu_time != cpu_time {
            *hits = Hits { cpu_time, ..Hits::default() };
        }
        let earlier = hits.positions.get(&position).copied();
        // Hits are deterministic, so the hash only protects computation from delays. It is slow for a large process.
        let memory =
            earlier.and_then(|_| if self.follows_pause(tid, address) { Some(0) } else { self.memory_hash(tid) });
        self.thread_mut(tid)?.hits.positions.insert(position, memory);
        let is_spin = memory.is_some() && earlier == Some(memory);

        let mut patches = self.process(tid)?.patches.borrow_mut();
        let waste = &mut patches.breakpoints.get_mut(&address).ok_or(Errno(libc::ENOENT))?.waste;
        *waste = if is_spin { 0 } else { *waste + if earlier.is_some() { HASH_WASTE } else { 1 } };
        if *waste > MAX_WASTE {
            *waste = 0;
            drop(patches);
            self.remove_breakpoint(tid, address, Owner::Spin)?;
        }
        Ok(is_spin)
    }

    /// Hashes a thread's floating-point registers and the pages that its process may have written to. Pages that Linux
    /// maps ahead of their use make no difference.
    fn memory_hash(&self, tid: Tid) -> Option<u64> {
        const PRESENT_OR_SWAPPED: u64 = 0b11 << 62;
        const FILE_OR_SHARED: u64 = 1 << 61;
        const BATCH: usize = 64;
        static ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];
        let pagemap = File::open(format!("/proc/{tid}/pagemap")).ok()?;
        // A loop that reads a clock makes a call sooner or later.
        let mut hash = xxh3_64_with_seed(&sys::float_registers(tid).ok()?, self.kernel.clock_page.total);
        let mut entries = [0u64; 512];
        let mut buffer = vec![0; BATCH * ZEROS.len()];
        let mut mappings = procfs::mappings(tid);
        mappings.retain(|mapping| mapping.writable && !is_simulator_memory(mapping.range.start));
        for procfs::Mapping { range, shared, .. } in mappings {
            let is_used = |entry: &u64| entry & PRESENT_OR_SWAPPED != 0 && (shared || entry & FILE_OR_SHARED == 0);
            let mut address = range.start;
            while address < range.end {
                pagemap.read_at(bytes_of_mut(&mut entries), address / PAGE * 8).ok()?;
                let entries = &entries[..entries.len().min(((range.end - address) / PAGE) as usize)];
                for run in entries.chunks(BATCH).flat_map(|batch| batch.chunk_by(|a, b| is_used(a) == is_used(b))) {
                    let pages = &mut buffer[..run.len() * ZEROS.len()];
                    if is_used(&run[0]) {
                        self.read(tid, address, pages).ok()?;
                        let pages = pages.chunks(ZEROS.len()).zip(address / PAGE..).filter(|(page, _)| *page != ZEROS);
                        hash = pages.fold(hash, |hash, (page, number)| xxh3_64_with_seed(page, hash ^ number));
                    }
                    address += run.len() as u64 * PAGE;
                }
            }
        }
        Some(hash)
    }
}
