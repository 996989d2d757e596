//! Follows the nodes' logs, for their observers and for faults that wait for a log line.
//!
//! Every backend appends a node's output to a file on the controller; a remote one does so within about 50 ms. Reading
//! it here misses no line before readiness or before a kill. A thread of its own waits for writes, so an
//! idle log costs no system calls and a verbose one does not delay the clients.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use duress_core::history::{EventKind, Fact};
use duress_logs::Splitter;
use duress_logs::buffering::{BlockDetector, BufferedOutput, MAX_LINE_DELAY};
use duress_scheduler::ObservedValues;
use nix::errno::Errno;

use super::log_writes::Writes;
use super::messages::down;
use super::{Cluster, Node};
use crate::{LogObserver, NodeMessage, tasks};

/// The minimum time between reads while lines keep coming, and the poll interval if writes cannot be watched.
const READ_INTERVAL: Duration = Duration::from_millis(1);
/// How often the history confirms that a role from a log is still current.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(300);
/// The size of one read. The node is locked until its lines are handled.
const CHUNK_BYTES: usize = 16 << 10;

/// The read position in one node's log.
#[derive(Default)]
pub(super) struct NodeLog {
    /// `None` while nothing needs the log.
    file: Option<File>,
    offset: u64,
    splitter: Splitter,
    /// Watches for output in blocks, if the verdict depends on it, with the start of its clock.
    blocks: Option<(BlockDetector, Instant)>,
    /// The observer of the latest incarnation, whether or not that still runs.
    observer: Option<LogObserver>,
    /// The number of role confirmations in this incarnation.
    confirmations: u64,
    /// The latest values from the log and from polls.
    values: ObservedValues,
}

impl NodeLog {
    pub(super) fn is_observed(&self) -> bool {
        self.observer.is_some()
    }

    /// Whether the log ends with a block that cuts a line.
    fn is_cut(&self) -> bool {
        self.blocks.is_some_and(|(blocks, _)| blocks.is_cut())
    }

    /// Whether the verdict depends on the lines.
    fn is_checked(&self) -> bool {
        self.blocks.is_some() || self.observer.as_ref().is_some_and(|observer| observer.reader.is_some())
    }
}

impl Cluster {
    /// Reads the rest of the previous incarnation's log, and hands all later lines to `observer`.
    pub(super) fn observe_next_incarnation(
        self: &Arc<Self>,
        node: usize,
        state: &mut Node,
        mut observer: Option<LogObserver>,
        checks_output: bool,
    ) -> io::Result<()> {
        self.read_to_end(node, state);
        self.record_buffering(node, state);
        for fact in observer.iter_mut().flat_map(|observer| observer.facts.drain(..)) {
            self.recorder.record(EventKind::Fact(fact));
        }
        state.report = None;
        state.awaits_last_poll = observer.as_ref().is_some_and(|observer| observer.has_polls);
        // A kill can cut a line in the middle of a number, so an unfinished line is dropped.
        let blocks = checks_output.then(|| (BlockDetector::default(), Instant::now()));
        state.log = NodeLog { observer, blocks, ..NodeLog::default() };
        if state.log.is_checked() || self.scheduler.lock().awaits_logs() {
            if !self.follows_logs.swap(true, Ordering::SeqCst) {
                self.follow_logs()?;
            }
            let file = File::open(self.log(node))?;
            (state.log.offset, state.log.file) = (file.metadata()?.len(), Some(file));
        }
        Ok(())
    }

    /// Reads all that the nodes have logged, and stops observing them.
    pub(crate) fn finish_logs(&self) {
        for (node, state) in self.nodes.iter().enumerate() {
            let mut state = state.lock();
            self.read_pending(node, &mut state);
            if state.log.is_cut() {
                // The node may be in the middle of writing its last line.
                std::thread::sleep(MAX_LINE_DELAY / 2);
                self.read_pending(node, &mut state);
            }
            self.record_buffering(node, &state);
            state.log = NodeLog::default();
        }
    }

    fn read_pending(&self, node: usize, state: &mut Node) {
        if let Some(process) = state.process.as_ref().filter(|_| state.log.is_checked()) {
            // A remote host sends its pending output before it replies.
            process.state();
        }
        self.read_to_end(node, state);
    }

    /// Records that the end of the incarnation's output may be missing, if it came in blocks.
    fn record_buffering(&self, node: usize, state: &Node) {
        if state.log.blocks.is_some_and(|(blocks, _)| blocks.is_buffered()) {
            let buffered = BufferedOutput { node: self.node_names[node].clone(), incarnation: state.incarnation };
            self.recorder.record(EventKind::Fact(buffered.to_fact()));
        }
    }

