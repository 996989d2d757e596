//! The one rule that turns a reply into the outcome of an operation, for every client.
//!
//! Success needs positive evidence, definite failure needs proof, and all else is indeterminate. A client reports what
//! its reply shows, as [`Evidence`] or a [`Failure`]. Only this module can construct a [`Success`].

use duress_core::history::{Function, Op, Value};

use crate::answer::ClientReply;
use crate::failure::Failure;
use crate::operations::OPERATIONS;
use crate::values::{ResultShape, boolean, scalar};

/// The content of a reply without errors.
#[derive(Debug)]
pub(crate) struct Evidence {
    /// Ignored unless the operation is an update.
    pub(crate) effect: Effect,
    pub(crate) data: Data,
}

/// The evidence that a reply gives about an update.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Effect {
    /// The server confirms the change.
    Applied,
    /// The request ran to its end, and the reply does not say whether a condition held.
    Completed,
    /// The entry was found, and it is the same as before.
    Unmodified,
    /// The server replied without waiting for the outcome, and withholds errors.
    Unacknowledged,
    /// The request has a condition, and the reply says that it did not hold.
    Declined,
    /// Nothing changed, because the entry to insert exists.
    Exists,
    /// Nothing changed, because no entry matched.
    NoMatch,
    /// An SQL row count of 0. It is no proof, because a trigger or a rule may have made the change.
    NoRows { skips_duplicates: bool },
    /// The user's function returned false.
    False,
    /// The user's script returned a 0 that it may have computed.
    Zero,
    /// The reply has several readings.
    Unclear { expected: &'static str, reply: String },
}

impl Effect {
    pub(crate) fn unclear(expected: &'static str, reply: impl ToString) -> Effect {
        Effect::Unclear { expected, reply: reply.to_string() }
    }
}

/// The result in a reply. Text is as the server sent it, except in [`Data::Typed`].
#[derive(Debug)]
pub(crate) enum Data {
    /// The template does not say where the result is.
    Undeclared,
    /// Stored data, a count or a flag. Nil if nothing was found.
    Value(Value),
    /// Known to be a count or a flag.
    Count(Value),
    /// Known to be data of the entry that was looked up. Nil if nothing was found.
    Stored(Value),
    /// A client program's result, which needs no decoding.
    Typed(Value),
}

/// The result of an operation that is known to have succeeded.
#[derive(Debug, PartialEq)]
pub(crate) struct Success(Value);

impl Success {
    /// A probe without a template got a reply without errors.
    pub(crate) fn ping() -> Success {
        Success(Value::Nil)
    }

    /// A committed transaction: its steps, with the value of each read filled in from `results`.
    pub(crate) fn transaction(transaction: &Op, steps: &[Op], results: Vec<Success>) -> Success {
        let invoked = transaction.value.as_sequence().unwrap_or_default();
        let completed =
            invoked.iter().zip(steps).zip(results).map(|((invoked, step), result)| match invoked.as_sequence() {
                Some([name, key, _]) if step.f.is_read() => Value::Vector(vec![name.clone(), key.clone(), result.0]),
                _ => invoked.clone(),
            });
        Success(Value::Vector(completed.collect()))
    }

    pub(crate) fn into_value(self) -> Value {
        self.0
    }
}

impl Evidence {
    /// The reply of a protocol that reports every unsuccessful request as an error.
    pub(crate) fn applied(data: Value) -> Evidence {
        Evidence { effect: Effect::Applied, data: Data::Stored(data) }
    }

    /// The outcome of `op`, which expects a result of this shape.
    pub(crate) fn classify(self, op: &Op, shape: ResultShape) -> Result<Success, Failure> {
        let is_grant_without_token = op.f == Function::Acquire
            && match &self.data {
                Data::Undeclared => self.effect == Effect::Applied,
                Data::Value(reply) | Data::Stored(reply) => *reply == Value::from("OK"),
                _ => false,
            };
        if shape == ResultShape::Nothing || op.f == Function::Acquire || self.effect == Effect::Unacknowledged {
            check_effect(op, self.effect)?;
        }
        if is_grant_without_token {
            return Ok(Success(Value::Bool(true)));
        }
        result(op, shape, self.data).map(Success)
    }
}

/// The completion to record. `may_take_effect` is whether anything that could have an effect was sent.
pub(crate) fn completion(result: Result<Value, Failure>, may_take_effect: bool) -> ClientReply {
    match result {
        Ok(value) => ClientReply::ok(value),
        Err(failure) if failure.definite || !may_take_effect => ClientReply::failed(failure.message),
        Err(failure) => ClientReply::unknown(failure.message),
    }
}

/// Whether a healthy server may decline the operation because its precondition does not hold.
pub(crate) fn is_conditional(op: &Op) -> bool {
    matches!(op.name(), "cas" | "transfer" | "acquire" | "renew" | "release")
}

