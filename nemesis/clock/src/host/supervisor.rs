//! The supervisor's event loop: ptrace stops of the host's threads, and requests from the controller.

use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use duress_linux::ptrace;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

use super::filter;
use super::protocol::{self, Reply, Request};
use super::segment::Segment;
use super::tracer::Tracer;
use crate::ClockError;

/// Serves the [`HostClock`](super::HostClock) that started this process, until that is dropped.
///
/// # Errors
/// If this process was not started by a `HostClock`, or its event loop fails.
pub fn supervise() -> Result<(), ClockError> {
    match serve() {
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
        other => other.map_err(|e| ClockError::Supervisor(format!("the clock supervisor failed: {e}"))),
    }
}

fn serve() -> io::Result<()> {
    // The name only helps readers of a process list.
    let _ = nix::sys::prctl::set_name(c"duress-clock");
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut tracer = match filter::check_support().and_then(|()| Segment::create()) {
        Ok(segment) => Tracer::new(segment),
        Err(error) => return protocol::serve_one(&socket, |_| Reply::Error(error.to_string())),
    };
    let flags = SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK;
    let children = SignalFd::with_flags(&SigSet::from(Signal::SIGCHLD), flags)?;
    let mut events = Vec::new();
    loop {
        let mut ready = [children.as_fd(), socket.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        match poll(&mut ready, PollTimeout::NONE) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(e) => return Err(e.into()),
        }
        children.read_signal()?;
        // A thread stays stopped until it is handled. Collecting first therefore ends, and a busy thread
        // can't starve the others or the controller.
        events.extend(std::iter::from_fn(|| ptrace::wait(-1, libc::WNOHANG).ok()));
        for (thread, event) in events.drain(..) {
            tracer.handle(thread, event);
        }
        if ready[1].any() == Some(true) {
            protocol::serve_one(&socket, |request| answer(&mut tracer, request))?;
        }
    }
}

fn answer(tracer: &mut Tracer, request: Request) -> Reply {
    let yes_if = |condition| if condition { Reply::Yes } else { Reply::No };
    match request {
        Request::Attach(pid) => yes_if(tracer.attach(pid)),
        Request::Change { restart, changes } => {
            tracer.change(restart, &changes).map_or_else(Reply::Error, |()| Reply::Yes)
        }
        Request::Read(pid) => tracer.state(pid).map_or(Reply::No, Reply::State),
        Request::Verify => match tracer.verify() {
            Ok((processes, unpatched)) => Reply::Verified { processes, unpatched },
            Err(reason) => Reply::Error(reason),
        },
        Request::IsStopped(pid) => yes_if(tracer.is_stopped(pid)),
    }
}
