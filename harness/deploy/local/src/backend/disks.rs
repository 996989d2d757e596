//! FUSE-backed disks, and the system calls that verify their faults.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use duress_core::seed::Seed;
use duress_deploy_api::Error;
use duress_deploy_api::data::{DataOperation, DataReport};
use duress_deploy_api::disks::{
    Disk, DiskConditions, DiskCounters, DiskProbe, Disks, FlippedBit, LossReport, LossTotals, Model, PowerCut,
};
use duress_disk::{PROBE_PREFIX, on_isolated_thread};

/// The number of bytes that a probe overwrites.
const PROBE_BYTES: usize = 512;

/// The disk of each host. Like the mounts themselves, this belongs to the whole process.
static MOUNTED: Mutex<BTreeMap<String, Weak<duress_disk::FuseDisk>>> = Mutex::new(BTreeMap::new());

/// Calls `spawn`, which starts a process. If a faulty disk was mounted for `host`, the `sync` and `syncfs` calls of
/// that process and its descendants reach it.
pub fn with_disk_of<T: Send>(host: &str, spawn: impl FnOnce() -> T + Send) -> T {
    let Some(disk) = disk_of(host) else { return spawn() };
    let (spawned, intercepted) = duress_disk::intercept_syncs(&disk, spawn);
    if let Err(error) = intercepted {
        tracing::warn!(host, "sync and syncfs will have no effect: cannot install a seccomp listener: {error}");
    }
    spawned
}

fn disk_of(host: &str) -> Option<Arc<duress_disk::FuseDisk>> {
    MOUNTED.lock().unwrap_or_else(PoisonError::into_inner).get(host).and_then(Weak::upgrade)
}

/// Implements [`Deployment::change_data`](duress_deploy_api::Deployment::change_data) on this machine.
///
/// # Errors
/// If the operation fails.
pub fn change_data(host: &str, directory: &Path, operation: &DataOperation) -> Result<DataReport, Error> {
    let change = || duress_disk::change_data(directory, operation).map_err(Error::failed);
    // Copies are stored outside the disk, and are discarded while the node runs.
    let Some(disk) = disk_of(host).filter(|_| !matches!(operation, DataOperation::Discard(_))) else { return change() };
    let report = disk.without_faults(change)?;
    if matches!(operation, DataOperation::Wipe | DataOperation::Restore(_)) {
        disk.checkpoint().map_err(Error::failed)?;
    }
    Ok(report)
}

/// Mounts disks on this machine, for any host.
pub(crate) struct LocalDisks;

impl Disks for LocalDisks {
    fn mount(&self, host: &str, directory: &Path) -> Result<Arc<dyn Disk>, Error> {
        fs::create_dir_all(directory).map_err(Error::failed)?;
        let disk =
            MountedDisk(Arc::new(duress_disk::FuseDisk::mount(directory).map_err(Error::failed)?), Mutex::default());
        disk.prepare().map_err(Error::failed)?;
        MOUNTED.lock().unwrap_or_else(PoisonError::into_inner).insert(host.into(), Arc::downgrade(&disk.0));
        Ok(Arc::new(disk))
    }
}

/// A disk, and a lock on its probe file: a probe that its caller has abandoned may still be running.
#[derive(Debug)]
struct MountedDisk(Arc<duress_disk::FuseDisk>, Mutex<()>);

impl MountedDisk {
    /// The file that probes use. Programs don't see it.
    fn probe_path(&self) -> PathBuf {
        self.0.directory().join(probe_file_name())
    }

    /// Creates the probe file before any fault is active, unless it survives from before a reboot.
    fn prepare(&self) -> io::Result<()> {
        on_isolated_thread(|| {
            if self.probe_path().exists() {
                return Ok(());
            }
            fs::write(self.probe_path(), unique_bytes())?;
            File::open(self.probe_path())?.sync_all()?;
            File::open(self.0.directory())?.sync_all()
        })
    }
}

fn probe_file_name() -> String {
    format!("{PROBE_PREFIX}-probe")
}

/// Bytes that no probe has written before, in this process or in an earlier one on the same disk.
fn unique_bytes() -> Vec<u8> {
    static FIRST: LazyLock<u64> =
        LazyLock::new(|| SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |now| now.as_nanos() as u64));
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    (*FIRST + NUMBER.fetch_add(1, Ordering::Relaxed)).to_le_bytes().repeat(PROBE_BYTES / 8)
}

