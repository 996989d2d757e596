//! Reports the system calls of programs that their disk needs to know of, but that FUSE does not show.
//!
//! Linux sends neither `sync` nor `syncfs` to an ordinary FUSE server, and `msync` without its range. A seccomp filter
//! therefore reports them to a thread of this process; see seccomp_unotify(2). If the disk watches [`OutsideFiles`],
//! the filter also reports the calls that open and rename files.
#![expect(unsafe_code, reason = "seccomp notifications have no safe interface")]

use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::panic::resume_unwind;
use std::sync::{Arc, LazyLock, Weak, mpsc};
use std::time::Instant;
use std::{fs, io, thread};

use duress_linux::procfs;
use duress_linux::seccomp::{self, ALLOW, Instruction};
use libc::{seccomp_notif, seccomp_notif_resp};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::{FuseDisk, OutsideFiles, on_isolated_thread, outside, take_syncfs_error};

const NOTIFY: Instruction = seccomp::action(libc::SECCOMP_RET_USER_NOTIF);

/// Calls `spawn`, and reports the calls of the processes that it starts, and of their descendants, to `disk`. Needs
/// `CAP_SYS_ADMIN` in the current user namespace, as mounting does.
///
/// The second result is an error if the calls cannot be intercepted, for example because the surrounding container
/// has a seccomp listener of its own. `spawn` has run in that case too.
pub fn intercept_calls<T: Send>(disk: &Arc<FuseDisk>, spawn: impl FnOnce() -> T + Send) -> (T, io::Result<()>) {
    let (filter, disk, (sender, receiver)) = (filter(disk), Arc::downgrade(disk), mpsc::channel());
    // The listener starts first, because `spawn` may open files.
    let listen = move || receiver.recv().map(|listener| serve(&Arc::new(listener), &disk));
    let listening = thread::Builder::new().name("disk calls".into()).spawn(listen);
    // A filter stays with its thread and is inherited by that thread's children, so use a throwaway thread.
    let filtered = move || {
        let installed = listening.and_then(|_| sender.send(install(&filter)?).map_err(io::Error::other));
        (spawn(), installed)
    };
    thread::scope(|scope| scope.spawn(filtered).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

fn filter(disk: &FuseDisk) -> Vec<Instruction> {
    let if_any = |at, bits: i32| vec![seccomp::load_low(at), seccomp::skip_if_any(bits as u32, 0, 1), NOTIFY, ALLOW];
    let mut rules = vec![(libc::SYS_sync, vec![NOTIFY]), (libc::SYS_syncfs, vec![NOTIFY])];
    rules.push((libc::SYS_msync, if_any(2, libc::MS_SYNC)));
    if let Some(needs_reads) = disk.outside.lock().as_ref().map(OutsideFiles::has_inherited_files) {
        rules.extend(outside::CALLS.iter().map(|call| match call.flags {
            Some(flags) if !needs_reads => (call.number, if_any(flags, libc::O_ACCMODE)),
            _ => (call.number, vec![NOTIFY]),
        }));
    }
    seccomp::filter(ALLOW, rules, ALLOW)
}

/// Installs a filter on the calling thread and returns its listener.
fn install(filter: &[Instruction]) -> io::Result<OwnedFd> {
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let install = |extra| seccomp::install(filter, flags | extra);
    // A real sync is not interrupted by signals. The flag for that exists since Linux 5.19.
    let listener = install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0))?;
    // SAFETY: the kernel has just returned this descriptor, and nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(listener as i32) })
}

/// Answers calls until the last process with the filter is gone.
fn serve(listener: &Arc<OwnedFd>, disk: &Weak<FuseDisk>) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let timeout = PollTimeout::try_from(OutsideFiles::SAMPLE_INTERVAL).unwrap_or(PollTimeout::MAX);
    loop {
        if let Some(disk) = disk.upgrade()
            && let Some(outside) = disk.outside.lock().as_mut()
        {
            outside.sample(START.elapsed());
        }
        let mut polled = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
        match poll(&mut polled, timeout) {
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
        match (disk.upgrade(), call.data.nr.into()) {
            // A slow disk must not hold up the other calls.
            (Some(disk), libc::SYS_sync | libc::SYS_syncfs) => {
                let listener = Arc::clone(listener);
                thread::spawn(move || respond(&listener, &call, sync(&disk, &call)));
                continue;
            }
            (Some(disk), libc::SYS_msync) => disk.before_msync(call.pid, call.data.args),
            (Some(disk), number) => {
                if let Some(outside) = disk.outside.lock().as_mut() {
                    outside.observe(call.pid as i32, number, call.data.args);
                }
            }
            (None, _) => {}
        }
        respond(listener, &call, None);
    }
}

/// Ends a call with a result, or lets the kernel execute it.
fn respond(listener: &OwnedFd, call: &seccomp_notif, result: Option<Result<(), Errno>>) {
    let mut response = seccomp_notif_resp { id: call.id, val: 0, error: 0, flags: 0 };
    match result {
        Some(Ok(())) => {}
        Some(Err(errno)) => response.error = -(errno as i32),
        None => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
    }
    // SAFETY: the request reads one `seccomp_notif_resp`. It fails only if the caller no longer waits.
    unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) };
}

/// The result of a `sync` or `syncfs`, or `None` if it concerns another file system. A `sync` never reaches the kernel:
/// the machine's real disks do not lose power, and flushing them can take seconds.
fn sync(disk: &FuseDisk, call: &seccomp_notif) -> Option<Result<(), Errno>> {
    let (caller, descriptor) = (call.pid, call.data.args[0] as i32);
    if libc::c_long::from(call.data.nr) == libc::SYS_sync {
        return Some(disk.sync_all(false, Some(caller)));
    }
    match on_isolated_thread(|| fs::metadata(format!("/proc/{caller}/fd/{descriptor}"))) {
        Ok(file) if file.dev() == disk.device => {
            let synced = disk.sync_all(true, Some(caller));
            let earlier = on_isolated_thread(|| Some(take_syncfs_error(duplicate(caller, descriptor)?.as_fd())));
            Some(synced.and(earlier.unwrap_or(Ok(()))))
        }
        Ok(_) => None,
        Err(error) if error.kind() == io::ErrorKind::NotFound && procfs::process_of(caller as i32).is_some() => None,
        // The descriptor is hidden from us. An extra sync cannot cause a false violation; a missed one can.
        Err(_) => disk.sync_all(false, Some(caller)).err().map(Err),
    }
}

/// Duplicates a descriptor of another thread; see pidfd_getfd(2).
fn duplicate(thread: u32, descriptor: i32) -> Option<OwnedFd> {
    let open = |call, first: i32, second: i32| {
        // SAFETY: both calls take only integers, and return a new descriptor that nothing else owns.
        unsafe { Errno::result(libc::syscall(call, first, second, 0)).ok().map(|new| OwnedFd::from_raw_fd(new as i32)) }
    };
    let process = open(libc::SYS_pidfd_open, procfs::process_of(thread as i32)?, 0)?;
    open(libc::SYS_pidfd_getfd, process.as_raw_fd(), descriptor)
}
