//! Interprets the completion value of a mutating operation.
//!
//! Most tools echo the argument. Some record it only in the completion, some return `true`, and some mark an operation
//! `ok` although it returned `false`. Contradictions are rejected: a write of 1 that completes as a write of 2 cannot
//! be checked as either.

use duress_core::history::conventions::{echoes_argument, is_insertion, normalize_name};
use duress_core::history::syntax::quote;
use duress_core::history::{Function, Operation, Outcome, Value};

/// The interpretation of a result that differs from the argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reconciliation {
    /// The outcome is unchanged.
    OutcomeUnchanged,
    /// The operation returned `false`, so it had no effect.
    Refused,
}

/// Whether a result of `false` means failure. For an add it means that the element already existed.
fn may_be_refused(function: &Function) -> bool {
    const CHANGES: [&str; 15] = [
        "dec",
        "decr",
        "decrement",
        "delete",
        "inc",
        "incr",
        "increment",
        "lock",
        "renew",
        "set",
        "store",
        "tryacquire",
        "trylock",
        "unlock",
        "update",
    ];
    match function {
        Function::Add | Function::Txn | Function::Generate => false,
        Function::Acquire | Function::Release | Function::Append => true,
        Function::Other(name) => is_insertion(name) || CHANGES.contains(&normalize_name(name).as_str()),
        function => echoes_argument(function),
    }
}

/// Whether a completed transaction differs from its invocation in steps, keys or written values. Read results and
/// unknown steps are not compared.
pub(super) fn steps_differ(argument: &Value, returned: &Value) -> bool {
    let (Some(argument), Some(returned)) = (argument.as_sequence(), returned.as_sequence()) else { return false };
    if !argument.iter().any(|step| known_step(step).is_some()) {
        // The steps may be nested in an independent tuple.
        return argument.iter().zip(returned).any(|(argument, returned)| steps_differ(argument, returned));
    }
    let differs = |(argument, returned): (&Value, &Value)| {
        let Some((name, key, value)) = known_step(argument) else { return false };
        let is = |argument: &Value, returned: &Value| argument.is_nil() || argument == returned;
        known_step(returned).is_none_or(|(other, at, found)| {
            name != other || !is(key, at) || (!matches!(name, "r" | "read") && !is(value, found))
        })
    };
    argument.len() != returned.len() || argument.iter().zip(returned).any(differs)
}

/// Turns the steps `[:r k]` of a transaction into `[:r k nil]`, as Clojure's destructuring reads them.
pub(super) fn fill_short_reads(transaction: &mut Value) {
    let Value::Vector(steps) = transaction else { return };
    for step in steps.iter_mut().filter(|step| is_short_read(step)) {
        if let Value::Vector(parts) = step {
            parts[0] = Value::keyword("r");
            parts.push(Value::Nil);
        }
    }
}

/// Whether pairing would neither change nor refuse this transaction.
pub(crate) fn is_regular_transaction(Operation { op, result, .. }: &Operation) -> bool {
    let has_short_read = |value: &Value| value.as_sequence().is_some_and(|steps| steps.iter().any(is_short_read));
    !has_short_read(&op.value)
        && result.as_ref().is_none_or(|one| !has_short_read(one) && !steps_differ(&op.value, one))
}

fn is_short_read(step: &Value) -> bool {
    matches!(step.as_sequence(), Some([Value::Keyword(name) | Value::Text(name), _]) if name == "r")
}

/// A completed transaction as it was invoked: its reads have no results.
pub(super) fn without_results(transaction: &Value) -> Value {
    let Some(steps) = transaction.as_sequence() else { return transaction.clone() };
    let invoked = |step: &Value| match step.as_sequence() {
        Some([name, key, _]) if matches!(known_step(step), Some(("r" | "read", ..))) => {
            Value::Vector(vec![name.clone(), key.clone(), Value::Nil])
        }
        _ => step.clone(),
    };
    Value::Vector(steps.iter().map(invoked).collect())
}

/// The parts of `[:r k v]`, `[:w k v]` and `[:append k v]`.
fn known_step(step: &Value) -> Option<(&str, &Value, &Value)> {
    match step.as_sequence()? {
        [Value::Keyword(name) | Value::Text(name), key, value] => {
            matches!(name.as_str(), "r" | "read" | "w" | "write" | "append").then_some((name, key, value))
        }
        _ => None,
    }
}

