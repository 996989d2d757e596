//! The coordinator's state for a client request.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_target_api::{NodeId, RequestId};

use super::message::{Answer, Ask, Tag};
use crate::api::{ClientId, Key, LockName, Value};

/// A client request in progress, with its current round and the responses so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Operation {
    /// The waiting client request, or `None` after responding.
    pub(super) request: Option<RequestId>,
    /// The requesting client.
    pub(super) client: ClientId,
    /// The request's arrival time on the monotonic clock.
    pub(super) started: Duration,
    /// The time of the round's last transmission.
    pub(super) sent: Duration,
    /// The request sent to replicas in this round.
    pub(super) ask: Ask,
    /// The replicas that receive the request.
    pub(super) targets: Vec<NodeId>,
    /// The responses received in this round.
    pub(super) answers: BTreeMap<NodeId, Answer>,
    /// The purpose of this round.
    pub(super) phase: RoundPhase,
}

/// The purpose of a round.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum RoundPhase {
    /// A write that looks for the greatest tag.
    WriteQuery {
        key: Key,
        /// The value to write.
        value: Value,
    },
    /// A write that stores its value.
    WriteStore,
    /// A read that looks for the greatest tag.
    ReadQuery { key: Key },
    /// A read that stores its result on a write quorum.
    WriteBack {
        /// The value to return.
        value: Value,
        /// The number of replicas known to hold the value before this round.
        holders: usize,
    },
    /// A completed read that waits for late responses to repair stale replicas.
    Repair {
        key: Key,
        /// The tag that it found.
        tag: Tag,
        /// The value that it returned.
        value: Value,
    },
    /// A paginated scan.
    Scan {
        prefix: Key,
        /// The pages so far.
        found: Vec<(Key, Value)>,
        /// The size of the keys and values so far, in bytes.
        bytes: usize,
    },
    /// An acquisition that looks for the greatest token.
    AcquireToken {
        lock: LockName,
        /// The lease asked for.
        lease: Duration,
    },
    /// An acquisition that collects grants.
    AcquireGrant {
        lock: LockName,
        token: u64,
        /// The lease asked for.
        lease: Duration,
    },
    /// A renewal or release that collects votes.
    UpdateLease,
}

impl Operation {
    /// The numbers of grants and refusals.
    pub(super) fn votes(&self) -> (usize, usize) {
        let granted = self.answers.values().filter(|a| **a == Answer::Lease { granted: true }).count();
        (granted, self.answers.len() - granted)
    }

    /// The greatest tag among the responses, its value, and the number of replicas that returned it.
    pub(super) fn newest(&self) -> Option<(Tag, Value, usize)> {
        let tagged = || {
            self.answers.values().filter_map(|answer| match answer {
                Answer::Value(Some((tag, value))) => Some((*tag, value)),
                _ => None,
            })
        };
        let (tag, value) = tagged().max_by_key(|(tag, _)| *tag)?;
        Some((tag, value.clone(), tagged().filter(|(t, _)| *t == tag).count()))
    }
}
