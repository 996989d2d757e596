//! Unit tests of the checker.

use duress_checker_api::{Run, Settings, Verdict};
use duress_core::history::{Completion, Event, EventKind, Function, Invocation, Op, Outcome, Process, Time, Value};

use crate::CHECKERS;

/// Checks a write of 1, followed by a read that returns `returned`.
fn verdict(returned: i64) -> Verdict {
    let write = Op::on(Function::Write, "x", 1);
    let read = Op::on(Function::Read, "x", Value::Nil);
    let mut events = Vec::new();
    for (op, result) in [(write, Value::Nil), (read, Value::Int(returned))] {
        let process = Process(1);
        events.push(EventKind::Invoke(Invocation { process, client: None, op: op.clone() }));
        let outcome = Outcome::Ok;
        events.push(EventKind::Complete(Completion {
            process,
            outcome,
            op,
            result,
            error: None,
            node: None,
            term: None,
        }));
    }
    let events: Vec<Event> = events.into_iter().map(|kind| Event { time: Time(0), kind }).collect();
    CHECKERS[0].check(&Run::new(&events, false).unwrap(), &Settings::default()).verdict
}

#[test]
fn reading_an_unwritten_value_is_invalid() {
    assert_eq!((verdict(1), verdict(2)), (Verdict::Valid, Verdict::Invalid));
}
