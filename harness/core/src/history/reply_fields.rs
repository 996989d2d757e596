//! Extra fields of a client's reply, such as a revision.
//!
//! A history stores them in a `reply` fact that directly follows the completion, so that readers without support for
//! them still accept the history. From the client to the recorder they travel inside the result.

use std::collections::BTreeMap;

use crate::history::{Event, EventKind, Fact, Host, Operation, Process, Time, Value};

/// The name of the fact. Its value is a map of the fields.
pub const FACT: &str = "reply";

const TAG: &str = "duress/reply";

/// Combines a result with a map of fields. The result is unchanged if there are no fields.
pub fn attach(result: Value, fields: Value) -> Value {
    match &fields {
        Value::Map(entries) if !entries.is_empty() => Value::Tagged(TAG.into(), Box::new(vec![result, fields].into())),
        _ => result,
    }
}

/// Reverses [`attach`]: restores the result and returns the fields.
pub fn detach(result: &mut Value) -> Option<Value> {
    let Value::Tagged(tag, parts) = result else { return None };
    let (TAG, Value::Vector(parts)) = (tag.as_str(), &mut **parts) else { return None };
    let [plain, fields @ Value::Map(_)] = &mut parts[..] else { return None };
    let fields = std::mem::take(fields);
    *result = std::mem::take(plain);
    Some(fields)
}

/// The event that stores the fields of a reply from `node`.
pub fn event(node: Host, fields: Value) -> EventKind {
    EventKind::Fact(Fact { node, what: FACT.into(), value: fields })
}

/// The reply fields of a history, by the process and time of the completion.
#[derive(Debug)]
pub struct ReplyFields<'a>(BTreeMap<(Process, Time), &'a Value>);

impl<'a> ReplyFields<'a> {
    /// Indexes the events of a history.
    pub fn new(events: &'a [Event]) -> ReplyFields<'a> {
        let found = events.windows(2).filter_map(|pair| match (&pair[0].kind, &pair[1].kind) {
            (EventKind::Complete(completion), EventKind::Fact(fact)) if fact.what == FACT => {
                Some(((completion.process, pair[0].time), &fact.value))
            }
            _ => None,
        });
        ReplyFields(found.collect())
    }

    /// The map of fields in the reply to an operation, if it had any.
    pub fn of(&self, operation: &Operation) -> Option<&'a Value> {
        self.0.get(&(operation.process, operation.completed_at()?)).copied()
    }
}
