//! Reduces set transactions to register transactions.
//!
//! Each element is added once, so it acts as a write-once register, and reading the set reads all its registers. The
//! reduction is exact because additions commute. (It does not apply to counters: a sum does not identify its
//! increments.)

use std::collections::{BTreeSet, HashMap};

use duress_core::history::{Operation, Outcome, Value};

use crate::read::{Unfit, is_bystander, parts, short};

/// Maximum number of micro-operations that the reduction may produce.
const MOST: usize = 100_000_000;

/// A micro-operation on a set.
enum Micro<'h> {
    Add(&'h Value, &'h Value),
    Read(&'h Value, Option<&'h [Value]>),
}

fn micro(step: &Value) -> Result<Micro<'_>, String> {
    let known = || format!("{} is neither [:r key #{{values}}] nor [:add key value]", short(step));
    let Some((what, key, value)) = parts(step) else { return Err(known()) };
    match (what, value) {
        ("add", value) => Ok(Micro::Add(key, value)),
        ("r" | "read", Value::Nil) => Ok(Micro::Read(key, None)),
        ("r" | "read", set) => set.as_elements().map(|elements| Micro::Read(key, Some(elements))).ok_or_else(known),
        _ => Err(known()),
    }
}

/// Parses an operation's steps, from its result if it has one.
fn steps(operation: &Operation) -> Result<Vec<Micro<'_>>, String> {
    if is_bystander(operation) {
        return Ok(Vec::new());
    }
    let told = operation.result.as_ref().filter(|result| operation.outcome == Outcome::Ok && !result.is_nil());
    let steps = told.unwrap_or(&operation.op.value).as_sequence().ok_or("its value is no list of micro-operations")?;
    let steps: Vec<Micro<'_>> = steps.iter().map(micro).collect::<Result<_, _>>()?;
    if operation.outcome == Outcome::Ok && told.is_none() && steps.iter().any(|step| matches!(step, Micro::Read(..))) {
        return Err("it was committed, but not said what it read".into());
    }
    Ok(steps)
}

/// Converts set transactions to register transactions, preserving indices. O(reads · elements of the set).
///
/// # Errors
/// Fails if an operation is not a set transaction or the result is too large.
pub fn sets(operations: &[Operation]) -> Result<Vec<Operation>, Unfit> {
    let unfit = |operation: usize, why: String| Unfit { operation, why };
    // All elements added to or read from each set.
    let mut elements: HashMap<(Option<&Value>, &Value), BTreeSet<&Value>> = HashMap::new();
    let mut all = Vec::with_capacity(operations.len());
    for (at, operation) in operations.iter().enumerate() {
        let steps = steps(operation).map_err(|why| unfit(at, why))?;
        for step in &steps {
            let (Micro::Add(key, _) | Micro::Read(key, _)) = step;
            let known = elements.entry((operation.op.key.as_ref(), key)).or_default();
            match step {
                Micro::Add(_, element) => drop(known.insert(element)),
                Micro::Read(_, found) => known.extend(found.unwrap_or_default()),
            }
        }
        all.push(steps);
    }
    let mut made = 0;
    let mut told = Vec::with_capacity(operations.len());
    for (at, (operation, steps)) in operations.iter().zip(all).enumerate() {
        if is_bystander(operation) {
            told.push(operation.clone());
            continue;
        }
        let register = |verb, key: &Value, element: &Value, value| {
            Value::Vector(vec![Value::keyword(verb), Value::Vector(vec![element.clone(), key.clone()]), value])
        };
        let (mut asked, mut seen) = (Vec::new(), Vec::new());
        for step in steps {
            match step {
                Micro::Add(key, element) => {
                    asked.push(register("w", key, element, Value::Bool(true)));
                    seen.push(register("w", key, element, Value::Bool(true)));
                }
                // The reads of an unsuccessful transaction are unknown.
                Micro::Read(..) if operation.outcome != Outcome::Ok => {}
                Micro::Read(key, found) => {
                    let found: BTreeSet<&Value> = found.unwrap_or_default().iter().collect();
                    for element in &elements[&(operation.op.key.as_ref(), key)] {
                        let value = if found.contains(element) { Value::Bool(true) } else { Value::Nil };
                        asked.push(register("r", key, element, Value::Nil));
                        seen.push(register("r", key, element, value));
                    }
                }
            }
        }
        made += seen.len();
        if made > MOST {
            return Err(unfit(at, "reads of sets with so many elements are more than can be judged".into()));
        }
        let mut operation = operation.clone();
        operation.op.value = Value::Vector(asked);
        operation.result = (operation.outcome == Outcome::Ok).then_some(Value::Vector(seen));
        told.push(operation);
    }
    Ok(told)
}
