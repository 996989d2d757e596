//! The destinations of a machine's effects: peers, the disk, waiting clients and the controller.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use duress_core::history::Op;
use duress_target_api::{NodeId, Observation, Reply, RequestId};
use tokio::sync::{mpsc, oneshot};
use tracing::info;

use crate::control::Report;
use crate::disk::Disk;
use crate::transport::Links;

/// A request that the machine is processing, and its reply channel.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) op: Op,
    pub(crate) reply: oneshot::Sender<Option<Reply>>,
}

impl Waiting {
    pub(crate) fn answer(self, reply: Option<Reply>) {
        // The client may have disconnected.
        let _ = self.reply.send(reply);
    }
}

/// The destinations of a machine's effects.
#[derive(Debug)]
pub(crate) struct Outputs {
    pub(crate) links: Links,
    pub(crate) disk: Disk,
    reports: Option<mpsc::Sender<Report>>,
    pub(crate) reports_dropped: u64,
    /// The last observed term, for replies that bypass the machine.
    pub(crate) term: Arc<AtomicU64>,
    pub(crate) waiting: BTreeMap<RequestId, Waiting>,
    /// Whether the machine has reported a status change.
    pub(crate) changed: bool,
}

impl Outputs {
    pub(crate) fn new(
        links: Links,
        disk: Disk,
        reports: Option<mpsc::Sender<Report>>,
        term: Arc<AtomicU64>,
    ) -> Outputs {
        Outputs { links, disk, reports, reports_dropped: 0, term, waiting: BTreeMap::new(), changed: false }
    }

    /// Removes and returns a request, if it is still pending.
    pub(crate) fn waiting(&mut self, id: RequestId) -> Option<Waiting> {
        self.waiting.remove(&id)
    }

    /// Answers a request if its client is still waiting. `reply` is given the requested operation.
    pub(crate) fn respond(&mut self, id: RequestId, reply: &dyn Fn(&Op) -> Reply) {
        if let Some(waiting) = self.waiting(id) {
            let reply = reply(&waiting.op);
            waiting.answer(Some(reply));
        }
    }

    /// Forwards an observation to the controller.
    pub(crate) fn observe(&mut self, observation: Observation) {
        if let Observation::Status(status) = &observation {
            self.term.store(status.term, Ordering::Relaxed);
            info!("{} in term {}", status.role, status.term);
            self.changed = true;
        }
        self.report(Report::Observation(observation));
    }

    /// Asks the controller to fence another node.
    pub(crate) fn fence(&mut self, node: NodeId) {
        self.report(Report::Fence { node });
    }

    pub(crate) fn report(&mut self, report: Report) {
        let Some(reports) = &self.reports else { return };
        match reports.try_send(report) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => self.reports_dropped += 1,
            Err(mpsc::error::TrySendError::Closed(_)) => self.reports = None,
        }
    }
}
