//! The write-ahead log file.
//!
//! [`duress_target_api::wal`] defines the format, and records are opaque here. Records reported as durable survive
//! SIGKILL at any instruction, and also power loss if `fdatasync` works as specified.
//!
//! - The file is preallocated with zeros, so `fdatasync` after an append writes no metadata.
//! - Replacing the log writes `log.new`, syncs it, and renames it over `log`.
//! - The log must not be used after a failed write or sync. The on-disk state is then unknown ("fsyncgate") until a
//!   restart recovers it.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use duress_target_api::wal::{self, Encode, EncodeError, LogCorruption, Tail};
use serde::de::DeserializeOwned;
use thiserror::Error;

/// Bounds of a preallocation step, in bytes. Within them, a step is half the used length.
const GROWTH: std::ops::RangeInclusive<u64> = 256 << 10..=4 << 20;

/// The time limit for retrying `open` while file descriptors are exhausted.
const OPEN_RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause between two attempts.
const OPEN_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum log size, in bytes. Snapshots normally keep a log far smaller.
pub const MAX_LOG: u64 = 4 << 30;

/// Why a log can't be used.
#[derive(Debug, Error)]
pub enum LogError {
    /// The disk or the file system failed.
    #[error("cannot {action} {path}: {source}", path = path.display())]
    Io {
        /// The action that failed.
        action: &'static str,
        /// The affected path.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// Data that was once durable is gone.
    #[error("{path} is damaged: {damage}", path = path.display())]
    Damaged {
        /// The log's file.
        path: PathBuf,
        /// The kind and location of the corruption.
        damage: LogCorruption,
    },
    /// Another process uses the same directory.
    #[error("{path} is in use by another node", path = path.display())]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// A record can't be written.
    #[error(transparent)]
    Encode(#[from] EncodeError),
    /// The log would be longer than [`MAX_LOG`].
    #[error("{path} would exceed the limit of {MAX_LOG} bytes", path = path.display())]
    Full {
        /// The log's file.
        path: PathBuf,
    },
}

/// Wraps an IO error in a [`LogError`] with the action and path.
fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LogError {
    move |source| LogError::Io { action, path: path.to_path_buf(), source }
}

/// Decodes a log. Returns the total length of the records and the state of the tail.
pub type LogDecoder<'r> = dyn FnMut(&[u8]) -> Result<(usize, Tail), LogCorruption> + 'r;

/// A node's log, open for appending. One process at a time.
#[derive(Debug)]
pub struct Log {
    directory: PathBuf,
    path: PathBuf,
    file: File,
    /// Records not yet written to the file.
    buffer: Vec<u8>,
    /// The length of the records in the file, which is the offset of the next write.
    written: u64,
    /// The length of the durable prefix.
    synced: u64,
    /// The file's length, zeros included.
    allocated: u64,
    /// Held while the log is open.
    _lock: File,
}

impl Log {
    /// Opens or creates the log and its `directory`, and returns the records, oldest first.
    ///
    /// A torn tail is truncated. All returned records are durable: data that an earlier incarnation wrote but did not
    /// sync is rewritten and synced first, because the machine will rely on it.
    pub fn open<R: DeserializeOwned>(directory: &Path) -> Result<(Log, Vec<R>), LogError> {
        let mut records = Vec::new();
        let log = Log::open_with(directory, &mut |bytes| {
            let found = wal::recover(bytes)?;
            records = found.records;
            Ok((found.length, found.tail))
        })?;
        Ok((log, records))
    }

    /// Like [`open`](Log::open), but the bytes are read by `read`.
    pub fn open_with(directory: &Path, read: &mut LogDecoder<'_>) -> Result<Log, LogError> {
        fs::create_dir_all(directory).map_err(io_error("create the directory", directory))?;
        let lock = lock(directory)?;
        let leftover = directory.join("log.new");
        match fs::remove_file(&leftover) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(io_error("remove", &leftover)(error)),
            _ => {}
        }
        let path = directory.join("log");
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(io_error("open", &path))?;
        let bytes = fs::read(&path).map_err(io_error("read", &path))?;
        let (valid_length, tail) = read(&bytes).map_err(|damage| LogError::Damaged { path: path.clone(), damage })?;
        let length = valid_length as u64;
        let mut allocated = length.max(bytes.len() as u64);
        if tail == Tail::Torn {
            // Otherwise, leftover bytes beyond a later append could be mistaken for records.
            file.set_len(length).map_err(io_error("truncate the torn tail of", &path))?;
            allocated = length;
        }
        // After a failed fsync, Linux marks the unwritten pages clean. They remain readable, but the next fsync skips
        // them unless they are rewritten.
        file.write_all_at(bytes.get(..valid_length).unwrap_or(&bytes), 0).map_err(io_error("rewrite", &path))?;
        file.sync_all().map_err(io_error("sync", &path))?;
        sync_directory(directory)?;
        Ok(Log {
            directory: directory.to_path_buf(),
            path,
            file,
            buffer: Vec::new(),
            written: length,
            synced: length,
            allocated,
            _lock: lock,
        })
    }

    /// Adds a record, in memory. It reaches the file with [`write`](Log::write) and the disk with
    /// [`sync`](Log::sync).
    pub fn append(&mut self, record: &dyn Encode) -> Result<(), LogError> {
        Ok(wal::encode(record, self.synced, &mut self.buffer)?)
    }

    /// Writes the buffered records to the file. They then survive a process crash, but not a host crash.
    pub fn write(&mut self) -> Result<(), LogError> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let end = self.written + self.buffer.len() as u64;
        if end > MAX_LOG {
            return Err(LogError::Full { path: self.path.clone() });
        }
        if end > self.allocated {
            self.grow(end)?;
        }
        self.file.write_all_at(&self.buffer, self.written).map_err(io_error("write", &self.path))?;
        self.written = end;
        self.buffer.clear();
        Ok(())
    }

