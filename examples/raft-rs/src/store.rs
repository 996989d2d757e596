//! The replicated state: one register per key.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use duress::target::prelude::*;

#[derive(Default)]
pub(crate) struct Store {
    registers: BTreeMap<Option<Value>, Value>,
    applied: DefaultHasher,
}

impl Store {
    /// Applies a committed operation and returns the client's reply.
    pub(crate) fn apply(&mut self, op: &Op) -> Reply {
        op.hash(&mut self.applied);
        let register = self.registers.entry(op.key.clone()).or_default();
        *register = match (op.name(), op.value.as_sequence()) {
            ("read", _) => return Reply::ok(register.clone()),
            ("write", _) => op.value.clone(),
            ("cas", Some([expected, new])) if expected == register => new.clone(),
            _ => return Reply::refused(Disposition::Fail, "cas-mismatch"),
        };
        Reply::ok(Value::Nil)
    }

    /// A hash of the operations applied so far. Duress compares it across replicas.
    pub(crate) fn digest(&self) -> u64 {
        self.applied.finish()
    }
}
