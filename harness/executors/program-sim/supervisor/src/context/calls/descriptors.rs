//! Calls that create, copy or send descriptors, and so change the kernel's tables.

use duress_kernel::{Channel, Epoll, Kind, Timer};
use nix::fcntl::{FcntlArg, fcntl};

use crate::context::files::pipe_capacity;
use crate::context::inject::result;
use crate::{Call, Context, Errno, FileId, Outcome, Pid, Rule, sys};

/// The capacity of a simulated socket pair. One write of this size always fits the placeholder.
const SOCKET_CAPACITY: u32 = 64 << 10;
// The constants that `libc` lacks on some targets.
const F_SETSIG: i32 = 10;
const F_SETOWN_EX: i32 = 15;
const FIOSETOWN: u32 = 0x8901;
const SIOCSPGRP: u32 = 0x8902;
const SCM_MAX_BYTES: usize = 1 << 16;

pub(super) fn rules() -> impl Iterator<Item = Rule> {
    #[rustfmt::skip]
    let stopped = [
        libc::SYS_dup, libc::SYS_dup2, libc::SYS_dup3, libc::SYS_close_range, libc::SYS_pipe, libc::SYS_pipe2,
        libc::SYS_socketpair, libc::SYS_eventfd, libc::SYS_eventfd2, libc::SYS_epoll_create, libc::SYS_epoll_create1,
        libc::SYS_timerfd_create, libc::SYS_setsockopt, libc::SYS_shutdown,
    ];
    #[rustfmt::skip]
    let commands = [
        libc::F_DUPFD, libc::F_DUPFD_CLOEXEC, libc::F_SETPIPE_SZ, libc::F_SETOWN, F_SETOWN_EX, F_SETSIG, libc::F_SETLEASE,
        libc::F_NOTIFY,
    ];
    let requests = [libc::FIOASYNC as u32, libc::TIOCOUTQ as u32, libc::TIOCSCTTY as u32, FIOSETOWN, SIOCSPGRP];
    let commands = commands.map(|command| Rule::StopIf(libc::SYS_fcntl, 1, command as u32));
    let requests = requests.map(|request| Rule::StopIf(libc::SYS_ioctl, 1, request));
    stopped.map(Rule::Stop).into_iter().chain(commands).chain(requests)
}

pub(super) fn handle(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let [first, second, third, fourth, ..] = call.args;
    let is_command = |commands: &[i32]| call.number == libc::SYS_fcntl && commands.contains(&(second as i32));
    let is_request = |requests: &[u32]| call.number == libc::SYS_ioctl && requests.contains(&(second as u32));
    match call.number {
        libc::SYS_dup => duplicate(cx, call, -1),
        libc::SYS_dup2 | libc::SYS_dup3 => duplicate(cx, call, second as i32),
        _ if is_command(&[libc::F_DUPFD, libc::F_DUPFD_CLOEXEC]) => duplicate(cx, call, -1),
        libc::SYS_close_range if third as u32 & libc::CLOSE_RANGE_UNSHARE != 0 && cx.threads(call.pid).len() > 1 => {
            Ok(cx.unsupported(call, "CLOSE_RANGE_UNSHARE in a process with several threads"))
        }
        libc::SYS_close_range => {
            result(cx.execute_call(call))?;
            cx.drop_closed_descriptors(call.pid, third as u32 & libc::CLOSE_RANGE_UNSHARE != 0)
                .map(|()| Outcome::Return(0))
        }
        libc::SYS_pipe => channel(cx, call, first, 0),
        libc::SYS_pipe2 if second as i32 & !(libc::O_NONBLOCK | libc::O_CLOEXEC) == 0 => {
            channel(cx, call, first, second)
        }
        libc::SYS_socketpair if second as i32 & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) == libc::SOCK_STREAM => {
            channel(cx, call, fourth, second)
        }
        libc::SYS_eventfd => counter(cx, call, 0),
        libc::SYS_eventfd2 => counter(cx, call, second),
        libc::SYS_timerfd_create => {
            let fd = result(cx.execute_call(call))?;
            let is_nonblocking = second as i32 & libc::TFD_NONBLOCK != 0;
            cx.simulate_descriptor(call, fd as i32, Kind::Timer(Timer::new(first as i32)), is_nonblocking)?;
            Ok(Outcome::Return(fd))
        }
        libc::SYS_signalfd | libc::SYS_signalfd4 => {
            let fd = result(cx.execute_call(call))?;
            cx.set_signalfd(call, fd as i32, cx.get(call.tid, second)?).map(|()| Outcome::Return(fd))
        }
        libc::SYS_epoll_create | libc::SYS_epoll_create1 => {
            let fd = result(cx.execute_call(call))?;
            cx.simulate_descriptor(call, fd as i32, Kind::Epoll(Epoll::default()), false).map(|_| Outcome::Return(fd))
        }
        libc::SYS_setsockopt if is_receive_timeout(call) => set_receive_timeout(cx, call),
        _ if is_command(&[libc::F_SETFL, libc::F_SETOWN, F_SETOWN_EX, F_SETSIG]) => set_signal(cx, call),
        _ if is_request(&[libc::FIOASYNC as u32, FIOSETOWN, SIOCSPGRP]) => set_signal(cx, call),
        _ if is_command(&[libc::F_SETLEASE, libc::F_NOTIFY]) || is_request(&[libc::TIOCSCTTY as u32]) => {
            cx.disable_shim();
            Ok(Outcome::Native)
        }
        _ => Ok(Outcome::Next),
    }
}

