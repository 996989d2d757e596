//! Client requests and responses.

use duress_core::history::{Op, Value};
use duress_core::plugin::{OptionError, Opts, TargetFacts};
use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{NodeId, Observation, Reply};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The operation that proposes a value for a consensus instance and returns the decision, which may be nil.
pub const PROPOSE: &str = "propose";

/// The operation used as an availability probe.
const PING: &str = "ping";

/// The name of a consensus instance.
pub type InstanceId = SmolStr;

/// A client request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Request {
    /// Proposes a value and waits for the decision.
    Propose {
        /// The consensus instance.
        thing: InstanceId,
        /// The proposal.
        value: i64,
    },
    /// An availability probe.
    Ping,
}

impl Request {
    /// Converts an operation to a request, or returns `None` if it is unsupported.
    pub fn from_op(op: &Op) -> Option<Request> {
        match op.name() {
            PROPOSE => Some(Request::Propose { thing: op.key_text()?.clone(), value: op.value.as_int()? }),
            PING => Some(Request::Ping),
            _ => None,
        }
    }
}

/// The observation that a node decided after `rounds` rounds.
pub(crate) fn decided_in(rounds: u32) -> Observation {
    Observation::Fact { what: SmolStr::new_static("decides-in-rounds"), value: i64::from(rounds).into() }
}

/// An answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// The responding node.
    pub node: NodeId,
    /// The decision, or the reason that there is none.
    pub result: Result<Option<i64>, Refusal>,
}

/// Why a request did not succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// The request timed out. The proposal may still be chosen.
    Undecided,
    /// This node does not serve clients.
    Unavailable,
}

impl Answer for Response {
    fn disposition(&self) -> Disposition {
        match self.result {
            Ok(_) => Disposition::Ok,
            Err(Refusal::Undecided) => Disposition::Unknown,
            Err(Refusal::Unavailable) => Disposition::Retry,
        }
    }
}

impl Response {
    /// Converts the response to a reply to `op`.
    pub fn reply(&self, op: &Op) -> Reply {
        let reply = match self.result {
            Ok(Some(value)) if op.name() == PROPOSE => Reply::ok(value),
            Ok(None) => Reply::ok(Value::Nil),
            Ok(Some(_)) => Reply::wrong(),
            Err(refusal) => {
                let name = if refusal == Refusal::Undecided { "undecided" } else { "unavailable" };
                Reply::refused(self.disposition(), SmolStr::new_static(name))
            }
        };
        reply.by(self.node, None)
    }
}

/// The leader of an instance in a given turn. The first leader depends on the instance, and leadership then rotates.
pub(crate) fn rotating_leader(instance: &InstanceId, turn: u32, nodes: u16) -> NodeId {
    let digits = instance.bytes().filter(u8::is_ascii_digit);
    let number = digits.fold(0u64, |n, digit| (n * 10 + u64::from(digit - b'0')) % 1_000_000);
    NodeId(((number + u64::from(turn)) % u64::from(nodes)) as u16)
}

/// Validates and returns the numbers of nodes and traitors.
pub(crate) fn node_and_traitor_counts(options: &Opts) -> Result<(u16, u16), OptionError> {
    let [nodes, traitors] = ["nodes", "traitors"].map(|name| options.integer(name) as u16);
    if traitors < nodes {
        return Ok((nodes, traitors));
    }
    let message = format!("target.traitors is {traitors} and target.nodes is {nodes}, so no node would serve clients");
    Err(OptionError::new(&["traitors", "nodes"], message).suggest("use fewer traitors than nodes"))
}

/// The facts shared by all consensus targets.
pub(crate) fn facts(options: &Opts) -> TargetFacts {
    TargetFacts {
        // Proposals are idempotent: a retry gets the same decision.
        exactly_once: true,
        attempt_timeout: options.duration("attempt_timeout"),
        probe: PING,
        functions: (&[PROPOSE, PING]).into(),
        promises: "all clients learn the same value for a key (agreement), and that value was proposed (validity)"
            .into(),
        ..TargetFacts::default()
    }
}
