//! The frozen-checker judge by itself, on the smallest histories that it must tell apart.

use duress_checkers::{Run, Settings, Verdict};
use duress_history::{Completion, Event, EventKind, Function, Invocation, Op, Outcome, Process, Time, Value};
use duress_frozen_checker::JUDGES;

/// What is said of a write of 1 and a read of what is given.
fn said(given: i64) -> Verdict {
    let (write, read) = (Op::on(Function::Write, "x", 1), Op::on(Function::Read, "x", Value::Nil));
    let mut events = Vec::new();
    for (op, result) in [(write, Value::Nil), (read, Value::Int(given))] {
        let process = Process(1);
        events.push(EventKind::Invoke(Invocation { process, client: None, op: op.clone() }));
        let outcome = Outcome::Ok;
        events.push(EventKind::Complete(Completion { process, outcome, op, result, error: None, node: None, term: None }));
    }
    let events: Vec<Event> = events.into_iter().map(|kind| Event { time: Time(0), kind }).collect();
    JUDGES[0].judge(&Run::new(&events, false).unwrap(), &Settings::default()).verdict
}

#[test]
fn what_nobody_wrote_is_found() {
    assert_eq!((said(1), said(2)), (Verdict::Valid, Verdict::Invalid));
}