/// `target` is the descriptor that the call replaces, or -1.
fn duplicate(cx: &mut Context, call: &Call, target: i32) -> Result<Outcome, Errno> {
    let process = cx.kernel.thread(call.thread).process;
    let file = cx.kernel.file_of(call);
    if file.is_none() && cx.kernel.lookup(process, target).is_none() {
        return Ok(Outcome::Native);
    }
    let fd = result(cx.execute_call(call))?;
    cx.kernel.install(process, fd as i32, file).map(|()| Outcome::Return(fd))
}

fn channel(cx: &mut Context, call: &Call, output: u64, flags: u64) -> Result<Outcome, Errno> {
    result(cx.execute_call(call))?;
    let is_pipe = call.number != libc::SYS_socketpair;
    let fds = cx.get::<[i32; 2]>(call.tid, output)?;
    // Both ends stay real if the supervisor is out of descriptors.
    let [Ok(first), Ok(second)] = fds.map(|fd| cx.borrow(call.tid, fd)) else { return Ok(Outcome::Return(0)) };
    let capacity = if is_pipe { pipe_capacity(&first)? } else { SOCKET_CAPACITY };
    if capacity > 0 {
        let is_nonblocking = flags as i32 & libc::O_NONBLOCK != 0;
        let reader = cx.simulate_descriptor(call, fds[0], Kind::Plain, is_nonblocking)?;
        let end = Channel { peer: reader, is_readable: !is_pipe, capacity };
        let writer = cx.simulate_descriptor(call, fds[1], Kind::Channel(end), is_nonblocking)?;
        let end = Channel { peer: writer, is_readable: true, capacity: if is_pipe { 0 } else { capacity } };
        cx.kernel.file_mut(reader).kind = Kind::Channel(end);
        cx.keep_placeholder(reader, first, is_pipe)?;
        cx.keep_placeholder(writer, second, is_pipe)?;
    }
    Ok(Outcome::Return(0))
}

fn counter(cx: &mut Context, call: &Call, flags: u64) -> Result<Outcome, Errno> {
    let fd = result(cx.execute(call.tid, libc::SYS_eventfd2, [0, flags, 0, 0, 0, 0]))?;
    let real = cx
        .borrow(call.tid, fd as i32)
        .map_err(|errno| cx.abort_thread(call.tid, &format!("cannot be traced: {errno}")))?;
    let kind =
        Kind::Counter { value: u64::from(call.args[0] as u32), is_semaphore: flags as i32 & libc::EFD_SEMAPHORE != 0 };
    let file = cx.simulate_descriptor(call, fd as i32, kind, flags as i32 & libc::EFD_NONBLOCK != 0)?;
    cx.keep_placeholder(file, real, false).map(|()| Outcome::Return(fd))
}

fn is_receive_timeout(call: &Call) -> bool {
    (call.args[1] as i32, call.args[2] as i32) == (libc::SOL_SOCKET, libc::SO_RCVTIMEO)
}

fn set_receive_timeout(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    result(cx.execute_call(call))?;
    let [seconds, micros] = cx.get::<[i64; 2]>(call.tid, call.args[3])?;
    let file = cx.file(call, 0)?;
    // Linux takes a negative time as no wait at all.
    let timeout = u64::try_from(seconds)
        .map_or(0, |seconds| seconds.saturating_mul(1_000_000_000).saturating_add(micros as u64 * 1000));
    cx.kernel.file_mut(file).receive_timeout = Some(timeout).filter(|_| (seconds, micros) != (0, 0)).into();
    Ok(Outcome::Return(0))
}

