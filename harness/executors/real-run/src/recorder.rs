//! Timestamps, orders and writes the events of a run.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use duress_core::history::{Event, EventKind, Time, jsonl};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::spool::Spool;

/// Receives every recorded event, and returns true to end the main phase. Runs on the writer thread.
pub type OnlineCheck = Box<dyn FnMut(&Event) -> bool + Send>;

/// How many events may wait for the writer. A disk that falls further behind ends the run, because neither
/// dropping events nor delaying clients and faults would leave a truthful history.
const MAX_QUEUED: usize = 500_000;
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Records events in the order in which they happen and streams them to a file.
///
/// An event's time is taken under the lock that also orders it, so that the file's order is the
/// order of times. A thread of its own writes: a slow disk delays neither clients nor faults.
#[derive(Clone, Debug)]
pub struct Recorder {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    started: Instant,
    queue: Mutex<Option<Sink>>,
    /// Whether the online checker has requested the end of the main phase.
    stop: watch::Receiver<bool>,
    /// How many events have been recorded and not yet taken by the writer.
    queued: Arc<AtomicUsize>,
    max_queued: usize,
    /// Whether the writer has met an error, or its queue has overflowed.
    broken: watch::Sender<bool>,
    writer: Mutex<Option<JoinHandle<io::Result<()>>>>,
}

#[derive(Debug)]
enum Sink {
    /// The queue of the writer thread.
    Writer(Sender<Event>),
    /// The file, or the first error in writing to it.
    File(io::Result<Spool>),
}

impl Recorder {
    /// Starts a history in a new file, optionally with an online checker.
    ///
    /// # Errors
    /// If the file exists or can't be created.
    pub fn create(path: &Path, online_checker: Option<OnlineCheck>) -> io::Result<Recorder> {
        Recorder::writing_to(File::create_new(path)?, online_checker, MAX_QUEUED)
    }

    /// Starts a history without a writer thread. In virtual time a write never waits, and a thread switch is costly.
    pub(crate) fn create_synchronous(path: &Path) -> io::Result<Recorder> {
        Ok(Recorder {
            shared: Arc::new(Shared {
                queue: Mutex::new(Some(Sink::File(Ok(Spool::create(path)?)))),
                started: Instant::now(),
                stop: watch::channel(false).1,
                queued: Arc::default(),
                max_queued: usize::MAX,
                broken: watch::Sender::new(false),
                writer: Mutex::default(),
            }),
        })
    }

    fn writing_to(
        file: impl Write + Send + 'static,
        online_checker: Option<OnlineCheck>,
        max_queued: usize,
    ) -> io::Result<Self> {
        let (sender, receiver) = channel();
        let (seen, stop) = watch::channel(false);
        let broken = watch::Sender::new(false);
        let queued = Arc::new(AtomicUsize::new(0));
        let failed = broken.clone();
        let waiting = queued.clone();
        let writer = std::thread::Builder::new().name("recorder".into()).spawn(move || {
            let result = write_all(receiver, file, online_checker, &seen, &waiting);
            if result.is_err() {
                failed.send_replace(true);
            }
            result
        })?;
        Ok(Recorder {
            shared: Arc::new(Shared {
                started: Instant::now(),
                queue: Mutex::new(Some(Sink::Writer(sender))),
                stop,
                queued,
                max_queued,
                broken,
                writer: Mutex::new(Some(writer)),
            }),
        })
    }

    /// The time since the run began.
    pub fn now(&self) -> Time {
        Time::from(self.shared.started.elapsed())
    }

    /// The moment that the history's times count from.
    pub fn started(&self) -> Instant {
        self.shared.started
    }

    /// Waits until the online checker ends the main phase. Never returns if there is no checker.
    pub async fn stop_requested(&self) {
        becomes_true(self.shared.stop.clone()).await;
    }

    /// Waits until events can no longer be written, for example because the disk is full. [`finish`](Recorder::finish)
    /// returns the cause.
    pub async fn broken(&self) {
        becomes_true(self.shared.broken.subscribe()).await;
    }

    /// Records an event as happening now. After [`finish`](Recorder::finish) it is dropped.
    pub fn record(&self, kind: EventKind) -> Time {
        self.record_pair(kind, None)
    }

