//! Walks the stack of a stopped thread, by the call frame information in `.eh_frame` (DWARF 5, section 6.4).

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use duress_core::history::fault_details::StackFrame;
use duress_supervisor::{Context, Tid};
use gimli::{CfaRule, Register, RegisterRule, UnwindTableRow, X86_64};

use super::binary::Binary;
use crate::place::Place;
use crate::sandbox::RUN_DIRECTORY;

pub(super) const MAX_FRAMES: usize = 32;
/// `mov rax, SYS_rt_sigreturn`, with which the code that a signal handler returns to begins.
const SIGNAL_RETURN: [u8; 7] = [0x48, 0xc7, 0xc0, 0x0f, 0, 0, 0];
/// The offset of the general registers in `ucontext_t`.
const SAVED_REGISTERS: u64 = 40;
/// The registers that a function preserves for its caller, each with its index in `ucontext_t`.
#[rustfmt::skip]
const PRESERVED: [(Register, i32); 8] = [
    (X86_64::RA, libc::REG_RIP), (X86_64::RSP, libc::REG_RSP), (X86_64::RBP, libc::REG_RBP),
    (X86_64::RBX, libc::REG_RBX), (X86_64::R12, libc::REG_R12), (X86_64::R13, libc::REG_R13),
    (X86_64::R14, libc::REG_R14), (X86_64::R15, libc::REG_R15),
];

/// The known registers of a frame. `RA` is its instruction pointer.
pub(super) type Registers = BTreeMap<Register, u64>;

/// A line of `/proc/PID/maps`.
struct Mapping<'a> {
    addresses: Range<u64>,
    permissions: &'a str,
    path: &'a Path,
}

impl Mapping<'_> {
    fn parse(line: &str) -> Option<Mapping<'_>> {
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let addresses = u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?;
        Some(Mapping { addresses, permissions: fields.next()?, path: fields.nth(3)?.trim_start().as_ref() })
    }
}

/// The frames at an instruction, and the rules that give the caller's registers there.
type Instruction = (Vec<StackFrame>, Option<UnwindTableRow<usize>>);

/// Walks stacks, and keeps what it has read from the binaries.
#[derive(Default)]
pub(super) struct Unwinder {
    binaries: BTreeMap<PathBuf, Binary>,
    /// By the binary and the address in it.
    instructions: BTreeMap<(PathBuf, u64), Instruction>,
    /// Whether code without call frame information, as Go's is, is assumed to keep a frame pointer.
    follows_frame_pointers: bool,
}

impl Unwinder {
    pub(super) fn with_frame_pointers() -> Unwinder {
        Unwinder { follows_frame_pointers: true, ..Unwinder::default() }
    }

    /// The frames of a thread, innermost first. If it crashed while handling a signal that arrived at one of the `caught`
    /// instructions, the stack starts there: the handler only reports the earlier crash.
    pub(super) fn stack(&mut self, cx: &Context, tid: Tid, caught: &BTreeSet<u64>) -> Vec<StackFrame> {
        self.walk(cx, tid, &mut Unwinder::registers(cx, tid), true, caught)
    }

    /// The frames of a goroutine that has saved these registers in a call.
    pub(super) fn stack_of_goroutine(&mut self, cx: &Context, tid: Tid, mut registers: Registers) -> Vec<StackFrame> {
        self.walk(cx, tid, &mut registers, false, &BTreeSet::new())
    }

    /// The registers of a thread's innermost frame whose code is in no binary.
    pub(super) fn skip_binaries(&mut self, cx: &Context, tid: Tid) -> Registers {
        let mut registers = Unwinder::registers(cx, tid);
        self.walk(cx, tid, &mut registers, true, &BTreeSet::new());
        registers
    }

    /// The registers of a thread's innermost frame.
    pub(super) fn registers(cx: &Context, tid: Tid) -> Registers {
        let libc::user_regs_struct { rip, rsp, rbp, rbx, r12, r13, r14, r15, .. } = cx.registers(tid);
        let names = PRESERVED.into_iter().map(|(name, _)| name);
        names.zip([rip, rsp, rbp, rbx, r12, r13, r14, r15]).collect()
    }

