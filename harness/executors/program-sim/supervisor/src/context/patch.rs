//! Maps the shim into processes, and redirects their frequent system calls to it.
//!
//! Every instruction keeps its address, so jumps, signal frames and restarted calls stay valid. A call reaches its stub
//! in one of three ways:
//!
//! - The `mov eax, NUMBER` before the `syscall` becomes a jump.
//! - The `syscall` becomes a short jump into the `cmp rax, LIMIT` behind it, which becomes two overlapping jumps.
//! - The `syscall` becomes a short jump to nearby padding, which holds a jump.
//!
//! Other calls keep stopping, which is slower but has the same effect.

use std::collections::BTreeMap;
use std::mem::offset_of;
use std::ops::Range;

use duress_kernel::{Kernel, shim};

use super::breakpoint::Breakpoint;
use super::inject::result;
use super::memory::PAGE;
use crate::sys::SYSCALL;
use crate::{Call, Context, Errno, Pid, Tid, procfs};

/// A place is patched at this many calls. Short-lived processes would not recoup the cost of a patch.
const HOT_CALLS: u8 = 8;
/// The areas for stubs: near an executable at a fixed address, below a position-independent one, and above the
/// libraries. Linux never chooses them, so they affect no other address.
const STUB_AREAS: [u64; 3] = [0x7d00_0000, 0x5555_5400_0000, 0x7fff_f800_0000];
/// An area has room for stubs, and then for a jump whose address is given except for its highest byte.
const STUBS_BYTES: u64 = 16 * PAGE;
const JUMPS_BYTES: u64 = 1 << 24;
const AREA_BYTES: u64 = STUBS_BYTES + JUMPS_BYTES + PAGE;
/// The page behind the last area, for the code that [counts unlocks](super::unlocks).
pub(super) const UNLOCK_PAGE: u64 = STUB_AREAS[2] + AREA_BYTES;
// The positions in a stub of its `mov eax`, of the instruction after that, and of the one after its `syscall`.
const WITH_NUMBER: u64 = 16;
const WITHOUT_NUMBER: u64 = 21;
const AFTER_CALL: u64 = 36;

/// A stub is free from here on.
const STUB_END: u64 = 48;

const CMP_RAX: [u8; 2] = [0x48, 0x3d];
const MOV_EAX: u8 = 0xb8;
pub(super) const JUMP: u8 = 0xe9;
const SHORT_JUMP: u8 = 0xeb;
/// The reach of a short jump.
const REACH: u64 = 128;

/// Whether an address is in the shim's segment or in an area for stubs. Programs must not see those mappings.
pub fn is_simulator_memory(address: u64) -> bool {
    (shim::BASE..shim::BASE + shim::SEGMENT_BYTES).contains(&address)
        || stub_area(address).is_some()
        || address / PAGE == UNLOCK_PAGE / PAGE
}

pub(super) fn is_shim_code(address: u64) -> bool {
    (shim::BASE..shim::BASE + shim::CODE_BYTES).contains(&address)
}

pub(super) fn is_call_stub(address: u64) -> bool {
    stub_area(address).is_some()
}

fn stub_area(address: u64) -> Option<usize> {
    STUB_AREAS.iter().position(|start| (*start..start + AREA_BYTES).contains(&address))
}

/// The patches of one address space. A place is the address behind a `syscall` instruction.
#[derive(Clone, Default)]
pub(crate) struct Patches {
    calls: BTreeMap<u64, u8>,
    /// The mappings in which places have been patched.
    ranges: Vec<Range<u64>>,
    /// The place of each stub, by area.
    stubs: [Vec<u64>; 3],
    pub(super) breakpoints: BTreeMap<u64, Breakpoint>,
}

impl Patches {
    pub(super) fn has_stubs(&self) -> bool {
        self.stubs.iter().any(|places| !places.is_empty())
    }

    /// The place that corresponds to the address behind the `syscall` of a stub.
    pub(super) fn original_address(&self, address: u64) -> Option<u64> {
        let area = stub_area(address).filter(|_| address % shim::STUB_BYTES == AFTER_CALL)?;
        self.stubs[area].get(((address - STUB_AREAS[area]) / shim::STUB_BYTES) as usize).copied()
    }
}

