//! Explanations of small streams. The end-to-end tests explain real programs.

use duress_checker_api::{Report, Run};
use duress_core::history::{Stage, Time, jsonl};
use duress_stream::{Detail, EventStream, FileCall, FileChange, Message, Payload, Recording, StreamEvent};

use crate::{MAX_LINES, explain};

const HISTORY: &str = r#"{"time":0,"type":"header","version":2,"scenario":"t","seed":1,"nodes":["n1","n2"],"clients":["c1"],"started_unix_ms":0}
{"time":1000000,"type":"phase","phase":"main"}
{"time":900000000,"type":"fault","fault":0,"stage":"start","kind":"exit","what":"n2 exited","hosts":["n2"]}
"#;

fn event(millis: u64, host: &str, detail: Detail) -> StreamEvent {
    StreamEvent { time: Some(Time(millis * 1_000_000)), host: host.into(), detail }
}

fn log(millis: u64, host: &str, text: &str) -> StreamEvent {
    event(millis, host, Detail::Log { sidecar: None, text: text.into() })
}

fn message(millis: u64, from: &str, to: &str, data: &str) -> StreamEvent {
    message_on(millis, (from, 1), (to, 2), data)
}

fn message_on(millis: u64, (from, from_port): (&str, u16), (to, to_port): (&str, u16), data: &str) -> StreamEvent {
    let ports = (from_port, to_port);
    let payload = Payload::Data(data.into());
    let message = Message { to: to.into(), ports, protocol: "tcp".into(), is_dropped: false, transit_ns: 0, payload };
    event(millis, from, Detail::Message(message))
}

fn rename(millis: u64, host: &str, path: &str, error: Option<&str>) -> StreamEvent {
    let call = FileCall { name: "rename".into(), path: path.into(), change: FileChange::Rename("data".into()) };
    event(millis, host, Detail::Disk { number: 1, call, error: error.map(Into::into), caller: None })
}

fn lines(report: &Report, events: Vec<StreamEvent>) -> Vec<String> {
    lines_of(HISTORY, report, events)
}

fn lines_of(history: &str, report: &Report, events: Vec<StreamEvent>) -> Vec<String> {
    let history = jsonl::read(history.as_bytes()).unwrap();
    let run = Run::new(&history.events, false).unwrap();
    let stream = EventStream::new(events, Recording::Messages, Time(0));
    let lines = explain(&(&run).into(), report, Some(Time(900_000_000)), &stream).lines;
    assert!(lines.len() <= MAX_LINES, "{lines:#?}");
    lines.iter().map(|line| line.trim().to_owned()).collect()
}

