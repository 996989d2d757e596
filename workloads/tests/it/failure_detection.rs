//! Tests of the checker, with a fault on n2 from 1 s to 3 s.

use std::time::Duration;

use duress_checker_api::{Checker, Report, Run, Settings, Verdict};
use duress_core::history::{
    Completion, Event, EventKind, FaultEvent, Function, Header, Invocation, Op, Outcome, Process, Stage, Time, Value,
};
use duress_textbook_workloads::failure_detection::Detection;

/// Checks n1's replies, each given as its time in milliseconds and whether it suspects n2.
fn check(kind: &str, answers: &[(u64, bool)]) -> Report {
    let at = |ms: u64, kind| Event { time: Time(ms * 1_000_000), kind };
    let nodes = vec!["n1".into(), "n2".into()];
    let clients = Vec::new();
    let scenario = "test".into();
    let version = Header::VERSION;
    let mut events =
        vec![at(0, EventKind::Header(Header { version, scenario, seed: 0, nodes, clients, started_unix_ms: 0 }))];
    for (ms, stage) in [(1_000, Stage::Start), (3_000, Stage::End)] {
        let what = "n2 is killed".into();
        let hosts = vec!["n2".into()];
        let fault = FaultEvent { fault: 1, stage, kind: kind.into(), what, hosts, links: Vec::new() };
        events.push(at(ms, EventKind::Fault(fault)));
    }
    for (ms, names) in answers {
        let process = Process(1);
        let op = Op::new(Function::named("suspects"), Value::Nil);
        events.push(at(*ms, EventKind::Invoke(Invocation { process, client: None, op: op.clone() })));
        let result = Value::Vector(names.then_some(Value::from("n2")).into_iter().collect());
        let outcome = Outcome::Ok;
        let node = Some("n1".into());
        let answer = Completion { process, outcome, op, result, error: None, node, term: None };
        events.push(at(*ms, EventKind::Complete(answer)));
    }
    events.sort_by_key(|event| event.time);
    let run = Run::new(&events, false).unwrap();
    Detection { within: Duration::from_secs(1) }.check(&run, &Settings::default())
}

#[test]
fn requires_completeness_and_accuracy() {
    let fine =
        check("kill", &[(500, false), (1_400, false), (1_600, true), (2_500, true), (3_500, true), (4_500, false)]);
    assert_eq!((fine.verdict, fine.metrics["detections"], fine.metrics["detection-ms"]), (Verdict::Valid, 1.0, 600.0));
    for (answers, metric) in
        [(&[(500, true)][..], "mistakes"), (&[(2_500, false)], "misses"), (&[(1_500, true), (4_500, true)], "mistakes")]
    {
        let report = check("kill", answers);
        assert_eq!(
            (report.verdict, report.metrics[metric]),
            (Verdict::Invalid, 1.0),
            "{answers:?}: {}",
            report.summary
        );
    }
}

#[test]
fn every_kind_of_shutdown_counts_as_down() {
    for kind in ["shutdown", "power-loss", "new-address", "halt"] {
        assert_eq!(check(kind, &[(2_500, true)]).verdict, Verdict::Valid, "{kind}");
        assert_eq!(check(kind, &[(2_500, false)]).verdict, Verdict::Invalid, "{kind}");
    }
}

#[test]
fn a_crash_loop_allows_either_reply() {
    assert_eq!(check("crash-loop", &[(2_400, true), (2_500, false)]).verdict, Verdict::Valid);
}

#[test]
fn suspecting_a_paused_node_is_a_mistake() {
    // A correct reply separates two mistakes.
    let report = check("pause", &[(1_500, true), (1_600, true), (1_700, false), (1_800, true)]);
    assert_eq!((report.verdict, report.metrics["mistakes"]), (Verdict::Invalid, 2.0), "{}", report.summary);
}

#[test]
fn no_replies_is_unknown() {
    assert_eq!(check("kill", &[]).verdict, Verdict::Unknown);
}
