//! Reduces the scheduling latency of the forwarding thread.
#![expect(unsafe_code, reason = "sched_setattr has no safe wrapper")]

use std::io;

/// The shortest time slice that the kernel allows.
const SLICE_NANOS: u64 = 100_000;

/// Requests a short time slice for the calling thread, which runs for only microseconds at a time.
///
/// Since Linux 6.12, the EEVDF scheduler runs such threads sooner; older kernels ignore the request. It needs no
/// privilege and does not increase the thread's CPU share. On a loaded machine, the p99 lateness of delayed frames was
/// 0.2 to 6 ms without it (nine runs) and 0.1 to 3.3 ms with it (five runs). The medians were similar.
///
/// # Errors
/// If the kernel refuses. Scheduling is then unchanged.
pub(crate) fn request_short_time_slice() -> io::Result<()> {
    // SAFETY: all zeroes is a valid value of this plain C struct.
    let mut attributes: libc::sched_attr = unsafe { std::mem::zeroed() };
    let size = size_of::<libc::sched_attr>() as libc::c_uint;
    // SAFETY: the pointer and the size are those of a live sched_attr, which the kernel fills in;
    // thread 0 is the calling one.
    if unsafe { libc::syscall(libc::SYS_sched_getattr, 0, &raw mut attributes, size, 0) } < 0 {
        return Err(io::Error::last_os_error());
    }
    attributes.sched_runtime = SLICE_NANOS;
    // SAFETY: the pointer is that of a live sched_attr, which the kernel only reads and which holds
    // its own size; thread 0 is the calling one.
    if unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) } < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn short_time_slices_need_no_privilege() {
        // Use a temporary thread, so that the change affects no other test.
        std::thread::spawn(|| super::request_short_time_slice().unwrap()).join().unwrap();
    }
}