/// The operand of a jump that ends at `from`.
pub(super) fn displacement(from: u64, to: u64) -> [u8; 4] {
    (to.wrapping_sub(from) as u32).to_le_bytes()
}

fn stub_code(stub: u64, place: u64, number: u32) -> Vec<u8> {
    let parts: [&[u8]; 12] = [
        // The code is aligned to 16 bytes.
        &[0; 8],
        &shim::ENTRY.to_le_bytes(),
        &[MOV_EAX],
        &number.to_le_bytes(),
        // lea rcx, [the syscall]; jmp [the second word]
        &[0x48, 0x8d, 0x0d, 6, 0, 0, 0],
        &[0xff, 0x25],
        &displacement(stub + AFTER_CALL - 2, stub + 8),
        &SYSCALL,
        // lea rcx, [place]; jmp place
        &[0x48, 0x8d, 0x0d],
        &displacement(stub + AFTER_CALL + 7, place),
        &[JUMP],
        &displacement(stub + AFTER_CALL + 12, place),
    ];
    parts.concat()
}

/// Finds padding in `code` that can hold a jump. Returns its position, and the bytes that must precede the jump so that
/// the padding still does nothing if it is executed.
fn find_padding(code: &[u8], usable: Range<usize>) -> Option<(usize, &'static [u8])> {
    const RET: u8 = 0xc3;
    const INT3: u8 = 0xcc;
    (0..code.len()).find_map(|at| {
        let (at, prefix): (usize, &[u8]) = match code[at..] {
            // The jump becomes the operand of the long `nop`.
            [0x0f, 0x1f, 0x84, 0, 0, 0, 0, 0, ..] => (at, &[0x0f, 0x1f, 0x84]),
            [0x0f, 0x1f, 0x80, 0, 0, 0, 0, ..] => (at, &[SHORT_JUMP, 5]),
            [RET, INT3, INT3, INT3, INT3, INT3, ..] => (at + 1, &[]),
            // This run is longer than any operand.
            [INT3, INT3, INT3, INT3, INT3, INT3, INT3, INT3, INT3, INT3, INT3, INT3, INT3, ..] => (at + 8, &[]),
            _ => return None,
        };
        usable.contains(&(at + prefix.len())).then_some((at, prefix))
    })
}

impl Context {
    /// Maps the segment into a process that has just loaded a program.
    pub(crate) fn attach_shim(&mut self, pid: Pid) -> Result<(), Errno> {
        let flags = if self.kernel.is_shim_enabled { libc::SHM_EXEC } else { 0 };
        result(self.execute(pid, libc::SYS_shmat, [self.kernel.segment as u64, shim::BASE, flags as u64, 0, 0, 0]))?;
        if !self.kernel.is_shim_enabled {
            // A stray write must not reach the kernel.
            let rest = Context::CLOCK_PAGE + PAGE;
            let length = shim::BASE + shim::SEGMENT_BYTES - rest;
            result(self.execute(pid, libc::SYS_mprotect, [rest, length, libc::PROT_NONE as u64, 0, 0, 0]))?;
        }
        Ok(())
    }

    /// The address of the vDSO's data in every process.
    pub const CLOCK_PAGE: u64 = shim::BASE + shim::KERNEL_OFFSET + offset_of!(Kernel, clock_page) as u64;

    /// Counts a call that the kernel has handled, and patches its place once that is hot.
    pub(crate) fn count_call_site(&mut self, call: &Call) {
        let place = self.registers(call.tid).rip;
        let Some(process) = self.process(call.tid).ok().filter(|_| self.kernel.is_shim_enabled) else { return };
        let mut patches = process.patches.borrow_mut();
        let calls = patches.calls.entry(place).or_default();
        *calls = calls.saturating_add(1);
        if *calls == HOT_CALLS {
            drop(patches);
            // A place that cannot be patched keeps stopping.
            let _ = self.patch(call, place);
        }
    }

