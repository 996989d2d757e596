//! Tests of `duress-commit`.

mod messages;
mod paxos;

use duress_core::history::{Function, Op, Value};
use duress_textbook_common::System;

use crate::cluster::Cluster;

fn transfer(from: u64, to: u64) -> Op {
    Op::new(Function::Transfer, Value::record([("amount", 5.into()), ("from", from.into()), ("to", to.into())]))
}

/// The balances of the accounts, or the reason for a refusal. Account i is on node i.
fn read<S: System>(cluster: &mut Cluster<S>, node: usize, accounts: &[u64]) -> Result<Vec<i64>, String> {
    let op = Op::new(Function::Read, Value::Vector(accounts.iter().map(|account| (*account).into()).collect()));
    let Value::Map(balances) = cluster.call(node, op).expect("the read completes")? else { panic!("no balances") };
    Ok(balances.iter().map(|(_, balance)| balance.as_int().unwrap()).collect())
}
