//! Register operations and their encoding in histories.

use duress_core::history::{Function, Op, Value};

/// What can be asked of a register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RegisterOp<V = Value> {
    /// Its value.
    Read,
    /// Sets it.
    Write(V),
    /// Sets it to `to` if it holds `from`.
    Cas {
        /// What it must hold.
        from: V,
        /// Its new value.
        to: V,
    },
}

impl RegisterOp<Value> {
    /// As an operation of a history, on this register.
    pub fn on(self, key: impl Into<Value>) -> Op {
        match self {
            RegisterOp::Read => Op::on(Function::Read, key, Value::Nil),
            RegisterOp::Write(value) => Op::on(Function::Write, key, value),
            RegisterOp::Cas { from, to } => Op::on(Function::Cas, key, vec![from, to]),
        }
    }
}

impl<'a> RegisterOp<&'a Value> {
    /// What a history's operation asks of a register, if it is about one.
    #[inline]
    pub fn of(op: &'a Op) -> Option<RegisterOp<&'a Value>> {
        match (&op.f, &op.value) {
            (Function::Read | Function::Get, _) => Some(RegisterOp::Read),
            (Function::Write | Function::Put, value) => Some(RegisterOp::Write(value)),
            (Function::Cas, value) => match value.as_sequence() {
                Some([from, to]) => Some(RegisterOp::Cas { from, to }),
                _ => None,
            },
            _ => None,
        }
    }

    /// What it sets the register to, if it takes effect.
    #[inline]
    pub fn sets(&self) -> Option<&'a Value> {
        match self {
            RegisterOp::Read => None,
            RegisterOp::Write(value) => Some(value),
            RegisterOp::Cas { to, .. } => Some(to),
        }
    }
}
