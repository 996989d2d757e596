//! Handles and records the messages that processes send over their control channels.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use duress_core::history::exits::ExitReason;
use duress_core::history::observed::{ROLE_POLLS, SidecarExit};
use duress_core::history::{EventKind, Host, NodeReport, Sample};
use duress_deploy_api::Exit;
use duress_scheduler::NodeSnapshot;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::excuses::ExitKind;
use super::{Cluster, Node, SetupState, data_directory};
use crate::error::LogTail;
use crate::frames::Receiver;
use crate::tasks;
use crate::{NOTICES, NodeMessage, RunError};

/// The observation that the leader of a report has lost its process.
pub(super) fn down(report: &NodeReport) -> EventKind {
    EventKind::Observation(NodeReport { role: Some("down".into()), leads: false, leader: None, ..report.clone() })
}

impl Cluster {
    /// The latest report of each node; `None` if the node is down or has not reported.
    pub(crate) fn reports(&self) -> Vec<Option<NodeReport>> {
        self.nodes.iter().map(|node| node.lock().report.clone()).collect()
    }

    /// A node's latest report, if it arrived after `since`.
    pub(crate) fn report_after(&self, node: usize, since: std::time::Instant) -> Option<NodeReport> {
        let node = self.nodes[node].lock();
        node.report.clone().filter(|_| node.reported_at > Some(since))
    }

    /// The state of each node, for the fault scheduler.
    pub(crate) fn node_views(&self) -> Vec<NodeSnapshot> {
        let node_views = |node: &Mutex<Node>| {
            let node = node.lock();
            let leader = node.report.as_ref().filter(|report| report.leads);
            NodeSnapshot {
                is_up: node.process.is_some(),
                leader_term: leader.map(|report| report.term.unwrap_or_default()),
            }
        };
        self.nodes.iter().map(node_views).collect()
    }

    /// Stores and records a report of the running incarnation.
    pub(super) fn handle_report(&self, node: usize, state: &mut Node, report: NodeReport) {
        // Checkpoints carry no role. A status that shows only progress is not recorded.
        let checkpoint = report.role.is_none();
        let changed = state.report.as_ref().is_none_or(|last| {
            (&last.role, last.leads, last.term, &last.leader)
                != (&report.role, report.leads, report.term, &report.leader)
        });
        if !checkpoint {
            state.reported_at = Some(std::time::Instant::now());
        }
        if !checkpoint || state.report.is_none() {
            state.report = Some(report.clone());
        }
        self.scheduler.report(node, &report);
        if checkpoint || changed {
            self.recorder.record(EventKind::Observation(report));
        }
    }

    /// Records that a leader loses its process during maintenance. No fault event marks that moment, so checkers would
    /// otherwise take the node for a leader until its next report.
    pub(super) fn end_leadership(&self, node: usize, state: &Node) {
        if let Some(report) =
            state.report.as_ref().filter(|report| report.leads && self.members.maintenance_reason(node).is_some())
        {
            self.recorder.record(down(report));
        }
    }

    /// Handles the end of an incarnation: restarts the node if the target asks for that, and records the exit otherwise.
    fn exited(self: &Arc<Self>, node: usize, incarnation: u64) {
        let process = Some(self.nodes[node].lock())
            .filter(|state| state.incarnation == incarnation)
            .and_then(|s| s.process.clone());
        let name = &self.node_names[node];
        if let Some(exit) = process.and_then(|process| process.wait(Duration::ZERO).ok().flatten())
            && (self.schedule_restart(node, exit) || self.target_replaces(node, exit))
        {
            tracing::info!("{name} exited ({exit}); restarting");
            if let Err(error) = self.replace_process(node, Some(incarnation)) {
                tracing::warn!("cannot restart {name}: {error}");
            }
        }
        // Does nothing if the incarnation was replaced.
        self.handle_channel_closed(node, incarnation);
    }

