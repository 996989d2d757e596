//! The thread that owns the log.
//!
//! The driver must never wait for a disk, so writes go to a thread of their own. It takes
//! everything that is queued at once and makes it durable with one write and one `fdatasync`:
//! the slower the disk, the larger the groups (group commit).

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};

use duress_target_api::wal::Encode;
use parking_lot::{Condvar, Mutex};
use tokio::sync::watch;

use crate::log::{Log, LogError};

/// An operation for the disk thread. Tasks run in order.
pub(crate) enum DiskTask {
    /// Append a record.
    Append(Box<dyn Encode>),
    /// Replace the log.
    Rewrite(Box<dyn Records>),
    /// Make all earlier writes durable and report the progress.
    Sync,
}

/// A type-erased list of records.
pub(crate) trait Records: Send {
    fn record(&self, index: usize) -> Option<&dyn Encode>;
}

impl<R: Encode> Records for Vec<R> {
    fn record(&self, index: usize) -> Option<&dyn Encode> {
        Some(self.get(index)?)
    }
}

/// The progress of the disk thread.
#[derive(Clone, Debug)]
pub(crate) enum DiskProgress {
    /// The number of durable writes in this incarnation.
    Durable(u64),
    /// A write or a sync failed; the thread has ended and nothing more is durable.
    Failed(Arc<LogError>),
}

/// A handle to the disk thread.
pub(crate) struct DiskThread {
    shared: Arc<DiskThreadState>,
    /// Tasks buffered since the last [`submit`](Self::submit).
    buffered: Vec<DiskTask>,
    thread: Option<JoinHandle<()>>,
}

struct DiskThreadState {
    queue: Mutex<DiskQueue>,
    wake: Condvar,
    /// Tasks queued or in progress.
    backlog: AtomicUsize,
}

struct DiskQueue {
    tasks: Vec<DiskTask>,
    closed: bool,
}

impl DiskThread {
    /// Starts the thread. The receiver reports durable progress and failures.
    pub(crate) fn start(log: Log) -> std::io::Result<(DiskThread, watch::Receiver<DiskProgress>)> {
        let queue = Mutex::new(DiskQueue { tasks: Vec::new(), closed: false });
        let shared = Arc::new(DiskThreadState { queue, wake: Condvar::new(), backlog: AtomicUsize::new(0) });
        let (progress, receiver) = watch::channel(DiskProgress::Durable(0));
        let thread_state = Arc::clone(&shared);
        let thread = thread::Builder::new().name("disk".into()).spawn(move || {
            if let Err(error) = run(log, &thread_state, &progress) {
                progress.send_replace(DiskProgress::Failed(Arc::new(error)));
            }
        })?;
        Ok((DiskThread { shared, buffered: Vec::new(), thread: Some(thread) }, receiver))
    }

    /// Buffers a task until the next [`submit`](Self::submit).
    pub(crate) fn push(&mut self, task: DiskTask) {
        self.buffered.push(task);
    }

    /// Passes the buffered tasks to the thread.
    pub(crate) fn submit(&mut self) {
        if self.buffered.is_empty() {
            return;
        }
        self.shared.backlog.fetch_add(self.buffered.len(), Ordering::Relaxed);
        let mut queue = self.shared.queue.lock();
        if queue.tasks.is_empty() {
            mem::swap(&mut queue.tasks, &mut self.buffered);
        } else {
            queue.tasks.append(&mut self.buffered);
        }
        drop(queue);
        self.shared.wake.notify_one();
    }

    /// The number of pending or running tasks, used for backpressure.
    pub(crate) fn backlog(&self) -> usize {
        self.shared.backlog.load(Ordering::Relaxed) + self.buffered.len()
    }
}

impl Drop for DiskThread {
    /// Waits for the thread to finish the submitted tasks and exit.
    fn drop(&mut self) {
        self.shared.queue.lock().closed = true;
        self.shared.wake.notify_one();
        if let Some(thread) = self.thread.take() {
            // A panic of the thread has been printed by its hook, and the driver sees its channel close.
            let _ = thread.join();
        }
    }
}

fn run(mut log: Log, shared: &DiskThreadState, progress: &watch::Sender<DiskProgress>) -> Result<(), LogError> {
    let mut tasks: Vec<DiskTask> = Vec::new();
    let mut position = 0;
    loop {
        let mut queue = shared.queue.lock();
        shared.wake.wait_while(&mut queue, |queue| queue.tasks.is_empty() && !queue.closed);
        mem::swap(&mut queue.tasks, &mut tasks);
        drop(queue);
        if tasks.is_empty() {
            return log.write();
        }
        let count = tasks.len();
        let mut sync = false;
        for task in tasks.drain(..) {
            match task {
                DiskTask::Append(record) => {
                    log.append(&*record)?;
                    position += 1;
                }
                DiskTask::Rewrite(records) => {
                    log.rewrite(&(0..).map_while(|index| records.record(index)).collect::<Vec<_>>())?;
                    position += 1;
                }
                DiskTask::Sync => sync = true,
            }
        }
        if sync {
            log.sync()?;
            progress.send_replace(DiskProgress::Durable(position));
        } else {
            log.write()?;
        }
        shared.backlog.fetch_sub(count, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_reported_durable_survive_reopening() {
        let directory = tempfile::tempdir().unwrap();
        let (log, _) = Log::open::<u32>(directory.path()).unwrap();
        let (mut disk, mut progress) = DiskThread::start(log).unwrap();
        for record in 0..500_u32 {
            disk.push(DiskTask::Append(Box::new(record)));
            disk.push(DiskTask::Sync);
            disk.submit();
        }
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let end = runtime.block_on(progress.wait_for(|progress| matches!(progress, DiskProgress::Durable(500))));
        assert!(end.is_ok());
        drop(end);
        drop(disk);
        assert_eq!(Log::open::<u32>(directory.path()).unwrap().1, (0..500).collect::<Vec<_>>());
    }
}
