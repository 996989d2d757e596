//! Reports the system calls of programs that their disk needs to know of, but that FUSE does not show.
//!
//! Linux sends neither `sync` nor `syncfs` to an ordinary FUSE server, and `msync` without its range. A seccomp filter
//! therefore reports them to a thread of this process. If the disk watches [`OutsideFiles`], the filter also reports
//! the calls that open and rename files.

use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, LazyLock, Weak};
use std::time::Instant;
use std::{fs, io, thread};

use duress_linux::notify::{self, Condition, Handler, PendingCall};
use duress_linux::{procfs, remote};
use nix::errno::Errno;

use crate::{FuseDisk, OutsideFiles, on_isolated_thread, outside, take_syncfs_error};

/// [Intercepts](notify::intercept) the calls of the processes that `spawn` starts, for `disk` alone.
pub fn intercept_calls<T: Send>(disk: &Arc<FuseDisk>, spawn: impl FnOnce() -> T + Send) -> (T, io::Result<()>) {
    notify::intercept(vec![call_handler(disk)], spawn)
}

/// The handler that reports calls to `disk`.
pub fn call_handler(disk: &Arc<FuseDisk>) -> Box<dyn Handler> {
    Box::new(DiskCalls(Arc::downgrade(disk)))
}

struct DiskCalls(Weak<FuseDisk>);

impl Handler for DiskCalls {
    fn calls(&self) -> Vec<(i64, Condition)> {
        let mut calls = vec![(libc::SYS_sync, Condition::Always), (libc::SYS_syncfs, Condition::Always)];
        calls.push((libc::SYS_msync, Condition::HasAny(2, libc::MS_SYNC)));
        let watched =
            self.0.upgrade().and_then(|disk| disk.outside.lock().as_ref().map(OutsideFiles::has_inherited_files));
        if let Some(needs_reads) = watched {
            calls.extend(outside::CALLS.iter().map(|call| match call.flags {
                Some(flags) if !needs_reads => (call.number, Condition::HasAny(flags, libc::O_ACCMODE)),
                _ => (call.number, Condition::Always),
            }));
        }
        calls
    }

    fn handle(&mut self, call: PendingCall) -> Option<PendingCall> {
        let Some(disk) = self.0.upgrade() else { return Some(call) };
        match call.number {
            // A slow disk must not hold up the other calls.
            libc::SYS_sync | libc::SYS_syncfs => {
                thread::spawn(move || {
                    let result = sync(&disk, &call);
                    call.answer(result.map(|result| result.map(|()| 0)));
                });
                return None;
            }
            libc::SYS_msync => disk.before_msync(call.thread as u32, call.args),
            number => {
                if let Some(outside) = disk.outside.lock().as_mut() {
                    outside.overlays.clone_from(&disk.overlays.lock());
                    outside.observe(call.thread, number, call.args);
                }
            }
        }
        Some(call)
    }

    fn tick(&mut self) {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        if let Some(disk) = self.0.upgrade()
            && let Some(outside) = disk.outside.lock().as_mut()
        {
            outside.sample(START.elapsed());
        }
    }
}

/// The result of a `sync` or `syncfs`, or `None` if it concerns another file system. A `sync` never reaches the kernel:
/// the machine's real disks do not lose power, and flushing them can take seconds.
fn sync(disk: &FuseDisk, call: &PendingCall) -> Option<Result<(), Errno>> {
    let thread = call.thread;
    let caller = Some(call.thread as u32);
    let descriptor = call.args[0] as i32;
    if call.number == libc::SYS_sync {
        return Some(disk.sync_all(false, caller));
    }
    let overlays = disk.overlays.lock().clone();
    match on_isolated_thread(|| fs::metadata(format!("/proc/{thread}/fd/{descriptor}"))) {
        Ok(file) if file.dev() == disk.device || overlays.overlay(file.dev()).is_some() => {
            let synced = disk.sync_all(true, caller);
            let earlier =
                on_isolated_thread(|| Some(take_syncfs_error(remote::duplicate(thread, descriptor)?.as_fd())));
            Some(synced.and(earlier.unwrap_or(Ok(()))))
        }
        Ok(_) => None,
        Err(error) if error.kind() == io::ErrorKind::NotFound && procfs::process_of(thread).is_some() => None,
        // The descriptor is hidden from us. An extra sync cannot cause a false violation; a missed one can.
        Err(_) => disk.sync_all(false, caller).err().map(Err),
    }
}
