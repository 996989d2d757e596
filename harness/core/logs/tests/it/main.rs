//! Lines and records in the spelling of common loggers, and arbitrary bytes.

use std::time::Duration;

use duress_logs::buffering::BlockDetector;
use duress_logs::{Line, MAX_LINE_BYTES, Records, Splitter, has_no_tests, lines, one_line};
use proptest::prelude::*;

#[test]
fn a_quoted_line_is_marked_only_if_it_was_cut() {
    for (text, expected) in [("", ""), ("größe\n", "größe"), ("größer", "größe…"), (" a\n\x1bb", " a  b")] {
        assert_eq!(one_line(text, 5), expected);
    }
}

#[test]
fn a_line_is_decoded_to_plain_text() {
    for (raw, text) in [
        ("\x1b[1;31mERROR\x1b[0m disk \x1b[38;5;196mfull\x1b(B\x1b[m\x0f", "ERROR disk full"),
        ("\x1b]8;;http://a\x1b\\link\x1b]8;;\x07 é\x1b[2K", "link é"),
        ("\x1b]unterminated\x1b[", "unterminated"),
        (
            r#"{"ts":1.50,"level":"warn","msg":"slow \"n2\"","peer":{"ids":[1,2]}}"#,
            r#"WARN slow "n2" ts=1.50 peer.ids=1 peer.ids=2"#,
        ),
        (r#"{"level": 50, "rate": NaN, "msg": "\u001b[31mbad\u001b[0m"}"#, "ERROR bad rate=NaN"),
        (
            r#"{"message":"failed","stack":"E: x\n\tat f\n","n":18446744073709551617}"#,
            "failed n=18446744073709551617\nE: x\n\tat f",
        ),
        (r#"{"level":"error","message":"a:\nb","n":1}"#, "ERROR a:\nb\nn=1"),
        (r#"db-1  | {"msg":"one"}{"msg":"two"}"#, "db-1  | one\ntwo"),
        (r#"time=1 level=info msg="became leader" term=3"#, "INFO became leader time=1 term=3"),
        (r"event='failed' exception='Traceback\n  it\'s'", "failed\nTraceback\n  it's"),
        (r#"03:04:05 ERROR failed stack="a\nb""#, "03:04:05 ERROR failed\na\nb"),
        ("applied index=5 term=2", "applied index=5 term=2"),
        (r#"{"msg":"cut in the mid"#, r#"{"msg":"cut in the mid"#),
    ] {
        assert_eq!(Line::new(raw).text(), text, "{raw}");
    }
}

#[test]
fn a_pattern_may_be_written_for_any_form() {
    let line = Line::new("\x1b[2m{\"level\":\"info\",\"msg\":\"up\",\"term\":3}");
    let plain = r#"{"level":"info","msg":"up","term":3}"#;
    assert_eq!(line.forms().collect::<Vec<_>>(), [plain, "up", "INFO up term=3", line.raw()]);
}

#[test]
fn a_stack_trace_is_one_record() {
    let records = [
        "started",
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in f\n    f()\nKeyError: 1\n\n\
         During handling of the above exception, another exception occurred:\n\n\
         Traceback (most recent call last):\n  File \"a.py\", line 3, in f\nValueError",
        "  an indented line",
        "panic: oh\n\ngoroutine 1 [running]:\nmain.(*log).apply(0x1, {0x2})\n\t/a.go:4 +0x1\ncreated by main.main\n\t/a.go:9",
        "java.lang.Error: oh\n\tat A.f(A.java:1)\nCaused by: java.io.IOException\n\t... 4 more",
        "thread 'main' panicked at a.rs:1:1:\noh\nstack backtrace:\n   0: main\nnote: run with",
        "stopped",
    ];
    let log = records.join("\n");
    let text = |record: duress_logs::Record| record.multiline_text().unwrap_or_else(|| record.first().text().into());
    assert_eq!(Records::new(log.as_bytes()).flatten().map(text).collect::<Vec<_>>(), records);
}

#[test]
fn a_long_line_is_cut_without_hiding_a_message() {
    let log = format!("{}panicked at{}\nnext", ".".repeat(MAX_LINE_BYTES - 4), ".".repeat(MAX_LINE_BYTES));
    let lines = lines(log.as_bytes());
    assert_eq!(lines.iter().map(|line| line.number).collect::<Vec<_>>(), [1, 1, 1, 2]);
    assert!(lines[1].plain().contains("panicked at"));
}

#[test]
fn only_a_block_that_leaves_a_line_unfinished_shows_a_buffer() {
    for (reads, is_buffered) in [
        (&[(4096, true, 0)][..], true),
        (&[(4096, true, 0), (0, true, 600), (30, false, 900)], true),
        (&[(4096, true, 0), (0, true, 1), (1, false, 900)], false),
        (&[(9000, false, 0), (10, true, 900)], false),
    ] {
        let mut detector = BlockDetector::default();
        for &(bytes, is_in_line, millis) in reads {
            detector.read(bytes, is_in_line, Duration::from_millis(millis));
        }
        assert_eq!(detector.is_buffered(), is_buffered, "{reads:?}");
    }
}

proptest! {
    #[test]
    fn lines_do_not_depend_on_how_the_bytes_arrive(log in r#"[\x1b\[\]{}"'\\:,= \n\ramué1]{0,60}"#, size in 1..9_usize) {
        let mut splitter = Splitter::default();
        let mut found: Vec<Line> = log.as_bytes().chunks(size).flat_map(|chunk| splitter.push(chunk)).collect();
        found.extend(splitter.finish());
        let expected: Vec<&str> = log.lines().map(|line| line.trim_end_matches('\r')).collect();
        prop_assert_eq!(found.iter().map(Line::raw).collect::<Vec<_>>(), expected);
        prop_assert!(found.iter().all(|line| !line.text().contains('\x1b')));
    }

    #[test]
    fn a_message_survives_json_encoding(message in r"[^\x1b\x0f]{0,30}[a-z]") {
        let line = Line::new(serde_json::json!({"msg": message, "n": [{}, null]}).to_string());
        prop_assert_eq!(line.message(), Some(&*message));
    }
}

#[test]
fn one_test_among_empty_packages_counts() {
    for (output, is_empty) in [
        ("running 0 tests\n\ntest result: ok. 0 passed; 0 failed; 2 filtered out", true),
        ("running 1 test\ntest result: ok. 1 passed\nrunning 0 tests", false),
        ("testing: warning: no tests to run\nPASS", true),
        ("ok  \tshop/a\t0.1s [no tests to run]\nok  \tshop/b\t0.2s", false),
        ("?   \tshop/a\t[no test files]\nFAIL\tshop/b\t0.2s", false),
        ("=== 3 deselected in 0.01s ===", true),
        ("=== 1 failed, 3 deselected in 0.01s ===", false),
        ("Ran 0 tests in 0.000s\n\nOK", true),
        ("", false),
    ] {
        assert_eq!(has_no_tests(output), is_empty, "{output}");
    }
}
