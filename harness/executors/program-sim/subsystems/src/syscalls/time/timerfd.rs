//! Expires timer descriptors in virtual time.
//!
//! The descriptor is a real timerfd that is never armed, so `read`, `poll` and `epoll` work unchanged. The supervisor
//! keeps no copy, which would outlive the program's `close`. It recognizes a timerfd by a tag in the unused interval.
#![expect(unsafe_code, reason = "system calls on a timerfd")]

use std::fs::File;
use std::io::Read;
use std::os::fd::AsRawFd;

use duress_supervisor::{Context, Errno, Tid};

/// `_IOW('T', 0, u64)`.
const TFD_IOC_SET_TICKS: u64 = 0x4008_5400;

/// The identity of a timerfd.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tag {
    pub(super) serial: u64,
    /// The clock ID with which the timerfd was created.
    pub(super) clock: i32,
}

/// A borrowed timerfd.
#[derive(Debug)]
pub(super) struct TimerFd(File);

impl TimerFd {
    pub(super) fn borrow(cx: &Context, tid: Tid, fd: i32) -> Result<TimerFd, Errno> {
        Ok(TimerFd(cx.borrow(tid, fd)?.into()))
    }

    /// Fails with `EINVAL` for any other kind of descriptor.
    pub(super) fn tag(&self) -> Result<Tag, Errno> {
        let mut setting = [0_u64; 4];
        // SAFETY: `setting` has the layout of an `itimerspec`.
        succeeded(unsafe { libc::syscall(libc::SYS_timerfd_gettime, self.0.as_raw_fd(), &raw mut setting) })?;
        Ok(Tag { serial: setting[0], clock: setting[1] as i32 })
    }

    /// Sets the tag and discards unread expirations.
    pub(super) fn reset(&self, tag: Tag) -> Result<(), Errno> {
        let setting = [tag.serial, tag.clock as u64, 0, 0];
        // SAFETY: `setting` has the layout of an `itimerspec`, and the old value may be null.
        succeeded(unsafe {
            libc::syscall(libc::SYS_timerfd_settime, self.0.as_raw_fd(), 0, &raw const setting, 0_usize)
        })
    }

    /// Adds to the unread expirations.
    pub(super) fn expire(&mut self, count: u64) -> Result<(), Errno> {
        let mut unread = [0; 8];
        let mut poll = libc::pollfd { fd: self.0.as_raw_fd(), events: libc::POLLIN, revents: 0 };
        // SAFETY: `poll` is one valid entry.
        if unsafe { libc::poll(&raw mut poll, 1, 0) } == 1 {
            self.0.read_exact(&mut unread)?;
        }
        let total = u64::from_ne_bytes(unread).saturating_add(count);
        // SAFETY: the request reads one `u64`.
        succeeded(unsafe { libc::syscall(libc::SYS_ioctl, poll.fd, TFD_IOC_SET_TICKS, &raw const total) })
    }
}

fn succeeded(result: i64) -> Result<(), Errno> {
    if result < 0 { Err(Errno::last()) } else { Ok(()) }
}