    /// Unwinds `registers` as far as possible. Unless `is_interrupted`, their instruction is a return address.
    fn walk(
        &mut self,
        cx: &Context,
        tid: Tid,
        registers: &mut Registers,
        mut is_interrupted: bool,
        caught: &BTreeSet<u64>,
    ) -> Vec<StackFrame> {
        let maps = fs::read_to_string(format!("/proc/{tid}/maps")).unwrap_or_default();
        let mappings: Vec<Mapping<'_>> = maps.lines().filter_map(Mapping::parse).collect();
        let read = |address| cx.get::<u64>(tid, address).ok();
        let mut frames = Vec::new();
        // Each signal frame takes a step too.
        for _ in 0..4 * MAX_FRAMES {
            let (Some(&ip), Some(&sp)) = (registers.get(&X86_64::RA), registers.get(&X86_64::RSP)) else { break };
            if cx.read_vec(tid, ip, SIGNAL_RETURN.len()).is_ok_and(|code| code == SIGNAL_RETURN) {
                let saved = |(name, index)| Some((name, read(sp.checked_add(SAVED_REGISTERS + 8 * index as u64)?)?));
                (*registers, is_interrupted) = (PRESERVED.into_iter().filter_map(saved).collect(), true);
                if registers.get(&X86_64::RA).is_some_and(|ip| caught.contains(ip)) {
                    frames.clear();
                }
                continue;
            }
            // A return address may already belong to the next line or function.
            let ip = if is_interrupted { ip } else { ip.wrapping_sub(1) };
            if let Some((path, binary, address)) = locate(tid, ip, &mappings, &mut self.binaries) {
                let instruction = self.instructions.entry((path.into(), address));
                let (own, row) = instruction.or_insert_with(|| (binary.frames(address), binary.row(address)));
                frames.extend(own.iter().cloned());
                let outer = match row {
                    Some(row) => caller(row, registers, &read),
                    None if self.follows_frame_pointers => caller_by_frame_pointer(registers, &read),
                    None => None,
                };
                *registers = outer.unwrap_or_default();
            } else if let Some(from) = read(sp).filter(|_| is_interrupted) {
                // A call through a bad pointer has only pushed its return address.
                registers.extend([(X86_64::RA, from), (X86_64::RSP, sp + 8)]);
            } else {
                break;
            }
            is_interrupted = false;
        }
        frames.truncate(MAX_FRAMES);
        frames
    }

    /// Calls `visit` for each binary of a process that `is_wanted`, with its path and the amount by which it was moved when
    /// it was loaded.
    pub(super) fn each_binary(
        &mut self,
        tid: Tid,
        is_wanted: &dyn Fn(&Path) -> bool,
        visit: &mut dyn FnMut(&Path, &Binary, u64),
    ) {
        let maps = fs::read_to_string(format!("/proc/{tid}/maps")).unwrap_or_default();
        let mappings: Vec<Mapping<'_>> = maps.lines().filter_map(Mapping::parse).collect();
        let mut visited = BTreeSet::new();
        for code in mappings.iter().filter(|mapping| mapping.permissions.contains('x')) {
            // A segment may begin in the middle of its first page, but reaches into its last.
            let last_page = code.addresses.end - 4096;
            let Some(data) = following_data(last_page, &mappings).filter(|data| is_wanted(data.path)) else { continue };
            // A breakpoint at the address from another build would corrupt the program.
            if self.binaries.get(data.path).is_some_and(|known| !known.is_current(&seen_by(tid, data.path))) {
                self.binaries.remove(data.path);
                self.instructions.clear();
            }
            if let Some((path, binary, address)) = locate(tid, last_page, &mappings, &mut self.binaries)
                && visited.insert(data.addresses.start)
            {
                visit(path, binary, last_page.wrapping_sub(address));
            }
        }
    }

