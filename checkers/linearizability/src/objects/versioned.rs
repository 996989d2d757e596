//! Registers with versioned values, as in etcd and ZooKeeper: `[version value]`.
//!
//! Each update increments the version, so versions constrain the order far more than values do. The encoding is that of
//! Jepsen's etcd tests: `write [nil v] -> [version v]`, `cas [nil [from to]] -> [version [from to]]`, `read -> [version
//! v]`.

use duress_checker_api::values::{NIL, Values};
use duress_core::history::{Function, Known, Operation, Value};

use super::cannot;
use crate::models::versioned::{Versioned, VersionedOp, VersionedRet};
use crate::object::{Call, Object};

/// One versioned register per key, initially nil at version zero.
#[derive(Clone, Copy)]
pub(crate) struct VersionedRegisters;

/// Splits `[version value]` into the optional version and the value.
fn parts(value: &Value) -> Result<(Option<i64>, &Value), String> {
    match value.as_sequence() {
        Some([Value::Nil, value]) => Ok((None, value)),
        Some([Value::Int(version), value]) => Ok((Some(*version), value)),
        _ => Err(format!("{value} is no [version value]")),
    }
}

impl Object for VersionedRegisters {
    type Spec = Versioned;

    fn name(&self) -> &'static str {
        "versioned-register"
    }

    fn about(&self) -> &'static str {
        "registers that count their changes, nil at version 0 at first: read -> [version v], write [nil v] -> \
         [version v], cas [nil [from to]]"
    }

    fn initial(&self) -> Versioned {
        Versioned::default()
    }

    fn begin(&self, state: &Value, values: &mut Values) -> Result<Vec<VersionedOp>, String> {
        // A bare value is at version 0.
        let (version, value) = if state.as_sequence().is_some() { parts(state)? } else { (None, state) };
        Ok(vec![VersionedOp::Begin(version.unwrap_or_default(), values.number(value))])
    }

    fn calls(
        &self,
        operation: &Operation,
        known: Known<'_>,
        values: &mut Values,
        calls: &mut Vec<Call<Versioned>>,
    ) -> Result<(), String> {
        let ret = |version, value| VersionedRet { done: true, version, value };
        let op = match (&operation.op.f, known) {
            (Function::Read | Function::Get, Known::Happened(Value::Nil)) => {
                calls.push(Call::look(VersionedOp::Read, ret(None, Some(NIL))));
                return Ok(());
            }
            (Function::Read | Function::Get, Known::Happened(read)) => {
                let (version, value) = parts(read)?;
                calls.push(Call::look(VersionedOp::Read, ret(version, Some(values.number(value)))));
                return Ok(());
            }
            (Function::Read | Function::Get, _) => return Ok(()),
            (Function::Write | Function::Put, _) => VersionedOp::Write(values.number(parts(&operation.op.value)?.1)),
            (Function::Cas, _) => match parts(&operation.op.value)?.1.as_sequence() {
                Some([from, to]) => VersionedOp::Cas(values.number(from), values.number(to)),
                _ => return Err(format!("{} is no [version [from to]]", operation.op.value)),
            },
            _ => return cannot(operation, "read, write and cas"),
        };
        calls.push(match known {
            Known::Happened(result) => Call::new(op, Some(ret(parts(result)?.0, None))),
            // A CAS mismatch does not report the version.
            Known::NotHeld(_) => Call::look(op, VersionedRet { done: false, version: None, value: None }),
            _ => Call::new(op, None),
        });
        Ok(())
    }
}
