//! The facts that a run records about membership, provoked crashes and final checks.

use std::collections::BTreeSet;
use std::ops::Range;

use smol_str::SmolStr;

use crate::history::{Event, EventKind, Fact, Host, Value};

/// The name of a [membership fact](membership_fact).
pub const MEMBER: &str = "cluster-member";
const PROVOKED_CRASH: &str = "provoked-crash";
const FINAL_CHECK: &str = "final-check";

/// The fact that a node is or is not a member from now on. A node without such a fact is a member.
pub fn membership_fact(node: Host, is_member: bool) -> Fact {
    Fact { node, what: MEMBER.into(), value: Value::Bool(is_member) }
}

/// The nodes that are not members after the last of `events`.
pub fn non_members(events: &[Event]) -> BTreeSet<&Host> {
    let mut nodes = BTreeSet::new();
    for fact in facts(events, MEMBER) {
        if fact.value == Value::Bool(false) {
            nodes.insert(&fact.node);
        } else {
            nodes.remove(&fact.node);
        }
    }
    nodes
}

fn facts<'a>(events: &'a [Event], name: &'static str) -> impl Iterator<Item = &'a Fact> {
    events.iter().filter_map(move |event| match &event.kind {
        EventKind::Fact(fact) if fact.what == name => Some(fact),
        _ => None,
    })
}

/// A node exited under an action that is declared to crash it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvokedCrash {
    /// The node.
    pub node: Host,
    /// The action's name.
    pub action: SmolStr,
    /// The bytes that the node logged between the start of the action and the exit.
    pub log: Range<u64>,
}

impl ProvokedCrash {
    /// The crash as it is stored in a history.
    pub fn to_fact(&self) -> Fact {
        let offset = |bytes: u64| Value::Int(bytes.try_into().unwrap_or(i64::MAX));
        let fields = [
            ("action", Value::Text(self.action.clone())),
            ("log_from", offset(self.log.start)),
            ("log_to", offset(self.log.end)),
        ];
        Fact { node: self.node.clone(), what: PROVOKED_CRASH.into(), value: Value::record(fields) }
    }

    /// All provoked crashes of a history.
    pub fn all(events: &[Event]) -> Vec<ProvokedCrash> {
        let read = |Fact { node, value, .. }: &Fact| {
            let log = value.get("log_from")?.as_u64()?..value.get("log_to")?.as_u64()?;
            Some(ProvokedCrash { node: node.clone(), action: value.get("action")?.as_text()?.clone(), log })
        };
        facts(events, PROVOKED_CRASH).filter_map(read).collect()
    }
}

/// The length of a node's log at a moment that bounds the crash messages which a fault can explain.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogPosition {
    /// The node.
    pub node: Host,
    /// The number of bytes logged so far.
    pub bytes: u64,
    /// The fault that is about to be injected. `None` if the node has just recovered from all earlier wipes, restores
    /// and failed disk calls.
    pub fault: Option<u64>,
}

impl LogPosition {
    const FACT: &str = "log-position";

    /// The position of a node's log before a fault, or at a recovery.
    pub fn new(node: Host, bytes: u64, fault: Option<u64>) -> LogPosition {
        LogPosition { node, bytes, fault }
    }

    /// The position as it is stored in a history.
    pub fn to_fact(&self) -> Fact {
        let number = |number: u64| Value::Int(number.try_into().unwrap_or(i64::MAX));
        let fields = [("bytes", number(self.bytes)), ("fault", self.fault.map_or(Value::Nil, number))];
        Fact { node: self.node.clone(), what: LogPosition::FACT.into(), value: Value::record(fields) }
    }

    /// All log positions of a history, in order.
    pub fn all(events: &[Event]) -> Vec<LogPosition> {
        let read = |Fact { node, value, .. }: &Fact| {
            let fault = value.get("fault").and_then(Value::as_u64);
            Some(LogPosition::new(node.clone(), value.get("bytes")?.as_u64()?, fault))
        };
        facts(events, LogPosition::FACT).filter_map(read).collect()
    }
}

/// The result of a final check on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinalCheckResult {
    /// The node.
    pub node: Host,
    /// The check's name.
    pub name: SmolStr,
    /// Whether the values of all nodes must be equal.
    pub compares: bool,
    /// Whether the step succeeded; `None` if it could not start or did not finish.
    pub succeeded: Option<bool>,
    /// The value of a successful step, or else a description of the failure.
    pub output: SmolStr,
}

impl FinalCheckResult {
    /// The result as it is stored in a history.
    pub fn to_fact(&self) -> Fact {
        let fields = [
            ("compares", Value::Bool(self.compares)),
            ("name", Value::Text(self.name.clone())),
            ("output", Value::Text(self.output.clone())),
            ("succeeded", self.succeeded.map_or(Value::Nil, Value::Bool)),
        ];
        Fact { node: self.node.clone(), what: FINAL_CHECK.into(), value: Value::record(fields) }
    }

    /// All results of a history.
    pub fn all(events: &[Event]) -> Vec<FinalCheckResult> {
        let read = |Fact { node, value, .. }: &Fact| {
            let text = |name| value.get(name).and_then(Value::as_text).cloned().unwrap_or_default();
            let flag = |name| match value.get(name) {
                Some(Value::Bool(flag)) => Some(*flag),
                _ => None,
            };
            let compares = flag("compares") == Some(true);
            let succeeded = flag("succeeded");
            FinalCheckResult { node: node.clone(), name: text("name"), compares, succeeded, output: text("output") }
        };
        facts(events, FINAL_CHECK).map(read).collect()
    }
}
