//! Routes the `sync` and `syncfs` calls of programs to their disk.
//!
//! Linux sends neither call to an ordinary FUSE server; both would succeed and make nothing durable. A seccomp
//! filter therefore reports them to a thread of this process (see seccomp_unotify(2)). No other call is affected.
#![expect(unsafe_code, reason = "seccomp notifications have no safe interface")]

use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::panic::resume_unwind;
use std::sync::{Arc, Weak};
use std::{fs, io, thread};

use duress_linux::seccomp::{self, ALLOW};
use libc::{seccomp_notif, seccomp_notif_resp};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::{FuseDisk, on_isolated_thread};

/// Calls `spawn`, and routes the `sync` and `syncfs` calls of the processes that it starts, and of their
/// descendants, to `disk`. Needs `CAP_SYS_ADMIN` in the current user namespace, as mounting does.
///
/// The second result is an error if the calls cannot be intercepted, for example because the surrounding container
/// has a seccomp listener of its own. `spawn` has run in that case too.
pub fn intercept_syncs<T: Send>(disk: &Arc<FuseDisk>, spawn: impl FnOnce() -> T + Send) -> (T, io::Result<()>) {
    // A filter stays with its thread and is inherited by that thread's children, so use a throwaway thread.
    let filtered = || {
        let listener = install_filter();
        (spawn(), listener)
    };
    let joined = thread::scope(|scope| scope.spawn(filtered).join());
    let (spawned, listener) = joined.unwrap_or_else(|panic| resume_unwind(panic));
    let disk = Arc::downgrade(disk);
    let listen = |listener| thread::Builder::new().name("disk syncs".into()).spawn(move || serve(&listener, &disk));
    (spawned, listener.and_then(listen).map(drop))
}

/// Installs the filter on the calling thread and returns its listener.
fn install_filter() -> io::Result<OwnedFd> {
    let notify =
        [libc::SYS_sync, libc::SYS_syncfs].map(|call| (call, vec![seccomp::action(libc::SECCOMP_RET_USER_NOTIF)]));
    let filter = seccomp::filter(ALLOW, notify, ALLOW);
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let install = |extra| seccomp::install(&filter, flags | extra);
    // A real sync is not interrupted by signals. The flag for that exists since Linux 5.19.
    let listener = install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0))?;
    // SAFETY: the kernel has just returned this descriptor, and nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(listener as i32) })
}

/// Answers calls until the last process with the filter is gone.
fn serve(listener: &OwnedFd, disk: &Weak<FuseDisk>) {
    loop {
        let mut polled = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
        match poll(&mut polled, PollTimeout::NONE) {
            Err(Errno::EINTR) => continue,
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
        let mut response = seccomp_notif_resp { id: call.id, val: 0, error: 0, flags: 0 };
        match disk.upgrade().and_then(|disk| answer(&disk, &call)) {
            Some(Ok(())) => {}
            Some(Err(errno)) => response.error = -(errno as i32),
            None => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
        }
        // SAFETY: the request reads one `seccomp_notif_resp`. It fails only if the caller no longer waits.
        unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) };
    }
}

/// The result of a call, or `None` if it concerns another file system and the kernel should execute it. A `sync`
/// never reaches the kernel: the machine's real disks do not lose power, and flushing them can take seconds.
fn answer(disk: &FuseDisk, call: &seccomp_notif) -> Option<Result<(), Errno>> {
    if libc::c_long::from(call.data.nr) == libc::SYS_sync {
        return Some(disk.sync_all(false));
    }
    let descriptor = format!("/proc/{}/fd/{}", call.pid, call.data.args[0] as i32);
    match on_isolated_thread(|| {
        Ok::<_, io::Error>(fs::metadata(&descriptor)?.dev() == fs::metadata(disk.directory())?.dev())
    }) {
        Ok(true) => Some(disk.sync_all(true)),
        Ok(false) => None,
        // The descriptor is invalid or hidden from us. An extra sync cannot cause a false violation; a missed one can.
        Err(_) => disk.sync_all(false).err().map(Err),
    }
}
