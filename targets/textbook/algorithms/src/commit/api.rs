//! The clients' operations.

use std::collections::BTreeMap;

use duress_core::history::{Function, Op, Value};
use duress_target_api::{NodeId, Reply, RequestId};
use duress_textbook_common::Context;

use crate::commit::accounts::Step;

/// The balances of the accounts in a transaction before it, or the reason for its abort.
pub(crate) type Outcome = Result<Vec<(u64, i64)>, &'static str>;

/// Another transaction has locked one of the accounts.
pub(crate) const LOCKED: Outcome = Err("locked");
/// A participant did not vote in time.
pub(crate) const UNAVAILABLE: Outcome = Err("unavailable");

/// A client's atomic read or transfer.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Operation {
    request: RequestId,
    is_read: bool,
    /// The steps of each participant. An account resides on node `account % nodes`.
    pub(crate) parts: BTreeMap<NodeId, Vec<Step>>,
}

impl Operation {
    pub(crate) fn parse(request: RequestId, op: &Op, nodes: u16) -> Option<Operation> {
        let number = |name| op.value.get(name).and_then(Value::as_u64);
        let steps: Vec<(u64, i64)> = match op.f {
            Function::Read => {
                op.value.as_sequence()?.iter().map(|account| Some((account.as_u64()?, 0))).collect::<Option<_>>()?
            }
            Function::Transfer => {
                let amount = i64::try_from(number("amount")?).ok()?;
                vec![(number("from")?, -amount), (number("to")?, amount)]
            }
            _ => return None,
        };
        let mut parts: BTreeMap<NodeId, Vec<Step>> = BTreeMap::new();
        for (account, add) in steps {
            parts.entry(NodeId((account % u64::from(nodes)) as u16)).or_default().push(Step { account, add });
        }
        Some(Operation { request, is_read: op.f == Function::Read, parts })
    }

    pub(crate) fn participants(&self) -> Vec<NodeId> {
        self.parts.keys().copied().collect()
    }

    pub(crate) fn complete<M: Clone, R, C>(&self, outcome: Outcome, cx: &mut Context<M, R, C>) {
        match outcome {
            Ok(balances) if self.is_read => {
                let balances = balances.into_iter().map(|(account, balance)| (account.into(), balance.into()));
                cx.respond(self.request, Value::map(balances.collect()).map_or_else(|_| Reply::wrong(), Reply::ok));
            }
            Ok(_) => cx.ok(self.request, Value::Nil),
            Err(reason) => cx.retry(self.request, reason),
        }
    }
}
