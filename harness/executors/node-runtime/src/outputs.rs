//! The destinations of a machine's effects: peers, the disk, timers, waiting clients and the controller.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use duress_core::history::Op;
use duress_target_api::{ClockReading, NodeId, Observation, Reply, RequestId, Tampering};
use tokio::sync::{mpsc, oneshot};
use tracing::info;

use crate::control::RuntimeMessage;
use crate::disk::DiskThread;
use crate::timers::Timers;
use crate::transport::PeerLinks;

/// A request that the machine is processing, and its reply channel.
#[derive(Debug)]
pub(crate) struct PendingReply {
    pub(crate) op: Op,
    pub(crate) reply: oneshot::Sender<Option<Reply>>,
}

impl PendingReply {
    pub(crate) fn complete(self, reply: Option<Reply>) {
        // The client may have disconnected.
        let _ = self.reply.send(reply);
    }
}

/// The destinations of a machine's effects.
pub(crate) struct EffectSinks {
    pub(crate) links: PeerLinks,
    pub(crate) disk: DiskThread,
    pub(crate) timers: Timers,
    pub(crate) tampering: Tampering,
    /// The received messages that tampering holds back, each with the time of its next delivery attempt.
    pub(crate) delayed: VecDeque<(Duration, NodeId, Vec<u8>)>,
    reports: Option<mpsc::Sender<RuntimeMessage>>,
    pub(crate) reports_dropped: u64,
    /// The last observed term, for replies that bypass the machine.
    pub(crate) term: Arc<AtomicU64>,
    pub(crate) waiting: HashMap<RequestId, PendingReply>,
    /// Whether the machine has reported a status change.
    pub(crate) status_changed: bool,
}

impl EffectSinks {
    pub(crate) fn new(
        links: PeerLinks,
        disk: DiskThread,
        reports: Option<mpsc::Sender<RuntimeMessage>>,
        term: Arc<AtomicU64>,
    ) -> EffectSinks {
        EffectSinks {
            links,
            disk,
            timers: Timers::default(),
            tampering: Tampering::default(),
            delayed: VecDeque::new(),
            reports,
            reports_dropped: 0,
            term,
            waiting: HashMap::new(),
            status_changed: false,
        }
    }

    pub(crate) fn delay(&mut self, from: NodeId, message: &[u8], now: ClockReading) {
        self.delayed.push_back((now.monotonic + self.tampering.stalls(), from, message.to_vec()));
    }

    /// The monotonic time at which the next timer or delayed message is due.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let timer = self.timers.first().map(|(deadline, _)| deadline);
        timer.into_iter().chain(self.delayed.front().map(|(due, ..)| *due)).min()
    }

    /// Removes and returns a request, if it is still pending.
    pub(crate) fn waiting(&mut self, id: RequestId) -> Option<PendingReply> {
        self.waiting.remove(&id)
    }

    /// Answers a request if its client is still waiting. `reply` is given the requested operation.
    pub(crate) fn respond(&mut self, id: RequestId, reply: &dyn Fn(&Op) -> Reply) {
        if let Some(waiting) = self.waiting(id) {
            let reply = reply(&waiting.op);
            waiting.complete(Some(reply));
        }
    }

    /// Forwards an observation to the controller.
    pub(crate) fn observe(&mut self, observation: Observation) {
        if let Observation::Status(status) = &observation {
            self.term.store(status.term, Ordering::Relaxed);
            info!("{} in term {}", status.role, status.term);
            self.status_changed = true;
        }
        self.report(RuntimeMessage::Observation(observation));
    }

    /// Asks the controller to fence another node.
    pub(crate) fn fence(&mut self, node: NodeId) {
        self.report(RuntimeMessage::Fence { node });
    }

    pub(crate) fn report(&mut self, report: RuntimeMessage) {
        let Some(reports) = &self.reports else { return };
        match reports.try_send(report) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => self.reports_dropped += 1,
            Err(mpsc::error::TrySendError::Closed(_)) => self.reports = None,
        }
    }
}
