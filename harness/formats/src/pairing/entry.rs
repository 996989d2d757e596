//! An invocation or completion, as a reader produces it.

use duress_core::history::{Client, Function, Host, Outcome, Value};

use super::processes::Who;
use crate::timestamp::Stamp;

/// What an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Invoke,
    Complete(Outcome),
}

impl Kind {
    pub(crate) fn named(name: &str) -> Option<Kind> {
        match name {
            "invoke" => Some(Kind::Invoke),
            "ok" => Some(Kind::Complete(Outcome::Ok)),
            "fail" => Some(Kind::Complete(Outcome::Fail)),
            "info" => Some(Kind::Complete(Outcome::Info)),
            _ => None,
        }
    }
}

/// An invocation or completion, as read.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) kind: Kind,
    pub(crate) who: Who,
    pub(crate) function: Function,
    pub(crate) key: Option<Value>,
    pub(crate) value: Value,
    pub(crate) error: Option<Value>,
    pub(crate) time: Option<Stamp>,
    /// `:index`, where there is one.
    pub(crate) index: Option<i64>,
    /// Where the client runs and whom it asks first: what only our own histories say, as the next three.
    pub(crate) client: Option<Client>,
    /// With which value the operation that is completed was invoked.
    pub(crate) asked: Option<Value>,
    /// The node that answered.
    pub(crate) node: Option<Host>,
    /// Its term.
    pub(crate) term: Option<u64>,
    /// When it took effect by the system's own account.
    pub(crate) committed: Option<i64>,
    /// It is marked as one of the last, after everything was healed.
    pub(crate) is_final: bool,
}