    /// Records an event and optionally a second one, which directly follows it and has the same time.
    pub(crate) fn record_pair(&self, kind: EventKind, second: Option<EventKind>) -> Time {
        let count = 1 + usize::from(second.is_some());
        let mut queue = self.shared.queue.lock();
        let time = self.now();
        if queue.is_some() && self.shared.queued.fetch_add(count, Ordering::Relaxed) >= self.shared.max_queued {
            // Closing the queue leaves a history without gaps, which only ends early.
            *queue = None;
            self.shared.broken.send_replace(true);
        }
        for event in std::iter::once(kind).chain(second).map(|kind| Event { time, kind }) {
            match &mut *queue {
                // A writer that is gone has met an error, which `finish` reports.
                Some(Sink::Writer(sender)) => drop(sender.send(event)),
                Some(Sink::File(Ok(file))) => {
                    if let Err(error) = file.write(&event) {
                        *queue = Some(Sink::File(Err(error)));
                        self.shared.broken.send_replace(true);
                    }
                }
                Some(Sink::File(Err(_))) | None => {}
            }
        }
        time
    }

    /// Hands the events so far to the file, for a reader that tolerates a history without its end.
    pub(crate) async fn flush(&self) {
        if let Some(Sink::File(Ok(file))) = &mut *self.shared.queue.lock() {
            // The events stay in the batch, so the next write reports the error.
            let _ = file.flush();
            return;
        }
        while self.shared.queued.load(Ordering::Relaxed) > 0 && !*self.shared.broken.borrow() {
            tokio::time::sleep(FLUSH_POLL_INTERVAL).await;
        }
    }

    /// Waits until everything is in the file.
    ///
    /// # Errors
    /// When some of it could not be written.
    pub fn finish(&self) -> io::Result<()> {
        if let Some(Sink::File(file)) = self.shared.queue.lock().take() {
            return file.and_then(Spool::finish);
        }
        let writer = self.shared.writer.lock().take();
        match writer.map(JoinHandle::join) {
            Some(Ok(Ok(()))) if *self.shared.broken.borrow() => {
                Err(io::Error::other(format!("the disk fell more than {} events behind", self.shared.max_queued)))
            }
            Some(Ok(result)) => result,
            Some(Err(_)) => Err(io::Error::other("the history writer panicked")),
            None => Ok(()),
        }
    }
}

async fn becomes_true(mut seen: watch::Receiver<bool>) {
    if seen.wait_for(|seen| *seen).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Writes events as they arrive, batching those that queued up during the previous write.
fn write_all(
    events: Receiver<Event>,
    mut file: impl Write,
    mut online_checker: Option<OnlineCheck>,
    seen: &watch::Sender<bool>,
    queued: &AtomicUsize,
) -> io::Result<()> {
    let mut buffer = Vec::new();
    let mut observe = |event: &Event| {
        queued.fetch_sub(1, Ordering::Relaxed);
        if let Some(check) = &mut online_checker
            && check(event)
        {
            seen.send_replace(true);
            online_checker = None;
        }
    };
    while let Ok(first) = events.recv() {
        buffer.clear();
        jsonl::write(&first, &mut buffer)?;
        observe(&first);
        for event in events.try_iter().take(1000) {
            jsonl::write(&event, &mut buffer)?;
            observe(&event);
        }
        file.write_all(&buffer)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    use duress_core::history::Phase;

    use super::*;

    #[test]
    fn a_stalled_disk_ends_the_recording_instead_of_filling_memory() {
        // An unread socket blocks the writer once its buffer is full.
        let (file, mut reader) = UnixStream::pair().unwrap();
        let recorder = Recorder::writing_to(file, None, 100).unwrap();
        for _ in 0..100_000 {
            recorder.record(EventKind::Phase { phase: Phase::Main });
        }
        assert!(*recorder.shared.broken.borrow());
        let mut written = String::new();
        reader.read_to_string(&mut written).unwrap();
        assert!((100..100_000).contains(&written.lines().count()));
        assert_eq!(recorder.finish().unwrap_err().to_string(), "the disk fell more than 100 events behind");
    }
}
