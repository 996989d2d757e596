//! Tests of the checker, with a fault on n2 from 1 s to 3 s.

use std::time::Duration;

use duress_checker_api::{Judge, Report, Run, Settings, Verdict};
use duress_core::history::{
    Completion, Event, EventKind, FaultEvent, Function, Header, Invocation, Op, Outcome, Process, Stage, Time, Value,
};
use duress_failure_detection::Detection;

/// Checks n1's replies, each given as its time in milliseconds and whether it suspects n2.
fn said(kind: &str, answers: &[(u64, bool)]) -> Report {
    let at = |ms: u64, kind| Event { time: Time(ms * 1_000_000), kind };
    let (nodes, clients) = (vec!["n1".into(), "n2".into()], Vec::new());
    let (scenario, version) = ("test".into(), Header::VERSION);
    let mut events =
        vec![at(0, EventKind::Header(Header { version, scenario, seed: 0, nodes, clients, started_unix_ms: 0 }))];
    for (ms, stage) in [(1_000, Stage::Start), (3_000, Stage::End)] {
        let (what, hosts) = ("n2 is killed".into(), vec!["n2".into()]);
        let fault = FaultEvent { fault: 1, stage, kind: kind.into(), what, hosts, links: Vec::new() };
        events.push(at(ms, EventKind::Fault(fault)));
    }
    for (ms, names) in answers {
        let (process, op) = (Process(1), Op::new(Function::named("suspects"), Value::Nil));
        events.push(at(*ms, EventKind::Invoke(Invocation { process, client: None, op: op.clone() })));
        let result = Value::Vector(names.then_some(Value::from("n2")).into_iter().collect());
        let (outcome, node) = (Outcome::Ok, Some("n1".into()));
        let answer = Completion { process, outcome, op, result, error: None, node, term: None };
        events.push(at(*ms, EventKind::Complete(answer)));
    }
    events.sort_by_key(|event| event.time);
    let run = Run::new(&events, false).unwrap();
    Detection { within: Duration::from_secs(1) }.judge(&run, &Settings::default())
}

#[test]
fn who_is_dead_has_to_be_named_in_time_and_nobody_else() {
    let fine =
        said("crash", &[(500, false), (1_400, false), (1_600, true), (2_500, true), (3_500, true), (4_500, false)]);
    assert_eq!((fine.verdict, fine.figures["detections"], fine.figures["detection-ms"]), (Verdict::Valid, 1.0, 600.0));
    for (answers, figure) in
        [(&[(500, true)][..], "mistakes"), (&[(2_500, false)], "misses"), (&[(1_500, true), (4_500, true)], "mistakes")]
    {
        let report = said("crash", answers);
        assert_eq!(
            (report.verdict, report.figures[figure]),
            (Verdict::Invalid, 1.0),
            "{answers:?}: {}",
            report.summary
        );
    }
}

#[test]
fn it_is_all_one_how_a_node_came_to_be_dead() {
    for kind in ["shutdown", "power-loss", "new-address", "halt"] {
        assert_eq!(said(kind, &[(2_500, true)]).verdict, Verdict::Valid, "{kind}");
        assert_eq!(said(kind, &[(2_500, false)]).verdict, Verdict::Invalid, "{kind}");
    }
}

#[test]
fn who_dies_again_and_again_may_be_taken_for_either() {
    assert_eq!(said("crash-loop", &[(2_400, true), (2_500, false)]).verdict, Verdict::Valid);
}

#[test]
fn who_only_stands_still_is_not_dead() {
    // A correct reply separates two mistakes.
    let report = said("pause", &[(1_500, true), (1_600, true), (1_700, false), (1_800, true)]);
    assert_eq!((report.verdict, report.figures["mistakes"]), (Verdict::Invalid, 2.0), "{}", report.summary);
}

#[test]
fn who_is_not_asked_has_said_nothing() {
    assert_eq!(said("crash", &[]).verdict, Verdict::Unknown);
}
