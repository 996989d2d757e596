//! Protocol-independent summaries of the nodes' steps, which guide a search.

use duress_target_api::Status;
use smol_str::SmolStr;

use crate::erased::ValueHandle;

/// One step of a node, or the end of its process.
#[derive(Clone, Debug)]
pub struct NodeStep {
    /// The node's index.
    pub node: usize,
    /// The input of the step.
    pub cause: Cause,
    /// Identifies the type of the message, timer or request, by its first enum variants and flags.
    pub input_type: u64,
    /// The status after the step; `None` if the node is down.
    pub status: Option<Status>,
    /// The number of messages sent.
    pub sent: usize,
    /// Whether the step appended to the log.
    pub appended: bool,
    /// Whether the step replaced the log, as for a snapshot.
    pub rewrote: bool,
    /// Whether the node has writes that are not durable yet.
    pub unsynced: bool,
    /// The type of the last successful response to a client, if there was one.
    pub response_type: Option<u64>,
    /// The [marks](duress_target_api::Effects::reachable) that the step reached.
    pub marks: Vec<SmolStr>,
}

/// The reason for a [`NodeStep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The process started.
    Start {
        /// Whether the previous crash lost or tore writes.
        lost_writes: bool,
    },
    /// A message arrived.
    Message {
        /// The sender's index.
        from: usize,
        /// The send time, in nanoseconds since the start of the run.
        sent_at: u64,
    },
    /// A timer fired.
    Timer,
    /// A client's request arrived.
    Request,
    /// A sync completed.
    Sync,
    /// The controller confirmed that it has fenced another node.
    Fence,
    /// The process ended.
    Exit,
}

/// The steps since the last event. They are recorded only in an [`Execution`](crate::Execution).
#[derive(Clone, Debug, Default)]
pub(crate) struct Activity {
    pub(crate) enabled: bool,
    pub(crate) steps: Vec<NodeStep>,
    /// Set while an input is delivered whose step may be interrupted.
    pub(crate) may_defer: bool,
    /// The node whose effects wait in [`State::effects`](crate::state::State::effects) until the hook has seen its step.
    pub(crate) deferred: Option<u16>,
    /// The time of the event before the current one.
    pub(crate) previous_event: u64,
    /// The send time of each message in flight, by the index of its handle.
    sent_at: Vec<u64>,
}

impl Activity {
    pub(crate) fn reset(&mut self) {
        (self.enabled, self.may_defer, self.deferred, self.previous_event) = (false, false, None, 0);
        self.steps.clear();
        self.sent_at.clear();
    }

    pub(crate) fn stamp(&mut self, message: &ValueHandle, now: u64) {
        if self.sent_at.len() <= message.index() {
            self.sent_at.resize(message.index() + 1, 0);
        }
        self.sent_at[message.index()] = now;
    }

    pub(crate) fn sent_at(&self, message: &ValueHandle) -> u64 {
        self.sent_at.get(message.index()).copied().unwrap_or_default()
    }
}
