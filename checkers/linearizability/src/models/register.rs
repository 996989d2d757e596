//! The sequential specification of a read/write/CAS register.

use duress_checker_api::RegisterOp;
use duress_core::history::Value;

use crate::search::SequentialSpec;

/// A register's value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Register<V = Value>(pub V);

impl Default for Register<Value> {
    /// An unset register.
    fn default() -> Self {
        Register(Value::Nil)
    }
}

/// The result of a register operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RegisterRet<V = Value> {
    /// The value was written.
    Done,
    /// The value that was read.
    Value(V),
    /// The CAS found a different value.
    Mismatch,
}

impl<V: Clone + PartialEq> SequentialSpec for Register<V> {
    type Op = RegisterOp<V>;
    type Ret = RegisterRet<V>;

    fn invoke(&mut self, op: &RegisterOp<V>) -> RegisterRet<V> {
        match op {
            RegisterOp::Read => RegisterRet::Value(self.0.clone()),
            RegisterOp::Write(value) => {
                self.0 = value.clone();
                RegisterRet::Done
            }
            RegisterOp::Cas { from, to } if self.0 == *from => {
                self.0 = to.clone();
                RegisterRet::Done
            }
            RegisterOp::Cas { .. } => RegisterRet::Mismatch,
        }
    }
}
