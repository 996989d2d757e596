//! The result of one operation, and the backoff after a failure.

use std::time::Duration;

use duress_target_api::client::{Disposition, Outcome};
use duress_target_api::{NodeId, Reply};
use tokio::time::{Instant, sleep_until};

/// The minimum duration of an unsuccessful operation. Without it, a client that is refused immediately would send
/// thousands of requests per second.
const BREATH: Duration = Duration::from_millis(20);

/// Awaits the result of an operation that was assigned to `assigned_node`, and backs off if it did not succeed.
pub async fn unhurried(answer: impl Future<Output = Answer>, asked: NodeId) -> Outcome<Reply> {
    let began = Instant::now();
    let answer = answer.await;
    if answer.reply.disposition != Disposition::Ok {
        sleep_until(began + BREATH).await;
    }
    answer.outcome(asked)
}

/// The outcome of an operation, and the node that replied.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    pub(crate) reply: Reply,
    /// Whether a reply that names no node came from the node to which the operation was assigned.
    from_assigned_node: bool,
}

impl Answer {
    pub(crate) fn of(reply: Reply) -> Answer {
        Answer { reply, from_assigned_node: true }
    }

    /// The operation succeeded with this result.
    pub fn ok(value: duress_core::history::Value) -> Answer {
        Answer::of(Reply::ok(value))
    }

    /// The operation definitely did not take effect.
    pub fn failed(why: impl Into<smol_str::SmolStr>) -> Answer {
        Answer::of(Reply::refused(Disposition::Fail, why))
    }

    /// The outcome is indeterminate.
    pub fn unknown(why: impl Into<smol_str::SmolStr>) -> Answer {
        Answer::of(Reply::refused(Disposition::Unknown, why))
    }

    /// Sets the replying node and its term.
    pub fn by(mut self, node: Option<NodeId>, term: Option<u64>) -> Answer {
        (self.reply.node, self.reply.term) = (node, term);
        self
    }

    /// Names the node that answered. `None` is a server that is not known to be a node.
    pub(crate) fn answered_by(self, node: Option<usize>) -> Answer {
        Answer { from_assigned_node: false, ..self.by(node.map(|node| NodeId(node as u16)), None) }
    }

    fn outcome(self, asked: NodeId) -> Outcome<Reply> {
        let answer = Reply { node: self.reply.node.or(self.from_assigned_node.then_some(asked)), ..self.reply };
        let node = answer.node.unwrap_or(asked);
        match answer.disposition {
            Disposition::Ok => Outcome::Ok { answer, node },
            Disposition::Fail => Outcome::Failed { answer: Some(answer) },
            _ => Outcome::Unknown { answer: Some(answer) },
        }
    }
}
