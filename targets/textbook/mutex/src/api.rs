//! What clients ask and are told.

use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{Facts, Opts};
use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{Asker, NodeId, Reply};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The name of the operation by which a node is asked whether it serves.
pub const PING: &str = "ping";

/// What all of these services say of themselves.
pub(crate) fn facts(options: &Opts) -> Facts {
    Facts {
        sticky: true,
        attempt_timeout: options.duration("attempt_timeout"),
        probe: PING,
        functions: (&["acquire", "renew", "release", PING]).into(),
        promises:
            "one client at a time is in the critical section, and every grant's token is greater than the last one's"
                .into(),
        ..Facts::default()
    }
}

/// By how many parts per million the rates of two clocks may differ where leases are relied on.
pub const DRIFT_PPM: u32 = 1_000;

/// How long a lease surely lasts by its client's clock, told by another one: whatever their rates differ, and whatever
/// one leaps when it is set right.
pub(crate) fn surely(lease: Duration) -> Duration {
    lease + lease / (1_000_000 / DRIFT_PPM / 10) + Duration::from_millis(50)
}

/// One request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// Who asks.
    pub who: Asker,
    /// What is asked.
    pub ask: Ask,
}

/// What can be asked.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Ask {
    /// The critical section, under any name: there is one. Refused at once where it is known that somebody is inside;
    /// waits otherwise.
    Acquire {
        /// What the client calls it.
        lock: SmolStr,
        /// How long it is held unless renewed.
        lease: Duration,
    },
    /// To hold it for so long from now.
    Renew {
        /// What the client calls it.
        lock: SmolStr,
        /// From the acquisition.
        token: u64,
        /// The new lease.
        lease: Duration,
    },
    /// To give it back.
    Release {
        /// What the client calls it.
        lock: SmolStr,
        /// From the acquisition.
        token: u64,
    },
    /// Whether the node takes part.
    Ping,
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// Who answers.
    pub node: NodeId,
    /// What it says.
    pub result: Result<Granted, Refusal>,
}

/// What a successful request gives back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Granted {
    /// The section, with this token number.
    Token(u64),
    /// Nothing.
    Done,
}

/// Why a request did not succeed. Each is definite: it had no effect and never will.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// Somebody else holds the section.
    LockHeld,
    /// The asker doesn't hold it, or not any more.
    NotHolder,
    /// Another node has to be asked; perhaps this one.
    Elsewhere(Option<NodeId>),
    /// It was not its turn in time.
    Unavailable,
}

impl Refusal {
    /// A short stable name.
    pub fn name(self) -> &'static str {
        match self {
            Refusal::LockHeld => "lock-held",
            Refusal::NotHolder => "not-holder",
            Refusal::Elsewhere(_) => "elsewhere",
            Refusal::Unavailable => "unavailable",
        }
    }
}

impl Answer for Response {
    fn disposition(&self) -> Disposition {
        match self.result {
            Ok(_) => Disposition::Ok,
            Err(Refusal::Elsewhere(Some(node))) => Disposition::Redirect(node),
            Err(Refusal::Elsewhere(None) | Refusal::Unavailable) => Disposition::Retry,
            Err(Refusal::LockHeld | Refusal::NotHolder) => Disposition::Fail,
        }
    }
}

/// What is asked by an operation. `None` of what there is not.
fn asked(op: &Op) -> Option<Ask> {
    let number = |name| op.value.get(name).and_then(Value::as_u64);
    let lease = || number("lease-ms").map(Duration::from_millis);
    let lock = op.key_text()?.clone();
    Some(match op.name() {
        "acquire" => Ask::Acquire { lock, lease: lease()? },
        "renew" => Ask::Renew { lock, token: number("token")?, lease: lease()? },
        "release" => Ask::Release { lock, token: op.value.as_u64()? },
        PING => Ask::Ping,
        _ => return None,
    })
}

impl Request {
    /// An operation as a request; `None` of what there is not.
    pub fn of(who: Asker, op: &Op) -> Option<Request> {
        Some(Request { who, ask: asked(op)? })
    }
}

impl Response {
    /// The response as the answer to an operation.
    pub fn reply(&self, op: &Op) -> Reply {
        let reply = match (self.result, &op.f) {
            (Ok(Granted::Token(token)), Function::Acquire) => Reply::ok(token),
            (Ok(Granted::Done), f) if *f != Function::Acquire => Reply::ok(Value::Nil),
            (Ok(_), _) => Reply::wrong(),
            (Err(refusal), _) => Reply::refused(self.disposition(), SmolStr::new_static(refusal.name())),
        };
        reply.by(self.node, None)
    }
}
