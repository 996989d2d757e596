//! Client requests and responses.

use duress_collections::SortedMap;
use duress_core::history::{Function, Op, Value};
use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{NodeId, Reply};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::Step;

/// The operation used as an availability probe.
pub(crate) const PING: &str = "ping";

/// One request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request(pub RequestKind);

impl Request {
    /// Converts an operation to a request, or returns `None` if it is unsupported.
    pub fn from_op(op: &Op) -> Option<Request> {
        let number = |name| op.value.get(name).and_then(Value::as_u64);
        Some(Request(match (&op.f, op.value.as_sequence()) {
            (Function::Read, Some(accounts)) => {
                RequestKind::Read(accounts.iter().map(Value::as_u64).collect::<Option<_>>()?)
            }
            (Function::Transfer, _) => {
                let amount = i64::try_from(number("amount")?).ok()?;
                RequestKind::Transfer { from: number("from")?, to: number("to")?, amount }
            }
            _ if op.name() == PING => RequestKind::Ping,
            _ => return None,
        }))
    }
}

/// The supported operations.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RequestKind {
    /// Reads the balances of these accounts atomically.
    Read(Vec<u64>),
    /// Transfers money between accounts.
    Transfer {
        /// The source account, which may be overdrawn.
        from: u64,
        /// The destination account.
        to: u64,
        /// The amount to transfer.
        amount: i64,
    },
    /// An availability probe.
    Ping,
}

impl RequestKind {
    /// Groups the steps by participant. An account resides on node `account % nodes`. Returns `None` for a ping.
    pub(crate) fn parts(self, nodes: u16) -> Option<SortedMap<NodeId, Vec<Step>>> {
        let steps = match self {
            RequestKind::Ping => return None,
            RequestKind::Read(accounts) => accounts.into_iter().map(|account| Step { account, add: 0 }).collect(),
            RequestKind::Transfer { from, to, amount } => {
                vec![Step { account: from, add: amount.saturating_neg() }, Step { account: to, add: amount }]
            }
        };
        let mut parts: SortedMap<NodeId, Vec<Step>> = SortedMap::new();
        for step in steps {
            parts.entry(NodeId((step.account % u64::from(nodes)) as u16)).or_default().push(step);
        }
        Some(parts)
    }
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// The responding node.
    pub node: NodeId,
    /// The prior balances of the accounts involved, or the reason for failure.
    pub result: Result<Vec<(u64, i64)>, Refusal>,
}

impl Response {
    /// Converts the response to a reply to `op`.
    pub fn reply(&self, op: &Op) -> Reply {
        let reply = match (&self.result, &op.f) {
            (Ok(balances), Function::Read) => {
                let balances = balances.iter().map(|(account, balance)| (Value::from(*account), Value::from(*balance)));
                Value::map(balances.collect()).map_or_else(|_| Reply::wrong(), Reply::ok)
            }
            (Ok(_), _) => Reply::ok(Value::Nil),
            (Err(refusal), _) => Reply::refused(self.disposition(), SmolStr::new_static(refusal.name())),
        };
        reply.by(self.node, None)
    }
}

/// Why a request did not succeed. Each is definite: it had no effect and never will.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// Another transaction has locked one of the accounts.
    Locked,
    /// A participant did not vote in time.
    Unavailable,
}

impl Refusal {
    /// A short stable name.
    pub fn name(self) -> &'static str {
        match self {
            Refusal::Locked => "locked",
            Refusal::Unavailable => "unavailable",
        }
    }
}

impl Answer for Response {
    fn disposition(&self) -> Disposition {
        if self.result.is_ok() { Disposition::Ok } else { Disposition::Retry }
    }
}
