//! Reduces set transactions to register transactions.
//!
//! Each element is added once, so it acts as a write-once register, and reading the set reads all its registers. The
//! reduction is exact because additions commute. (It does not apply to counters: a sum does not identify its
//! increments.)

use std::collections::{BTreeSet, HashMap};

use duress_core::history::{Operation, Outcome, Value};

use crate::read::{InvalidTransaction, is_dataless, parts, short};

/// Maximum number of micro-operations that the reduction may produce.
const MAX_STEPS: usize = 100_000_000;

/// A micro-operation on a set.
enum SetStep<'h> {
    Add(&'h Value, &'h Value),
    Read(&'h Value, Option<&'h [Value]>),
}

fn micro(step: &Value) -> Result<SetStep<'_>, String> {
    let known = || format!("{} is neither [:r key #{{values}}] nor [:add key value]", short(step));
    let Some((verb, key, value)) = parts(step) else { return Err(known()) };
    match (verb, value) {
        ("add", value) => Ok(SetStep::Add(key, value)),
        ("r" | "read", Value::Nil) => Ok(SetStep::Read(key, None)),
        ("r" | "read", set) => set.as_elements().map(|elements| SetStep::Read(key, Some(elements))).ok_or_else(known),
        _ => Err(known()),
    }
}

/// Parses an operation's steps, from its result if it has one.
fn steps(operation: &Operation) -> Result<Vec<SetStep<'_>>, String> {
    if is_dataless(operation) {
        return Ok(Vec::new());
    }
    let completion = operation.result.as_ref().filter(|result| operation.outcome == Outcome::Ok && !result.is_nil());
    let steps =
        completion.unwrap_or(&operation.op.value).as_sequence().ok_or("the value is not a list of micro-operations")?;
    let steps: Vec<SetStep<'_>> = steps.iter().map(micro).collect::<Result<_, _>>()?;
    if operation.outcome == Outcome::Ok
        && completion.is_none()
        && steps.iter().any(|step| matches!(step, SetStep::Read(..)))
    {
        return Err("the transaction committed, but its reads have no results".into());
    }
    Ok(steps)
}

/// Converts set transactions to register transactions, preserving indices. O(reads · elements of the set).
///
/// # Errors
/// Fails if an operation is not a set transaction or the result is too large.
pub fn sets(operations: &[Operation]) -> Result<Vec<Operation>, InvalidTransaction> {
    let invalid = |operation: usize, reason: String| InvalidTransaction { operation, why: reason };
    // All elements added to or read from each set.
    let mut elements: HashMap<(Option<&Value>, &Value), BTreeSet<&Value>> = HashMap::new();
    let mut all = Vec::with_capacity(operations.len());
    for (at, operation) in operations.iter().enumerate() {
        let steps = steps(operation).map_err(|reason| invalid(at, reason))?;
        for step in &steps {
            let (SetStep::Add(key, _) | SetStep::Read(key, _)) = step;
            let known = elements.entry((operation.op.key.as_ref(), key)).or_default();
            match step {
                SetStep::Add(_, element) => drop(known.insert(element)),
                SetStep::Read(_, found) => known.extend(found.unwrap_or_default()),
            }
        }
        all.push(steps);
    }
    let mut made = 0;
    let mut converted = Vec::with_capacity(operations.len());
    for (at, (operation, steps)) in operations.iter().zip(all).enumerate() {
        if is_dataless(operation) {
            converted.push(operation.clone());
            continue;
        }
        let register = |verb, key: &Value, element: &Value, value| {
            Value::Vector(vec![Value::keyword(verb), Value::Vector(vec![element.clone(), key.clone()]), value])
        };
        let mut requested = Vec::new();
        let mut seen = Vec::new();
        for step in steps {
            match step {
                SetStep::Add(key, element) => {
                    requested.push(register("w", key, element, Value::Bool(true)));
                    seen.push(register("w", key, element, Value::Bool(true)));
                }
                // The reads of an unsuccessful transaction are unknown.
                SetStep::Read(..) if operation.outcome != Outcome::Ok => {}
                SetStep::Read(key, found) => {
                    let found: BTreeSet<&Value> = found.unwrap_or_default().iter().collect();
                    for element in &elements[&(operation.op.key.as_ref(), key)] {
                        let value = if found.contains(element) { Value::Bool(true) } else { Value::Nil };
                        requested.push(register("r", key, element, Value::Nil));
                        seen.push(register("r", key, element, value));
                    }
                }
            }
        }
        made += seen.len();
        if made > MAX_STEPS {
            return Err(invalid(at, "the set reads have too many elements to check".into()));
        }
        let mut operation = operation.clone();
        operation.op.value = Value::Vector(requested);
        operation.result = (operation.outcome == Outcome::Ok).then_some(Value::Vector(seen));
        converted.push(operation);
    }
    Ok(converted)
}
