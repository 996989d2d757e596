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
use duress_deploy_api::disks::{Calls, Conditions, Counters, Disk, Disks, Flip, Loss, LossReport, Model, PowerCut};
use duress_disk::{OWN_PREFIX, apart};

/// The number of bytes that a probe overwrites.
const PROBE: usize = 512;

/// The disk of each host. Like the mounts themselves, this belongs to the whole process.
static MOUNTED: Mutex<BTreeMap<String, Weak<duress_disk::Disk>>> = Mutex::new(BTreeMap::new());

/// Calls `spawn`, which starts a process. If a faulty disk was mounted for `host`, the `sync` and `syncfs` calls of
/// that process and its descendants reach it.
pub fn with_disk_of<T: Send>(host: &str, spawn: impl FnOnce() -> T + Send) -> T {
    let disk = MOUNTED.lock().unwrap_or_else(PoisonError::into_inner).get(host).and_then(Weak::upgrade);
    let Some(disk) = disk else { return spawn() };
    let (spawned, intercepted) = duress_disk::intercept_syncs(&disk, spawn);
    if let Err(error) = intercepted {
        tracing::warn!(host, "sync and syncfs will make nothing durable: can't install a seccomp listener: {error}");
    }
    spawned
}

/// Mounts disks on this machine, for any host.
pub(crate) struct Mounts;

impl Disks for Mounts {
    fn mount(&self, host: &str, directory: &Path) -> Result<Arc<dyn Disk>, Error> {
        fs::create_dir_all(directory).map_err(Error::failed)?;
        let disk = Mounted(Arc::new(duress_disk::Disk::mount(directory).map_err(Error::failed)?), Mutex::default());
        disk.prepare().map_err(Error::failed)?;
        MOUNTED.lock().unwrap_or_else(PoisonError::into_inner).insert(host.into(), Arc::downgrade(&disk.0));
        Ok(Arc::new(disk))
    }
}

/// A disk, and a lock on its probe file: a probe that its caller has abandoned may still be running.
#[derive(Debug)]
struct Mounted(Arc<duress_disk::Disk>, Mutex<()>);

impl Mounted {
    /// The file that probes use. Programs don't see it.
    fn own_file(&self) -> PathBuf {
        self.0.directory().join(own_name())
    }

    /// Creates the probe file before any fault is active, unless it survives from before a reboot.
    fn prepare(&self) -> io::Result<()> {
        apart(|| {
            if self.own_file().exists() {
                return Ok(());
            }
            fs::write(self.own_file(), fresh())?;
            File::open(self.own_file())?.sync_all()?;
            File::open(self.0.directory())?.sync_all()
        })
    }
}

fn own_name() -> String {
    format!("{OWN_PREFIX}-probe")
}

/// Bytes that no probe has written before, in this process or in an earlier one on the same disk.
fn fresh() -> Vec<u8> {
    static FIRST: LazyLock<u64> =
        LazyLock::new(|| SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |now| now.as_nanos() as u64));
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    (*FIRST + NUMBER.fetch_add(1, Ordering::Relaxed)).to_le_bytes().repeat(PROBE / 8)
}

impl Disk for Mounted {
    fn set(&self, conditions: Conditions) {
        self.0.set(|now| *now = conditions);
    }

    fn counters(&self) -> Counters {
        self.0.counters()
    }

    fn is_damaged(&self) -> bool {
        self.0.is_damaged()
    }

    fn power_loss(&self, torn: Option<Seed>) -> Result<Loss, Error> {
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

    fn flip(&self, seed: Seed) -> Result<Option<Flip>, Error> {
        self.0.flip(seed).map_err(Error::failed)
    }

    fn mend(&self, flip: &Flip) -> Result<bool, Error> {
        self.0.mend(flip).map_err(Error::failed)
    }

    fn plant(&self) -> Result<Vec<u8>, Error> {
        let _alone = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        apart(|| {
            let Ok(file) = OpenOptions::new().write(true).open(self.own_file()) else { return };
            // Errors here come from active faults, and are not what the canary tests.
            let _ = file.write_all_at(&fresh(), 0).and_then(|()| file.sync_data());
            let _ = file.write_all_at(&fresh(), 0);
        });
        Ok(self.0.durable(Path::new(&own_name())).map_err(Error::failed)?.unwrap_or_default())
    }

    fn planted(&self) -> Result<Vec<u8>, Error> {
        apart(|| fs::read(self.own_file())).map_err(Error::failed)
    }

    fn byte(&self, path: &Path, offset: u64) -> Result<u8, Error> {
        let read = || {
            let mut byte = [0];
            File::open(self.0.directory().join(path))?.read_exact_at(&mut byte, offset)?;
            Ok(byte[0])
        };
        apart(read).map_err(|error: io::Error| Error::failed(error))
    }

    fn probe(&self) -> Calls {
        let _alone = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        let (path, written) = (self.own_file(), fresh());
        let mut timer = Timer(Duration::MAX);
        let (write, sync, grow) = apart(|| match OpenOptions::new().write(true).open(&path) {
            Ok(file) => {
                let write = timer.time(|| file.write_all_at(&written, 0));
                let sync = timer.time(|| file.sync_data());
                let grow = timer.time(|| file.write_all_at(b"more", PROBE as u64));
                let _ = file.set_len(PROBE as u64);
                (write, sync, grow)
            }
            Err(error) => {
                let error = Err(error.raw_os_error().unwrap_or_default());
                (error, Ok(()), error)
            }
        });
        let durable = self.0.durable(Path::new(&own_name()));
        let durable = durable.is_ok_and(|bytes| bytes.is_some_and(|b| b.starts_with(&written)));
        let read = apart(|| match File::open(&path) {
            Ok(file) => timer.time(|| file.read_exact_at(&mut [0; PROBE], 0)),
            Err(error) => Err(error.raw_os_error().unwrap_or_default()),
        });
        Calls { write, sync, durable, read, grow, quickest: timer.0 }
    }

    fn unmount(&self) -> Result<(), Error> {
        self.0.unmount().map_err(Error::failed)
    }
}

/// Tracks the latency of the fastest call.
struct Timer(Duration);

impl Timer {
    /// Times a call, and converts its error to an errno.
    fn time(&mut self, call: impl FnOnce() -> io::Result<()>) -> Result<(), i32> {
        let began = Instant::now();
        let result = call();
        self.0 = self.0.min(began.elapsed());
        result.map_err(|error| error.raw_os_error().unwrap_or_default())
    }
}
