//! Typed views of the generated operations.

use duress_checker_api::{LockOp, RegisterOp};
use duress_core::history::{Op, Value};
use smol_str::SmolStr;

/// An operation of one of the workloads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    Read { key: SmolStr },
    Write { key: SmolStr, value: Value },
    Cas { key: SmolStr, from: Value, to: Value },
    Add { element: i64 },
    Elements,
    Acquire { lock: SmolStr, lease_ms: u64 },
    Renew { lock: SmolStr, token: u64, lease_ms: u64 },
    Release { lock: SmolStr, token: u64 },
    Access { lock: SmolStr, token: u64, work_ms: u64 },
}

/// Decodes an operation.
pub(crate) fn decode(op: &Op) -> Request {
    let Some(key) = op.key_text().cloned() else {
        return match op.name() {
            "add" => Request::Add { element: op.value.as_int().expect("an integer") },
            "read" => Request::Elements,
            other => panic!("unexpected {other} without a key"),
        };
    };
    match (RegisterOp::from_op(op), LockOp::from_op(op)) {
        (Some(RegisterOp::Read), _) => Request::Read { key },
        (Some(RegisterOp::Write(value)), _) => Request::Write { key, value: value.clone() },
        (Some(RegisterOp::Cas { from, to }), _) => Request::Cas { key, from: from.clone(), to: to.clone() },
        (None, Some(LockOp::Acquire { lease_ms })) => Request::Acquire { lock: key, lease_ms },
        (None, Some(LockOp::Renew { token, lease_ms })) => Request::Renew { lock: key, token, lease_ms },
        (None, Some(LockOp::Release { token })) => Request::Release { lock: key, token },
        (None, Some(LockOp::Access { token, work_ms })) => Request::Access { lock: key, token, work_ms },
        (None, None) => panic!("unexpected {op}"),
    }
}
