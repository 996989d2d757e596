//! Mounts a disk and controls its faults.

mod caches;
mod calls;

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use duress_core::seed::Seed;
use duress_deploy_api::disks::{DiskEffect, DiskRule, RuleReport};
use fuser::{Config, Notifier, Session, SessionACL};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use parking_lot::Mutex;

pub use self::calls::take_syncfs_error;
use crate::delay::{Delays, Latency};
use crate::overlays::OverlayDevices;
use crate::server::{Server, Shared};
use crate::volume::{DiskConditions, DiskCounters, FlippedBit, LossReport, LossTotals, Model, PowerCut, Volume};
use crate::{DEVICE, DirectCalls, DiskError, OutsideFiles, VirtualClock, on_isolated_thread};

/// How long to wait for the server threads after unmounting.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(2);

/// A fault-injecting disk, mounted over a directory until dropped.
///
/// Durable data is in the covered directory; everything else is in memory. Threads of this process serve the mount, so
/// every call on it fails once the process dies.
#[derive(Debug)]
pub struct FuseDisk {
    directory: PathBuf,
    /// The `st_dev` of its files.
    pub(crate) device: u64,
    /// The overlays of the container whose writable layer is on this disk.
    pub(crate) overlays: Mutex<OverlayDevices>,
    shared: Arc<Shared>,
    notifier: Notifier,
    /// `None` unless the node's other files are [watched](FuseDisk::watch_outside_files).
    pub(crate) outside: Mutex<Option<OutsideFiles>>,
    /// The server threads.
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// Opens the FUSE device, which also tests whether this user may serve file systems.
///
/// # Errors
/// If the device is missing or inaccessible. The message includes a remedy.
pub fn open_device() -> Result<OwnedFd, DiskError> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(libc::O_CLOEXEC)
        .open(DEVICE)
        .map(OwnedFd::from)
        .map_err(|source| DiskError::Device { source })
}

impl FuseDisk {
    /// Mounts a disk over a directory, keeping its contents. The caller needs permission to mount in its mount
    /// namespace, and every process in that namespace sees the disk. A sibling directory `<directory>.objects` exists
    /// until [`unmount`](FuseDisk::unmount).
    ///
    /// # Errors
    /// If the device is unusable, the directory is unreadable, or mounting fails.
    pub fn mount(directory: &Path) -> Result<FuseDisk, DiskError> {
        FuseDisk::mount_with(directory, false, None)
    }

    /// Like [`mount`](FuseDisk::mount), but files go through the page cache on every kernel. [`mount`](FuseDisk::mount)
    /// does that only before Linux 6.6, where shared mappings require it.
    ///
    /// # Errors
    /// As [`mount`](FuseDisk::mount).
    pub fn mount_cached(directory: &Path) -> Result<FuseDisk, DiskError> {
        FuseDisk::mount_with(directory, true, None)
    }

    /// Like [`mount`](FuseDisk::mount), but deterministic and in virtual time. The disk never delays a reply: the caller
    /// delays calls and [counts](FuseDisk::count_slowed) them. Before any other method, the caller makes a `statfs`
    /// call on the mount, which waits for the kernel's queued requests and the `direct_calls`, and makes the disk read
    /// the clock.
    ///
    /// # Errors
    /// As [`mount`](FuseDisk::mount).
    pub fn mount_simulated(
        directory: &Path,
        clock: VirtualClock,
        direct_calls: Option<Box<dyn DirectCalls>>,
    ) -> Result<FuseDisk, DiskError> {
        let disk = FuseDisk::mount_with(directory, false, Some(clock))?;
        if let Some(volume) = disk.shared.lock().as_mut() {
            volume.direct_calls = direct_calls;
        }
        Ok(disk)
    }