/// Runs a call that may change the flags of a file or the signal that it sends.
fn set_signal(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let file = cx.file(call, 0)?;
    result(cx.execute_call(call))?;
    let real = cx.borrow_argument(call, 0)?;
    let flags = fcntl(&real, FcntlArg::F_GETFL)?;
    let state = cx.kernel.file_mut(file);
    (state.is_nonblocking, state.is_asynchronous) = (flags & libc::O_NONBLOCK != 0, flags & libc::O_ASYNC != 0);
    let is_asynchronous = state.is_asynchronous;
    let kind = state.kind;
    cx.files.owners.remove(&file);
    if let Some((owner, signal)) = sys::signal_owner(&real).filter(|_| is_asynchronous) {
        match kind {
            Kind::Socket(_) if owner < 0 => return Ok(cx.unsupported(call, "SIGIO for a process group")),
            Kind::Socket(_) => {}
            _ => cx.disable_shim(),
        }
        cx.files.owners.insert(file, (owner.abs(), signal));
    }
    Ok(Outcome::Return(0))
}

impl Context {
    /// Removes the descriptors that Linux has closed from a process's table.
    pub(crate) fn drop_closed_descriptors(&mut self, pid: Pid, unshares: bool) -> Result<(), Errno> {
        let process = self.process(pid)?.id;
        if unshares {
            self.kernel.unshare_table(process)?;
        }
        let is_closed = |fd: &i32| self.borrow(pid, *fd).is_err_and(|errno| errno.0 == libc::EBADF);
        let closed: Vec<i32> = self.kernel.descriptors(process).filter(is_closed).collect();
        closed.into_iter().try_for_each(|fd| self.kernel.install(process, fd, None))
    }

    /// Hands the simulated pipes, socket pairs and eventfds that a call uses over to Linux, because the kernel has not
    /// handled the call.
    pub(crate) fn prepare_descriptors(&mut self, call: &Call) {
        let [_, second, third, ..] = call.args.map(|argument| argument as i32);
        let arguments: &[usize] = match call.number {
            libc::SYS_read | libc::SYS_readv | libc::SYS_preadv2 | libc::SYS_write | libc::SYS_writev => &[0],
            libc::SYS_pread64 | libc::SYS_pwrite64 | libc::SYS_preadv | libc::SYS_pwritev | libc::SYS_pwritev2 => &[0],
            libc::SYS_vmsplice | libc::SYS_shutdown => &[0],
            _ if duress_kernel::message_flags(call).is_some() => &[0],
            libc::SYS_sendfile | libc::SYS_tee => &[0, 1],
            libc::SYS_splice => &[0, 2],
            // A write to a channel never waits.
            libc::SYS_setsockopt
                if second != libc::SOL_SOCKET || matches!(third, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) =>
            {
                &[]
            }
            libc::SYS_setsockopt => &[0],
            libc::SYS_fcntl if matches!(second, libc::F_SETFL | libc::F_SETPIPE_SZ) => &[0],
            libc::SYS_ioctl
                if [libc::FIOASYNC as i32, libc::TIOCOUTQ as i32, libc::FIONREAD as i32].contains(&second) =>
            {
                &[0]
            }
            _ => &[],
        };
        for index in arguments {
            // The handlers report a bad descriptor.
            self.file(call, *index).into_iter().for_each(|file| self.hand_over(file));
        }
        let messages = match call.number {
            libc::SYS_sendmsg => 1,
            libc::SYS_sendmmsg => u64::from(third as u32).min(libc::UIO_MAXIOV as u64),
            _ => 0,
        };
        for header in (0..messages).map(|index| call.args[1].wrapping_add(index * size_of::<libc::mmsghdr>() as u64)) {
            for fd in self.sent_descriptors(call, header).unwrap_or_default() {
                self.resolve(call, fd).into_iter().for_each(|file| self.prepare_to_send(call, fd, file));
            }
        }
    }

    /// The descriptors in the `SCM_RIGHTS` messages of a `msghdr`.
    fn sent_descriptors(&self, call: &Call, header: u64) -> Result<Vec<i32>, Errno> {
        let [.., control, length] = self.get::<[u64; 6]>(call.tid, header)?;
        let control = self.read_vec(call.tid, control, (length as usize).min(SCM_MAX_BYTES))?;
        let rights =
            sys::control_messages(&control).flatten().filter(|(kind, _)| *kind == (libc::SOL_SOCKET, libc::SCM_RIGHTS));
        Ok(rights.flat_map(|(_, data)| data.as_chunks().0).map(|fd| i32::from_ne_bytes(*fd)).collect())
    }

    fn prepare_to_send(&mut self, call: &Call, fd: i32, file: FileId) {
        let kept = match self.kernel.file(file).kind {
            Kind::Epoll(_) | Kind::Timer(_) => {
                self.borrow(call.tid, fd).and_then(|real| self.keep_sent_instance(file, real))
            }
            Kind::Socket(_) => self.borrow(call.tid, fd).and_then(|real| self.keep_sent_socket(file, &real)),
            _ => return self.hand_over(file),
        };
        if let Err(errno) = kept {
            self.abort_thread(call.tid, &format!("cannot send a descriptor: {errno}"));
        }
    }
}