#[test]
fn a_crash_shows_rare_lines_and_last_lines_but_no_banner() {
    let name = |number: u64| String::from_iter([number % 5, number / 5 % 6].map(|at| char::from(b'a' + at as u8)));
    let mut events: Vec<StreamEvent> = (1..900).map(|at| log(at, "n1", &format!("tick {} {at}", name(at)))).collect();
    events.extend([
        log(0, "n1", "fatal errors are logged to this file"),
        log(300, "n1", r#"{"level":"info","ts":"x","msg":"installed \u001bsnapshot","index":7}"#),
        log(899, "n2", "2030-01-01T00:00:00.899Z tick aa 1"),
        event(900, "n2", Detail::Fault { number: 0, stage: Stage::Start, text: "FAULT n2 exited\x1b[2J".into() }),
        log(950, "n1", "fatal: too late"),
    ]);
    let mut rare = lines(&Report::invalid("node-ends", "n2 exited"), events);
    rare.retain(|line| !line.contains("n1 | tick"));
    let expected = [
        "Promise: No node crashes or exits unexpectedly.",
        r"0.3000s n1 | info installed \x1bsnapshot index=7",
        "0.8990s n2 | tick aa 1",
        "0.9000s FAULT n2 exited [2J",
    ];
    assert_eq!(rare, expected);
}

#[test]
fn a_failed_test_shows_its_assertion() {
    let pytest = "    def test_sum():\n>       assert 4100 == 4200\nE       assert 4100 == 4200\n1 failed in 0.00s";
    let go = "--- FAIL: TestSum (0.00s)\n    sum_test.go:9: got 4100, want 4200\nFAIL\nFAIL sum 0.002s";
    let cargo = "thread 'sum' panicked at src/lib.rs:3:5:\nassertion `left == right` failed\n  left: 4100\n right: 4200\nfailures:\n sum";
    let unittest = "ERROR: test_sum\nTraceback (most recent call last):\n  File \"t.py\"\nshop.Mismatch: 4100 4200\n---\nRan 1 test\nFAILED";
    for output in [pytest, go, cargo, unittest, "connecting\nchecking\nthe sum is 4100, not 4200"] {
        let line = |text: &str| event(900, "c1", Detail::TestOutput { command: "sums".into(), text: text.into() });
        let lines = lines(&Report::invalid("commands", "sums failed"), output.lines().map(line).collect()).join("\n");
        assert!(lines.contains("4100") && lines.contains("4200") && !lines.contains("failures:"), "{lines}");
    }
}

#[test]
fn a_crash_shows_the_call_that_failed_and_the_one_that_took_its_file() {
    let exit = Detail::Fault { number: 0, stage: Stage::Start, text: "FAULT n2 exited".into() };
    let events = vec![
        rename(100, "n2", "new", None),
        rename(200, "n2", "new", None),
        rename(300, "n1", "new", None),
        rename(400, "n2", "other", None),
        rename(899, "n2", "new", Some("ENOENT")),
        event(900, "n2", exit),
    ];
    let expected =
        ["0.2000s n2 rename(new, data)", "0.8990s n2 rename(new, data) fails with ENOENT", "0.9000s FAULT n2 exited"];
    assert_eq!(lines(&Report::invalid("node-ends", "n2 exited"), events)[1..], expected);
}

#[test]
fn an_id_in_a_failure_is_followed_through_the_messages() {
    let text = "no invoice for ['f73fa61404cb4f40']".into();
    let events = vec![
        message(100, "api", "queue", "LPUSH jobs f73fa61404cb4f40"),
        message(150, "api", "queue", "LPUSH jobs 0000000000000000"),
        message(200, "queue", "worker", "jobs f73fa61404cb4f40"),
        message(300, "api", "queue", "GET f73fa61404cb4f40"),
        event(900, "c1", Detail::TestOutput { command: "audit".into(), text }),
    ];
    let expected =
        ["0.1000s api -> queue: LPUSH jobs f73fa61404cb4f40", "0.2000s queue -> worker: jobs f73fa61404cb4f40"];
    let lines = lines(&Report::invalid("commands", "audit failed"), events);
    assert_eq!(lines[1..lines.len() - 1], expected);
}

#[test]
fn an_invariant_shows_its_line_among_many_of_the_same_shape() {
    let events = (1..900).map(|at| log(at, "n1", &format!("the commit index is {at}"))).collect();
    let explanation = vec!["n1 at 0.5s (incarnation 1, log): the commit index is 500".into()];
    let lines = lines(&Report::invalid("invariant", "violated").with_explanation(explanation), events);
    assert!(lines.contains(&"0.5000s n1 | the commit index is 500".into()), "{lines:#?}");
}

#[test]
fn a_value_is_followed_through_its_own_request_and_its_own_log_line() {
    let operations = r#"{"time":910000000,"type":"invoke","process":0,"host":"c1","node":"n1","f":"add","value":15}
{"time":920000000,"type":"complete","process":0,"outcome":"ok","f":"add","value":15}
{"time":930000000,"type":"invoke","process":0,"host":"c1","node":"n1","f":"read"}
{"time":940000000,"type":"complete","process":0,"outcome":"ok","f":"read","result":[]}
"#;
    let own = ("c1", 7);
    let other = ("c1", 8);
    let server = ("n1", 80);
    let explained = |request: &str| {
        let events = vec![
            message_on(910, own, server, "POST /add"),
            message_on(911, other, server, "content-length: 15"),
            message_on(912, own, server, request),
            message_on(913, server, other, "200"),
            log(914, "n1", "stored 15"),
            log(925, "n1", "stored 16"),
            message_on(919, server, own, "200"),
        ];
        let mut report = Report::invalid("set", "lost");
        report.core = vec![0, 1];
        lines_of(&[HISTORY, operations].concat(), &report, events).split_off(1)
    };
    assert_eq!(
        explained("value=15"),
        ["0.9120s c1 -> n1: value=15", "0.9140s n1 | stored 15", "0.9250s n1 | stored 16"]
    );
    assert_eq!(
        explained("MTU=")[2..],
        ["The value cannot be followed through the messages, as under TLS or an encoding."]
    );
}
