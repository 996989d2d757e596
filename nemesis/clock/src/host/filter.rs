//! The seccomp filter that reports the calls of [`super::calls`] to the supervisor.
//!
//! Only calls with an absolute deadline match. Futex wake-ups, waits without a timeout and relative
//! sleeps never leave the kernel.

use std::io;

use duress_linux::seccomp::{self, ALLOW, Instruction, TRACE, load_high, load_low, skip_if_any, skip_if_equal};
use nix::errno::Errno;

use super::calls::{ABSOLUTE_FUTEX_OPS, FUTEX_OP_MASK, SYS_FUTEX_WAIT, SYS_FUTEX_WAITV};
use crate::{ClockError, stub};

/// Builds the filter. Calls of 32-bit programs pass unchanged.
pub(super) fn program() -> Vec<Instruction> {
    let direct_read = || vec![load_low(3), skip_if_equal(stub::COOKIE, 0, 1), ALLOW, TRACE];
    let absolute = || vec![load_low(1), skip_if_any(libc::TIMER_ABSTIME as u32, 0, 1), TRACE, ALLOW];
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
    seccomp::filter(ALLOW, rules, ALLOW)
}

fn futex() -> Vec<Instruction> {
    let mut rule = vec![load_low(1), seccomp::and(FUTEX_OP_MASK as u32)];
    for (index, op) in ABSOLUTE_FUTEX_OPS.iter().enumerate() {
        rule.push(skip_if_equal(*op as u32, ABSOLUTE_FUTEX_OPS.len() - index, 0));
    }
    rule.push(ALLOW);
    rule.extend(trace_unless_null(3));
    rule
}

fn trace_unless_null(arg: usize) -> Vec<Instruction> {
    vec![load_low(arg), skip_if_equal(0, 0, 3), load_high(arg), skip_if_equal(0, 0, 1), ALLOW, TRACE]
}

/// Fails if the kernel can't report filtered calls to a tracer.
pub(super) fn check_support() -> Result<(), ClockError> {
    seccomp::check_action(libc::SECCOMP_RET_TRACE).map_err(ClockError::Seccomp)
}

/// Installs the filter in the calling process. Async-signal-safe.
pub(super) fn install(program: &[Instruction]) -> io::Result<()> {
    // The filter is no sandbox, so it should not switch on speculation mitigations.
    let install = || seccomp::install(program, libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW).map(drop);
    match install() {
        // Outside a sandbox, where we lack CAP_SYS_ADMIN.
        Err(Errno::EACCES) => Ok(nix::sys::prctl::set_no_new_privs().and_then(|()| install())?),
        other => Ok(other?),
    }
}
