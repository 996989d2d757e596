//! Makes the two context switches of each stop cheaper. Nothing here affects the simulation.
#![expect(unsafe_code, reason = "raw system calls and a signal handler")]

use std::cell::Cell;

const ARCH_SET_CPUID: i32 = 0x1012;

thread_local! {
    /// Whether this thread is known to share the traps. A new thread inherits them without knowing.
    static HAS_TRAPS: Cell<bool> = const { Cell::new(false) };
}

/// Tunes the calling thread and its future children.
pub(crate) fn prepare() {
    // SAFETY: the priority outlives the call, and the handler makes only system calls and sets a plain thread-local.
    unsafe {
        // A batch thread does not preempt the thread that wakes it, which is about to sleep anyway.
        libc::syscall(libc::SYS_sched_setscheduler, 0, libc::SCHED_BATCH, &0i32);
        libc::signal(libc::SIGSEGV, on_fault as extern "C" fn(i32) as usize);
    }
}

/// Sets whether `rdtsc` and `cpuid` fault in the calling thread and its new threads, which must not block `SIGSEGV`.
///
/// They do in traced threads. A switch between threads with different settings writes CR4 and a model-specific
/// register, each of which exits to the hypervisor. A thread of the supervisor therefore shares the settings, until it
/// needs one of the instructions.
pub fn share_traps(shares: bool) {
    if HAS_TRAPS.get() != shares {
        set_traps(shares);
    }
}

fn set_traps(traps: bool) {
    HAS_TRAPS.set(traps);
    let mode = if traps { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    // SAFETY: the calls take no pointers. The second fails on a CPU that cannot trap `cpuid`.
    unsafe {
        libc::prctl(libc::PR_SET_TSC, mode as usize);
        libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, usize::from(!traps));
    }
}

/// Retries the instruction without the traps. A second fault is a real one, and kills the process.
extern "C" fn on_fault(signal: i32) {
    let mut mode = 0;
    let errno = nix::errno::Errno::last_raw();
    // SAFETY: `mode` is valid for writes, and the default action needs no handler.
    unsafe {
        libc::prctl(libc::PR_GET_TSC, &mut mode);
        if mode != libc::PR_TSC_SIGSEGV {
            libc::signal(signal, libc::SIG_DFL);
        }
    }
    set_traps(false);
    nix::errno::Errno::set_raw(errno);
}
