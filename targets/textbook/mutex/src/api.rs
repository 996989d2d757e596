//! Client requests and responses.

use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{Opts, TargetFacts};
use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{NodeId, Reply, RequestOrigin};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The operation used as an availability probe.
pub const PING: &str = "ping";

/// The facts shared by all mutual-exclusion targets.
pub(crate) fn facts(options: &Opts) -> TargetFacts {
    TargetFacts {
        sticky: true,
        attempt_timeout: options.duration("attempt_timeout"),
        probe: PING,
        functions: (&["acquire", "renew", "release", PING]).into(),
        promises: "at most one client is in the critical section, and fencing tokens strictly increase".into(),
        ..TargetFacts::default()
    }
}

/// The maximum rate difference between two clocks that leases tolerate, in parts per million.
pub const DRIFT_PPM: u32 = 1_000;

/// Pads a lease for clock drift and small clock steps, so that it expires on the client before it does on the node.
pub(crate) fn with_clock_margin(lease: Duration) -> Duration {
    lease + lease / (1_000_000 / DRIFT_PPM / 10) + Duration::from_millis(50)
}

/// One request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The client and sequence number.
    pub who: RequestOrigin,
    /// The operation.
    pub ask: RequestKind,
}

/// The supported operations.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RequestKind {
    /// Enters the single critical section, regardless of the lock name. Fails immediately if the section is known to be
    /// held, and waits otherwise.
    Acquire {
        /// The client's name for the lock.
        lock: SmolStr,
        lease: Duration,
    },
    /// Extends the lease to `lease` from now.
    Renew {
        /// The client's name for the lock.
        lock: SmolStr,
        /// The token returned by `Acquire`.
        token: u64,
        /// The new lease.
        lease: Duration,
    },
    /// Leaves the critical section.
    Release {
        /// The client's name for the lock.
        lock: SmolStr,
        /// The token returned by `Acquire`.
        token: u64,
    },
    /// An availability probe.
    Ping,
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// The responding node.
    pub node: NodeId,
    /// The operation's result.
    pub result: Result<Granted, Refusal>,
}

/// The result of a successful request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Granted {
    /// The lock was acquired with this fencing token.
    Token(u64),
    /// The request succeeded and has no result.
    Done,
}

/// Why a request did not succeed. Each is definite: it had no effect and never will.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// Another client holds the lock.
    LockHeld,
    /// The client does not hold the lock.
    NotHolder,
    /// The client must retry on another node, given if known.
    Elsewhere(Option<NodeId>),
    /// The request timed out waiting for the lock.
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

/// Parses an operation, or returns `None` if it is unsupported.
fn parse_op(op: &Op) -> Option<RequestKind> {
    let number = |name| op.value.get(name).and_then(Value::as_u64);
    let lease = || number("lease-ms").map(Duration::from_millis);
    let lock = op.key_text()?.clone();
    Some(match op.name() {
        "acquire" => RequestKind::Acquire { lock, lease: lease()? },
        "renew" => RequestKind::Renew { lock, token: number("token")?, lease: lease()? },
        "release" => RequestKind::Release { lock, token: op.value.as_u64()? },
        PING => RequestKind::Ping,
        _ => return None,
    })
}

impl Request {
    /// Converts an operation to a request, or returns `None` if it is unsupported.
    pub fn from_op(origin: RequestOrigin, op: &Op) -> Option<Request> {
        Some(Request { who: origin, ask: parse_op(op)? })
    }
}

impl Response {
    /// Converts the response to a reply to `op`.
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
