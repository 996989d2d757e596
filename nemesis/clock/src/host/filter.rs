//! The seccomp filter that reports the calls of [`super::calls`] to the supervisor.
//!
//! Only calls with an absolute deadline match. Futex wake-ups, waits without a timeout and relative
//! sleeps never leave the kernel.

use std::io;

use libc::{BPF_ABS, BPF_ALU, BPF_AND, BPF_JEQ, BPF_JMP, BPF_JSET, BPF_K, BPF_LD, BPF_RET, BPF_W, sock_filter};
use nix::errno::Errno;

use super::calls::{ABSOLUTE_FUTEX_OPS, FUTEX_OP_MASK, SYS_FUTEX_WAIT, SYS_FUTEX_WAITV};
use crate::stub;

#[cfg(target_arch = "x86_64")]
const AUDIT_ARCH: u32 = 0xc000_003e;
#[cfg(target_arch = "aarch64")]
const AUDIT_ARCH: u32 = 0xc000_00b7;

/// Offsets in `struct seccomp_data`.
const NUMBER: u32 = 0;
const ARCH: u32 = 4;
const ARGS: u32 = 16;

const ALLOW: sock_filter = statement(BPF_RET | BPF_K, libc::SECCOMP_RET_ALLOW);
const TRACE: sock_filter = statement(BPF_RET | BPF_K, libc::SECCOMP_RET_TRACE);

/// Builds the filter. Calls of 32-bit programs pass unchanged.
pub(super) fn program() -> Vec<sock_filter> {
    let direct_read = || vec![load_arg(3), jump(BPF_JEQ, stub::COOKIE, 0, 1), ALLOW, TRACE];
    let absolute = || vec![load_arg(1), jump(BPF_JSET, libc::TIMER_ABSTIME as u32, 0, 1), TRACE, ALLOW];
    let rules = [
        (libc::SYS_clock_gettime, direct_read()),
        (libc::SYS_futex, futex()),
        (libc::SYS_gettimeofday, direct_read()),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_time, vec![TRACE]),
        (libc::SYS_clock_nanosleep, absolute()),
        (libc::SYS_timerfd_settime, absolute()),
        (libc::SYS_timer_settime, vec![TRACE]),
        (libc::SYS_timer_create, vec![TRACE]),
        (libc::SYS_timer_delete, vec![TRACE]),
        (SYS_FUTEX_WAITV, trace_unless_null(3)),
        (SYS_FUTEX_WAIT, trace_unless_null(4)),
        (libc::SYS_mq_timedsend, trace_unless_null(4)),
        (libc::SYS_mq_timedreceive, trace_unless_null(4)),
    ];
    let mut program = vec![load(ARCH), jump(BPF_JEQ, AUDIT_ARCH, 1, 0), ALLOW, load(NUMBER)];
    for (number, rule) in rules {
        program.push(jump(BPF_JEQ, number as u32, 0, rule.len()));
        program.extend(rule);
    }
    program.push(ALLOW);
    program
}

fn futex() -> Vec<sock_filter> {
    let mut rule = vec![load_arg(1), statement(BPF_ALU | BPF_AND | BPF_K, FUTEX_OP_MASK as u32)];
    for (index, op) in ABSOLUTE_FUTEX_OPS.iter().enumerate() {
        rule.push(jump(BPF_JEQ, *op as u32, ABSOLUTE_FUTEX_OPS.len() - index, 0));
    }
    rule.push(ALLOW);
    rule.extend(trace_unless_null(3));
    rule
}

fn trace_unless_null(arg: u32) -> Vec<sock_filter> {
    let high_half = load(ARGS + 8 * arg + 4);
    vec![load_arg(arg), jump(BPF_JEQ, 0, 0, 3), high_half, jump(BPF_JEQ, 0, 0, 1), ALLOW, TRACE]
}

/// Loads the low half of an argument.
fn load_arg(arg: u32) -> sock_filter {
    load(ARGS + 8 * arg)
}

fn load(offset: u32) -> sock_filter {
    statement(BPF_LD | BPF_W | BPF_ABS, offset)
}

fn jump(test: u32, k: u32, skip_if_true: usize, skip_if_false: usize) -> sock_filter {
    sock_filter { code: (BPF_JMP | test | BPF_K) as u16, jt: skip_if_true as u8, jf: skip_if_false as u8, k }
}

const fn statement(code: u32, k: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: 0, k }
}

/// Fails if the kernel can't report filtered calls to a tracer.
pub(super) fn check_support() -> Result<(), String> {
    let action = libc::SECCOMP_RET_TRACE;
    // SAFETY: the kernel reads one u32 through the pointer.
    let result = unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_GET_ACTION_AVAIL, 0, &raw const action) };
    Errno::result(result).map(drop).map_err(|e| format!("clock faults need seccomp filters: {e}"))
}

/// Installs the filter in the calling process. Async-signal-safe.
pub(super) fn install(program: &[sock_filter]) -> io::Result<()> {
    let program = libc::sock_fprog { len: program.len() as u16, filter: program.as_ptr().cast_mut() };
    // The filter is no sandbox, so it should not switch on speculation mitigations.
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let install = || {
        // SAFETY: the kernel copies the program, which outlives the call.
        let result =
            unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program) };
        Errno::result(result).map(drop)
    };
    match install() {
        // Outside a sandbox, where we lack CAP_SYS_ADMIN.
        Err(Errno::EACCES) => Ok(nix::sys::prctl::set_no_new_privs().and_then(|()| install())?),
        other => Ok(other?),
    }
}