    fn patch(&mut self, call: &Call, place: u64) -> Option<()> {
        let range = self.patchable_range(call.tid, place)?;
        let start = place.saturating_sub(REACH + 8).max(range.start);
        let code = self.read_vec(call.tid, start, ((place + REACH + 16).min(range.end) - start) as usize).ok()?;
        let end = (place - start) as usize;
        let before = code[..end].strip_suffix(&SYSCALL)?;
        // With a REX prefix, the instruction would set `r8d`.
        let sets_eax = |before: &[u8]| matches!(before, [.., prefix, MOV_EAX] if prefix & 0xf1 != 0x41);
        if before.strip_suffix(&(call.number as u32).to_le_bytes()).is_some_and(sets_eax) {
            let target = self.add_stub(call, place)? + WITH_NUMBER;
            return self
                .write_code(call.tid, place - 7, &[&[JUMP], &displacement(place - 2, target)[..]].concat())
                .ok();
        }
        if let Some(comparison) = code[end..].first_chunk().filter(|bytes| bytes.starts_with(&CMP_RAX)) {
            return self.overlap_jumps(call, place, comparison);
        }
        let (at, prefix) = find_padding(&code, end.saturating_sub(REACH as usize)..end + REACH as usize)?;
        let padding = start + at as u64;
        let target = self.add_stub(call, place)? + WITHOUT_NUMBER;
        let jump = padding + prefix.len() as u64;
        self.write_code(call.tid, padding, &[prefix, &[JUMP], &displacement(jump + 5, target)].concat()).ok()?;
        self.write_code(call.tid, place - 2, &[SHORT_JUMP, jump.wrapping_sub(place) as u8]).ok()
    }

    /// The mapping around a place, if it is a private one of a file. Generated code could reuse the padding, and a
    /// shared mapping would change the file.
    fn patchable_range(&self, tid: Tid, place: u64) -> Option<Range<u64>> {
        let ranges = &mut self.process(tid).ok()?.patches.borrow_mut().ranges;
        if !ranges.iter().any(|range| range.contains(&place)) {
            ranges.push(procfs::mapping_at(tid, place).filter(|mapping| mapping.inode != 0 && !mapping.shared)?.range);
        }
        ranges.iter().find(|range| range.contains(&place)).cloned()
    }

    /// Replaces the six bytes of the comparison at a place by a jump to a copy of it. The jump's operand starts with the
    /// opcode of a second jump, which leads to the stub.
    fn overlap_jumps(&mut self, call: &Call, place: u64, comparison: &[u8; 6]) -> Option<()> {
        let tid = call.tid;
        let stub = self.add_stub(call, place)?;
        let copy = stub + STUB_END + (place + 5 + u64::from(JUMP)).wrapping_sub(stub + STUB_END) % 256;
        let [_, a, b, c] = displacement(place + 5, copy);
        let jumps = STUB_AREAS[stub_area(stub)?] + STUBS_BYTES;
        let landing =
            jumps + (place + 6 + u64::from(u32::from_le_bytes([a, b, c, 0]))).wrapping_sub(jumps) % JUMPS_BYTES;
        // Another place may have the same landing.
        (self.get(tid, landing) == Ok([0u8; 5])).then_some(())?;
        self.write_code(tid, landing, &[&[JUMP], &displacement(landing + 5, stub + WITHOUT_NUMBER)[..]].concat())
            .ok()?;
        self.write_code(tid, copy, &[comparison, &[JUMP][..], &displacement(copy + 11, place + 6)].concat()).ok()?;
        self.write_code(tid, place - 2, &[[SHORT_JUMP, 1, JUMP, JUMP], displacement(place + 6, landing)].concat()).ok()
    }

    /// Writes a stub within reach of a place, and returns its address.
    fn add_stub(&mut self, call: &Call, place: u64) -> Option<u64> {
        let area = STUB_AREAS.iter().position(|start| start.abs_diff(place) < i32::MAX as u64 - AREA_BYTES)?;
        let patches = self.process(call.tid).ok()?.patches.clone();
        let start = STUB_AREAS[area];
        let used = patches.borrow().stubs[area].len() as u64 * shim::STUB_BYTES;
        if used == 0 {
            let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
            let args = [start, AREA_BYTES, (libc::PROT_READ | libc::PROT_EXEC) as u64, flags as u64, u64::MAX, 0];
            (self.execute(call.tid, libc::SYS_mmap, args) == start as i64).then_some(())?;
        }
        let stub = Some(start + used).filter(|_| used < STUBS_BYTES)?;
        self.write_code(call.tid, stub, &stub_code(stub, place, call.number as u32)).ok()?;
        patches.borrow_mut().stubs[area].push(place);
        Some(stub)
    }
}
