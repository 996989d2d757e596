//! Describes actions and responses as text.

use duress_core::history::{Op, Value};
use duress_target_api::client::Disposition;
use duress_target_api::{NodeId, Reply, TimerDelay};

use crate::cluster::{ModelAction, ModelCluster};
use crate::state::{Envelope, ModelState};

/// Describes a response to a client.
pub(crate) fn describe_response(client: u8, node: NodeId, reads: bool, reply: &Reply) -> String {
    let answer = match (&reply.disposition, &reply.result) {
        (Disposition::Ok, Value::Nil) if reads => "unset".into(),
        (Disposition::Ok, value) if reads => format!("value {}", unquoted(value)),
        (Disposition::Ok, Value::Nil) => "ok".into(),
        (Disposition::Ok, value) => format!("ok, result {}", unquoted(value)),
        _ => reply.error.as_deref().unwrap_or("refused").to_owned(),
    };
    format!("{node} replies to client {}: {answer}", client + 1)
}

/// Formats a value without quotes.
fn unquoted(value: &Value) -> String {
    value.as_text().map_or_else(|| value.to_string(), ToString::to_string)
}

/// Describes an operation. The key is omitted, because there is only one.
fn describe_op(op: &Op) -> String {
    match (op.name(), &op.value) {
        (name, Value::Nil | Value::Map(_)) => name.into(),
        ("cas", Value::Vector(pair)) => format!("cas to {}", pair.last().map(unquoted).unwrap_or_default()),
        (name, value) => format!("{name} {}", unquoted(value)),
    }
}

impl ModelCluster {
    /// Describes an action, in more detail if the preceding state is given.
    pub(crate) fn description(&self, action: &ModelAction, before: Option<&ModelState>) -> String {
        let kept = |kept: usize| match kept {
            0 => String::new(),
            1 => ", after one more write has reached its disk".into(),
            more => format!(", after {more} more writes have reached its disk"),
        };
        match action {
            ModelAction::Deliver { envelope: Envelope { from, to, message }, again } => {
                let again = if *again { " (a duplicate remains in flight)" } else { "" };
                format!("{to} receives from {from}{again}: {}", self.machines.message_words(message))
            }
            ModelAction::TimeOut { node, timer, pace } => {
                let description = before.and_then(|state| state.nodes.get(usize::from(node.0))).map_or_else(
                    || format!("fires timer {}", timer + 1),
                    |at| self.machines.timer_words(at, *timer, *pace),
                );
                let prefix = if *pace == TimerDelay::Late { "after a long delay, " } else { "" };
                format!("{prefix}{node} {description}")
            }
            ModelAction::Receive { id } => format!("client {} receives the reply", (id.0 >> 16) + 1),
            ModelAction::Synced { node } => format!("{node} completes a disk sync"),
            ModelAction::Crash { node, kept: count } => format!("{node} crashes{}, then restarts", kept(*count)),
            ModelAction::Fence { by, node, kept: count } => {
                format!("{node} is fenced by {by}{}, then restarts", kept(*count))
            }
            ModelAction::Request { client, node } => match before.and_then(|state| self.operation(*client, state)) {
                Some(op) => format!("client {} sends to {node}: {}", client + 1, describe_op(&op)),
                None => format!("client {} sends a request to {node}", client + 1),
            },
        }
    }
}