    /// The addresses of the symbols with these mangled names, in the first binary that `is_wanted` and has them all.
    pub(super) fn symbols<const N: usize>(
        &mut self,
        tid: Tid,
        is_wanted: &dyn Fn(&Path) -> bool,
        names: [&str; N],
    ) -> Option<[Range<u64>; N]> {
        let mut found = None;
        self.each_binary(tid, is_wanted, &mut |_, binary, bias| {
            let symbols = names.iter().map_while(|name| binary.find_symbol(name));
            let moved = symbols.map(|symbol| symbol.start.wrapping_add(bias)..symbol.end.wrapping_add(bias));
            if found.is_none() {
                found = moved.collect::<Vec<_>>().try_into().ok();
            }
        });
        found
    }

    /// The addresses of a place or of the functions with this name, in the binaries that a process has mapped.
    pub(super) fn entries(&mut self, tid: Tid, function: &str) -> BTreeSet<u64> {
        let place = Place::parse(function);
        let mut entries = BTreeSet::new();
        // The other libraries can have hundreds of megabytes.
        let is_wanted = |path: &Path| place.is_none_or(|place| path.ends_with(place.file));
        self.each_binary(tid, &is_wanted, &mut |_, binary, bias| {
            entries.extend(binary.entries(function).into_iter().map(|entry| entry.wrapping_add(bias)));
        });
        entries
    }
}

/// The supervisor's path to a thread's file.
fn seen_by(tid: Tid, path: &Path) -> PathBuf {
    Path::new(&format!("/proc/{tid}/root")).join(path.strip_prefix("/").unwrap_or(path))
}

/// The data that follows an instruction. It identifies the file, because coverage maps the code from a copy.
fn following_data<'a, 'm>(ip: u64, mappings: &'a [Mapping<'m>]) -> Option<&'a Mapping<'m>> {
    let mut rest = mappings.iter().skip_while(|mapping| !mapping.addresses.contains(&ip));
    rest.find(|mapping| mapping.permissions.starts_with('r') && !mapping.permissions.contains('x'))
}

/// The path and the contents of the binary that has an instruction, and the instruction's address in that file.
fn locate<'m, 'b>(
    tid: Tid,
    ip: u64,
    mappings: &[Mapping<'m>],
    binaries: &'b mut BTreeMap<PathBuf, Binary>,
) -> Option<(&'m Path, &'b Binary, u64)> {
    let data = following_data(ip, mappings)?;
    // Reading from a simulated disk would wait for the stopped controller.
    let path = Some(data.path).filter(|path| path.is_absolute() && !path.starts_with(RUN_DIRECTORY))?;
    let binary = match binaries.entry(path.into()) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(new) => new.insert(Binary::read(&seen_by(tid, path))?),
    };
    let address = ip.wrapping_sub(data.addresses.start).wrapping_add(binary.data_start);
    binary.code.contains(&address).then_some((path, binary, address))
}

/// The registers of the calling frame.
fn caller(row: &UnwindTableRow<usize>, callee: &Registers, read: &dyn Fn(u64) -> Option<u64>) -> Option<Registers> {
    let CfaRule::RegisterAndOffset { register, offset } = row.cfa() else { return None };
    let frame = callee.get(register)?.checked_add_signed(*offset)?;
    let value = |name| match (name, row.register(name)) {
        (X86_64::RSP, _) => Some(frame),
        (_, Some(RegisterRule::Offset(offset))) => read(frame.checked_add_signed(offset)?),
        (X86_64::RA, _) => None,
        (_, None | Some(RegisterRule::SameValue)) => callee.get(&name).copied(),
        _ => None,
    };
    Some(PRESERVED.into_iter().filter_map(|(name, _)| Some((name, value(name)?))).collect())
}

/// The registers of the calling frame, if RBP points to its RBP and the return address.
fn caller_by_frame_pointer(callee: &Registers, read: &dyn Fn(u64) -> Option<u64>) -> Option<Registers> {
    let frame = *callee.get(&X86_64::RBP)?;
    let stack = frame.checked_add(16)?;
    Some([(X86_64::RBP, read(frame)?), (X86_64::RA, read(frame + 8)?), (X86_64::RSP, stack)].into())
}
