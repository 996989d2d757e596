//! A descriptor borrowed from a traced process.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::rc::Rc;
use std::sync::LazyLock;

use duress_supervisor::{Call, Context, Errno, Interrupt, Outcome, Wait};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::socket::{SockType, getsockopt, sockopt};
use nix::sys::stat::fstat;
use nix::unistd::{Whence, lseek};

use super::retry;

/// The raw result of a non-blocking call that would have blocked.
pub(super) const WOULD_BLOCK: i64 = -(libc::EAGAIN as i64);

/// The supervisor's reference to an open file of a traced process. Both share the status flags.
pub(super) struct Descriptor {
    fd: Rc<OwnedFd>,
    flags: OFlag,
}

impl Descriptor {
    /// Borrows the descriptor that is argument `index` of a call.
    pub(super) fn argument(cx: &Context, call: &Call, index: usize) -> Result<Self, Errno> {
        let fd = cx.borrow_argument(call, index)?;
        let flags = fcntl(&fd, FcntlArg::F_GETFL).map_err(io::Error::from)?;
        Ok(Self { fd, flags: OFlag::from_bits_retain(flags) })
    }

    pub(super) fn is_blocking(&self) -> bool {
        !self.flags.contains(OFlag::O_NONBLOCK)
    }

    pub(super) fn is_write_only(&self) -> bool {
        self.flags & OFlag::O_ACCMODE == OFlag::O_WRONLY
    }

    pub(super) fn is_ready(&self, events: i16) -> bool {
        is_ready(&self.fd, events)
    }

    /// Distinguishes files from pipes and sockets. Unlike `fstat`, this needs no reply from a FUSE server.
    pub(super) fn is_seekable(&self) -> bool {
        lseek(&self.fd, 0, Whence::SeekCur).is_ok()
    }

    /// The type of the socket, or `None` for any other file.
    pub(super) fn socket_type(&self) -> Option<SockType> {
        getsockopt(&self.fd, sockopt::SockType).ok()
    }

    /// Whether this is a standard stream of the supervisor. Its other end is outside the simulation, so calls must
    /// wait for it in real time.
    pub(super) fn is_external(&self) -> bool {
        fn identity(fd: BorrowedFd<'_>) -> Option<(u64, u64)> {
            fstat(fd).ok().map(|status| (status.st_dev, status.st_ino))
        }
        static STREAMS: LazyLock<[Option<(u64, u64)>; 3]> =
            LazyLock::new(|| [io::stdin().as_fd(), io::stdout().as_fd(), io::stderr().as_fd()].map(identity));
        identity(self.fd.as_fd()).is_some_and(|file| STREAMS.contains(&Some(file)))
    }

    /// Runs `attempt` with `O_NONBLOCK` set. No traced thread runs meanwhile, so none can observe the flag.
    pub(super) fn without_blocking(&self, attempt: impl FnOnce() -> i64) -> i64 {
        if let Err(errno) = fcntl(&self.fd, FcntlArg::F_SETFL(self.flags | OFlag::O_NONBLOCK)) {
            return -(errno as i64);
        }
        let result = attempt();
        fcntl(&self.fd, FcntlArg::F_SETFL(self.flags)).map_or_else(|errno| -(errno as i64), |_| result)
    }

    /// Parks a call that has transferred `done` bytes until the descriptor is ready or its socket timeout expires.
    pub(super) fn wait(self, cx: &Context, call: &Call, events: i16, done: u64) -> Outcome {
        let deadline = self.timeout(events).map(|timeout| cx.deadline_after(call, timeout));
        if deadline.is_some_and(|deadline| deadline <= cx.now()) {
            return Outcome::Return(if done > 0 { done as i64 } else { WOULD_BLOCK });
        }
        let interrupt = match (done, deadline) {
            (1.., _) => Interrupt::Return(done as i64),
            (0, Some(_)) => Interrupt::Fail,
            (0, None) => Interrupt::Restart,
        };
        let descriptors = vec![(self.fd, events)];
        Outcome::Park(Wait { descriptors, deadline, interrupt, progress: done, ..Wait::default() })
    }

    /// Like [`wait`](Self::wait), after an attempt that would have blocked. The descriptor may be ready nevertheless:
    /// `poll` does not report that the destination of a `connect` or `sendto` is full.
    pub(super) fn wait_after_attempt(self, cx: &Context, call: &Call, events: i16, done: u64) -> Outcome {
        let ready = self.is_ready(events);
        match self.wait(cx, call, events, done) {
            Outcome::Park(wait) if ready => retry::later(cx, call, Wait { descriptors: Vec::new(), ..wait }),
            outcome => outcome,
        }
    }

    /// `SO_RCVTIMEO` or `SO_SNDTIMEO` in nanoseconds, if set.
    fn timeout(&self, events: i16) -> Option<u64> {
        let timeout = match events {
            libc::POLLIN => getsockopt(&self.fd, sockopt::ReceiveTimeout).ok()?,
            _ => getsockopt(&self.fd, sockopt::SendTimeout).ok()?,
        };
        Some(timeval_nanos(timeout.tv_sec() as u64, timeout.tv_usec() as u64)).filter(|nanos| *nanos > 0)
    }
}

/// The length of a `timeval` in nanoseconds.
pub(super) fn timeval_nanos(seconds: u64, micros: u64) -> u64 {
    seconds.saturating_mul(1_000_000).saturating_add(micros).saturating_mul(1000)
}

/// Whether a descriptor has one of the events, an error or a hang-up.
pub(super) fn is_ready(fd: &OwnedFd, events: i16) -> bool {
    let mut entry = [libc::pollfd { fd: fd.as_raw_fd(), events, revents: 0 }];
    poll_now(&mut entry);
    entry[0].revents != 0
}

/// Fills in `revents` without waiting. An interrupted call does that too.
#[expect(unsafe_code, reason = "nix does not know all event bits")]
pub(super) fn poll_now(entries: &mut [libc::pollfd]) {
    // SAFETY: the pointer and the length describe the slice.
    unsafe { libc::poll(entries.as_mut_ptr(), entries.len() as libc::nfds_t, 0) };
}