    fn mount_with(directory: &Path, cached: bool, clock: Option<VirtualClock>) -> Result<FuseDisk, DiskError> {
        let device = open_device()?;
        let mut volume = Volume::open(directory)?;
        if let Some(clock) = clock {
            volume.simulate(clock);
        }
        let volume = Mutex::new(Some(volume));
        let options = format!(
            "fd={},rootmode=40000,user_id={},group_id={},allow_other,default_permissions",
            device.as_raw_fd(),
            nix::unistd::getuid(),
            nix::unistd::getgid(),
        );
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(Some("duress-disk"), directory, Some("fuse.duress"), flags, Some(options.as_str()))
            .map_err(|errno| DiskError::io("mount a disk over", directory)(errno.into()))?;
        let shared = Arc::new(Shared { delays: Delays::default(), volume });
        let server = Server::new(Arc::clone(&shared), cached);
        let session = Session::from_fd(server, device, SessionACL::All, Config::default()).map_err(|error| {
            let _ = umount2(directory, MntFlags::MNT_DETACH);
            DiskError::io("serve a disk over", directory)(error)
        })?;
        let delayed = Arc::clone(&shared);
        // If a thread fails to start, dropping the disk unmounts it.
        let mut disk = FuseDisk {
            directory: directory.to_path_buf(),
            device: 0,
            overlays: Mutex::default(),
            shared,
            notifier: session.notifier(),
            outside: Mutex::default(),
            threads: Mutex::default(),
        };
        // A session ends when its connection does, so no caller is left to receive its error.
        disk.spawn("disk", move || drop(session.run()))?;
        disk.spawn("slow disk", move || delayed.delays.run())?;
        disk.device = on_isolated_thread(|| directory.metadata()).map_err(DiskError::io("inspect", directory))?.dev();
        Ok(disk)
    }

    fn spawn(&self, name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), DiskError> {
        let thread = thread::Builder::new().name(name.into()).spawn(work);
        let thread = thread.map_err(|error| self.error("serve a disk over", error))?;
        self.threads.lock().push(thread);
        Ok(())
    }

    /// The mount point.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Changes the fault conditions. If the disk becomes faster, calls that are waiting complete sooner too.
    pub fn set(&self, change: impl FnOnce(&mut DiskConditions)) {
        self.change_faults(|volume| change(&mut volume.conditions));
    }

    /// Replaces the rules, which apply in addition to the conditions.
    ///
    /// # Errors
    /// If a glob is invalid. The rules then stay as they are.
    pub fn set_rules(&self, rules: &[DiskRule]) -> Result<(), DiskError> {
        let set = self.change_faults(|volume| volume.set_rules(rules)).transpose();
        set.map(drop).map_err(|error| self.error("select files in", io::Error::other(error)))
    }

    /// The reports of the active and the recently removed rules, by ID.
    pub fn rule_reports(&self) -> BTreeMap<u64, RuleReport> {
        self.shared.lock().as_ref().map(Volume::rule_reports).unwrap_or_default()
    }

    fn change_faults<T>(&self, change: impl FnOnce(&mut Volume) -> T) -> Option<T> {
        let read_errors = |volume: &Volume| {
            let rules = volume.rules().filter(|rule| rule.effect == DiskEffect::ReadError).count();
            rules + usize::from(volume.conditions.read_error)
        };
        let mut guard = self.shared.lock();
        let volume = guard.as_mut()?;
        volume.suspend_direct_calls();
        // Background work that was due belongs to the old faults. If it fails, so does the next request.
        let _ = volume.tick(volume.now());
        let before = read_errors(volume);
        let was_slow = volume.is_slow();
        let result = change(volume);
        self.shared.delays.shorten(volume.conditions.slow, &volume.rules().cloned().collect::<Vec<_>>());
        // Dropping the cache waits for pending IO, which a stalled disk does not complete.
        let reads_begin_to_fail = read_errors(volume) > before && !was_slow;
        drop(guard);
        if reads_begin_to_fail {
            self.drop_cached_pages();
        }
        Some(result)
    }

