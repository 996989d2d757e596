//! The result of one operation, and the backoff after a failure.

use std::time::Duration;

use duress_core::history::{Value, reply_fields};
use duress_target_api::client::{Disposition, Outcome};
use duress_target_api::{NodeId, Reply};
use tokio::time::{Instant, sleep_until};

/// The minimum duration of an unsuccessful operation. Without it, a client that is refused immediately would send
/// thousands of requests per second.
const FAILURE_BACKOFF: Duration = Duration::from_millis(20);

/// Awaits the result of an operation that was assigned to `assigned_node`, and backs off if it did not succeed.
pub async fn with_backoff(answer: impl Future<Output = ClientReply>, assigned_node: NodeId) -> Outcome<Reply> {
    let started = Instant::now();
    let answer = answer.await;
    if answer.reply.disposition != Disposition::Ok {
        sleep_until(started + FAILURE_BACKOFF).await;
    }
    answer.outcome(assigned_node)
}

/// The outcome of an operation, and the node that replied.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientReply {
    pub(crate) reply: Reply,
    /// Whether a reply that names no node came from the node to which the operation was assigned.
    from_assigned_node: bool,
    /// The extra fields of the reply, as a map, or nil.
    fields: Value,
}

impl ClientReply {
    pub(crate) fn new(reply: Reply) -> ClientReply {
        ClientReply { reply, from_assigned_node: true, fields: Value::Nil }
    }

    /// The operation succeeded with this result.
    pub fn ok(value: Value) -> ClientReply {
        ClientReply::new(Reply::ok(value))
    }

    /// The operation definitely did not take effect.
    pub fn failed(reason: impl Into<smol_str::SmolStr>) -> ClientReply {
        ClientReply::new(Reply::refused(Disposition::Fail, reason))
    }

    /// The outcome is indeterminate.
    pub fn unknown(reason: impl Into<smol_str::SmolStr>) -> ClientReply {
        ClientReply::new(Reply::refused(Disposition::Unknown, reason))
    }

    /// Sets the replying node and its term.
    pub fn with_origin(mut self, node: Option<NodeId>, term: Option<u64>) -> ClientReply {
        (self.reply.node, self.reply.term) = (node, term);
        self
    }

    /// Sets the extra fields that the history keeps.
    pub(crate) fn with_fields(self, fields: Value) -> ClientReply {
        ClientReply { fields, ..self }
    }

    /// Names the node that answered. `None` is a server that is not known to be a node.
    pub(crate) fn answered_by(self, node: Option<usize>) -> ClientReply {
        ClientReply { from_assigned_node: false, ..self.with_origin(node.map(|node| NodeId(node as u16)), None) }
    }

    fn outcome(mut self, assigned_node: NodeId) -> Outcome<Reply> {
        self.reply.result = reply_fields::attach(self.reply.result, self.fields);
        let answer = Reply { node: self.reply.node.or(self.from_assigned_node.then_some(assigned_node)), ..self.reply };
        let node = answer.node.unwrap_or(assigned_node);
        match answer.disposition {
            Disposition::Ok => Outcome::Ok { answer, node },
            Disposition::Fail => Outcome::Failed { answer: Some(answer) },
            _ => Outcome::Unknown { answer: Some(answer) },
        }
    }
}
