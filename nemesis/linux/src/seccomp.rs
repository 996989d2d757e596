//! Builds and installs seccomp filters; see seccomp(2). A filter is a classic BPF program with one accumulator.

use std::mem::offset_of;

use libc::{BPF_ABS, BPF_ALU, BPF_AND, BPF_JEQ, BPF_JMP, BPF_JSET, BPF_K, BPF_LD, BPF_RET, BPF_W, seccomp_data};
use nix::errno::Errno;

/// A BPF instruction.
pub type Instruction = libc::sock_filter;

#[cfg(target_arch = "x86_64")]
const AUDIT_ARCH: u32 = 0xc000_003e;
#[cfg(target_arch = "aarch64")]
const AUDIT_ARCH: u32 = 0xc000_00b7;

/// Lets the call run.
pub const ALLOW: Instruction = action(libc::SECCOMP_RET_ALLOW);
/// Stops the calling thread for its tracer.
pub const TRACE: Instruction = action(libc::SECCOMP_RET_TRACE);

/// Builds a filter from one rule per call number. Every path through a rule must end in an [`action`]. `foreign`
/// applies to the calls of other architectures, and `default` to calls without a rule.
///
/// A linear search is fast enough: the kernel caches the calls that always pass, and a stop costs far more.
pub fn filter(
    foreign: Instruction,
    rules: impl IntoIterator<Item = (i64, Vec<Instruction>)>,
    default: Instruction,
) -> Vec<Instruction> {
    let arch = load(offset_of!(seccomp_data, arch));
    let number = load(offset_of!(seccomp_data, nr));
    let mut filter = vec![arch, skip_if_equal(AUDIT_ARCH, 1, 0), foreign, number];
    for (number, rule) in rules {
        filter.push(skip_if_equal(number as u32, 0, rule.len()));
        filter.extend(rule);
    }
    filter.push(default);
    filter
}

/// Ends the filter with a `SECCOMP_RET_*` value.
pub const fn action(value: u32) -> Instruction {
    statement(BPF_RET, value)
}

/// Loads the low 32 bits of an argument.
pub fn load_low(argument: usize) -> Instruction {
    load(offset_of!(seccomp_data, args) + 8 * argument)
}

/// Loads the high 32 bits of an argument.
pub fn load_high(argument: usize) -> Instruction {
    load(offset_of!(seccomp_data, args) + 8 * argument + 4)
}

/// Clears the bits of the accumulator outside `mask`.
pub fn and(mask: u32) -> Instruction {
    statement(BPF_ALU | BPF_AND, mask)
}

/// Skips `then` instructions if the accumulator equals `value`, and `otherwise` if not.
pub fn skip_if_equal(value: u32, then: usize, otherwise: usize) -> Instruction {
    jump(BPF_JEQ, value, then, otherwise)
}

/// Skips `then` instructions if the accumulator has any of `bits`, and `otherwise` if not.
pub fn skip_if_any(bits: u32, then: usize, otherwise: usize) -> Instruction {
    jump(BPF_JSET, bits, then, otherwise)
}

fn load(offset: usize) -> Instruction {
    statement(BPF_LD | BPF_W | BPF_ABS, offset as u32)
}

fn jump(test: u32, k: u32, then: usize, otherwise: usize) -> Instruction {
    let [jt, jf] = [then, otherwise].map(|count| u8::try_from(count).expect("a rule has at most 255 instructions"));
    Instruction { jt, jf, ..statement(BPF_JMP | test, k) }
}

const fn statement(code: u32, k: u32) -> Instruction {
    Instruction { code: (code | BPF_K) as u16, jt: 0, jf: 0, k }
}

/// Installs a filter on the calling thread, and returns the listener's descriptor if `flags` asks for one.
/// Async-signal-safe.
pub fn install(filter: &[Instruction], flags: libc::c_ulong) -> nix::Result<i64> {
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
    // SAFETY: the kernel only reads the program, which outlives the call.
    Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program) })
}

/// Fails unless the kernel supports a `SECCOMP_RET_*` action.
pub fn check_action(action: u32) -> nix::Result<()> {
    // SAFETY: the kernel reads one u32 through the pointer.
    Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_GET_ACTION_AVAIL, 0, &raw const action) })
        .map(drop)
}
