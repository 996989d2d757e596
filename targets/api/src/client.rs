//! The client side of a target as a pure state machine: node selection, redirects, retries, timeouts and classification
//! of the outcome.
//!
//! Real and simulated clients drive the same sans-IO [`Call`]. Its invariant is that *unknown never becomes failed*.
//! Once a request may have reached a node without a definite response, the outcome is [`Outcome::Unknown`] regardless
//! of later attempts, unless the service deduplicates requests and a later attempt succeeds.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::NodeId;

/// The classification of a response, provided by the service's response type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Disposition {
    /// The operation took effect.
    Ok,
    /// The operation definitely did not take effect, and a retry would not help.
    Fail,
    /// This attempt had no effect. Retry on the given node.
    Redirect(NodeId),
    /// This attempt had no effect. A retry may succeed later or on another node.
    Retry,
    /// This attempt may or may not have taken effect.
    Unknown,
}

/// A response that a [`Call`] can classify.
pub trait Answer {
    /// Classifies the response.
    fn disposition(&self) -> Disposition;
}

/// A client's timeout and retry policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetryPolicy {
    /// The timeout for the whole call, including retries.
    pub timeout: Duration,
    /// The timeout after which a single attempt becomes indeterminate.
    pub attempt_timeout: Duration,
    /// The maximum number of requests per call, including redirects.
    pub max_attempts: u32,
    /// The pause before a retry; redirects are followed at once.
    pub backoff: Duration,
    /// The service applies a repeated request at most once, so an unknown attempt may be repeated.
    pub exactly_once: bool,
    /// Whether retries rotate through the nodes. If false, only a redirect changes the node.
    pub roam: bool,
}

/// An input to a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event<A> {
    /// The node answered.
    Answered(A),
    /// No connection could be made, so the request was certainly not sent.
    NotSent,
    /// The connection broke or the attempt timed out. The request may have been sent.
    Lost,
    /// The backoff requested by [`Action::Pause`] has elapsed.
    Paused,
}

/// The driver's next action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action<A> {
    /// Send the request to this node and wait at most this long for its answer.
    Send {
        /// The destination node.
        to: NodeId,
        /// The timeout after which the driver reports [`Event::Lost`].
        within: Duration,
    },
    /// Wait, then report [`Event::Paused`].
    Pause(Duration),
    /// The call is over.
    Done(Outcome<A>),
}

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome<A> {
    /// The operation took effect.
    Ok {
        /// The response to the attempt that succeeded.
        answer: A,
        /// The responding node.
        node: NodeId,
    },
    /// The operation definitely did not take effect.
    Failed {
        /// The last answer, if any node gave one.
        answer: Option<A>,
    },
    /// The operation may or may not have taken effect.
    Unknown {
        /// The last answer, if any node gave one.
        answer: Option<A>,
    },
}

/// One call in progress.
#[derive(Clone, Debug)]
pub struct Call {
    policy: RetryPolicy,
    nodes: u16,
    /// The destination of the next attempt.
    at: NodeId,
    started: Duration,
    attempts: u32,
    /// Some attempt may have taken effect.
    indeterminate: bool,
}

impl Call {
    /// Starts a call at `now` on the client's monotonic clock. The first attempt goes to `first`, in `0..nodes`.
    pub fn start<A>(policy: RetryPolicy, nodes: u16, first: NodeId, now: Duration) -> (Call, Action<A>) {
        let mut call = Call { policy, nodes: nodes.max(1), at: first, started: now, attempts: 0, indeterminate: false };
        let action = call.attempt(now, None);
        (call, action)
    }

    /// The most recently tried node, which is a good first choice for the next call.
    pub fn node(&self) -> NodeId {
        self.at
    }

    /// The number of requests sent.
    pub fn attempts(&self) -> u32 {
        self.attempts
    }

    /// Handles `event` and returns the next action.
    pub fn on<A: Answer>(&mut self, event: Event<A>, now: Duration) -> Action<A> {
        match event {
            Event::Paused => self.attempt(now, None),
            Event::NotSent => self.retry(None, now),
            Event::Lost => self.unknown(None, now),
            Event::Answered(answer) => match answer.disposition() {
                Disposition::Ok => Action::Done(Outcome::Ok { answer, node: self.at }),
                // An earlier attempt may have taken effect even though this one failed.
                Disposition::Fail if self.indeterminate => Action::Done(Outcome::Unknown { answer: Some(answer) }),
                Disposition::Fail => Action::Done(Outcome::Failed { answer: Some(answer) }),
                Disposition::Redirect(to) if to.0 < self.nodes && to != self.at => {
                    self.at = to;
                    self.attempt(now, Some(answer))
                }
                Disposition::Redirect(_) | Disposition::Retry => self.retry(Some(answer), now),
                Disposition::Unknown => self.unknown(Some(answer), now),
            },
        }
    }

    fn unknown<A>(&mut self, answer: Option<A>, now: Duration) -> Action<A> {
        self.indeterminate = true;
        if self.policy.exactly_once { self.retry(answer, now) } else { self.give_up(answer) }
    }

    fn retry<A>(&mut self, answer: Option<A>, now: Duration) -> Action<A> {
        if self.is_exhausted(now + self.policy.backoff) {
            return self.give_up(answer);
        }
        if self.policy.roam {
            self.at = NodeId((self.at.0 + 1) % self.nodes);
        }
        Action::Pause(self.policy.backoff)
    }

    fn attempt<A>(&mut self, now: Duration, answer: Option<A>) -> Action<A> {
        if self.is_exhausted(now) {
            return self.give_up(answer);
        }
        self.attempts += 1;
        let remaining = (self.started + self.policy.timeout).saturating_sub(now);
        Action::Send { to: self.at, within: remaining.min(self.policy.attempt_timeout) }
    }

    fn is_exhausted(&self, at: Duration) -> bool {
        self.attempts >= self.policy.max_attempts || at >= self.started + self.policy.timeout
    }

    fn give_up<A>(&self, answer: Option<A>) -> Action<A> {
        Action::Done(if self.indeterminate { Outcome::Unknown { answer } } else { Outcome::Failed { answer } })
    }
}