    /// Runs `work`, which accesses the mount for the harness: its calls meet no faults and are not counted. The programs
    /// that use the disk must be stopped meanwhile.
    pub fn without_faults<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let conditions = self.conditions();
        // Lying syncs also suspend background writeback, which must not catch up now.
        self.set_maintenance(true);
        self.set(|now| *now = DiskConditions::default());
        // Changes to mapped files are part of the data.
        self.drop_cached_pages();
        let counts = (self.counters(), self.modifications());
        let result = on_isolated_thread(work);
        self.drop_cached_pages();
        if let Some(volume) = self.shared.lock().as_mut() {
            (volume.counters, volume.modifications) = counts;
            volume.conditions = conditions;
        }
        self.set_maintenance(false);
        result
    }

    fn set_maintenance(&self, maintenance: bool) {
        if let Some(volume) = self.shared.lock().as_mut() {
            volume.maintenance = maintenance;
        }
    }

    /// Takes the devices of the overlays whose writable layers are on this disk.
    pub fn set_overlays(&self, devices: &OverlayDevices) {
        self.overlays.lock().clone_from(devices);
    }

    /// Watches which files outside this disk the next incarnation of its node uses.
    ///
    /// # Errors
    /// If no thread can be started for that.
    pub fn watch_outside_files(&self) -> Result<(), DiskError> {
        let mut outside = self.outside.lock();
        if outside.is_none() {
            *outside =
                Some(OutsideFiles::new(self.device).map_err(|error| self.error("watch the files beside", error))?);
        }
        outside.iter_mut().for_each(OutsideFiles::restart);
        Ok(())
    }

    /// See [`OutsideFiles::read_back`].
    pub fn outside_state(&self) -> Vec<String> {
        self.outside.lock().as_mut().map(OutsideFiles::read_back).unwrap_or_default()
    }

    /// Selects the durability model.
    pub fn set_model(&self, model: Model) {
        if let Some(volume) = self.shared.lock().as_mut() {
            volume.model = model;
        }
    }

    /// Makes everything that programs have written durable, whatever the fault conditions are.
    ///
    /// # Errors
    /// If the backing directory fails.
    pub fn checkpoint(&self) -> Result<(), DiskError> {
        self.drop_cached_pages();
        self.with_volume("write back", Volume::checkpoint).map(drop)
    }

    /// How many calls of programs have tried to write, resize, create, rename or remove a file.
    pub fn modifications(&self) -> u64 {
        self.shared.lock().as_ref().map_or(0, |volume| volume.modifications)
    }

    /// For a simulation, decides which rules delay a call on an inode, or on the whole disk.
    pub fn rule_latency(&self, inode: Option<u64>) -> Latency {
        self.shared.lock().as_mut().map(|volume| volume.rule_latency(inode)).unwrap_or_default()
    }

    /// Counts a call that a simulation has delayed because the disk is slow.
    pub fn count_slowed(&self) {
        if let Some(volume) = self.shared.lock().as_mut() {
            volume.counters.slowed += 1;
        }
    }

    /// The active faults.
    pub fn conditions(&self) -> DiskConditions {
        self.shared.lock().as_ref().map(|volume| volume.conditions).unwrap_or_default()
    }

    /// The disk's statistics.
    pub fn counters(&self) -> DiskCounters {
        self.shared.lock().as_ref().map(|volume| volume.counters).unwrap_or_default()
    }

    /// The durable content of a file, as it would be found after a power loss: `None` if it has no
    /// durable name. `path` is relative to the disk's root.
    ///
    /// # Errors
    /// If the backing directory fails.
    pub fn durable(&self, path: &Path) -> Result<Option<Vec<u8>>, DiskError> {
        Ok(self.with_volume("read the durable state of", |volume| volume.durable(path))?.flatten())
    }

    /// Simulates a power loss: unsynced changes are discarded, and open files fail with `EIO`. A seed selects sectors
    /// of the latest write that survive. Processes that use the disk should be killed first.
    ///
    /// # Errors
    /// If the backing directory fails.
    pub fn power_loss(&self, torn: Option<Seed>) -> Result<LossTotals, DiskError> {
        let cut = PowerCut { torn: torn.is_some(), reorder: false, seed: torn.map_or(0, |seed| seed.0) };
        Ok(self.cut_power(cut)?.loss)
    }

    /// Like [`power_loss`](FuseDisk::power_loss), with all options and a report of the affected paths.
    ///
    /// # Errors
    /// If the backing directory fails.
    pub fn cut_power(&self, cut: PowerCut) -> Result<LossReport, DiskError> {
        let lose = |volume: &mut Volume| {
            // The kernel may also cache the inodes that the power loss removes.
            let inodes: Vec<u64> = volume.tree.inodes.keys().copied().collect();
            let (report, entries) = volume.power_loss(cut)?;
            Ok((report, entries, inodes))
        };
        let (report, entries, inodes) = self.with_volume("simulate a power loss on", lose)?.unwrap_or_default();
        self.invalidate_entries(&entries);
        self.invalidate_inodes(&inodes);
        Ok(report)
    }

    /// Flips one bit of durable file data, chosen by the seed. Returns `None` if there is no such data.
    ///
    /// # Errors
    /// If the backing directory fails.
    pub fn flip(&self, seed: Seed) -> Result<Option<FlippedBit>, DiskError> {
        let flipped = self.with_volume("flip a bit of", |volume| volume.flip(seed))?.flatten();
        if let Some(flip) = &flipped {
            self.invalidate_inodes(&[flip.inode]);
        }
        Ok(flipped)
    }

    /// Restores a flipped bit. Returns `false` if its byte has since been overwritten or removed.
    ///
    /// # Errors
    /// If the backing directory fails.
    pub fn restore_bit(&self, flip: &FlippedBit) -> Result<bool, DiskError> {
        let restored =
            self.with_volume("restore a flipped bit of", |volume| volume.restore_bit(flip))?.unwrap_or_default();
        self.invalidate_inodes(&[flip.inode]);
        Ok(restored)
    }

    /// Whether a flipped bit has been neither restored nor overwritten.
    pub fn is_damaged(&self) -> bool {
        self.shared.lock().as_ref().is_some_and(Volume::is_damaged)
    }

    /// Calls `work` on the volume, unless the disk is unmounted.
    fn with_volume<T>(
        &self,
        operation: &'static str,
        work: impl FnOnce(&mut Volume) -> nix::Result<T>,
    ) -> Result<Option<T>, DiskError> {
        let done = self.shared.lock().as_mut().map(work).transpose();
        done.map_err(|errno| self.error(operation, errno.into()))
    }

    /// Makes everything durable and leaves an ordinary directory with the disk's contents. Files that are still open
    /// return errors. Idempotent.
    ///
    /// # Errors
    /// If the backing directory fails, or the mount has moved.
    pub fn unmount(&self) -> Result<(), DiskError> {
        let Some(volume) = self.shared.lock().take() else { return Ok(()) };
        let unmounted = umount2(&self.directory, MntFlags::MNT_DETACH);
        self.shared.delays.close();
        let threads = std::mem::take(&mut *self.threads.lock());
        // The server ends once the last user of the mount is gone. Simulated users are stopped and cannot leave.
        let deadline = Instant::now() + UNMOUNT_TIMEOUT;
        while !volume.is_simulated() && !threads.iter().all(JoinHandle::is_finished) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
        volume.close().map_err(|error| self.error("write back", error))?;
        unmounted.map_err(|errno| self.error("unmount", errno.into()))
    }

    fn error(&self, operation: &'static str, error: io::Error) -> DiskError {
        DiskError::io(operation, &self.directory)(error)
    }
}

impl Drop for FuseDisk {
    fn drop(&mut self) {
        // Callers that need the result call `unmount` explicitly.
        let _ = self.unmount();
    }
}
