//! Makes a machine a target by mapping options to its configuration and history operations to its requests.
//!
//! A [`Machine`] that implements [`Protocol`] runs as a real process, in the simulator and in the model checker. All
//! three submit [`Op`]s and receive [`Reply`]s.

use std::fmt::Debug;
use std::hash::Hash;

use duress_core::history::{Op, Value};
use duress_core::plugin::{Opts, Target};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::client::{Answer, Disposition, Outcome};
use crate::{Machine, ModelHints, NodeId};

/// The client and sequence number of a request. Retries carry the same pair, so a service can deduplicate them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestOrigin {
    /// The client. Each has at most one request in progress.
    pub client: u64,
    /// Strictly increasing from one request of a client to its next.
    pub sequence: u64,
}

/// A machine that is a target.
pub trait Protocol: Machine<Config: Serialize + DeserializeOwned, Response: Answer> {
    /// The target's name, options and guarantees.
    fn target() -> &'static dyn Target;

    /// Builds the configuration from `options`. Random choices derive from `seed`.
    fn config(options: &Opts, seed: u64) -> Self::Config;

    /// Converts an operation to a request, or returns `None` if the operation is unsupported.
    fn request(origin: RequestOrigin, op: &Op) -> Option<Self::Request>;

    /// Interprets the response to `op`. Return [`Reply::wrong`] if the response does not match the operation.
    fn reply(op: &Op, response: &Self::Response) -> Reply;

    /// Hints for the model checker.
    fn explored() -> ModelHints<Self> {
        ModelHints::default()
    }
}

/// A [`Protocol`] whose states a model checker can copy, compare and print. Implemented for every type
/// that meets the bounds.
///
/// Exclude cached data from `Eq` and `Hash`, or make it a function of the remaining state.
pub trait ModelCheckable:
    Protocol<Message: Eq, Record: Eq + Hash, Timer: Ord> + Clone + Eq + Hash + Debug + Sync
{
}

impl<P> ModelCheckable for P where
    P: Protocol<Message: Eq, Record: Eq + Hash, Timer: Ord> + Clone + Eq + Hash + Debug + Sync
{
}

/// A protocol-independent response. Machines may also use it directly as their response type.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reply {
    /// The classification of the response.
    pub disposition: Disposition,
    /// The operation's result, if it took effect.
    pub result: Value,
    /// A short, stable error code, if the operation did not succeed.
    pub error: Option<SmolStr>,
    /// The responding node.
    pub node: Option<NodeId>,
    /// The responding node's term, if the service has terms.
    pub term: Option<u64>,
}

impl Reply {
    /// A successful reply.
    pub fn ok(result: impl Into<Value>) -> Reply {
        Reply { disposition: Disposition::Ok, result: result.into(), error: None, node: None, term: None }
    }

    /// A failed or indeterminate reply, depending on `disposition`.
    pub fn refused(disposition: Disposition, error: impl Into<SmolStr>) -> Reply {
        Reply { disposition, error: Some(error.into()), ..Reply::ok(Value::Nil) }
    }

    /// An indeterminate reply for a response that does not match its request.
    pub fn wrong() -> Reply {
        Reply::refused(Disposition::Unknown, "wrong-answer")
    }

    /// Sets the responding node and its term.
    pub fn by(self, node: NodeId, term: impl Into<Option<u64>>) -> Reply {
        Reply { node: Some(node), term: term.into(), ..self }
    }
}

impl Answer for Reply {
    fn disposition(&self) -> Disposition {
        self.disposition
    }
}

/// The completion of a call, as recorded in a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallCompletion {
    /// `ok`, `fail` or `info`.
    pub outcome: duress_core::history::Outcome,
    /// The operation's result.
    pub result: Value,
    /// The error code, if the operation did not succeed.
    pub error: Option<SmolStr>,
    /// The responding node.
    pub node: Option<NodeId>,
    /// The responding node's term.
    pub term: Option<u64>,
}

impl From<Outcome<Reply>> for CallCompletion {
    fn from(outcome: Outcome<Reply>) -> CallCompletion {
        use duress_core::history::Outcome::{Fail, Info, Ok};
        use duress_core::history::reply_fields;
        let (outcome, reply, default_error) = match outcome {
            Outcome::Ok { answer, .. } => (Ok, Some(answer), ""),
            Outcome::Failed { answer } => (Fail, answer, "unreachable"),
            Outcome::Unknown { answer } => (Info, answer, "timeout"),
        };
        let Some(Reply { mut result, error, node, term, .. }) = reply else {
            return CallCompletion {
                outcome,
                result: Value::Nil,
                error: Some(SmolStr::new_static(default_error)),
                node: None,
                term: None,
            };
        };
        match outcome {
            Ok => CallCompletion { outcome, result, error: None, node, term },
            _ => {
                let error = error.or(Some(SmolStr::new_static(default_error)));
                // An unsuccessful reply has no result, but keeps its extra fields.
                let result = reply_fields::attach(Value::Nil, reply_fields::detach(&mut result).unwrap_or_default());
                CallCompletion { outcome, result, error, node, term }
            }
        }
    }
}