    /// Creates the logs, and starts to read them until the cluster is dropped.
    fn follow_logs(self: &Arc<Self>) -> io::Result<()> {
        let paths: Vec<PathBuf> = (0..self.nodes.len()).map(|node| self.log(node)).collect();
        for path in &paths {
            path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
            OpenOptions::new().append(true).create(true).open(path)?;
        }
        let writes =
            Writes::watch(&*self.site, &paths).inspect_err(|error| tracing::info!("polling the logs: {error}")).ok();
        let cluster = Arc::downgrade(self);
        tasks::spawn(confirm_roles(cluster.clone(), self.timeouts.scaled(CONFIRM_INTERVAL)));
        std::thread::spawn(move || follow(&cluster, paths.len(), writes));
        Ok(())
    }

    /// Reads as much as the log holds now, however fast it grows.
    pub(super) fn read_to_end(&self, node: usize, state: &mut Node) {
        let Some(Ok(metadata)) = state.log.file.as_ref().map(File::metadata) else { return };
        while state.log.offset < metadata.len() && self.read_chunk(node, state) > 0 {}
    }

    /// Handles the next lines of a log, and returns the number of bytes read. If a log stays unreadable, its faults are
    /// reported as never triggered, and its invariants as unchecked.
    fn read_chunk(&self, node: usize, state: &mut Node) -> usize {
        let Some(file) = &state.log.file else { return 0 };
        let mut chunk = [0; CHUNK_BYTES];
        let read = file.read_at(&mut chunk, state.log.offset).unwrap_or(0);
        state.log.offset += read as u64;
        // A report reads the clock, so a later window would otherwise change a simulated run.
        let triggers = read > 0 && self.scheduler.lock().listens_to_logs();
        for line in state.log.splitter.push(&chunk[..read]) {
            self.observe_line(node, state, line.raw());
            if triggers {
                self.scheduler.notify(|scheduler, now| scheduler.log_line(node, line.raw(), now));
            }
        }
        if let Some((blocks, began)) = state.log.blocks.as_mut() {
            blocks.read(read, state.log.splitter.is_in_line(), began.elapsed());
        }
        read
    }

    /// Records a fact that a node has reported, and fires the triggers that wait for a change of its values.
    pub(super) fn record_fact(&self, node: usize, state: &mut Node, fact: Fact) {
        let changes = state.log.values.update(&fact);
        self.recorder.record(EventKind::Fact(fact));
        for (name, _) in changes {
            let listens = self.scheduler.lock().listens_to_changes(&name);
            if listens {
                self.scheduler.notify(|scheduler, now| scheduler.change(node, &name, now));
            }
        }
    }

    fn observe_line(&self, node: usize, state: &mut Node, line: &str) {
        let Some(read) = state.log.observer.as_mut().and_then(|observer| observer.reader.as_mut()) else { return };
        for message in read(line) {
            match message {
                NodeMessage::Fact(fact) => self.record_fact(node, state, fact),
                NodeMessage::Report(report) if state.process.is_some() => self.handle_report(node, state, report),
                // The node did lead in that term, although it is gone by now.
                NodeMessage::Report(report) if report.leads => {
                    let down = down(&report);
                    self.recorder.record_pair(EventKind::Observation(report), Some(down));
                }
                _ => {}
            }
        }
    }
}

/// Reads each log when `writes` reports it, or else at intervals.
fn follow(cluster: &Weak<Cluster>, count: usize, mut writes: Option<Writes>) {
    let mut unread = vec![true; count];
    let mut last_read = None::<Instant>;
    while let Some(cluster) = cluster.upgrade() {
        for (node, (state, is_unread)) in cluster.nodes.iter().zip(&mut unread).enumerate() {
            let mut state = state.lock();
            *is_unread = (*is_unread || state.log.is_cut()) && cluster.read_chunk(node, &mut state) == CHUNK_BYTES;
        }
        drop(cluster);
        if unread.contains(&true) {
            // A verbose log must not hide the writes to the others.
            unread.fill(true);
            continue;
        }
        let is_busy = last_read.replace(Instant::now()).is_some_and(|last| last.elapsed() < READ_INTERVAL);
        if is_busy || writes.is_none() {
            std::thread::sleep(READ_INTERVAL);
        }
        writes.take_if(|writes| writes.wait(&mut unread).is_err_and(|errno| errno != Errno::EINTR));
        if writes.is_none() {
            unread.fill(true);
        }
    }
}

/// Records from time to time that each node's log has no unread change of role. The split-brain checker relies on a
/// role only between such confirmations. Also looks whether a cut line is still unfinished.
async fn confirm_roles(cluster: Weak<Cluster>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(cluster) = cluster.upgrade() else { return };
        for (node, state) in cluster.nodes.iter().enumerate() {
            // A node that is busy gets its confirmation next time.
            let Some(mut state) = state.try_lock() else { continue };
            if state.log.is_cut() {
                cluster.read_chunk(node, &mut state);
            }
            let has_roles = state.log.observer.as_ref().is_some_and(|observer| observer.has_roles);
            if has_roles && cluster.read_chunk(node, &mut state) < CHUNK_BYTES && state.report.is_some() {
                state.log.confirmations += 1;
                cluster.role_confirmed(node, state.log.confirmations);
            }
        }
    }
}
