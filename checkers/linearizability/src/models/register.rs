//! The register that reads, writes and compare-and-sets are judged by.

use duress_checker_api::RegisterOp;
use duress_core::history::Value;

use crate::search::SequentialSpec;

/// A register and what it holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Register<V = Value>(pub V);

impl Default for Register<Value> {
    /// An unset register.
    fn default() -> Self {
        Register(Value::Nil)
    }
}

/// What a register answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RegisterRet<V = Value> {
    /// It was set.
    Done,
    /// It holds this.
    Value(V),
    /// It was not set, because it holds something else.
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
