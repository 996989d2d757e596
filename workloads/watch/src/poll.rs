//! The argument and the result of a `watch` operation.

use duress_core::history::{Function, Op, Value};

/// The name of the operation.
pub(crate) const WATCH: &str = "watch";
/// The operation that discards the revisions before its value.
pub(crate) const COMPACT: &str = "compact";
/// The position of a subscriber that has received nothing.
pub(crate) const START: i64 = 1;
/// How long a client waits for the first event, in milliseconds.
const WAIT_MS: i64 = 250;

/// A request for a subscriber's next events.
#[derive(Clone, Copy)]
pub(crate) struct Poll {
    pub(crate) subscriber: usize,
    /// The lowest revision that the subscriber still needs. In a feed without revisions, each event adds one.
    pub(crate) from: i64,
    /// Whether the poll is a subscription of its own, which ends with it.
    pub(crate) is_replay: bool,
}

impl Poll {
    pub(crate) fn on(self, key: Value) -> Op {
        let subscriber = Value::Int(self.subscriber as i64);
        let [from, subscriber, wait] =
            [("from", self.from.into()), ("subscriber", subscriber), ("wait-ms", WAIT_MS.into())];
        let value = match self.is_replay {
            true => Value::record([from, ("replay", true.into()), subscriber, wait]),
            false => Value::record([from, subscriber, wait]),
        };
        Op::on(Function::other(WATCH), key, value)
    }

    pub(crate) fn from_op(op: &Op) -> Option<Poll> {
        let field = |name| op.value.get(name).filter(|_| op.name() == WATCH)?.as_int();
        let is_replay = op.value.get("replay") == Some(&Value::Bool(true));
        Some(Poll { subscriber: field("subscriber")?.try_into().ok()?, from: field("from")?, is_replay })
    }
}

/// One change, as a subscriber received it.
#[derive(Clone, Copy)]
pub(crate) struct Event<'a> {
    pub(crate) revision: Option<i64>,
    pub(crate) value: &'a Value,
}

/// The result of a poll: `{"events": [[REVISION, VALUE], ...], "compacted": REVISION}`.
pub(crate) struct Batch<'a> {
    pub(crate) events: Vec<Event<'a>>,
    /// The server reported, after these events, that it has discarded the revisions below this one.
    pub(crate) compacted: Option<i64>,
}

impl<'a> Batch<'a> {
    pub(crate) fn parse(result: &'a Value) -> Option<Batch<'a>> {
        let optional = |value: &Value| if value.is_nil() { Some(None) } else { value.as_int().map(Some) };
        let event = |event: &'a Value| match event.as_sequence()? {
            [revision, value] => Some(Event { revision: optional(revision)?, value }),
            _ => None,
        };
        Some(Batch {
            events: result.get("events")?.as_sequence()?.iter().map(event).collect::<Option<_>>()?,
            compacted: optional(result.get("compacted").unwrap_or(&Value::Nil))?,
        })
    }

    /// The position after the events of a poll that started at `from`. It never decreases.
    pub(crate) fn after_events(&self, from: i64) -> i64 {
        self.events.iter().fold(from, |next, event| next.max(event.revision.unwrap_or(next).saturating_add(1)))
    }
}
