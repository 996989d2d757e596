//! Decodes a transaction history into generic operations.

use duress_core::history::{Function, Moment, Op, Operation, Outcome, Process, Value};

use crate::history::{self, NONE, StepOp, TransactionHistory, TransactionOutcome, TransactionStep};

/// The transactions as operations: keys are numbered from zero, the values of each key from one. Lines are
/// counted as if every invocation and end had one. O(n log n).
pub fn operations(history: &TransactionHistory) -> Vec<Operation> {
    let mut next = vec![0i64; history.keys as usize];
    let value = |key: &u32| {
        next[*key as usize] += 1;
        next[*key as usize]
    };
    let values: Vec<i64> = history.key_of.iter().map(value).collect();
    let ends = |at: &history::Transaction| [Some(at.invoked), Some(at.completed).filter(|end| *end != NONE)];
    let mut entries: Vec<u32> = history.transactions.iter().flat_map(ends).flatten().collect();
    entries.sort();
    let moment = |index: u32| {
        let position = entries.partition_point(|entry| *entry < index);
        Moment { index: position as u64, time_ns: Some(position as i64 * 1_000), line: position + 1 }
    };
    let written = |step: &TransactionStep, seen: bool| {
        let (verb, value) = match step.what {
            StepOp::Write(version) if history.kind == history::TransactionKind::Register => {
                ("w", Value::Int(values[version as usize]))
            }
            StepOp::Write(version) => ("append", Value::Int(values[version as usize])),
            StepOp::Read(version) if seen && version != NONE => ("r", Value::Int(values[version as usize])),
            StepOp::List { from, length } if seen => {
                let elements = history.list(from, length).iter().map(|version| Value::Int(values[*version as usize]));
                ("r", Value::Vector(elements.collect()))
            }
            _ => ("r", Value::Nil),
        };
        Value::Vector(vec![Value::keyword(verb), Value::Int(step.key.into()), value])
    };
    let operation = |(at, transaction): (usize, &history::Transaction)| {
        let steps = history.steps(at as u32);
        let outcome = match transaction.end {
            TransactionOutcome::Committed => Outcome::Ok,
            TransactionOutcome::Aborted => Outcome::Fail,
            TransactionOutcome::Unknown => Outcome::Info,
        };
        let all = |seen: bool| Value::Vector(steps.iter().map(|step| written(step, seen)).collect());
        Operation {
            process: Process(transaction.session.into()),
            client: None,
            op: Op::new(Function::Txn, all(false)),
            result: (outcome == Outcome::Ok).then(|| all(true)),
            invoked: moment(transaction.invoked),
            completed: Some(transaction.completed).filter(|end| *end != NONE).map(moment),
            outcome,
            error: (outcome == Outcome::Fail).then(|| Value::keyword("aborted")),
            node: None,
            term: None,
            committed: history.commits.get(at).copied().filter(|time| *time != i64::MIN),
        }
    };
    history.transactions.iter().enumerate().map(operation).collect()
}