    /// Makes everything appended durable.
    pub fn sync(&mut self) -> Result<(), LogError> {
        self.write()?;
        if self.synced < self.written {
            self.file.sync_data().map_err(io_error("sync", &self.path))?;
            self.synced = self.written;
        }
        Ok(())
    }

    /// Replaces the whole log with `records`, durably and atomically. Buffered records are discarded with the old log.
    pub fn rewrite(&mut self, records: &[&dyn Encode]) -> Result<(), LogError> {
        let mut bytes = wal::encode_whole(records)?;
        let length = bytes.len() as u64;
        if length > MAX_LOG {
            return Err(LogError::Full { path: self.path.clone() });
        }
        // Preallocate space for the next appends.
        bytes.resize(bytes.len() + growth(length) as usize, 0);
        let new = self.directory.join("log.new");
        let file = open_with_retry(|| OpenOptions::new().read(true).write(true).create(true).truncate(true).open(&new))
            .map_err(io_error("open", &new))?;
        file.write_all_at(&bytes, 0).map_err(io_error("write", &new))?;
        file.sync_all().map_err(io_error("sync", &new))?;
        fs::rename(&new, &self.path).map_err(io_error("rename to log", &new))?;
        sync_directory(&self.directory)?;
        self.file = file;
        self.buffer.clear();
        self.written = length;
        self.synced = length;
        self.allocated = bytes.len() as u64;
        Ok(())
    }

    /// The length of the durable records, in bytes.
    pub fn durable_length(&self) -> u64 {
        self.synced
    }

    /// Fills the file with zeros to somewhat beyond `end`. Zeros that are written, unlike a mere
    /// `fallocate`, leave no metadata to change when records overwrite them.
    fn grow(&mut self, end: u64) -> Result<(), LogError> {
        let goal = end + growth(end);
        let zeros = vec![0; (goal - self.allocated) as usize];
        self.file.write_all_at(&zeros, self.allocated).map_err(io_error("extend", &self.path))?;
        self.file.sync_all().map_err(io_error("sync", &self.path))?;
        self.allocated = goal;
        Ok(())
    }
}

