//! Attributes operations to workloads, when several run at once.

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::history::OpRef;

/// The keys that a workload uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeySpace {
    /// Operations have no key.
    Unkeyed,
    /// Each key is this prefix followed by a number.
    Numbered(SmolStr),
    /// Operations may have any key, or none.
    Any,
}

/// The operations of one workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadScope {
    /// The workload's name.
    pub workload: SmolStr,
    /// The functions that the workload invokes.
    pub functions: Vec<SmolStr>,
    /// The keys that the workload uses.
    pub keys: KeySpace,
    /// The size in bytes to which clients pad values.
    pub value_size: Option<usize>,
}

/// Whether `key` consists of `prefix` and any number of digits.
fn extends(key: &str, prefix: &str) -> bool {
    key.strip_prefix(prefix).is_some_and(|rest| rest.bytes().all(|byte| byte.is_ascii_digit()))
}

impl WorkloadScope {
    fn invokes(&self, function: &str) -> bool {
        self.functions.iter().any(|own| own == function)
    }

    /// Whether the workload may have generated `op`.
    pub fn contains<'o>(&self, op: impl Into<OpRef<'o>>) -> bool {
        let op = op.into();
        self.invokes(op.name())
            && match &self.keys {
                KeySpace::Unkeyed => op.key.is_none(),
                KeySpace::Numbered(prefix) => op.key_text().is_some_and(|key| extends(key, prefix)),
                KeySpace::Any => true,
            }
    }

    /// Describes the keys or operations that two workloads share, if any.
    pub fn conflict(&self, other: &WorkloadScope) -> Option<String> {
        match (&self.keys, &other.keys) {
            (KeySpace::Numbered(a), KeySpace::Numbered(b)) => {
                (extends(a, b) || extends(b, a)).then(|| format!("the key {}0", a.max(b)))
            }
            (KeySpace::Numbered(_), KeySpace::Unkeyed) | (KeySpace::Unkeyed, KeySpace::Numbered(_)) => None,
            _ => self.functions.iter().find(|name| other.invokes(name)).map(|name| format!("the operation `{name}`")),
        }
    }

    /// The workload by whose rules a client executes `op`. Probes and manual operations follow the register workload,
    /// or else the first one. `None` only if there are no scopes.
    pub fn find<'a, 'o>(scopes: &'a [WorkloadScope], op: impl Into<OpRef<'o>>) -> Option<&'a WorkloadScope> {
        let op = op.into();
        let register = || scopes.iter().find(|scope| scope.workload == "register");
        scopes.iter().find(|scope| scope.contains(op)).or_else(register).or(scopes.first())
    }
}
