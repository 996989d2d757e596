//! A request that borrows its parts.

use std::fmt;

use smol_str::SmolStr;

use super::{Function, Op, PROBE_KEY_PREFIX};
use crate::history::Value;

/// A borrowed [`Op`], with the same fields and methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs)]
pub struct OpRef<'a> {
    pub f: &'a Function,
    pub key: Option<&'a Value>,
    pub value: &'a Value,
}

impl<'a> From<&'a Op> for OpRef<'a> {
    #[inline]
    fn from(op: &'a Op) -> Self {
        OpRef { f: &op.f, key: op.key.as_ref(), value: &op.value }
    }
}

#[expect(missing_docs)]
impl<'a> OpRef<'a> {
    pub fn cloned(self) -> Op {
        Op { f: self.f.clone(), key: self.key.cloned(), value: self.value.clone() }
    }

    #[inline]
    pub fn name(self) -> &'a str {
        self.f.name()
    }

    #[inline]
    pub fn key_text(self) -> Option<&'a SmolStr> {
        let Some(Value::Text(key)) = self.key else { return None };
        Some(key)
    }

    #[inline]
    pub fn is_probe(self) -> bool {
        self.key_text().is_some_and(|key| key.starts_with(PROBE_KEY_PREFIX))
    }

    pub fn is_write_only(self) -> bool {
        let writes = |step: &Value| match step.as_sequence() {
            Some([Value::Keyword(name) | Value::Text(name), ..]) => matches!(name.as_str(), "w" | "write" | "append"),
            _ => false,
        };
        match self.f {
            Function::Txn => self.value.as_sequence().is_some_and(|steps| steps.iter().all(writes)),
            _ => self.f.is_write_only(),
        }
    }
}

impl fmt::Display for OpRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cloned().fmt(f)
    }
}
