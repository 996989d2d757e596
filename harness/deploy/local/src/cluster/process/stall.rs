//! Holds single threads of a process with ptrace, because a stop signal would stop all of them.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{fs, io};

use nix::sys::ptrace;
use nix::unistd::Pid;

use super::LocalProcess;
use crate::DeployError;
use crate::cluster::procfs;

/// The time for which threads are watched, in order to choose one that works.
const SAMPLE_TIME: Duration = Duration::from_millis(20);
/// A killed process cannot be reaped while one of its threads is traced, so the tracer looks this often.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A stalled thread.
#[derive(Debug)]
pub(super) struct Stall {
    tid: u32,
    /// `None` while the process is paused. A traced thread would hide from /proc that it has stopped.
    tracer: Option<Tracer>,
}

/// A thread that traces another, and lets it go by exiting.
#[derive(Debug)]
struct Tracer {
    release: mpsc::Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Tracer {
    fn hold(tid: u32) -> io::Result<Tracer> {
        let (release, released) = mpsc::channel();
        let (report, outcome) = mpsc::channel();
        let work = move || {
            let target = Pid::from_raw(tid as i32);
            let seized = ptrace::seize(target, ptrace::Options::empty()).and_then(|()| ptrace::interrupt(target));
            let _ = report.send(seized);
            while seized.is_ok()
                && released.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout)
                && procfs::thread_state(tid).is_some()
            {}
            // The exit detaches too, but only after the thread has been joined.
            let _ = ptrace::detach(target, None);
        };
        let tracer = Tracer { release, thread: Some(thread::Builder::new().name("stall".into()).spawn(work)?) };
        outcome.recv().map_err(io::Error::other)??;
        Ok(tracer)
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        let _ = self.release.send(());
        // The thread cannot panic.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl LocalProcess {
    /// The time for which each thread of the process and its descendants has run, in nanoseconds.
    fn run_times(&self) -> BTreeMap<u32, u64> {
        let tasks = |pid| fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
        let read = |task: fs::DirEntry| {
            let statistics = fs::read_to_string(task.path().join("schedstat")).unwrap_or_default();
            let time = statistics.split(' ').next().and_then(|time| time.parse().ok()).unwrap_or_default();
            Some((task.file_name().to_str()?.parse().ok()?, time))
        };
        self.target.tree.all().into_iter().flat_map(tasks).filter_map(read).collect()
    }

    /// Holds a thread that has just run, or any thread if none has.
    pub(crate) fn stall_thread(&self, choice: u64) -> Result<(), DeployError> {
        if self.clock.is_some() {
            return Err(DeployError::kernel("hold a thread", io::Error::other("the process is traced for its clock")));
        }
        let before = self.run_times();
        thread::sleep(SAMPLE_TIME);
        let after = self.run_times();
        let paused = self.target.paused.lock();
        let mut stalls = self.stalls.lock();
        let free = after.iter().filter(|(tid, _)| stalls.iter().all(|stall| stall.tid != **tid));
        let (busy, idle): (Vec<_>, Vec<_>) = free.partition(|(tid, time)| before.get(tid) != Some(time));
        let candidates = if busy.is_empty() { idle } else { busy };
        // Earlier faults hold all threads.
        let Some(index) = (choice as usize).checked_rem(candidates.len()) else { return Ok(()) };
        let tid = *candidates[index].0;
        let tracer = (!*paused).then(|| Tracer::hold(tid)).transpose();
        stalls.push(Stall { tid, tracer: tracer.map_err(|e| DeployError::kernel(format!("hold thread {tid}"), e))? });
        Ok(())
    }

    /// Ends or resumes the tracing of the stalled threads.
    pub(super) fn trace_stalled_threads(&self, is_traced: bool) {
        for stall in self.stalls.lock().iter_mut().filter(|stall| stall.tracer.is_some() != is_traced) {
            stall.tracer = is_traced.then(|| Tracer::hold(stall.tid).ok()).flatten();
        }
    }

    pub(crate) fn release_threads(&self) {
        self.stalls.lock().clear();
    }

    /// The number of stalled threads that /proc shows as stopped.
    pub(crate) fn stalled_threads(&self) -> usize {
        let is_held = |stall: &&Stall| matches!(procfs::thread_state(stall.tid), Some(b't' | b'T'));
        self.stalls.lock().iter().filter(is_held).count()
    }
}