/// Whether an operation's completion has to be looked at by [`reconcile`].
pub(super) fn needs_reconciling(operation: &Operation, returned: &Value) -> bool {
    *returned != operation.op.value
        && (echoes_argument(&operation.op.f)
            || (*returned == Value::Bool(false) && may_be_refused(&operation.op.f))
            || (operation.op.f == Function::Append && operation.op.value == Value::Nil))
}

/// Updates an operation from its completion value. Fails if the two contradict each other.
pub(super) fn reconcile(operation: &mut Operation, returned: Value) -> Result<Reconciliation, String> {
    let argument = &operation.op.value;
    if returned == *argument || operation.outcome == Outcome::Fail {
        return Ok(Reconciliation::OutcomeUnchanged);
    }
    let happened = operation.outcome == Outcome::Ok;
    // If the invocation has no argument, `false` may be the argument itself.
    let is_result = *argument != Value::Nil || !echoes_argument(&operation.op.f);
    if happened && returned == Value::Bool(false) && may_be_refused(&operation.op.f) && is_result {
        operation.outcome = Outcome::Fail;
        operation.result = None;
        return Ok(Reconciliation::Refused);
    }
    if !echoes_argument(&operation.op.f) && operation.op.f != Function::Append {
        return Ok(Reconciliation::OutcomeUnchanged);
    }
    match &returned {
        // Treat a nil result as an echo of the argument.
        Value::Nil => {}
        // An acknowledged write of nil.
        Value::Keyword(_) | Value::Text(_) | Value::Symbol(_)
            if happened
                && argument.is_nil()
                && matches!(operation.op.f, Function::Write | Function::Put)
                && is_acknowledgement(&returned) => {}
        // Only the completion records the argument.
        _ if *argument == Value::Nil || fills_nils(argument, &returned) => operation.op.value = returned.clone(),
        // Whether an element was there before.
        Value::Bool(_) if happened && operation.op.f == Function::Add => return Ok(Reconciliation::OutcomeUnchanged),
        _ if happened && is_acknowledgement(&returned) => {}
        Value::Bool(_) if !happened => return Ok(Reconciliation::OutcomeUnchanged),
        // The value describes why the outcome is indeterminate.
        Value::Text(_) | Value::Keyword(_) | Value::Tagged(..) | Value::Map(_)
            if !happened && !same_kind(argument, &returned) =>
        {
            operation.error.get_or_insert(returned);
            return Ok(Reconciliation::OutcomeUnchanged);
        }
        _ => {
            let f = operation.op.f.name();
            let argument = quote(&argument.to_string());
            let returned = quote(&returned.to_string());
            return Err(format!(
                "this {f} completes with {returned}, but was invoked with {argument} (line {}); expected the same \
                 value, nil, true or false",
                operation.invoked.line
            ));
        }
    }
    if happened {
        operation.result = Some(operation.op.value.clone());
    }
    Ok(Reconciliation::OutcomeUnchanged)
}

/// Whether the result equals the argument with its nils filled in, as with `[nil 3]` and `[7 3]`.
fn fills_nils(argument: &Value, returned: &Value) -> bool {
    match (argument.as_sequence(), returned.as_sequence()) {
        (Some(argument), Some(returned)) => {
            argument.len() == returned.len()
                && argument.iter().zip(returned).all(|(a, s)| *a == Value::Nil || a == s || fills_nils(a, s))
        }
        _ => false,
    }
}

/// Whether a result is a bare acknowledgement.
fn is_acknowledgement(returned: &Value) -> bool {
    match returned {
        Value::Bool(done) => *done,
        Value::Keyword(word) | Value::Text(word) | Value::Symbol(word) => {
            matches!(word.as_str(), "ok" | "OK" | "done" | "true")
        }
        _ => false,
    }
}

fn same_kind(a: &Value, b: &Value) -> bool {
    std::mem::discriminant(a) == std::mem::discriminant(b)
}

/// Whether a value is a list of `[:send ...]` and `[:poll ...]` micro-operations.
pub(super) fn is_kafka_transaction(value: &Value) -> bool {
    let is_step = |step: &Value| match step.as_sequence() {
        Some([Value::Keyword(f) | Value::Text(f), ..]) => f == "send" || f == "poll",
        _ => false,
    };
    value.as_sequence().is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}
