//! Writes register transactions in the untimed session formats of weak-isolation checkers: Plume, AWDIT's tests and
//! DBCop's `history.bincode`.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{self, Write};

use duress_core::history::{Format, Function, Imported, Operation, Outcome, Process, Value};

use super::Losses;

/// A micro-operation: whether it writes, the key, and the value, zero for the state before the first write.
type Step = (bool, i64, i64);

struct Transaction {
    committed: bool,
    steps: Vec<Step>,
}

/// Maps values to integers. The mapping is the identity if all values are already valid integers.
struct IntegerMapping<'h> {
    known: HashMap<&'h Value, i64>,
    renamed: bool,
}

impl<'h> IntegerMapping<'h> {
    /// `min` is the smallest valid number.
    fn new(values: impl Iterator<Item = &'h Value> + Clone, min: i64) -> IntegerMapping<'h> {
        let renamed = values.clone().any(|value| value.as_int().is_none_or(|number| number < min));
        let mut known = HashMap::new();
        for value in values {
            let next = min + known.len() as i64;
            known.entry(value).or_insert_with(|| value.as_int().filter(|_| !renamed).unwrap_or(next));
        }
        IntegerMapping { known, renamed }
    }

    fn get(&self, value: &Value) -> i64 {
        self.known.get(value).copied().unwrap_or_default()
    }
}

/// The micro-operations of a transaction on registers: whether it writes, key and value.
fn micros(operation: &Operation) -> Option<Vec<(bool, &Value, &Value)>> {
    let steps = operation.result.as_ref().filter(|result| **result != Value::Nil).unwrap_or(&operation.op.value);
    let micro = |micro| match Value::as_sequence(micro)? {
        [Value::Keyword(label) | Value::Text(label), key, value] => match label.as_str() {
            "r" | "read" if !matches!(value, Value::Vector(_)) => Some((false, key, value)),
            "w" | "write" => Some((true, key, value)),
            _ => None,
        },
        _ => None,
    };
    if operation.op.f != Function::Txn || operation.op.key.is_some() {
        return None;
    }
    steps.as_sequence()?.iter().map(micro).collect()
}

pub(super) fn write(history: &Imported, format: Format, to: &mut dyn Write, losses: &mut Losses) -> io::Result<()> {
    let sessions = sessions(history, losses, format);
    match format {
        Format::Sessions => text(&sessions, to),
        Format::DbCop => bincode(&sessions, to),
        _ => plume(&sessions, to),
    }
}

fn sessions(history: &Imported, losses: &mut Losses, format: Format) -> Vec<Vec<Transaction>> {
    let mut transactions = Vec::new();
    for operation in &history.operations {
        match micros(operation) {
            Some(steps) => transactions.push((operation, steps)),
            None => losses.add("operations other than register transactions", operation.invoked.line, true),
        }
    }
    let all_steps = || transactions.iter().flat_map(|(_, steps)| steps);
    let keys = IntegerMapping::new(all_steps().map(|(_, key, _)| *key), 0);
    let values = IntegerMapping::new(all_steps().map(|(_, _, value)| *value).filter(|value| **value != Value::Nil), 1);
    let first = history.operations.first().map_or(0, |operation| operation.invoked.line);
    for (numbers, label) in [(&keys, "key names (replaced by numbers)"), (&values, "original values (renumbered)")] {
        losses.add_many(label, if numbers.renamed { numbers.known.len() } else { 0 }, first, false);
    }
    let seen: HashSet<(&Value, &Value)> = transactions
        .iter()
        .filter(|(operation, _)| operation.outcome == Outcome::Ok)
        .flat_map(|(_, steps)| steps.iter().filter(|(writes, ..)| !writes).map(|(_, key, value)| (*key, *value)))
        .collect();
    let mut sessions: BTreeMap<Process, Vec<Transaction>> = BTreeMap::new();
    for (operation, steps) in &transactions {
        let line = operation.invoked.line;
        if operation.completed.is_some() {
            losses.add("real-time order", line, true);
        }
        let numbered = steps.iter().map(|(writes, key, value)| (*writes, keys.get(key), values.get(value)));
        let only_writes = |steps: Vec<Step>| steps.into_iter().filter(|(writes, ..)| *writes).collect();
        let steps: Vec<Step> = match operation.outcome {
            Outcome::Ok => numbered.collect(),
            Outcome::Info if !steps.iter().any(|(writes, key, value)| *writes && seen.contains(&(*key, *value))) => {
                losses.add("indeterminate transactions that were never observed", line, false);
                continue;
            }
            _ => only_writes(numbered.collect()),
        };
        let committed = operation.outcome != Outcome::Fail;
        if !committed && format == Format::Sessions {
            losses.add("aborted transactions", line, true);
            continue;
        }
        if !steps.is_empty() {
            sessions.entry(operation.process).or_default().push(Transaction { committed, steps });
        }
    }
    sessions.into_values().collect()
}

fn kind(writes: bool) -> char {
    if writes { 'w' } else { 'r' }
}

fn plume(sessions: &[Vec<Transaction>], to: &mut dyn Write) -> io::Result<()> {
    let mut number = 0;
    for (session, transactions) in sessions.iter().enumerate() {
        for transaction in transactions {
            let name = if transaction.committed { number } else { -1 };
            for (writes, key, value) in &transaction.steps {
                writeln!(to, "{}({key},{value},{session},{name})", kind(*writes))?;
            }
            number += i64::from(transaction.committed);
        }
    }
    Ok(())
}

fn text(sessions: &[Vec<Transaction>], to: &mut dyn Write) -> io::Result<()> {
    for (session, transactions) in sessions.iter().enumerate() {
        if session > 0 {
            writeln!(to, "=====")?;
        }
        for (at, transaction) in transactions.iter().enumerate() {
            if at > 0 {
                writeln!(to, "-----")?;
            }
            for (writes, key, value) in &transaction.steps {
                writeln!(to, "{} {key} {value}", kind(*writes))?;
            }
        }
    }
    Ok(())
}

fn bincode(sessions: &[Vec<Transaction>], to: &mut dyn Write) -> io::Result<()> {
    let all = || sessions.iter().flatten();
    let keys: HashSet<i64> = all().flat_map(|transaction| &transaction.steps).map(|(_, key, _)| *key).collect();
    let events: usize = all().map(|transaction| transaction.steps.len()).sum();
    let mut number = |number: usize| to.write_all(&(number as u64).to_le_bytes());
    for count in [0, sessions.len(), keys.len(), all().count(), events] {
        number(count)?;
    }
    // The description and the start and end times, which checkers ignore.
    for text in ["written by duress", "1970-01-01T00:00:00+00:00", "1970-01-01T00:00:00+00:00"] {
        to.write_all(&(text.len() as u64).to_le_bytes())?;
        to.write_all(text.as_bytes())?;
    }
    to.write_all(&(sessions.len() as u64).to_le_bytes())?;
    for transactions in sessions {
        to.write_all(&(transactions.len() as u64).to_le_bytes())?;
        for Transaction { committed, steps } in transactions {
            to.write_all(&(steps.len() as u64).to_le_bytes())?;
            for (writes, key, value) in steps {
                to.write_all(&[u8::from(*writes)])?;
                to.write_all(&key.to_le_bytes())?;
                to.write_all(&value.to_le_bytes())?;
                to.write_all(&[u8::from(*committed)])?;
            }
            to.write_all(&[u8::from(*committed)])?;
        }
    }
    Ok(())
}
