//! Packet capture, with a comment on each frame that the fabric interfered with.
//!
//! The forwarding thread truncates each frame to [`SNAP_LENGTH`] and puts it in a bounded queue without blocking. A
//! separate thread writes the file. If the queue or the file is full, frames are skipped, and the file's last comment
//! gives their number.

mod pcapng;

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufWriter};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::JoinHandle;
use std::time::{SystemTime, UNIX_EPOCH};

pub use duress_deploy_api::CaptureStats;

use self::pcapng::CaptureFile;
use crate::counter::add;
use crate::frame::OFFLOAD_HEADER;

/// The captured bytes per frame: all of a single packet, or the start of an offloaded frame.
const SNAP_LENGTH: usize = 1600;
/// The capacity of the queue, in frames.
const QUEUE: usize = 4096;
/// The maximum length of a comment, in bytes.
const MAX_COMMENT_BYTES: usize = 8 << 10;
/// The file size beyond which frames are skipped.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// The direction of a frame, from the host's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// Sent by the host.
    Sent,
    /// Delivered to the host.
    Received,
}

enum Entry {
    Frame { at: u64, port: usize, direction: Direction, length: usize, bytes: Box<[u8]>, comment: Cow<'static, str> },
    Note { at: u64, text: String },
    End,
}

#[derive(Debug, Default)]
struct CaptureCounters {
    frames: AtomicU64,
    /// Frames skipped because the queue was full. Written by the forwarding thread.
    queue_full: AtomicU64,
    /// Frames skipped because the file was full. Written by the capture thread.
    file_full: AtomicU64,
}

/// The producer side of a capture.
pub(crate) struct Tap {
    queue: SyncSender<Entry>,
    counters: Arc<CaptureCounters>,
}

impl Tap {
    /// Records a frame, given with its offload header, and a comment on its outcome. Only one thread may call this.
    pub(crate) fn frame(&self, port: usize, direction: Direction, frame: &[u8], comment: impl Into<Cow<'static, str>>) {
        let frame = frame.get(OFFLOAD_HEADER..).unwrap_or_default();
        let bytes = frame[..frame.len().min(SNAP_LENGTH)].into();
        let at = now();
        let length = frame.len();
        let comment = comment.into();
        if self.queue.try_send(Entry::Frame { at, port, direction, length, bytes, comment }).is_err() {
            add(&self.counters.queue_full, 1);
        }
    }

    /// Records an annotation. Blocks if the queue is full, because annotations are rare and must not be lost.
    pub(crate) fn note(&self, text: &str) {
        // Sending fails once the fabric has stopped.
        let _ = self.queue.send(Entry::Note { at: now(), text: text.to_owned() });
    }

    pub(crate) fn captured(&self) -> CaptureStats {
        self.counters.captured()
    }
}

impl CaptureCounters {
    fn captured(&self) -> CaptureStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        CaptureStats { frames: read(&self.frames), missed: read(&self.queue_full) + read(&self.file_full) }
    }
}

/// The writing thread.
#[derive(Debug)]
pub(crate) struct CaptureWriter {
    queue: SyncSender<Entry>,
    thread: JoinHandle<()>,
}

impl CaptureWriter {
    /// Starts a capture of frames at these ports, in a new file at `path`.
    pub(crate) fn start(path: &Path, ports: &[String]) -> io::Result<(CaptureWriter, Tap)> {
        let file = BufWriter::with_capacity(1 << 18, File::create(path)?);
        let mut file = CaptureFile::new(file, ports, SNAP_LENGTH as u32)?;
        file.flush()?;
        let (queue, entries) = sync_channel(QUEUE);
        let counters = Arc::new(CaptureCounters::default());
        let tap = Tap { queue: queue.clone(), counters: Arc::clone(&counters) };
        let thread = std::thread::Builder::new().name("capture".to_owned()).spawn(move || {
            if let Err(error) = write(file, &entries, &counters) {
                tracing::error!(%error, "packet capture stopped after a write error");
            }
        })?;
        Ok((CaptureWriter { queue, thread }, tap))
    }

    /// Drains the queue and stops the thread.
    pub(crate) fn finish(self) {
        // Sending fails if the thread has already exited.
        let _ = self.queue.send(Entry::End);
        if self.thread.join().is_err() {
            tracing::error!("the capture thread panicked");
        }
    }
}

fn write(
    mut file: CaptureFile<BufWriter<File>>,
    entries: &Receiver<Entry>,
    counters: &CaptureCounters,
) -> io::Result<()> {
    loop {
        let entry = match entries.try_recv() {
            Ok(entry) => Some(entry),
            // Flush whenever the queue is idle.
            Err(TryRecvError::Empty) => {
                file.flush()?;
                entries.recv().ok()
            }
            Err(TryRecvError::Disconnected) => None,
        };
        match entry {
            Some(Entry::Frame { .. }) if file.written > MAX_FILE_BYTES => add(&counters.file_full, 1),
            Some(Entry::Frame { at, port, direction, length, bytes, comment }) => {
                file.frame(port as u32, at, direction, length, &bytes, shorten(&comment))?;
                add(&counters.frames, 1);
            }
            Some(Entry::Note { at, text }) => file.note(at, shorten(&text))?,
            Some(Entry::End) | None => {
                let CaptureStats { frames, missed } = counters.captured();
                let text = format!("end of capture: {frames} frames captured, {missed} missed");
                file.note(now(), &text)?;
                if missed > 0 {
                    tracing::warn!(frames, missed, "the packet capture is incomplete");
                }
                return file.flush();
            }
        }
    }
}

/// Truncates a comment at a character boundary.
fn shorten(text: &str) -> &str {
    let mut end = text.len().min(MAX_COMMENT_BYTES);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// Nanoseconds since 1970.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_writer_drops_and_counts_frames() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("capture.pcapng");
        let (writer, tap) = CaptureWriter::start(&path, &["a".to_owned()]).unwrap();
        let sent = 50 * QUEUE as u64;
        for _ in 0..sent {
            tap.frame(0, Direction::Sent, &[0; OFFLOAD_HEADER + 3000], "");
        }
        tap.note("the last word");
        writer.finish();
        let CaptureStats { frames, missed } = tap.captured();
        assert_eq!(frames + missed, sent);
        assert!(frames > 0);
        let file = std::fs::read(&path).unwrap();
        assert!(file.len() as u64 > frames * SNAP_LENGTH as u64 && (file.len() as u64) < frames * 1700 + 10_000);
        let end = String::from_utf8_lossy(&file[file.len() - 600..]).into_owned();
        assert!(
            end.contains("the last word") && end.contains(&format!("{frames} frames captured, {missed} missed")),
            "{end}"
        );
        tap.note("ignored after finish");
    }

    #[test]
    fn comments_are_shortened_between_characters() {
        assert_eq!(shorten("short"), "short");
        let long = "é".repeat(MAX_COMMENT_BYTES);
        assert_eq!(shorten(&long).len(), MAX_COMMENT_BYTES);
        let odd = format!("x{long}");
        assert_eq!(shorten(&odd).len(), MAX_COMMENT_BYTES - 1);
    }
}
