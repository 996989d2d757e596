//! Registers with versioned values, as in etcd and ZooKeeper: `[version value]`.
//!
//! Each update increments the version, so versions constrain the order far more than values do. The encoding is that of
//! Jepsen's etcd tests: `write [nil v] -> [version v]`, `cas [nil [from to]] -> [version [from to]]`, `read -> [version
//! v]`.

use duress_checker_api::values::{NIL, ValueInterner};
use duress_core::history::{Function, KnownEffect, Operation, Value};

use super::unsupported;
use crate::models::versioned::{Versioned, VersionedOp, VersionedRet};
use crate::object::{DecodedCall, Object};

/// One versioned register per key, initially nil at version zero.
#[derive(Clone, Copy)]
pub(crate) struct VersionedRegisters;

/// Splits `[version value]` into the optional version and the value.
fn split_version(value: &Value) -> Result<(Option<i64>, &Value), String> {
    match value.as_sequence() {
        Some([Value::Nil, value]) => Ok((None, value)),
        Some([Value::Int(version), value]) => Ok((Some(*version), value)),
        _ => Err(format!("{value} is not [version value]")),
    }
}

impl Object for VersionedRegisters {
    type Spec = Versioned;

    fn name(&self) -> &'static str {
        "versioned-register"
    }

    fn description(&self) -> &'static str {
        "versioned registers, initially [0 nil]: read -> [version v], write [nil v] -> [version v], cas [nil [from \
         to]]"
    }

    fn initial(&self) -> Versioned {
        Versioned::default()
    }

    fn setup_ops(&self, state: &Value, values: &mut ValueInterner) -> Result<Vec<VersionedOp>, String> {
        // A bare value is at version 0.
        let (version, value) = if state.as_sequence().is_some() { split_version(state)? } else { (None, state) };
        Ok(vec![VersionedOp::Begin(version.unwrap_or_default(), values.intern(value))])
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        values: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Versioned>>,
    ) -> Result<(), String> {
        let ret = |version, value| VersionedRet { done: true, version, value };
        let op = match (&operation.op.f, known) {
            (Function::Read | Function::Get, KnownEffect::Happened(Value::Nil)) => {
                calls.push(DecodedCall::read_only(VersionedOp::Read, ret(None, Some(NIL))));
                return Ok(());
            }
            (Function::Read | Function::Get, KnownEffect::Happened(read)) => {
                let (version, value) = split_version(read)?;
                calls.push(DecodedCall::read_only(VersionedOp::Read, ret(version, Some(values.intern(value)))));
                return Ok(());
            }
            (Function::Read | Function::Get, _) => return Ok(()),
            (Function::Write | Function::Put, _) => {
                VersionedOp::Write(values.intern(split_version(&operation.op.value)?.1))
            }
            (Function::Cas, _) => match split_version(&operation.op.value)?.1.as_sequence() {
                Some([from, to]) => VersionedOp::Cas(values.intern(from), values.intern(to)),
                _ => return Err(format!("{} is not [version [from to]]", operation.op.value)),
            },
            _ => return unsupported(operation, "read, write and cas"),
        };
        calls.push(match known {
            KnownEffect::Happened(result) => DecodedCall::new(op, Some(ret(split_version(result)?.0, None))),
            // A CAS mismatch does not report the version.
            KnownEffect::NotHeld(_) => {
                DecodedCall::read_only(op, VersionedRet { done: false, version: None, value: None })
            }
            _ => DecodedCall::new(op, None),
        });
        Ok(())
    }
}
