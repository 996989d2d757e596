//! Facts whose value is a struct.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::history::{Event, EventKind, Fact, Host, Value};

/// Data that an executor stores in a history as a [`Fact`], and that checkers read back.
pub trait TypedFact: Serialize + DeserializeOwned {
    /// The name of the fact.
    const NAME: &'static str;

    /// The event that states this fact about `host`.
    fn about(&self, host: &Host) -> EventKind {
        let json = serde_json::to_value(self).expect("a fact has no maps with other keys than text");
        let value = Value::deserialize(&json).expect("any JSON is a value");
        EventKind::Fact(Fact { node: host.clone(), what: Self::NAME.into(), value })
    }

    /// The facts of this type in order, each with its host. A node's own fact with the same name is skipped.
    fn all(events: &[Event]) -> Vec<(&Host, Self)> {
        let mut found = Vec::new();
        for event in events {
            if let EventKind::Fact(fact) = &event.kind
                && fact.what == Self::NAME
                && let Ok(data) = serde_json::to_value(&fact.value).and_then(serde_json::from_value)
            {
                found.push((&fact.node, data));
            }
        }
        found
    }
}
