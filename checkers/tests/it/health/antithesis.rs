//! The files of Antithesis SDKs, whole and damaged. The end-to-end tests use the real SDKs.

use std::time::Duration;

use duress_checker_api::Verdict::{Invalid, Unknown, Valid};
use duress_health::antithesis::{Assertions, Source};
use duress_logs::assertions::Writer;

fn record(id: &str, kind: &str, [hit, must_hit, condition]: [bool; 3]) -> String {
    let flags = format!(r#""hit": {hit}, "must_hit": {must_hit}, "condition": {condition}"#);
    format!(r#"{{"antithesis_assert": {{"id": "{id}", "assert_type": "{kind}", {flags}, "details": {{"x": 1}}}}}}"#)
}

fn source(writer: Writer, was_killed: bool) -> Source {
    Source { name: "n1".into(), path: "nodes/n1/antithesis@1.log".into(), writer, was_killed }
}

fn node(incarnation: u64) -> Writer {
    Writer::Node { incarnation, sidecar: None }
}

fn read(file: &str) -> Assertions {
    let mut assertions = Assertions::new(Duration::from_secs(60));
    assertions.read(&source(node(1), true), Ok(file.as_bytes()));
    assertions
}

#[test]
fn an_empty_file_is_unknown_unless_its_program_is_shown_to_have_no_buffer() {
    let passed = record("a", "always", [true, true, true]) + "\n";
    let go = "{\"antithesis_sdk\": {\"language\": {\"name\": \"Go\"}}}\n";
    let blocks = passed.repeat(50);
    for (files, verdict) in [
        (vec![(node(1), true, "")], Unknown),
        (vec![(Writer::Command, false, "")], Valid),
        (vec![(node(1), false, ""), (node(2), true, &*passed)], Valid),
        (vec![(node(1), false, &*passed), (node(2), true, "")], Unknown),
        (vec![(node(1), false, go), (node(2), true, "")], Valid),
        (vec![(Writer::Client, true, &*passed), (node(1), true, "")], Unknown),
        (vec![(node(1), true, &blocks[..4096])], Unknown),
    ] {
        let mut assertions = Assertions::new(Duration::from_secs(60));
        for (writer, was_killed, text) in &files {
            assertions.read(&source(writer.clone(), *was_killed), Ok(text.as_bytes()));
        }
        assert_eq!(assertions.examination().verdict, verdict, "{files:?}");
    }
}

#[test]
fn each_kind_of_assertion_is_a_violation_a_mark_or_both() {
    for (kind, flags, fails, mark) in [
        ("always", [false, true, false], false, Some(false)),
        ("always", [true, true, true], false, Some(true)),
        ("always", [true, true, false], true, Some(true)),
        ("always", [false, false, false], false, None),
        ("always", [true, false, false], true, None),
        ("sometimes", [true, true, false], false, Some(false)),
        ("sometimes", [true, true, true], false, Some(true)),
        ("reachability", [false, true, true], false, Some(false)),
        ("reachability", [true, true, true], false, Some(true)),
        ("reachability", [false, false, false], false, None),
        ("reachability", [true, false, false], true, None),
    ] {
        let assertions = read(&record("a", kind, flags));
        assert_eq!(assertions.signatures() == ["a"], fails, "{kind} {flags:?}");
        assert_eq!(assertions.into_marks().get("a").copied(), mark, "{kind} {flags:?}");
    }
}

#[test]
fn a_sometimes_assertion_passes_only_if_it_was_true() {
    for must_hit in [true, false] {
        for (hit, holds, result) in
            [(false, false, "never reached"), (true, false, "never true"), (true, true, "passed")]
        {
            let report = read(&record("a", "sometimes", [hit, must_hit, holds])).examination();
            assert_eq!(report.tables[0].rows, [["a", "sometimes", result]], "must_hit: {must_hit}");
        }
    }
}

#[test]
fn a_damaged_file_is_never_valid_and_hides_no_failure() {
    let [passed, failed] = [true, false].map(|condition| record("a", "always", [true, true, condition]));
    let cgo = record("Go application under test compiled with CGO enabled", "always", [true, true, false]);
    for (file, verdict) in [
        (format!("{{\"antithesis_sdk\": {{}}}}\n{passed}\n{cgo}\n"), Valid),
        (format!("{passed}\n{}", &passed[..30]), Valid),
        (format!("{passed}{failed}\n\n"), Invalid),
        (failed.replace(": 1}", ": NaN}"), Invalid),
        (failed.replace(": 1}", r#":[NaN,-Infinity,inf,"a \" NaN"]}"#), Invalid),
        (format!("{}\n{failed}\n", &passed[30..]), Invalid),
        (format!("\0\0{failed}\n"), Invalid),
        (format!("\0\0{passed}\n"), Unknown),
        (format!("{}\n", &failed[30..]), Unknown),
        ("{\"antithesis_assert\": 7}\n".into(), Unknown),
        ("[".repeat(100_000), Unknown),
    ] {
        assert_eq!(read(&file).examination().verdict, verdict, "{file:.200}");
    }
}
