//! An invocation or completion, as a reader produces it.

use duress_core::history::{Client, Function, Host, Outcome, Value};

use super::processes::ProcessLabel;
use crate::timestamp::ParsedTimestamp;

/// The type of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryType {
    Invoke,
    Complete(Outcome),
}

impl EntryType {
    pub(crate) fn from_name(name: &str) -> Option<EntryType> {
        match name {
            "invoke" => Some(EntryType::Invoke),
            "ok" => Some(EntryType::Complete(Outcome::Ok)),
            "fail" => Some(EntryType::Complete(Outcome::Fail)),
            "info" => Some(EntryType::Complete(Outcome::Info)),
            _ => None,
        }
    }
}

/// An invocation or completion, as read.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) kind: EntryType,
    pub(crate) process: ProcessLabel,
    pub(crate) function: Function,
    pub(crate) key: Option<Value>,
    pub(crate) value: Value,
    pub(crate) error: Option<Value>,
    pub(crate) time: Option<ParsedTimestamp>,
    /// `:index`, where there is one.
    pub(crate) index: Option<i64>,
    /// The client's placement. Only native histories have this field and the next three.
    pub(crate) client: Option<Client>,
    /// For a completion, the argument of the invocation.
    pub(crate) argument: Option<Value>,
    /// The node that answered.
    pub(crate) node: Option<Host>,
    /// The term of the responding node.
    pub(crate) term: Option<u64>,
    /// The commit timestamp that the system reported.
    pub(crate) committed: Option<i64>,
    /// Whether the entry is marked as final, after all faults were healed.
    pub(crate) is_final: bool,
}
