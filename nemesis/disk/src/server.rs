//! The FUSE server: turns each request of the kernel into a call on the [`Volume`].

mod changes;
mod filesystem;
mod listings;
mod lookups;
mod transfer;

use std::sync::Arc;

use fuser::{FileHandle, FopenFlags};
use nix::errno::Errno;
use parking_lot::{Mutex, MutexGuard};

use self::listings::Listings;
use self::transfer::{Reply, Transfer};
use crate::delay::{Delays, Latency, Release};
use crate::volume::Volume;

/// An `ioctl` without arguments, which fails with the error that a `syncfs` on its descriptor has yet to report.
pub(crate) const TAKE_DISK_ERROR: u32 = 0xd5_01;

/// The state that the server's threads share with the [`FuseDisk`](crate::FuseDisk).
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) delays: Delays,
    /// `None` once the disk is unmounted.
    pub(crate) volume: Mutex<Option<Volume>>,
}

impl Shared {
    /// Locks the volume. No holder of the lock panics in the middle of a change.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<Volume>> {
        self.volume.lock()
    }

    fn with_volume<T>(&self, work: impl FnOnce(&mut Volume) -> nix::Result<T>) -> Result<T, fuser::Errno> {
        let result = self.lock().as_mut().map_or(Err(Errno::EIO), work);
        result.map_err(|errno| fuser::Errno::from_i32(errno as i32))
    }
}

/// Serves one mount, one request at a time.
pub(crate) struct Server {
    shared: Arc<Shared>,
    /// Whether files go through the page cache. Before Linux 6.6 shared mappings require that.
    cached: bool,
    listings: Mutex<Listings>,
}

impl Server {
    pub(crate) fn new(shared: Arc<Shared>, cached: bool) -> Server {
        Server { shared, cached, listings: Mutex::default() }
    }

    /// Runs `work` after all direct calls so far.
    fn in_order<T>(&self, work: impl FnOnce(&mut Volume) -> nix::Result<T>) -> Result<T, fuser::Errno> {
        self.shared.with_volume(|volume| {
            volume.apply_direct_calls();
            let result = work(volume);
            if !self.cached {
                volume.update_direct_calls();
            }
            result
        })
    }

    /// Serves a request that does not wait for the disk. `inode` is its file, or the directory of its name.
    fn serve<T>(&self, inode: u64, work: impl FnOnce(&mut Volume) -> nix::Result<T>) -> Result<T, fuser::Errno> {
        self.in_order(|volume| {
            volume.read_clock();
            after_background_work(volume, inode, work)
        })
    }

    /// Serves a read, write or sync, at once or when the latency of a slow disk has passed.
    fn transfer(&self, transfer: Transfer<'_>, reply: Reply) {
        let mut reply = Some(reply);
        let result = self.in_order(|volume| {
            // Linux writes back and invalidates its pages of a file only for the calls that it runs itself.
            if transfer.fills_page_cache() {
                volume.exclude_from_direct_calls(transfer.inode);
            }
            let latency = volume.latency(Some(transfer.inode));
            let is_cached = !self.is_direct(volume, transfer.inode);
            match reply.take_if(|_| !latency.total().is_zero()) {
                Some(reply) => {
                    // Under the volume's lock, so that a concurrent heal finds the request and releases it.
                    self.delay(latency, transfer.into_owned(), is_cached, reply);
                    Ok(transfer::Outcome::default())
                }
                None => transfer.perform(volume, is_cached),
            }
        });
        if let Some(reply) = reply {
            reply.send(result);
        }
    }

    fn delay(&self, latency: Latency, transfer: Transfer<'static>, is_cached: bool, reply: Reply) {
        let shared = Arc::clone(&self.shared);
        self.shared.delays.hold(latency, transfer.thread, move |release| {
            let result = shared.with_volume(|volume| match release {
                Release::Due => transfer.perform(volume, is_cached),
                Release::CallerKilled => {
                    transfer.abandon(volume);
                    Err(Errno::EINTR)
                }
            });
            reply.send(result);
        });
    }

    /// Whether a file bypasses the page cache. The probe file always does: it is never mapped.
    fn is_direct(&self, volume: &Volume, inode: u64) -> bool {
        !self.cached || volume.is_probe(inode)
    }

    fn open_file(&self, volume: &mut Volume, inode: u64, flags: i32) -> nix::Result<(FileHandle, FopenFlags)> {
        let handle = volume.open_file(inode, flags)?;
        let caching = if self.is_direct(volume, inode) { FopenFlags::FOPEN_DIRECT_IO } else { FopenFlags::empty() };
        Ok((FileHandle(handle), caching))
    }
}

/// Runs `work` once the volume has done the background work that is due. The work directory of an overlay meets no fault.
fn after_background_work<T>(
    volume: &mut Volume,
    inode: u64,
    work: impl FnOnce(&mut Volume) -> nix::Result<T>,
) -> nix::Result<T> {
    volume.tick(volume.now())?;
    if volume.is_work_directory(inode) { volume.without_faults(work) } else { work(volume) }
}
