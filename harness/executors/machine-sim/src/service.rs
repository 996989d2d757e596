//! How a history's operations become a machine's requests, and answers become results.

use duress_core::history::{Op, Process};
use duress_lifecycle::Done;
use duress_target_api::client::{self, Disposition, RetryPolicy};
use duress_target_api::{CallCompletion, Machine, Protocol, RequestOrigin};

/// The client side of a target that runs the machine `M`. It mirrors the target's real client host.
pub trait Service<M: Machine> {
    /// Builds the request for an operation; `None` if the service does not support it. `sequence` numbers the
    /// operations of the process. Never called for client-local operations such as an access.
    fn request(&self, process: Process, sequence: u64, op: &Op) -> Option<M::Request>;

    /// Converts a call's outcome to a completion.
    fn completion(&self, op: &Op, outcome: client::Outcome<M::Response>) -> Done;

    /// The clients' retry policy.
    fn policy(&self) -> RetryPolicy;

    /// Whether a client should keep contacting the node that last replied.
    fn sticky(&self) -> bool;

    /// Whether all nodes end up with the same log, so that their digests can be waited for.
    fn has_log(&self) -> bool;
}

/// A service for any machine that implements `Protocol`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clients {
    pub policy: RetryPolicy,
    /// Whether a client should keep contacting the node that last replied.
    pub sticky: bool,
    /// Whether all nodes end up with the same log.
    pub has_log: bool,
}

impl<P: Protocol> Service<P> for Clients {
    fn request(&self, process: Process, sequence: u64, op: &Op) -> Option<P::Request> {
        P::request(RequestOrigin { client: process.0, sequence }, op)
    }

    fn completion(&self, op: &Op, outcome: client::Outcome<P::Response>) -> Done {
        let reply = |answer: P::Response| P::reply(op, &answer);
        let outcome = match outcome {
            client::Outcome::Ok { answer, node } => match reply(answer) {
                answer if answer.disposition == Disposition::Ok => client::Outcome::Ok { answer, node },
                // The response does not match the request, so the outcome is indeterminate.
                wrong => client::Outcome::Unknown { answer: Some(wrong) },
            },
            client::Outcome::Failed { answer } => client::Outcome::Failed { answer: answer.map(reply) },
            client::Outcome::Unknown { answer } => client::Outcome::Unknown { answer: answer.map(reply) },
        };
        let CallCompletion { outcome, result, error, node, term } = outcome.into();
        Done { outcome, result, error, node: node.map(|node| usize::from(node.0)), term }
    }

    fn policy(&self) -> RetryPolicy {
        self.policy
    }

    fn sticky(&self) -> bool {
        self.sticky
    }

    fn has_log(&self) -> bool {
        self.has_log
    }
}
