//! The system calls that verify a disk's faults. They use files that programs do not see.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use duress_deploy_api::Error;
use duress_deploy_api::disks::DiskProbe;
use parking_lot::Mutex;

use crate::content::PAGE;
use crate::tree::CANARY_FILE;
use crate::{PROBE_PREFIX, on_isolated_thread};

/// The number of bytes that a probe overwrites.
const PROBE_BYTES: usize = 512;

/// Calls [`FuseDisk::durable`](crate::FuseDisk::durable), possibly in another process.
type ReadDurable<'a> = &'a dyn Fn(&Path) -> Result<Option<Vec<u8>>, Error>;

/// Implements the methods of [`Disk`](duress_deploy_api::disks::Disk) that go through the mount.
#[derive(Debug)]
pub struct Prober {
    directory: PathBuf,
    /// Whether this process serves the mount.
    in_server: bool,
    /// Guards the probe file: a probe that its caller has abandoned may still be running.
    busy: Mutex<()>,
}

impl Prober {
    /// Prepares probes of a disk that this process serves. No fault may be active yet.
    ///
    /// # Errors
    /// If the probe file cannot be created.
    pub fn in_server(directory: &Path) -> Result<Prober, Error> {
        Prober::new(directory, true)
    }

    /// Like [`in_server`](Prober::in_server), for a disk that another process serves.
    ///
    /// # Errors
    /// If the probe file cannot be created.
    pub fn in_client(directory: &Path) -> Result<Prober, Error> {
        Prober::new(directory, false)
    }

    fn new(directory: &Path, in_server: bool) -> Result<Prober, Error> {
        let prober = Prober { directory: directory.into(), in_server, busy: Mutex::default() };
        let create = || {
            // The files survive a reboot.
            if prober.path().exists() {
                return Ok(());
            }
            for path in [directory.join(CANARY_FILE), prober.path()] {
                fs::write(&path, unique_bytes())?;
                File::open(path)?.sync_all()?;
            }
            File::open(directory)?.sync_all()
        };
        prober.access(create).map_err(Error::failed)?;
        Ok(prober)
    }

    fn path(&self) -> PathBuf {
        self.directory.join(file_name())
    }

    fn access<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        if self.in_server { on_isolated_thread(work) } else { work() }
    }

    /// Syncs a canary, overwrites it without syncing, and returns the durable content.
    ///
    /// # Errors
    /// If `durable` fails.
    pub fn plant(&self, durable: ReadDurable<'_>) -> Result<Vec<u8>, Error> {
        let _guard = self.busy.lock();
        self.access(|| {
            let Ok(file) = OpenOptions::new().write(true).open(self.directory.join(CANARY_FILE)) else { return };
            // Errors here come from active faults, and are not what the canary tests.
            let _ = file.write_all_at(&unique_bytes(), 0).and_then(|()| file.sync_data());
            let _ = file.write_all_at(&unique_bytes(), 0);
        });
        Ok(durable(CANARY_FILE.as_ref())?.unwrap_or_default())
    }

    /// Reads the canary.
    ///
    /// # Errors
    /// If the read fails.
    pub fn planted(&self) -> Result<Vec<u8>, Error> {
        self.access(|| fs::read(self.directory.join(CANARY_FILE))).map_err(Error::failed)
    }

    /// Reads one byte. `path` is relative to the disk's root.
    ///
    /// # Errors
    /// If the read fails.
    pub fn byte(&self, path: &Path, offset: u64) -> Result<u8, Error> {
        let mut byte = [0];
        self.access(|| File::open(self.directory.join(path))?.read_exact_at(&mut byte, offset))
            .map_err(Error::failed)?;
        Ok(byte[0])
    }

    /// Overwrites, syncs, extends and reads the probe file.
    pub fn probe(&self, durable: ReadDurable<'_>) -> DiskProbe {
        let _guard = self.busy.lock();
        let path = self.path();
        let written = unique_bytes();
        let mut timer = MinLatency(Duration::MAX);
        let (write, sync, grow) = self.access(|| match OpenOptions::new().write(true).open(&path) {
            Ok(file) => {
                let write = timer.time(|| file.write_all_at(&written, 0));
                let sync = timer.time(|| file.sync_data());
                let grow = timer.time(|| file.write_all_at(b"more", PAGE));
                let _ = file.set_len(PROBE_BYTES as u64);
                (write, sync, grow)
            }
            Err(error) => {
                let error = Err(error.raw_os_error().unwrap_or_default());
                (error, Ok(()), error)
            }
        });

        let durable = durable(&file_name()).is_ok_and(|bytes| bytes.is_some_and(|b| b.starts_with(&written)));
        let read = self.access(|| match File::open(&path) {
            Ok(file) => timer.time(|| file.read_exact_at(&mut [0; PROBE_BYTES], 0)),
            Err(error) => Err(error.raw_os_error().unwrap_or_default()),
        });
        DiskProbe { write, sync, durable, read, grow, quickest: timer.0 }
    }
}

fn file_name() -> PathBuf {
    format!("{PROBE_PREFIX}-probe").into()
}

/// Bytes that no probe has written before, in this process or in an earlier one on the same disk.
fn unique_bytes() -> Vec<u8> {
    static FIRST: LazyLock<u64> =
        LazyLock::new(|| SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |now| now.as_nanos() as u64));
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    (*FIRST + NUMBER.fetch_add(1, Ordering::Relaxed)).to_le_bytes().repeat(PROBE_BYTES / 8)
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
