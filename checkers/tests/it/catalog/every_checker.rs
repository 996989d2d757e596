//! Properties of every checker.

use std::collections::BTreeSet;

use duress_catalog::{all, models, named};
use duress_checker_api::{Checker, Report, Run, Settings, Verdict};
use duress_core::history::{
    Client, Completion, Event, EventKind, Function, Invocation, Op, Outcome, Phase, Process, Time, Value,
};
use duress_core::seed::Seed;
use duress_formats::{Format, Imported, Options, read, write};
use duress_synth::HistoryRequest;

/// Checkers that accept any operation.
const ANY: [&str; 7] =
    ["lost-writes", "split-brain", "stats", "service-level", "faults-proven", "node-ends", "exceptions"];

#[test]
fn names_are_unique_and_found() {
    let names: BTreeSet<&str> = all().map(|checker| checker.name()).collect();
    assert_eq!(names.len(), all().count());
    assert!(
        names
            .iter()
            .all(|name| named(name).is_some_and(|checker| checker.name() == *name && !checker.about().is_empty()))
    );
}

/// A run of two nodes in which operations took a millisecond each, one after the other.
fn live(operations: &[(Op, Value)]) -> Vec<Event> {
    let mut events = Vec::new();
    for (n, (op, result)) in operations.iter().enumerate() {
        let process = Process(n as u64);
        let at = n as u64 * 2_000_000;
        let client = Some(Client { host: "c1".into(), node: "n1".into() });
        let op = op.clone();
        let result = result.clone();
        let node = Some("n1".into());
        let outcome = Outcome::Ok;
        let error = None;
        let term = None;
        let kind = EventKind::Invoke(Invocation { process, client, op: op.clone() });
        events.push(Event { time: Time(at), kind });
        let kind = EventKind::Complete(Completion { process, outcome, op, result, error, node, term });
        events.push(Event { time: Time(at + 1_000_000), kind });
    }
    let time = Time(operations.len() as u64 * 2_000_000);
    events.push(Event { time, kind: EventKind::Phase { phase: Phase::End } });
    events
}

fn check(check: &dyn Checker, events: &[Event]) -> Report {
    check.check(&Run::new(events, false).expect("the history is well-formed"), &Settings::default())
}

#[test]
fn unknown_operations_are_reported() {
    let events = live(&[(Op::new(Function::other("frobnicate"), Value::Int(1)), Value::Int(1))]);
    for one in all().filter(|check| !ANY.contains(&check.name())) {
        let report = check(one, &events);
        assert_eq!(report.verdict, Verdict::Unknown, "{}: {}", one.name(), report.summary);
        let text = report.summary.contains("not supported");
        assert!(text, "{}: {}", one.name(), report.summary);
    }
}

#[test]
fn reports_on_runs_name_hosts_instead_of_lines() {
    let add = |n| (Op::new(Function::Enqueue, n), Value::Int(n));
    let take = |n: i64| (Op::new(Function::Dequeue, Value::Nil), Value::Int(n));
    let events = live(&[add(1_i64), add(2_i64), take(2), take(1)]);
    for name in ["queue", "session", "exactly-once-queue"] {
        let report = check(named(name).unwrap(), &events);
        let text = format!("{}\n{}", report.summary, report.explanation.join("\n"));
        assert!(name == "session" || report.verdict != Verdict::Unknown, "{text}");
        assert!(report.verdict != Verdict::Invalid || text.contains("c1 to n1") && !text.contains("lines"), "{text}");
    }
    let x = |n: i64| (Op::on(Function::Write, "x", n), Value::Nil);
    let read = |n: i64| (Op::on(Function::Read, "x", Value::Nil), Value::Int(n));
    let stale = live(&[x(1), x(2), read(1)]);
    let rich = check(named("linearizable").unwrap(), &stale);
    let model = check(named("register").unwrap(), &stale);
    assert_eq!((&rich.summary, &rich.explanation, &rich.core), (&model.summary, &model.explanation, &model.core));
    assert_eq!(rich.core, [0, 1, 2]);
}

/// Under every model, a generated history has the same verdict as a run, as EDN and as JSON.
#[test]
fn a_run_and_its_file_get_the_same_verdict() {
    let mut invalid = 0;
    for model in duress_synth::models() {
        let anomalies = duress_synth::anomalies(model).unwrap_or_default();
        let kinds = std::iter::once(None).chain(anomalies.iter().map(|(name, _)| Some((*name).to_string())));
        for (seed, anomaly) in kinds.enumerate() {
            let request = HistoryRequest { operations: 30, clients: 3, anomaly, ..HistoryRequest::default() };
            let Ok(generated) = duress_synth::imported(model, Seed(seed as u64), &request) else { continue };
            let events = generated.history.events().events;
            let run = Run::new(&events, false).expect("the history is well-formed");
            let again = |format| {
                let mut text = Vec::new();
                write(&generated.history, format, &mut text).expect("writing to memory cannot fail");
                let conventions = duress_core::history::Conventions::NATIVE;
                let nil_read = Some(conventions.nil_read);
                let failed = Some(conventions.failed);
                let options = Options { format: Some(format), nil_read, failed, ..Options::default() };
                read(&text, &options).expect("the history round-trips")
            };
            let files: Vec<Imported> = [Format::Edn, Format::Json].into_iter().map(again).collect();
            for one in models::all() {
                let live = one.check(&run, &Settings::default());
                invalid += u32::from(live.verdict == Verdict::Invalid);
                for file in &files {
                    let report = one.check(&Run::imported(file), &Settings::default());
                    let a = &live.summary;
                    let b = &report.summary;
                    assert_eq!(live.verdict, report.verdict, "{} of {model} {seed}: {a} but {b}", one.name());
                }
            }
        }
    }
    assert!(invalid > 20, "{invalid}");
}