impl Disk for MountedDisk {
    fn set(&self, conditions: DiskConditions) {
        self.0.set(|now| *now = conditions);
    }

    fn counters(&self) -> DiskCounters {
        self.0.counters()
    }

    fn is_damaged(&self) -> bool {
        self.0.is_damaged()
    }

    fn power_loss(&self, torn: Option<Seed>) -> Result<LossTotals, Error> {
        self.0.power_loss(torn).map_err(Error::failed)
    }

    fn cut_power(&self, cut: PowerCut) -> Result<LossReport, Error> {
        self.0.cut_power(cut).map_err(Error::failed)
    }

    fn set_model(&self, model: Model) -> Result<(), Error> {
        self.0.set_model(model);
        Ok(())
    }

    fn checkpoint(&self) -> Result<(), Error> {
        self.0.checkpoint().map_err(Error::failed)
    }

    fn modifications(&self) -> u64 {
        self.0.modifications()
    }

    fn flip(&self, seed: Seed) -> Result<Option<FlippedBit>, Error> {
        self.0.flip(seed).map_err(Error::failed)
    }

    fn mend(&self, flip: &FlippedBit) -> Result<bool, Error> {
        self.0.restore_bit(flip).map_err(Error::failed)
    }

    fn plant(&self) -> Result<Vec<u8>, Error> {
        let _guard = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        on_isolated_thread(|| {
            let Ok(file) = OpenOptions::new().write(true).open(self.probe_path()) else { return };
            // Errors here come from active faults, and are not what the canary tests.
            let _ = file.write_all_at(&unique_bytes(), 0).and_then(|()| file.sync_data());
            let _ = file.write_all_at(&unique_bytes(), 0);
        });
        Ok(self.0.durable(Path::new(&probe_file_name())).map_err(Error::failed)?.unwrap_or_default())
    }

    fn planted(&self) -> Result<Vec<u8>, Error> {
        on_isolated_thread(|| fs::read(self.probe_path())).map_err(Error::failed)
    }

    fn byte(&self, path: &Path, offset: u64) -> Result<u8, Error> {
        let read = || {
            let mut byte = [0];
            File::open(self.0.directory().join(path))?.read_exact_at(&mut byte, offset)?;
            Ok(byte[0])
        };
        on_isolated_thread(read).map_err(|error: io::Error| Error::failed(error))
    }

    fn probe(&self) -> DiskProbe {
        let _guard = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        let (path, written) = (self.probe_path(), unique_bytes());
        let mut timer = MinLatency(Duration::MAX);
        let (write, sync, grow) = on_isolated_thread(|| match OpenOptions::new().write(true).open(&path) {
            Ok(file) => {
                let write = timer.time(|| file.write_all_at(&written, 0));
                let sync = timer.time(|| file.sync_data());
                let grow = timer.time(|| file.write_all_at(b"more", PROBE_BYTES as u64));
                let _ = file.set_len(PROBE_BYTES as u64);
                (write, sync, grow)
            }
            Err(error) => {
                let error = Err(error.raw_os_error().unwrap_or_default());
                (error, Ok(()), error)
            }
        });
        let durable = self.0.durable(Path::new(&probe_file_name()));
        let durable = durable.is_ok_and(|bytes| bytes.is_some_and(|b| b.starts_with(&written)));
        let read = on_isolated_thread(|| match File::open(&path) {
            Ok(file) => timer.time(|| file.read_exact_at(&mut [0; PROBE_BYTES], 0)),
            Err(error) => Err(error.raw_os_error().unwrap_or_default()),
        });
        DiskProbe { write, sync, durable, read, grow, quickest: timer.0 }
    }

    fn unmount(&self) -> Result<(), Error> {
        self.0.unmount().map_err(Error::failed)
    }
}

/// Tracks the latency of the fastest call.
struct MinLatency(Duration);

impl MinLatency {
    /// Times a call, and converts its error to an errno.
    fn time(&mut self, call: impl FnOnce() -> io::Result<()>) -> Result<(), i32> {
        let began = Instant::now();
        let result = call();
        self.0 = self.0.min(began.elapsed());
        result.map_err(|error| error.raw_os_error().unwrap_or_default())
    }
}
