//! Facts and samples that the harness records about nodes that are external programs, and that checkers read.

use smol_str::SmolStr;

use crate::history::{Fact, Host, Value};

/// The name of the [`Sample`](crate::history::Sample) that is recorded whenever a poll finds a node's role unchanged. Its
/// value counts those polls since the node started.
pub const ROLE_POLLS: &str = "role-polls";

/// The name of the [`Fact`] whose value names the shard that a node belongs to.
pub const SHARD: &str = "shard";

/// The name of the [`Fact`] whose value says why the workload's generator failed.
pub const GENERATOR_FAILED: &str = "generator-failed";

const SIDECAR_EXITED: &str = "sidecar-exited";

/// A sidecar exited while its node was running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SidecarExit {
    /// The node that the sidecar belongs to.
    pub node: Host,
    /// The sidecar's name in the scenario.
    pub name: SmolStr,
    /// The exit status as a shell reports it: 128 plus the number of a fatal signal.
    pub status: i32,
    /// Whether the sidecar finished successfully, or a fault or the scenario explains the exit.
    pub expected: bool,
}

impl SidecarExit {
    /// The exit as it is stored in a history.
    pub fn to_fact(&self) -> Fact {
        let fields = [
            ("expected", Value::Bool(self.expected)),
            ("name", Value::Text(self.name.clone())),
            ("status", Value::Int(self.status.into())),
        ];
        Fact { node: self.node.clone(), what: SIDECAR_EXITED.into(), value: Value::record(fields) }
    }

    /// The inverse of [`to_fact`](Self::to_fact); `None` for any other fact.
    pub fn from_fact(fact: &Fact) -> Option<SidecarExit> {
        let (SIDECAR_EXITED, Value::Map(fields)) = (fact.what.as_str(), &fact.value) else { return None };
        let field = |wanted: &str| {
            let named = |key: &Value| matches!(key, Value::Keyword(name) | Value::Text(name) if name == wanted);
            fields.iter().find(|(key, _)| named(key)).map(|(_, value)| value)
        };
        let Value::Text(name) = field("name")? else { return None };
        Some(SidecarExit {
            node: fact.node.clone(),
            name: name.clone(),
            status: field("status")?.as_int()?.try_into().ok()?,
            expected: field("expected") == Some(&Value::Bool(true)),
        })
    }
}
