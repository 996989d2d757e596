//! Makes the two context switches of each stop cheaper. Nothing here affects the simulation.
#![expect(unsafe_code, reason = "raw system calls and a signal handler")]

/// Tunes the calling thread and its future children.
pub(crate) fn prepare() {
    // SAFETY: the priority outlives the call, and the handler makes only system calls.
    unsafe {
        // A batch thread does not preempt the thread that wakes it, which is about to sleep anyway.
        libc::syscall(libc::SYS_sched_setscheduler, 0, libc::SCHED_BATCH, &0i32);
        libc::signal(libc::SIGSEGV, on_fault as extern "C" fn(i32) as usize);
    }
}

/// Sets whether `rdtsc` faults in the calling thread.
///
/// It does in traced threads. A switch between threads with different settings writes CR4, which exits to the
/// hypervisor and makes a stop about a third slower. The supervisor therefore shares the setting, until it reads a
/// real clock.
pub(crate) fn trap_rdtsc(trap: bool) {
    let mode = if trap { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    // SAFETY: the call takes no pointers.
    unsafe { libc::prctl(libc::PR_SET_TSC, mode as usize) };
}

/// Retries the instruction with `rdtsc` enabled. A second fault is a real one, and kills the process.
extern "C" fn on_fault(signal: i32) {
    let mut mode = 0;
    // SAFETY: `mode` is valid for writes, and the default action needs no handler.
    unsafe {
        libc::prctl(libc::PR_GET_TSC, &mut mode);
        if mode != libc::PR_TSC_SIGSEGV {
            libc::signal(signal, libc::SIG_DFL);
        }
    }
    trap_rdtsc(false);
}
