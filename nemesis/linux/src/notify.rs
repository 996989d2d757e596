//! Lets a thread of this process answer the system calls of programs; see seccomp_unotify(2).
//!
//! A process can have only one listener, so all [`Handler`]s share it.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::panic::resume_unwind;
use std::sync::{Arc, mpsc};
use std::{io, thread};

use libc::{seccomp_notif, seccomp_notif_resp};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};

use crate::seccomp::{self, ALLOW, Instruction};

const NOTIFY: Instruction = seccomp::action(libc::SECCOMP_RET_USER_NOTIF);
/// The longest time between two calls of [`Handler::tick`], in milliseconds.
const TICK_MILLIS: u16 = 100;
/// `SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP`, since Linux 6.6: the listener takes over the caller's CPU at once.
const SYNC_WAKE_UP: libc::c_ulong = 1;

/// The calls with one number that a handler wants to see.
#[derive(Clone, Copy, Debug)]
pub enum Condition {
    Always,
    /// The argument with this index has any of these bits.
    HasAny(usize, i32),
    /// The argument with this index has this value.
    Equals(usize, i32),
}

/// Observes or answers system calls. It also sees the calls that other handlers have asked for.
pub trait Handler: Send {
    /// The call numbers, each with its condition.
    fn calls(&self) -> Vec<(i64, Condition)>;

    /// Answers a call, or returns it for the next handler and finally the kernel.
    fn handle(&mut self, call: PendingCall) -> Option<PendingCall>;

    /// Runs between calls, and periodically.
    fn tick(&mut self) {}
}

/// A call whose thread waits for the answer.
#[derive(Debug)]
pub struct PendingCall {
    pub thread: i32,
    pub number: i64,
    pub args: [u64; 6],
    id: u64,
    listener: Arc<OwnedFd>,
}

impl PendingCall {
    /// Ends the call with a result, or lets the kernel execute it.
    pub fn answer(self, result: Option<Result<i64, Errno>>) {
        let mut response = seccomp_notif_resp { id: self.id, val: 0, error: 0, flags: 0 };
        match result {
            Some(Ok(value)) => response.val = value,
            Some(Err(errno)) => response.error = -(errno as i32),
            None => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
        }
        // SAFETY: the request reads one `seccomp_notif_resp`. It fails only if the caller no longer waits.
        unsafe { libc::ioctl(self.listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) };
    }
}

/// Calls `spawn`, and passes the calls of the processes that it starts, and of their descendants, to `handlers`. Needs
/// `CAP_SYS_ADMIN` in the current user namespace.
///
/// The second result is an error if the calls cannot be intercepted, for example because the surrounding container
/// has a seccomp listener of its own. `spawn` has run in that case too.
pub fn intercept<T: Send>(handlers: Vec<Box<dyn Handler>>, spawn: impl FnOnce() -> T + Send) -> (T, io::Result<()>) {
    let filter = filter(&handlers);
    let (sender, receiver) = mpsc::channel();
    // The listener starts first, because `spawn` may make such calls itself.
    let listen = move || receiver.recv().map(|listener| serve(&Arc::new(listener), handlers));
    let listening = thread::Builder::new().name("system calls".into()).spawn(listen);
    // A filter stays with its thread and is inherited by that thread's children, so use a throwaway thread.
    let filtered = move || {
        let installed = listening.and_then(|_| sender.send(install(&filter)?).map_err(io::Error::other));
        (spawn(), installed)
    };
    thread::scope(|scope| scope.spawn(filtered).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

fn filter(handlers: &[Box<dyn Handler>]) -> Vec<Instruction> {
    let mut rules = BTreeMap::<i64, Vec<Instruction>>::new();
    for (number, condition) in handlers.iter().flat_map(|handler| handler.calls()) {
        rules.entry(number).or_default().extend(match condition {
            Condition::Always => vec![NOTIFY],
            Condition::HasAny(at, bits) => vec![seccomp::load_low(at), seccomp::skip_if_any(bits as u32, 0, 1), NOTIFY],
            Condition::Equals(at, value) => {
                vec![seccomp::load_low(at), seccomp::skip_if_equal(value as u32, 0, 1), NOTIFY]
            }
        });
    }
    rules.values_mut().for_each(|rule| rule.push(ALLOW));
    seccomp::filter(ALLOW, rules, ALLOW)
}

/// Installs a filter on the calling thread and returns its listener.
fn install(filter: &[Instruction]) -> io::Result<OwnedFd> {
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let install = |extra| seccomp::install(filter, flags | extra);
    // The real calls are not interrupted by signals. The flag for that exists since Linux 5.19.
    let listener = install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0))? as i32;
    // SAFETY: the request takes an integer. The kernel has just returned the descriptor, and nothing else owns it.
    unsafe {
        libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, SYNC_WAKE_UP);
        Ok(OwnedFd::from_raw_fd(listener))
    }
}

/// Answers calls until the last process with the filter is gone.
fn serve(listener: &Arc<OwnedFd>, mut handlers: Vec<Box<dyn Handler>>) {
    loop {
        handlers.iter_mut().for_each(|handler| handler.tick());
        let mut polled = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
        match poll(&mut polled, TICK_MILLIS) {
            Ok(0) | Err(Errno::EINTR) => continue,
            Ok(_) if polled[0].revents().is_some_and(|events| events.contains(PollFlags::POLLIN)) => {}
            _ => return,
        }
        // SAFETY: the struct consists of integers, and the kernel requires them to be zero.
        let mut call: seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: the request writes one `seccomp_notif`.
        match Errno::result(unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) })
        {
            Ok(_) => {}
            // ENOENT: the caller was killed meanwhile.
            Err(Errno::ENOENT | Errno::EINTR) => continue,
            Err(_) => return,
        }
        let thread = call.pid as i32;
        let number = call.data.nr.into();
        let args = call.data.args;
        let call = PendingCall { thread, number, args, id: call.id, listener: Arc::clone(listener) };
        if let Some(call) = handlers.iter_mut().try_fold(call, |call, handler| handler.handle(call)) {
            call.answer(None);
        }
    }
}