    /// Whether the target wants another process after this exit, such as an idle one in place of a job.
    fn target_replaces(&self, node: usize, exit: Exit) -> bool {
        let data = data_directory(&self.directory, &self.node_names[node]);
        let is_clean = exit.0 == 0;
        let replaces = self.target.restarts(node, &data, is_clean, !self.scheduler.has_begun());
        if replaces && is_clean {
            self.nodes[node].lock().has_completed = true;
            self.record_excused(node, ExitReason::Completed, None);
        }
        replaces
    }

    /// Starts the nodes that wait for others, until some node exits without ever having been ready. That may never happen.
    pub(crate) async fn failed_start(self: &Arc<Self>) -> RunError {
        loop {
            if let Err(error) = self.start_waiting_nodes(false) {
                return error;
            }
            let has_exited =
                |node: &usize| self.members.contains(*node) && self.has_started(*node) && !self.is_up(*node);
            if let Some(node) = (0..self.nodes.len()).filter(has_exited).find(|node| *self.ready[*node].borrow() == 0) {
                let log = self.log(node);
                return RunError::Ended { node: self.node_names[node].clone(), end: LogTail::read(&log), log };
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    fn setup_progressed(&self, node: usize, incarnation: u64, setup: SetupState) {
        let mut state = self.nodes[node].lock();
        if state.is_running(incarnation) {
            state.setup = setup;
        }
    }

    /// Records that a node is still in the role that was last recorded.
    pub(super) fn role_confirmed(&self, node: usize, count: u64) {
        let host = self.node_names[node].clone();
        let value = count as f64;
        self.recorder.record(EventKind::Sample(Sample { host, what: ROLE_POLLS.into(), value }));
    }

    /// Records the exit of a sidecar, unless its node is being stopped. The exit is expected under the same
    /// conditions as the exit of the node itself, and when the sidecar finished successfully.
    fn sidecar_exited(&self, node: usize, incarnation: u64, name: &str, status: i32) {
        let state = self.nodes[node].lock();
        if !state.is_running(incarnation) {
            return;
        }
        let excuse = self.excuse(node, &state, ExitKind::of_code(status)).filter(|_| status != 0);
        if let Some(excuse) = &excuse {
            self.record_excused(node, excuse.reason(), Some(name));
        }
        let expected = status == 0 || excuse.is_some();
        let exit = SidecarExit { node: self.node_names[node].clone(), name: name.into(), status, expected };
        if !expected {
            *self.last_crashed.lock() = Some(exit.node.clone());
        }
        self.recorder.record(EventKind::Fact(exit.to_fact()));
    }

    /// Writes each node's latest report next to its log.
    pub(crate) fn write_statuses(&self) -> io::Result<()> {
        for (name, report) in self.node_names.iter().zip(self.reports()) {
            let path = self.directory.join("nodes").join(name.as_str()).join("status.json");
            let text = serde_json::to_string_pretty(&report).map_err(io::Error::other)?;
            std::fs::write(path, text + "\n")?;
        }
        Ok(())
    }
}

/// Handles the messages of one incarnation until its channel closes or, for a node with a monitor, until `exit_signal`
/// fires.
pub(super) async fn listen(
    cluster: Arc<Cluster>,
    node: usize,
    incarnation: u64,
    mut from: Receiver,
    exit_signal: Option<oneshot::Receiver<()>>,
) {
    match exit_signal {
        None => receive_messages(&cluster, node, incarnation, &mut from).await,
        Some(mut exit_signal) => {
            tokio::select! {
                () = receive_messages(&cluster, node, incarnation, &mut from) => {
                    let _ = exit_signal.await;
                }
                _ = &mut exit_signal => {}
            }
        }
    }
    let _ = tasks::blocking(move || cluster.exited(node, incarnation)).await;
}

async fn receive_messages(cluster: &Arc<Cluster>, node: usize, incarnation: u64, from: &mut Receiver) {
    loop {
        let frame = match from.next().await {
            Ok(Some(frame)) => frame,
            Ok(None) => break,
            Err(e) => {
                tracing::warn!(node = %cluster.node_names[node], "control channel: {e}");
                break;
            }
        };
        match cluster.target.node_message(node, &frame) {
            Ok(None) => {}
            // These would be about operations that no checker knows. Observed values are only compared with each other.
            Ok(Some(NodeMessage::Fact(_) | NodeMessage::Sent { .. }))
                if cluster.is_closing.load(Ordering::SeqCst) && !cluster.nodes[node].lock().log.is_observed() => {}
            Ok(Some(NodeMessage::Ready)) => {
                cluster.handle_ready(node, incarnation);
                cluster.ready[node].send_replace(incarnation);
            }
            Ok(Some(NodeMessage::StopSignal(signal))) => cluster.nodes[node].lock().stop.signal = signal,
            Ok(Some(NodeMessage::Healthy)) => cluster.nodes[node].lock().was_healthy = true,
            Ok(Some(NodeMessage::NotReady(reason))) => {
                if incarnation == 1 {
                    tracing::warn!(target: NOTICES, "{reason}");
                }
            }
            Ok(Some(NodeMessage::Report(report))) => {
                let mut state = cluster.nodes[node].lock();
                if state.is_running(incarnation) {
                    cluster.handle_report(node, &mut state, report);
                }
            }
            Ok(Some(NodeMessage::Fact(fact))) => {
                // An observed value would be attributed to the incarnation that has started meanwhile.
                let mut state = cluster.nodes[node].lock();
                if state.incarnation == incarnation || !state.log.is_observed() {
                    // The lines that a node logged before it became ready must precede that fact.
                    cluster.read_to_end(node, &mut state);
                    cluster.record_fact(node, &mut state, fact);
                }
            }
            Ok(Some(NodeMessage::Sent { messages, bytes })) => {
                for (metric, count) in [("messages", Some(messages)), ("bytes", bytes)] {
                    if let Some(count) = count {
                        let host = cluster.node_names[node].clone();
                        let value = count as f64;
                        cluster.recorder.record(EventKind::Sample(Sample { host, what: metric.into(), value }));
                    }
                }
            }
            Ok(Some(NodeMessage::SetupStarted(within))) => {
                cluster.setup_progressed(node, incarnation, SetupState::Running(Instant::now() + within));
            }
            Ok(Some(NodeMessage::SetupFailed(why))) => {
                cluster.setup_progressed(node, incarnation, SetupState::Failed(why))
            }
            Ok(Some(NodeMessage::RoleConfirmed(count))) => {
                if cluster.nodes[node].lock().is_running(incarnation) {
                    cluster.role_confirmed(node, count);
                }
            }
            Ok(Some(NodeMessage::LastPollAnswered)) => {
                let mut state = cluster.nodes[node].lock();
                state.awaits_last_poll &= state.incarnation != incarnation;
            }
            Ok(Some(NodeMessage::SidecarExited { name, status })) => {
                cluster.sidecar_exited(node, incarnation, &name, status)
            }
            Ok(Some(NodeMessage::Tampered(tampered))) => cluster.nodes[node].lock().tampered = tampered,
            Ok(Some(NodeMessage::Fence(victim))) => {
                let cluster = cluster.clone();
                tasks::blocking(move || {
                    if let Err(e) = cluster.fence(node, incarnation, victim) {
                        tracing::error!("fencing failed: {e}");
                    }
                });
            }
            Err(e) => tracing::warn!(node = %cluster.node_names[node], "malformed message: {e}"),
        }
    }
}

/// Forwards the frames of a client host.
pub(super) async fn forward(name: Host, mut from: Receiver, to: mpsc::Sender<Vec<u8>>) {
    loop {
        match from.next().await {
            Ok(Some(frame)) => {
                if to.send(frame).await.is_err() {
                    return;
                }
            }
            Ok(None) => return,
            Err(e) => {
                tracing::warn!(client = %name, "control channel: {e}");
                return;
            }
        }
    }
}