fn check_effect(op: &Op, effect: Effect) -> Result<(), Failure> {
    let conditional = is_conditional(op);
    // Adding a present element to a set, or removing an absent one, succeeds without a change.
    let adds = op.f == Function::Add && op.key.is_some();
    let removes = matches!(op.name(), "remove" | "delete");
    let changes_value = op.f == Function::Cas && op.value.as_sequence().is_some_and(|pair| pair.first() != pair.last());
    match effect {
        Effect::Applied => Ok(()),
        // The token is the evidence for `acquire`.
        Effect::Completed if !conditional || op.f == Function::Acquire => Ok(()),
        Effect::Unmodified if !changes_value => Ok(()),
        Effect::Exists if op.f == Function::Add => Ok(()),
        Effect::NoRows { skips_duplicates: true } if adds => Ok(()),
        Effect::NoMatch | Effect::NoRows { .. } if removes => Ok(()),
        // A probe only asks whether the node serves.
        Effect::Exists | Effect::NoMatch | Effect::Unacknowledged if op.is_probe() => Ok(()),

        Effect::Declined | Effect::Exists => Err(Failure::not_done()),
        Effect::NoMatch if conditional => Err(Failure::not_done()),
        Effect::NoRows { .. } if matches!(op.f, Function::Cas | Function::Acquire) => Err(Failure::not_done()),
        // For a set, false means "declined" or "already so". Nothing changed in either case.
        Effect::False if conditional || adds || removes => Err(Failure::not_done()),
        // A transfer's script may return a balance.
        Effect::Zero if conditional && op.f != Function::Transfer => Err(Failure::not_done()),

        Effect::Completed => Err(Failure::unexpected("a sign of whether the condition held", "none")),
        Effect::Unmodified => Err(Failure::unexpected("a modified entry", "a match without a change")),
        Effect::Unacknowledged => Err(Failure::indeterminate("unacknowledged: the server withholds the outcome")),
        Effect::NoMatch => Err(Failure::indeterminate("no-match: the update matched nothing")),
        Effect::NoRows { .. } => Err(Failure::indeterminate("no-row: the statement changed no row")),
        Effect::False => Err(Failure::unexpected("true", false)),
        Effect::Zero => Err(Failure::unexpected("a positive number", 0)),
        Effect::Unclear { expected, reply } => Err(Failure::unexpected(expected, reply)),
    }
}

fn result(op: &Op, shape: ResultShape, data: Data) -> Result<Value, Failure> {
    match (shape, data) {
        // The models of sets and conditional updates check whether anything changed.
        (ResultShape::Nothing, Data::Typed(changed @ Value::Bool(_)))
            if !matches!(op.f, Function::Write | Function::Put) =>
        {
            Ok(changed)
        }
        (ResultShape::Nothing, _) => Ok(Value::Nil),
        (_, Data::Undeclared) if op.is_probe() || op.is_write_only() => Ok(Value::Nil),
        (ResultShape::Any, Data::Undeclared) if op.name() == "assign" || !OPERATIONS.contains(&op.name()) => {
            Ok(Value::Nil)
        }
        (_, Data::Undeclared) => Err(Failure::indeterminate("no-value: the template does not declare `value`")),
        (ResultShape::Boolean, Data::Stored(found)) => Ok((!found.is_nil()).into()),
        (ResultShape::Boolean, Data::Count(count) | Data::Typed(count @ Value::Bool(_))) => {
            membership(op, &count, true)
        }
        (ResultShape::Boolean, Data::Value(reply) | Data::Typed(reply)) => membership(op, &reply, false),
        (_, Data::Typed(value))
            if op.f == Function::Txn && op.is_write_only() && !matches!(value, Value::Vector(_)) =>
        {
            Ok(Value::Nil)
        }
        (_, Data::Typed(value)) => Ok(value),
        (_, Data::Value(reply) | Data::Count(reply) | Data::Stored(reply)) => match shape.decode(op, &reply)? {
            Value::Nil if op.f == Function::Acquire => Err(Failure::unexpected("a fencing token", reply)),
            Value::Nil if op.f == Function::Generate => Err(Failure::unexpected("an ID", reply)),
            value => Ok(value),
        },
    }
}

/// The result of `contains`, from a flag, a count or, unless `is_count`, the element itself.
fn membership(op: &Op, reply: &Value, is_count: bool) -> Result<Value, Failure> {
    let unexpected = || Failure::unexpected("true or false", reply);
    let found = scalar(reply).ok_or_else(unexpected)?;
    let is_element = !is_count && is_spelling_of(&found, &op.value);
    match boolean(&found) {
        _ if found.is_nil() => Ok(false.into()),
        // A count of 0 means that the element 0 is absent, and the element 0 that it is present.
        Some(false) if is_element => Err(Failure::unexpected("a count or a flag that differs from the element", reply)),
        Some(flag) => Ok(flag.into()),
        None if is_element => Ok(true.into()),
        None => Err(unexpected()),
    }
}

/// Whether `reply` may be `value` as an untyped store returns it.
fn is_spelling_of(reply: &Value, value: &Value) -> bool {
    let text = |value: &Value| value.as_text().map_or_else(|| value.to_string(), |text| text.to_string());
    text(reply) == text(value)
}
