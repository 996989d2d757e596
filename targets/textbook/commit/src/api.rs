//! What clients ask and are told.

use std::collections::BTreeMap;

use duress_core::history::{Function, Op, Value};
use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{NodeId, Reply};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::Step;

/// By which a node is asked whether it serves.
pub(crate) const PING: &str = "ping";

/// One request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request(pub Ask);

impl Request {
    /// An operation as a request; `None` of what there is not.
    pub fn of(op: &Op) -> Option<Request> {
        let number = |name| op.value.get(name).and_then(Value::as_u64);
        Some(Request(match (&op.f, op.value.as_sequence()) {
            (Function::Read, Some(accounts)) => Ask::Read(accounts.iter().map(Value::as_u64).collect::<Option<_>>()?),
            (Function::Transfer, _) => {
                let amount = i64::try_from(number("amount")?).ok()?;
                Ask::Transfer { from: number("from")?, to: number("to")?, amount }
            }
            _ if op.name() == PING => Ask::Ping,
            _ => return None,
        }))
    }
}

/// What can be asked.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Ask {
    /// What these accounts hold, all at one moment.
    Read(Vec<u64>),
    /// Money goes from one account to another.
    Transfer {
        /// It may be overdrawn.
        from: u64,
        /// Another one.
        to: u64,
        /// How much.
        amount: i64,
    },
    /// Whether the node is there.
    Ping,
}

impl Ask {
    /// What is to be done on which node: accounts lie on the node of their number. `None` if it is about none.
    pub(crate) fn parts(self, nodes: u16) -> Option<BTreeMap<NodeId, Vec<Step>>> {
        let steps = match self {
            Ask::Ping => return None,
            Ask::Read(accounts) => accounts.into_iter().map(|account| Step { account, add: 0 }).collect(),
            Ask::Transfer { from, to, amount } => {
                vec![Step { account: from, add: amount.saturating_neg() }, Step { account: to, add: amount }]
            }
        };
        let mut parts: BTreeMap<NodeId, Vec<Step>> = BTreeMap::new();
        for step in steps {
            parts.entry(NodeId((step.account % u64::from(nodes)) as u16)).or_default().push(step);
        }
        Some(parts)
    }
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// Who answers.
    pub node: NodeId,
    /// What the accounts held that were asked for.
    pub result: Result<Vec<(u64, i64)>, Refusal>,
}

impl Response {
    /// The response as the answer to an operation.
    pub fn reply(&self, op: &Op) -> Reply {
        let reply = match (&self.result, &op.f) {
            (Ok(held), Function::Read) => {
                let held = held.iter().map(|(account, balance)| (Value::from(*account), Value::from(*balance)));
                Value::map(held.collect()).map_or_else(|_| Reply::wrong(), Reply::ok)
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
    /// Another transaction has one of its accounts.
    Locked,
    /// Not everybody concerned has voted in time.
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