fn growth(used: u64) -> u64 {
    (used / 2).clamp(*GROWTH.start(), *GROWTH.end())
}

fn lock(directory: &Path) -> Result<File, LogError> {
    let path = directory.join("lock");
    let file =
        OpenOptions::new().write(true).create(true).truncate(false).open(&path).map_err(io_error("open", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(LogError::Locked { path: directory.to_path_buf() }),
        Err(TryLockError::Error(error)) => Err(io_error("lock", &path)(error)),
    }
}

/// Calls `open`, retrying for a bounded time while file descriptors are exhausted. Exhaustion is not a disk failure and
/// does not affect stored data.
fn open_with_retry(open: impl Fn() -> io::Result<File>) -> io::Result<File> {
    let deadline = Instant::now() + OPEN_RETRY_TIMEOUT;
    loop {
        match open() {
            Err(e) if out_of_descriptors(&e) && Instant::now() < deadline => {
                std::thread::sleep(OPEN_RETRY_INTERVAL);
            }
            other => return other,
        }
    }
}

fn out_of_descriptors(error: &io::Error) -> bool {
    use nix::errno::Errno;
    error.raw_os_error().is_some_and(|raw| matches!(Errno::from_raw(raw), Errno::EMFILE | Errno::ENFILE))
}

/// Makes the names in a directory durable.
fn sync_directory(directory: &Path) -> Result<(), LogError> {
    open_with_retry(|| File::open(directory))
        .and_then(|handle| handle.sync_all())
        .map_err(io_error("sync the directory", directory))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    type Record = Vec<u8>;

    fn open(directory: &Path) -> (Log, Vec<Record>) {
        Log::open(directory).expect("the log opens")
    }

    #[test]
    fn retries_only_on_descriptor_exhaustion() {
        let attempts = std::cell::Cell::new(0);
        let open = |fails: u32, with: nix::errno::Errno| {
            attempts.set(0);
            open_with_retry(|| {
                attempts.set(attempts.get() + 1);
                if attempts.get() <= fails { Err(with.into()) } else { File::open("/dev/null") }
            })
        };
        assert!(open(3, nix::errno::Errno::EMFILE).is_ok());
        assert_eq!(attempts.get(), 4);
        assert!(open(1, nix::errno::Errno::ENFILE).is_ok());
        assert!(open(1, nix::errno::Errno::EACCES).is_err());
        assert_eq!(attempts.get(), 1);
    }

    #[test]
    fn recovers_appended_and_rewritten_records() {
        let directory = tempfile::tempdir().unwrap();
        let (mut log, found) = open(directory.path());
        assert!(found.is_empty());
        for i in 0..100_u8 {
            log.append(&vec![i; 40]).unwrap();
        }
        log.sync().unwrap();
        drop(log);
        let (mut log, found) = open(directory.path());
        assert_eq!(found, (0..100_u8).map(|i| vec![i; 40]).collect::<Vec<_>>());
        log.append(&vec![255]).unwrap();
        log.rewrite(&[&vec![7_u8; 9], &vec![8_u8]]).unwrap();
        log.append(&vec![9_u8]).unwrap();
        log.sync().unwrap();
        drop(log);
        assert_eq!(open(directory.path()).1, [vec![7; 9], vec![8], vec![9]]);
    }

    #[test]
    fn detects_corruption_anywhere_in_a_rewritten_log() {
        let directory = tempfile::tempdir().unwrap();
        let (mut log, _) = open(directory.path());
        log.rewrite(&[&vec![7_u8; 9], &vec![8_u8], &vec![9_u8]]).unwrap();
        let length = log.durable_length();
        drop(log);
        let path = directory.path().join("log");
        let intact = fs::read(&path).unwrap();
        for offset in 0..length as usize {
            let mut bytes = intact.clone();
            bytes[offset] ^= 1;
            fs::write(&path, &bytes).unwrap();
            let found = Log::open::<Record>(directory.path());
            assert!(matches!(found, Err(LogError::Damaged { .. })), "byte {offset}: {found:?}");
            // The log was not truncated, so repairing the corruption restores every record.
            assert_eq!(fs::read(&path).unwrap(), bytes, "byte {offset}");
        }
        fs::write(&path, &intact).unwrap();
        assert_eq!(open(directory.path()).1, [vec![7; 9], vec![8], vec![9]]);
    }

    #[test]
    fn a_long_log_grows_and_stays_readable() {
        let directory = tempfile::tempdir().unwrap();
        let (mut log, _) = open(directory.path());
        for i in 0..40_u8 {
            log.append(&vec![i; 100_000]).unwrap();
            log.sync().unwrap();
        }
        drop(log);
        assert_eq!(open(directory.path()).1.len(), 40);
    }

    #[test]
    fn two_nodes_cannot_share_a_directory() {
        let directory = tempfile::tempdir().unwrap();
        let (_log, _) = open(directory.path());
        let second = Log::open::<Record>(directory.path()).unwrap_err();
        assert!(matches!(second, LogError::Locked { .. }), "{second}");
    }

    #[test]
    fn reports_the_location_of_corruption() {
        let directory = tempfile::tempdir().unwrap();
        let (mut log, _) = open(directory.path());
        for word in ["one", "two", "three"] {
            log.append(&word.as_bytes().to_vec()).unwrap();
            log.sync().unwrap();
        }
        drop(log);
        let path = directory.path().join("log");
        let mut bytes = fs::read(&path).unwrap();
        bytes[wal::HEADER + 4 + wal::HEADER + 2] ^= 0x40;
        fs::write(&path, &bytes).unwrap();
        let error = Log::open::<Record>(directory.path()).unwrap_err();
        let text = error.to_string();
        assert!(text.contains("log is damaged: log record 1 at byte 20"), "{text}");
        assert_eq!(fs::read(&path).unwrap(), bytes, "a corrupt log must be preserved for repair");
    }

    /// Writes `records`, syncing after the flagged ones. Returns the number of durable records, the file's bytes and
    /// the durable length.
    fn written(directory: &Path, records: &[(Record, bool)]) -> (usize, Vec<u8>, u64) {
        let (mut log, _) = open(directory);
        let mut durable = 0;
        for (position, (record, sync)) in records.iter().enumerate() {
            log.append(record).unwrap();
            if *sync {
                log.sync().unwrap();
                durable = position + 1;
            }
        }
        log.write().unwrap();
        let length = log.durable_length();
        drop(log);
        (durable, fs::read(directory.join("log")).unwrap(), length)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(8))]
        #[test]
        fn a_crash_at_any_byte_keeps_all_that_was_durable(
            records in prop::collection::vec((prop::collection::vec(any::<u8>(), 0..12), any::<bool>()), 1..5),
            garbage in prop::collection::vec(any::<u8>(), 0..30),
        ) {
            let directory = tempfile::tempdir().unwrap();
            let (durable, bytes, length) = written(directory.path(), &records);
            let all: Vec<Record> = records.iter().map(|(record, _)| record.clone()).collect();
            let path = directory.path().join("log");
            let end = bytes.iter().rposition(|b| *b != 0).unwrap_or(0) + 1;
            // Data that was not durable may be missing, zeroed or garbage.
            for cut in (length as usize..=end).step_by(3) {
                let mut torn = bytes[..cut.min(bytes.len())].to_vec();
                torn.extend_from_slice(&garbage);
                fs::write(&path, &torn).unwrap();
                let (mut log, found) = open(directory.path());
                prop_assert!(found.len() >= durable, "{} of {durable} durable records", found.len());
                prop_assert_eq!(&found[..], &all[..found.len()]);
                // Appends continue after the recovered records, and the torn tail does not reappear.
                log.append(&b"next".to_vec()).unwrap();
                log.sync().unwrap();
                drop(log);
                let (_, again) = open(directory.path());
                prop_assert_eq!(again.len(), found.len() + 1);
                prop_assert_eq!(&again[found.len()][..], b"next");
            }
        }
    }
}
