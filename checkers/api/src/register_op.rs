//! Register operations and their encoding in histories.

use duress_core::history::{Function, Op, OpRef, Value};

/// An operation on a register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RegisterOp<V = Value> {
    /// Reads the value.
    Read,
    /// Writes a value.
    Write(V),
    /// Writes `to` if the register holds `from`.
    Cas {
        /// The expected value.
        from: V,
        /// The new value.
        to: V,
    },
}

impl RegisterOp<Value> {
    /// Encodes this as a history operation on `key`.
    pub fn on(self, key: impl Into<Value>) -> Op {
        match self {
            RegisterOp::Read => Op::on(Function::Read, key, Value::Nil),
            RegisterOp::Write(value) => Op::on(Function::Write, key, value),
            RegisterOp::Cas { from, to } => Op::on(Function::Cas, key, vec![from, to]),
        }
    }
}

impl<'a> RegisterOp<&'a Value> {
    /// Decodes a history operation. Returns `None` if it is not a register operation.
    #[inline]
    pub fn from_op(op: impl Into<OpRef<'a>>) -> Option<RegisterOp<&'a Value>> {
        let op = op.into();
        match (op.f, op.value) {
            (Function::Read | Function::Get, _) => Some(RegisterOp::Read),
            (Function::Write | Function::Put, value) => Some(RegisterOp::Write(value)),
            (Function::Cas, value) => match value.as_sequence() {
                Some([from, to]) => Some(RegisterOp::Cas { from, to }),
                _ => None,
            },
            _ => None,
        }
    }

    /// The value written if the operation takes effect.
    #[inline]
    pub fn written_value(&self) -> Option<&'a Value> {
        match self {
            RegisterOp::Read => None,
            RegisterOp::Write(value) => Some(value),
            RegisterOp::Cas { to, .. } => Some(to),
        }
    }
}
