//! What clients ask and are told.

use duress_core::history::{Op, Value};
use duress_core::plugin::{Facts, Opts, Problem};
use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{NodeId, Observation, Reply};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The name of the operation that proposes a value for a thing, and gives back which one was decided on; nothing if
/// that is what was decided.
pub const PROPOSE: &str = "propose";

/// By which a node is asked whether it serves.
const PING: &str = "ping";

/// What is decided about.
pub type Thing = SmolStr;

/// What can be asked.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Request {
    /// What is decided on, if not this?
    Propose {
        /// About what.
        thing: Thing,
        /// The proposal.
        value: i64,
    },
    /// Whether the node takes part.
    Ping,
}

impl Request {
    /// An operation as a request; `None` of what there is not.
    pub fn of(op: &Op) -> Option<Request> {
        match op.name() {
            PROPOSE => Some(Request::Propose { thing: op.key_text()?.clone(), value: op.value.as_int()? }),
            PING => Some(Request::Ping),
            _ => None,
        }
    }
}

/// A node states that it has come to a decision, in so many rounds.
pub(crate) fn decided_in(rounds: u32) -> Observation {
    Observation::Fact { what: SmolStr::new_static("decides-in-rounds"), value: i64::from(rounds).into() }
}

/// An answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// Who answers.
    pub node: NodeId,
    /// What was decided on; or why nothing is known.
    pub result: Result<Option<i64>, Refusal>,
}

/// Why a request did not succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// Nothing was decided in time. The proposal may be decided on yet.
    Undecided,
    /// This node serves nobody.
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
    /// The response as the answer to an operation.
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

/// Whose turn it is to propose something for a thing: each node is the first for some, and then one follows the other.
pub(crate) fn in_turn(thing: &Thing, turn: u32, nodes: u16) -> NodeId {
    let digits = thing.bytes().filter(u8::is_ascii_digit);
    let number = digits.fold(0u64, |n, digit| (n * 10 + u64::from(digit - b'0')) % 1_000_000);
    NodeId(((number + u64::from(turn)) % u64::from(nodes)) as u16)
}

/// How many nodes there are, and how many of them lie.
pub(crate) fn with_traitors(options: &Opts) -> Result<(u16, u16), Problem> {
    let [nodes, traitors] = ["nodes", "traitors"].map(|name| options.integer(name) as u16);
    if traitors < nodes {
        return Ok((nodes, traitors));
    }
    let message = format!("target.traitors is {traitors}, and target.nodes {nodes}: nobody would serve clients");
    Err(Problem::new(&["traitors", "nodes"], message).suggest("have fewer traitors than nodes"))
}

/// What all of these services say of themselves.
pub(crate) fn facts(options: &Opts) -> Facts {
    Facts {
        // Whoever asks again proposes the same, and is told the same.
        exactly_once: true,
        attempt_timeout: options.duration("attempt_timeout"),
        probe: PING,
        functions: (&[PROPOSE, PING]).into(),
        promises: "whoever asks about a thing is told the same value, and somebody proposed it".into(),
        ..Facts::default()
    }
}
