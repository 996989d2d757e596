//! Which stored keys an operation touches, for checkers that work on any workload.

use duress_core::history::{Function, OpRef, Value};

/// A key, or `None` for the single object of a workload without keys, such as a set or a bank.
pub type Key<'a> = Option<&'a Value>;

/// Operations other than transactions that store data which can be read back later.
const STORING: [&str; 13] = [
    "write",
    "put",
    "cas",
    "add",
    "remove",
    "append",
    "enqueue",
    "transfer",
    "increment",
    "decrement",
    "send",
    "broadcast",
    "propose",
];

/// Whether operations with this name can store data.
pub fn can_store(function: &str) -> bool {
    STORING.contains(&function) || function == Function::Txn.name()
}

/// The keys in which `op` stores data if it succeeds.
#[inline(always)]
pub fn written<'a>(op: impl Into<OpRef<'a>>) -> impl Iterator<Item = Key<'a>> {
    let op = op.into();
    let whole = STORING.contains(&op.f.name()).then_some(op.key);
    whole.into_iter().chain(steps(op).filter(|(writes, _)| *writes).map(|(_, key)| Some(key)))
}

/// All keys that `op` reads or writes.
pub(crate) fn touched(op: OpRef<'_>) -> impl Iterator<Item = Key<'_>> {
    let whole = (*op.f != Function::Txn).then_some(op.key);
    whole.into_iter().chain(steps(op).map(|(_, key)| Some(key)))
}

/// The steps of a transaction: whether each writes, and its key. Empty for other operations.
#[inline]
fn steps(op: OpRef<'_>) -> impl Iterator<Item = (bool, &Value)> {
    let steps = op.value.as_sequence().filter(|_| *op.f == Function::Txn).unwrap_or_default();
    steps.iter().filter_map(|step| match step.as_sequence()? {
        [Value::Keyword(name) | Value::Text(name), key, ..] => Some((!matches!(name.as_str(), "r" | "read"), key)),
        _ => None,
    })
}
