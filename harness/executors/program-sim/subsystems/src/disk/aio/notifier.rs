//! The eventfd of a request with `IOCB_FLAG_RESFD`. It stays simulated, so that waiting for it needs no stop.

use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use duress_kernel::Kind;
use duress_supervisor::{Call, Context, Errno, FileId};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

/// The file behind a descriptor, which must be an eventfd.
pub(super) fn resolve(cx: &mut Context, call: &Call, fd: i32) -> Result<FileId, Errno> {
    let file = cx.resolve(call, fd)?;
    let is_simulated = matches!(cx.kernel().file(file).kind, Kind::Counter { .. });
    (is_simulated || cx.duplicate(file).is_some_and(|real| is_eventfd(&real)))
        .then_some(file)
        .ok_or(Errno(libc::EINVAL))
}

fn is_eventfd(file: &OwnedFd) -> bool {
    let link = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()));
    link.is_ok_and(|link| link.as_os_str() == "anon_inode:[eventfd]")
}

/// Like the kernel, loses the signal if the counter is full. A write might block then.
pub(super) fn signal(cx: &mut Context, file: FileId) {
    if cx.kernel_mut().add_to_counter(file, 1) {
        return;
    }
    cx.hand_over(file);
    if let Some(real) = cx.duplicate(file)
        && poll(&mut [PollFd::new(real.as_fd(), PollFlags::POLLOUT)], PollTimeout::ZERO) != Ok(0)
    {
        let _ = nix::unistd::write(real, &1_u64.to_ne_bytes());
    }
}
