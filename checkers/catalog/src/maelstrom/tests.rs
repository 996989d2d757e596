//! The Maelstrom checkers on small histories.

use duress_core::history::{
    Client, Completion, Event, EventKind, Fact, Function, Invocation, Op, Outcome, Phase, Process, Sample, Time, Value,
};

use super::*;
use crate::{Report, Settings, Verdict};

/// Builds a sequential history that starts in the main phase.
pub(crate) struct History(Vec<Event>);

impl History {
    pub(crate) fn new() -> History {
        History(Vec::new()).with(EventKind::Phase { phase: Phase::Main })
    }

    pub(crate) fn with(mut self, kind: EventKind) -> History {
        self.0.push(Event { time: Time(self.0.len() as u64), kind });
        self
    }

    /// Adds an operation on `node`, with its result or its error. Values are EDN.
    pub(crate) fn op(self, node: &str, function: &str, value: &str, end: Result<&str, &str>) -> History {
        let (process, op) = (Process(self.0.len() as u64), Op::new(Function::named(function), edn(value)));
        let client = Some(Client { host: "c1".into(), node: node.into() });
        let (outcome, result, error) = match end {
            Ok(result) => (Outcome::Ok, edn(result), None),
            Err(error) => (Outcome::Fail, Value::Nil, Some(error.into())),
        };
        let node = Some(node.into());
        self.with(EventKind::Invoke(Invocation { process, client, op: op.clone() }))
            .with(EventKind::Complete(Completion { process, op, outcome, result, error, node, term: None }))
    }

    pub(crate) fn final_phase(self) -> History {
        self.with(EventKind::Phase { phase: Phase::Final })
    }

    fn fact(self, what: &str, value: impl Into<Value>) -> History {
        self.with(EventKind::Fact(Fact { node: "n1".into(), what: what.into(), value: value.into() }))
    }

    pub(crate) fn check(self, checker: &dyn Judge) -> Report {
        let events = self.with(EventKind::Phase { phase: Phase::End }).0;
        checker.judge(&Run::new(&events, false).unwrap(), &Settings::default())
    }
}

fn edn(text: &str) -> Value {
    text.parse().unwrap()
}

#[test]
fn availability_is_ok_divided_by_invoked() {
    for (least, final_reads, verdict) in [
        (1.0, false, Verdict::Invalid),
        (0.51, false, Verdict::Invalid),
        (0.5, false, Verdict::Valid),
        (0.5, true, Verdict::Invalid),
    ] {
        let history = History::new().op("n1", "read", "nil", Ok("1")).op("n1", "read", "nil", Err("error-11"));
        let history = history.final_phase().op("n1", "read", "nil", Err("error-11"));
        let checker = Availability { min_ok_fraction: Some(least), every_function: true, final_reads };
        assert_eq!(history.check(&checker).verdict, verdict, "{checker:?}");
    }
}

#[test]
fn every_function_must_succeed_once() {
    for (error, attempts, verdict) in
        [("error-10", 1, Verdict::Invalid), ("error-22", 3, Verdict::Valid), ("error-22", 11, Verdict::Invalid)]
    {
        let written = History::new().op("n1", "write", "1", Ok("nil"));
        let history = (0..attempts).fold(written, |history, _| history.op("n1", "cas", "[1 2]", Err(error)));
        let checker = Availability { every_function: true, ..Availability::default() };
        assert_eq!(history.check(&checker).verdict, verdict, "{attempts} times {error}");
    }
}

#[test]
fn protocol_violations_are_invalid_and_harness_overload_is_unknown() {
    let echo = |error| History::new().op("n1", "echo", "1", Err(error));
    for (history, verdict) in [
        (echo("error-11"), Verdict::Valid),
        (echo("malformed-reply: `echo_ok` lacks the field `echo`"), Verdict::Invalid),
        (History::new().fact("protocol-violation", "text on stdout"), Verdict::Invalid),
        (History::new().fact("messages-dropped", 3), Verdict::Unknown),
    ] {
        assert_eq!(history.check(&Protocol).verdict, verdict);
    }
}

#[test]
fn messages_are_summed_over_incarnations_and_divided_by_invocations() {
    let sent = |value| EventKind::Sample(Sample { host: "n1".into(), what: "messages".into(), value });
    let history = History::new().fact("maelstrom-init", "n0").with(sent(2.0)).with(sent(4.0));
    let history = history.op("n1", "read", "nil", Ok("1")).op("n1", "read", "nil", Err("error-11"));
    let history = history.fact("maelstrom-init", "n0").final_phase().with(sent(6.0));
    assert_eq!(messages_per_operation(&Run::new(&history.0, false).unwrap()), Some(5.0));
}
