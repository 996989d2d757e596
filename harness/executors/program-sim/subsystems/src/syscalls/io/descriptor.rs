//! The supervisor's view of a program's real file.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::rc::Rc;
use std::sync::LazyLock;

use duress_supervisor::{Call, Context, Errno, FileId, Interrupt, Outcome, Wait};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::socket::{SockType, getsockopt, sockopt};
use nix::sys::stat::fstat;

use super::retry;

/// The raw result of a non-blocking call that would have blocked.
pub(crate) const WOULD_BLOCK: i64 = -(libc::EAGAIN as i64);

/// The supervisor's reference to an open file of a traced process. Both share the status flags.
pub(crate) struct Descriptor {
    pub(super) file: FileId,
    pub(crate) fd: Rc<OwnedFd>,
    flags: OFlag,
}

impl Descriptor {
    /// The file of argument `index` of a call.
    pub(crate) fn argument(cx: &mut Context, call: &Call, index: usize) -> Result<Self, Errno> {
        let file = cx.file(call, index)?;
        let fd = cx.duplicate(file).map_or_else(|| cx.borrow_argument(call, index), Ok)?;
        let flags = OFlag::from_bits_retain(fcntl(&fd, FcntlArg::F_GETFL)?);
        Ok(Self { file, fd, flags })
    }

    pub(crate) fn is_blocking(&self) -> bool {
        !self.flags.contains(OFlag::O_NONBLOCK)
    }

    pub(super) fn is_write_only(&self) -> bool {
        self.flags & OFlag::O_ACCMODE == OFlag::O_WRONLY
    }

    pub(crate) fn is_ready(&self, events: i16) -> bool {
        is_ready(&self.fd, events)
    }

    /// The type of the socket, or `None` for any other file.
    pub(super) fn socket_type(&self) -> Option<SockType> {
        getsockopt(&self.fd, sockopt::SockType).ok()
    }

    /// Takes the pending error of a socket.
    pub(super) fn take_error(&self) -> Option<Errno> {
        getsockopt(&self.fd, sockopt::SocketError).ok().filter(|errno| *errno != 0).map(Errno)
    }

    /// Whether this is a standard stream of the supervisor. Its other end is outside the simulation, so calls must
    /// wait for it in real time.
    pub(super) fn is_external(&self, cx: &Context) -> bool {
        fn identity(fd: BorrowedFd<'_>) -> Option<(u64, u64)> {
            fstat(fd).ok().map(|status| (status.st_dev, status.st_ino))
        }
        static STREAMS: LazyLock<[Option<(u64, u64)>; 3]> =
            LazyLock::new(|| [io::stdin().as_fd(), io::stdout().as_fd(), io::stderr().as_fd()].map(identity));
        cx.identity(self.file).is_some_and(|file| STREAMS.contains(&Some(file.id)))
    }

    /// Runs `attempt` with `O_NONBLOCK` set. No traced thread runs meanwhile, so none can observe the flag.
    pub(crate) fn without_blocking(&self, attempt: impl FnOnce() -> i64) -> i64 {
        if let Err(errno) = fcntl(&self.fd, FcntlArg::F_SETFL(self.flags | OFlag::O_NONBLOCK)) {
            return -(errno as i64);
        }
        let result = attempt();
        fcntl(&self.fd, FcntlArg::F_SETFL(self.flags)).map_or_else(|errno| -(errno as i64), |_| result)
    }

    /// Parks a call that has transferred `done` bytes until the file has a new event or its socket timeout expires.
    pub(crate) fn wait(self, cx: &mut Context, call: &Call, events: i16, done: u64) -> Result<Outcome, Errno> {
        wait_for_file(cx, call, (self.file, events), self.timeout(events), done)
    }

    /// Like [`wait`](Self::wait), after an attempt that would have blocked. The file may be ready nevertheless: `poll`
    /// does not report that the destination of a `connect` or `sendto` is full.
    pub(super) fn wait_after_attempt(
        self,
        cx: &mut Context,
        call: &Call,
        events: i16,
        done: u64,
    ) -> Result<Outcome, Errno> {
        let ready = self.is_ready(events);
        self.wait(cx, call, events, done).map(|outcome| match outcome {
            Outcome::Park(wait) if ready => retry::later(cx, call, wait),
            outcome => outcome,
        })
    }

    /// `SO_RCVTIMEO` or `SO_SNDTIMEO` in nanoseconds, if set.
    fn timeout(&self, events: i16) -> Option<u64> {
        let timeout = match events {
            libc::POLLIN => getsockopt(&self.fd, sockopt::ReceiveTimeout).ok()?,
            _ => getsockopt(&self.fd, sockopt::SendTimeout).ok()?,
        };
        socket_timeout(timeout.tv_sec() as u64, timeout.tv_usec() as u64)
    }
}

/// Converts the `timeval` of a socket's timeout to nanoseconds. Zero stands for no timeout.
pub(crate) fn socket_timeout(seconds: u64, micros: u64) -> Option<u64> {
    Some(seconds.saturating_mul(1_000_000).saturating_add(micros).saturating_mul(1000)).filter(|nanos| *nanos > 0)
}

/// Parks a call that has transferred `done` bytes until a file has one of the events, an error or a hang-up. After the
/// timeout, the call returns what it has.
pub(crate) fn wait_for_file(
    cx: &mut Context,
    call: &Call,
    (file, events): (FileId, i16),
    timeout: Option<u64>,
    done: u64,
) -> Result<Outcome, Errno> {
    let deadline = timeout.map(|timeout| cx.deadline_after(call, timeout));
    if deadline.is_some_and(|deadline| deadline <= cx.now()) {
        return if done > 0 { Ok(Outcome::Return(done as i64)) } else { Err(Errno(libc::EAGAIN)) };
    }
    let interrupt = match (done, deadline) {
        (1.., _) => Interrupt::Return(done as i64),
        (0, Some(_)) => Interrupt::Fail,
        (0, None) => Interrupt::Restart,
    };
    let first = cx.file(call, 0)?;
    cx.kernel_mut().pin(call, first);
    cx.kernel_mut().watch(call.thread, file, (events | libc::POLLERR | libc::POLLHUP) as u32)?;
    Ok(Outcome::Park(Wait { deadline: deadline.into(), interrupt, progress: done, mask: 0 }))
}

/// Whether a descriptor has one of the events, an error or a hang-up.
#[expect(unsafe_code, reason = "nix does not know all event bits")]
pub(super) fn is_ready(fd: &OwnedFd, events: i16) -> bool {
    let mut entry = libc::pollfd { fd: fd.as_raw_fd(), events, revents: 0 };
    // SAFETY: the pointer refers to one entry. An interrupted call fills it in too.
    unsafe { libc::poll(&raw mut entry, 1, 0) };
    entry.revents != 0
}
