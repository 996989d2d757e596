//! Writes the history of a simulated run in batches, because each write to a file stops for the supervisor.
//!
//! The supervisor can end the controller at any instruction. The current batch is therefore kept in a shared mapping of a
//! second file, from which [`recover_history`] completes the history.
#![expect(unsafe_code, reason = "the standard library has no mmap")]

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU64, Ordering};

use duress_core::history::{Event, EventKind, jsonl};

/// The size of a batch. The simulator's storm detection sees operations this much later.
const BATCH_BYTES: usize = 16 << 10;

/// The layout of the second file.
#[repr(C)]
struct Batch {
    /// The position of `bytes` in the history.
    offset: AtomicU64,
    /// Invariant: this many `bytes` are whole lines that belong at `offset`.
    length: AtomicU64,
    bytes: [u8; BATCH_BYTES],
}

/// A history file that is written in batches.
#[derive(Debug)]
pub(crate) struct Spool {
    history: File,
    batch_path: PathBuf,
    batch: NonNull<Batch>,
    line: Vec<u8>,
}

// SAFETY: the mapping belongs to this value alone, like a `Box`.
unsafe impl Send for Spool {}

fn batch_path(history: &Path) -> PathBuf {
    history.with_extension("pending")
}

impl Spool {
    /// Creates the history, which must not exist.
    pub(crate) fn create(path: &Path) -> io::Result<Spool> {
        let history = File::create_new(path)?;
        let batch_path = batch_path(path);
        let file = File::create_new(&batch_path)?;
        // A hole could not be filled on a full disk, which would raise SIGBUS.
        file.write_all_at(&[0; size_of::<Batch>()], 0)?;
        let size = size_of::<Batch>();
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the kernel chooses an unused address.
        let address =
            unsafe { libc::mmap(std::ptr::null_mut(), size, protection, libc::MAP_SHARED, file.as_raw_fd(), 0) };
        let batch = NonNull::new(address.cast()).filter(|_| address != libc::MAP_FAILED);
        Ok(Spool { batch: batch.ok_or_else(io::Error::last_os_error)?, history, batch_path, line: Vec::new() })
    }

    /// Appends an event.
    pub(crate) fn write(&mut self, event: &Event) -> io::Result<()> {
        let mut line = std::mem::take(&mut self.line);
        line.clear();
        jsonl::write(event, &mut line)?;
        // The supervisor follows faults and phases. Their text may also depend on the rest of the schedule, so its length
        // must not decide when later batches are written.
        let may_wait = matches!(
            event.kind,
            EventKind::Invoke(_)
                | EventKind::Complete(_)
                | EventKind::Observation(_)
                | EventKind::Sample(_)
                | EventKind::Fact(_)
        );
        // SAFETY: the mapping is aligned, any bytes are a valid `Batch`, and `self` is borrowed exclusively.
        let batch = unsafe { self.batch.as_mut() };
        let length = *batch.length.get_mut() as usize;
        match batch.bytes.get_mut(length..length + line.len()).filter(|_| may_wait) {
            Some(room) => {
                room.copy_from_slice(&line);
                batch.length.store((length + line.len()) as u64, Ordering::Release);
            }
            None => self.flush_with(&line)?,
        }
        self.line = line;
        Ok(())
    }

    /// Writes the batch and `line` to the history.
    fn flush_with(&mut self, line: &[u8]) -> io::Result<()> {
        // SAFETY: as in `write`.
        let batch = unsafe { self.batch.as_mut() };
        let lines = [&batch.bytes[..*batch.length.get_mut() as usize], line].concat();
        self.history.write_all(&lines)?;
        batch.length.store(0, Ordering::Release);
        batch.offset.fetch_add(lines.len() as u64, Ordering::Release);
        Ok(())
    }

    /// Writes the batch.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.flush_with(&[])
    }

    /// Writes the last batch.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.flush_with(&[])?;
        fs::remove_file(&self.batch_path)
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        // SAFETY: nothing else refers to the mapping.
        unsafe { libc::munmap(self.batch.as_ptr().cast(), size_of::<Batch>()) };
    }
}

/// Completes the history of a simulated run whose controller did not finish. Does nothing for any other run.
///
/// # Errors
/// If the history cannot be written.
pub fn recover_history(path: &Path) -> io::Result<()> {
    let Ok(batch) = fs::read(batch_path(path)) else { return Ok(()) };
    if let Some((offset, rest)) = batch.split_first_chunk()
        && let Some((length, bytes)) = rest.split_first_chunk()
        && let Some(lines) = bytes.get(..u64::from_ne_bytes(*length) as usize)
    {
        // The controller may have ended just after it wrote these lines, so they are not simply appended.
        let history = File::options().write(true).open(path)?;
        history.write_all_at(lines, u64::from_ne_bytes(*offset).min(history.metadata()?.len()))?;
    }
    fs::remove_file(batch_path(path))
}

#[cfg(test)]
mod tests {
    use duress_core::history::{Fact, Phase, Time};

    use super::*;

    #[test]
    fn a_history_is_complete_wherever_its_writer_ends() {
        let event = |number: usize| {
            // The largest event exceeds a batch.
            let text = "x".repeat(number * number * 7 % (BATCH_BYTES + 2_000));
            let fact = Fact { node: "n1".into(), what: "text".into(), value: text.as_str().into() };
            let kind = if number % 9 == 8 { EventKind::Phase { phase: Phase::Main } } else { EventKind::Fact(fact) };
            Event { time: Time::from(std::time::Duration::from_secs(number as u64)), kind }
        };
        let folder = tempfile::tempdir().unwrap();
        let mut recovered = 0;
        for (count, finishes) in (0..60).flat_map(|count| [(count, false), (count, true)]) {
            let path = folder.path().join(format!("{count}-{finishes}.jsonl"));
            let mut spool = Spool::create(&path).unwrap();
            let mut expected = Vec::new();
            for event in (0..count).map(event) {
                spool.write(&event).unwrap();
                jsonl::write(&event, &mut expected).unwrap();
            }
            if finishes {
                spool.finish().unwrap();
            } else {
                drop(spool);
                recovered += usize::from(fs::read(&path).unwrap() != expected);
                recover_history(&path).unwrap();
            }
            assert!(fs::read(&path).unwrap() == expected, "{count} events");
            assert!(!batch_path(&path).exists());
        }
        assert!(recovered > 0);
    }
}
