//! Follows a run's history as it grows, for `--stop-on-violation`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use duress_checker_api::isolation::{ISOLATION, Level, Levels};
use duress_checker_api::{Budget, RegisterOp};
use duress_core::history::{Event, EventKind, Function, Outcome, Value, operations};
use duress_isolation::{Limits, TransactionKind, check_levels, read};
use duress_linearizability::engine::online::{Online, State};
use duress_real_run::OnlineCheck;
use duress_scenario::{Scenario, Workload};

/// The online checker for those of a scenario's workloads that have one.
pub fn for_scenario(scenario: &Scenario) -> Option<OnlineCheck> {
    if !scenario.workload.is_combined() {
        return for_workload(&scenario.workload);
    }
    let parts = scenario.workload.parts().into_iter().zip(scenario.workload.scopes());
    let mut checks: Vec<_> = parts.filter_map(|(part, scope)| Some((for_workload(&part)?, scope))).collect();
    if checks.is_empty() {
        return None;
    }
    Some(Box::new(move |event| {
        let op = match &event.kind {
            EventKind::Invoke(invocation) => &invocation.op,
            EventKind::Complete(completion) => &completion.op,
            _ => return false,
        };
        checks.iter_mut().any(|(check, scope)| scope.contains(op) && check(event))
    }))
}

fn for_workload(workload: &Workload) -> Option<OnlineCheck> {
    let options = &workload.options;
    match workload.kind() {
        "register" => Some(registers()),
        kind if options.has(ISOLATION.name) => {
            let kind = if kind == "list-append" { TransactionKind::ListAppend } else { TransactionKind::Register };
            Some(transactions(kind, Level::named(options.choice(ISOLATION.name))?))
        }
        _ => None,
    }
}

/// The budget per event. A register that exceeds it is dropped from online checking; the final check still covers it.
const BUDGET: Budget = Budget { time: std::time::Duration::from_millis(200), memory_bytes: 64 << 20 };

/// A checker that fires when a register's history is not linearizable.
fn registers() -> OnlineCheck {
    let mut keys: BTreeMap<Option<Value>, u32> = BTreeMap::new();
    let mut values = BTreeMap::from([(Value::Nil, 0)]);
    let mut online = Online::new(0, BUDGET);
    Box::new(move |event| {
        let mut value = |value: &Value| {
            let next = values.len() as u32;
            *values.entry(value.clone()).or_insert(next)
        };
        match &event.kind {
            EventKind::Invoke(invocation) => {
                let op = match RegisterOp::from_op(&invocation.op) {
                    Some(RegisterOp::Read) => RegisterOp::Read,
                    Some(RegisterOp::Write(to)) => RegisterOp::Write(value(to)),
                    Some(RegisterOp::Cas { from, to }) => RegisterOp::Cas { from: value(from), to: value(to) },
                    None => return false,
                };
                let next = keys.len() as u32;
                let key = *keys.entry(invocation.op.key.clone()).or_insert(next);
                online.invoke(invocation.process.0, key, op);
                false
            }
            EventKind::Complete(completion) => {
                let process = completion.process.0;
                let violation = match completion.outcome {
                    Outcome::Ok if completion.op.f.is_read() => online.ok(process, Some(value(&completion.result))),
                    Outcome::Ok => online.ok(process, None),
                    Outcome::Fail => online.fail(process),
                    Outcome::Info => {
                        online.info(process);
                        None
                    }
                };
                violation.is_some_and(|violation| matches!(online.state(violation.key), State::Invalid(_)))
            }
            _ => false,
        }
    })
}

/// A checker that fires when transactions violate an isolation level. A violation in a prefix is one of the whole
/// history, so the prefix is checked again whenever it has grown by an eighth. In total this costs at most nine checks
/// of the whole history.
fn transactions(kind: TransactionKind, level: Level) -> OnlineCheck {
    /// The minimum number of new transactions between checks.
    const MIN_BATCH: usize = 32;
    /// The time limit of one check. A later check may still find a violation quickly.
    const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
    let mut events: Vec<Event> = Vec::new();
    let mut ended = 0;
    let mut next = MIN_BATCH;
    Box::new(move |event| {
        match &event.kind {
            EventKind::Invoke(invocation) if invocation.op.f == Function::Txn => events.push(event.clone()),
            EventKind::Complete(completion) if completion.op.f == Function::Txn => {
                events.push(event.clone());
                ended += 1;
            }
            _ => return false,
        }
        if ended < next {
            return false;
        }
        next = ended + (ended / 8).max(MIN_BATCH);
        let Ok(operations) = operations(&events) else { return false };
        let Ok(read) = read(&operations, kind, true) else { return false };
        let limits = Limits { until: Some(Instant::now() + CHECK_TIMEOUT) };
        check_levels(&read.history, Levels::single(level), limits, false).violated.contains(level)
    })
}

#[cfg(test)]
mod tests {
    use duress_core::history::{Completion, Event, Invocation, Process, Time};

    use super::*;

    /// The checker's result after each event of a write followed by a read.
    fn results_for(read: Value) -> Vec<bool> {
        let write = RegisterOp::Write(Value::Int(1)).on("x");
        let read_it = RegisterOp::Read.on("x");
        let mut checker = registers();
        let mut step = |kind| checker(&Event { time: Time(0), kind });
        let mut results = Vec::new();
        for (process, op, result) in [(1, write, Value::Nil), (2, read_it, read)] {
            let process = Process(process);
            results.push(step(EventKind::Invoke(Invocation { process, client: None, op: op.clone() })));
            let outcome = Outcome::Ok;
            let completion = Completion { process, outcome, op, result, error: None, node: None, term: None };
            results.push(step(EventKind::Complete(completion)));
        }
        results
    }

    /// The index at which the checker fires, over a hundred read-and-append transactions. After `lost`, every second
    /// transaction has a stale read.
    fn first_detection(lost: i64) -> Option<i64> {
        let mut checker = transactions(TransactionKind::ListAppend, Level::SnapshotIsolation);
        let list = |length: i64| Value::Vector((0..length).map(Value::Int).collect());
        let micro = |f: &str, value| Value::Vector(vec![Value::Keyword(f.into()), "x".into(), value]);
        (0..100).find(|number| {
            let seen = if *number > lost && number % 2 == 1 { number - 1 } else { *number };
            let txn = |read| {
                duress_core::history::Op::new(
                    Function::Txn,
                    vec![micro("r", read), micro("append", Value::Int(*number))],
                )
            };
            let op = txn(Value::Nil);
            let process = Process(1);
            let invoke = EventKind::Invoke(Invocation { process, client: None, op: op.clone() });
            let result = txn(list(seen)).value;
            let outcome = Outcome::Ok;
            let complete =
                EventKind::Complete(Completion { process, outcome, op, result, error: None, node: None, term: None });
            [invoke, complete].into_iter().any(|kind| checker(&Event { time: Time(0), kind }))
        })
    }

    #[test]
    fn a_lost_update_is_seen_soon() {
        assert_eq!(first_detection(1_000), None);
        let seen = first_detection(40).expect("updates are lost");
        assert!((41..=72).contains(&seen), "{seen}");
    }

    #[test]
    fn a_stale_read_is_seen_when_it_returns() {
        assert_eq!(results_for(Value::Int(1)), [false; 4]);
        assert_eq!(results_for(Value::Nil), [false, false, false, true]);
    }
}
