//! Crash messages and harmless lines in the spelling of the programs that print them.

use std::io;
use std::time::Duration;

use duress_checker_api::Verdict::{self, Invalid, Unknown, Valid};
use duress_checker_api::{FaultSpan, Report};
use duress_core::history::Time;
use duress_core::history::admin::LogPosition;
use duress_health::log_patterns::*;

const MINUTE: Duration = Duration::from_secs(60);

const CRASHES: &[&str] = &[
    "thread 'main' panicked at src/main.rs:1:1:\nboom",
    "memory allocation of 7 bytes failed",
    "panic: runtime error: index out of range [3] with length 3\n\ngoroutine 1 [running]:",
    "panic: tocommit(9) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?",
    "etcd-1  | panic: assertion failed",
    "2026-01-02T03:04:05.678Z panic: assertion failed",
    "fatal error: concurrent map writes",
    "2026/01/02 03:04:05 http: panic serving 10.0.0.2:4711: runtime error: invalid memory address",
    "WARNING: DATA RACE",
    "==16777==ERROR: AddressSanitizer: heap-buffer-overflow on address 0x602000000018",
    "c.c:3:113: runtime error: signed integer overflow: 2147483647 + 1 cannot be represented in type 'int'",
    "c0: c.c:3: main: Assertion `n==1' failed.",
    "free(): double free detected in tcache 2",
    "terminate called after throwing an instance of 'std::out_of_range'",
    "/usr/include/c++/12/array:7:1: runtime error: load of null pointer of type 'int'",
    "Assertion failed: n == 1 (c.c: main: 3)",
    r#"{"error_severity":"PANIC","message":"could not locate a valid checkpoint record"}"#,
    r#"{"log":"panic: assertion failed\n","stream":"stderr"}"#,
    "Segmentation fault",
    "# A fatal error has been detected by the Java Runtime Environment:",
    "Exception in thread \"main\" java.lang.NullPointerException",
    "java.lang.OutOfMemoryError: Java heap space",
    "INFO:root:up\nTraceback (most recent call last):\n  File \"a.py\", line 2, in <module>\n    f({})\nKeyError: 'term'",
    "Exception in thread Thread-1 (f):\nTraceback (most recent call last):\n  \
     File \"/usr/lib/python3.11/threading.py\", line 1038, in _bootstrap_inner\nZeroDivisionError: division by zero",
    "Fatal Python error: Aborted",
    "TypeError: Cannot read properties of null (reading 'x')\n    at Object.<anonymous> (n.js:1:6)\n\nNode.js v20.20.2",
    "FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory",
    "Crash dump is being written to: erl_crash.dump...done",
    "=== REDIS BUG REPORT START: Cut & paste starting from here ===",
    "16779:M 27 Dec 2026 10:54:03.540 # Redis 7.0.15 crashed by signal: 11, si_code: 2",
    "2026-01-02 03:04:05.678 UTC [7] PANIC:  could not locate a valid checkpoint record",
    "2026-01-02 03:04:05.678 UTC [7] LOG:  server process (PID 9) was terminated by signal 6: Aborted",
    "TRAP: FailedAssertion(\"lsn > 0\", File: \"xlog.c\", Line: 1, PID: 9)",
    "260102  3:04:05 [ERROR] mysqld got signal 11 ;",
    "2026-01-02 03:04:05 0x7f  InnoDB: Assertion failure in file buf0lru.cc line 1",
    r#"{"s":"F",  "c":"ASSERT",   "id":23079,   "ctx":"conn26","msg":"Invariant failure","attr":{"expr":"ok"}}"#,
    r#"{"s":"F",  "c":"ASSERT",   "id":23091,   "ctx":"initandlisten","msg":"Fatal assertion","attr":{"msgid":1}}"#,
];

const HARMLESS: &[&str] = &[
    "recovered from panic: the peer has gone",
    "ignoring a non-fatal error: timeout",
    "built with AddressSanitizer support",
    "-XX:+HeapDumpOnOutOfMemoryError -XX:OnOutOfMemoryError=kill -9 %p",
    "java.net.ConnectException: Connection refused\n\tat java.base/sun.nio.ch.Net.pollConnect(Native Method)",
    "Exception in thread \"peer-2\" java.net.SocketException: Connection reset",
    "INFO:root:poll failed\nTraceback (most recent call last):\n  File \"b.py\", line 4, in poll\nKeyError: 'x'",
    "ERROR:root:retrying\nTraceback (most recent call last):\n  File \"b.py\", line 8, in <module>\nKeyError: 'x'\n\n\
     During handling of the above exception, another exception occurred:\n\n\
     Traceback (most recent call last):\n  File \"b.py\", line 9, in <module>\nValueError: invalid literal",
    "Traceback (most recent call last):\n  File \"a.py\", line 2, in <module>\n    serve()\nKeyboardInterrupt",
    "Traceback (most recent call last):\n  File \"threading.py\", line 1045, in _bootstrap_inner\n\
     http.client.IncompleteRead: IncompleteRead(0 bytes read, 2 more expected)",
    "Traceback (most recent call last):\n  File \"threading.py\", line 1045, in _bootstrap_inner\n\
     ssl.SSLEOFError: EOF occurred in violation of protocol (_ssl.c:2396)",
    "Exception occurred during processing of request from ('10.0.0.2', 4000)\nTraceback (most recent call last):",
    "Traceback (most recent call last):\n---\nTraceback (most recent call last):\n  \
     File \"socketserver.py\", line 691, in process_request_thread\nValueError: invalid literal",
    "{\"msg\":\"retrying\",\"exception\":\"Traceback (most recent call last):\\n  File\nrestarted",
    "starting\nNode.js v20.20.2",
    "Error: connect ECONNREFUSED 10.86.0.2:80\n    at TCPConnectWrap.afterConnect (node:net:1611:16)\n\nNode.js v20.20.2",
    "=CRASH REPORT==== 2-Jan-2026::03:04:05 ===",
    "2026-01-02 03:04:05.678 UTC [7] FATAL:  the database system is starting up",
    "2026-01-02 03:04:05.678 UTC [7] LOG:  server process (PID 9) was terminated by signal 9: Killed",
    "[ERROR] Slave I/O: Got fatal error 1236 from master when reading data from binary log",
];

const TASK_WITHOUT_SPACE: &str = "Future exception was never retrieved\nOSError: [Errno 28] No space left on device";

fn fault((kind, host): (&str, &str)) -> FaultSpan {
    FaultSpan {
        fault: 1,
        kind: kind.into(),
        what: String::new(),
        hosts: vec![host.into()],
        links: Vec::new(),
        start: Some(Time(0)),
        end: None,
        evidence: Vec::new(),
    }
}

/// Searches `text` as the log of n1, in a run in which the faults of `kinds` hit n1 and a bit flip hit n2.
fn search(text: &str, kinds: &[&str], add: &[&str], ignore: &[&str]) -> Report {
    let faults: Vec<_> = kinds.iter().map(|kind| (*kind, "n1")).chain([("bit-flip", "n2")]).map(fault).collect();
    let owned = |patterns: &[&str]| patterns.iter().map(ToString::to_string).collect::<Vec<_>>();
    let mut search = Search::new(&owned(add), &owned(ignore), &faults, MINUTE).unwrap();
    search.search(log(text));
    search.report()
}

fn log(text: &str) -> Log<'_, &[u8]> {
    Log { node: "n1", name: "n1", size: text.len() as u64, contents: Ok(text.as_bytes()) }
}

#[test]
fn crashes_are_found_and_routine_errors_are_not() {
    for (texts, verdict) in [(CRASHES, Invalid), (HARMLESS, Valid)] {
        for text in texts {
            assert_eq!(search(&format!("started\n{text}\n"), &[], &[], &[]).verdict, verdict, "{text}");
        }
    }
}

/// `failures.txt` has the output of real programs. Each follows a line with `@@@` and its signatures.
#[test]
fn a_failure_is_identified_by_its_message_and_location() {
    let mut mismatches = Vec::new();
    for case in include_str!("failures.txt").split("@@@").skip(1) {
        let (expected, text) = case.split_once('\n').unwrap();
        let mut search = Search::new(&[], &[], &[], MINUTE).unwrap();
        search.search(log(&text.repeat(2)));
        let found = search.signatures().join(" | ");
        mismatches.extend((found != expected.trim()).then(|| format!("found {found:?}, expected {expected:?}")));
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[test]
fn a_fault_excuses_only_the_aborts_that_it_can_cause() {
    let no_space = "PANIC:  could not write to file \"pg_wal/xlogtemp.7\": No space left on device";
    let cases: &[(&str, &[&str], Verdict)] = &[
        (no_space, &["full-disk"], Valid),
        (no_space, &["partition", "power-loss", "memory"], Invalid),
        (TASK_WITHOUT_SPACE, &["full-disk"], Valid),
        (TASK_WITHOUT_SPACE, &["partition"], Invalid),
        ("panic: lost the log", &["full-disk"], Invalid),
        ("panic: lost the log", &["full-disk", "halt"], Valid),
        ("panic: lost the log", &["halt"], Invalid),
        ("panic: freepages: failed to get all reachable pages", &["bit-flip"], Valid),
        ("panic: runtime error: index out of range [3] with length 3", &["bit-flip"], Invalid),
        ("Exception in thread \"main\" java.net.UnknownHostException: db1", &["dns-failure"], Valid),
        ("Exception in thread \"main\" java.net.UnknownHostException: db1", &["partition"], Invalid),
        ("panic: lost the log", &["dns-failure"], Invalid),
        ("memory allocation of 7 bytes failed", &["memory"], Valid),
        ("# Out Of Memory allocating 9 bytes!\n\n=== REDIS BUG REPORT START: Cut & paste ===", &["memory"], Valid),
        ("thread 'main' panicked at a.rs:1:1:\nboom", &["memory"], Invalid),
        ("thread 'main' panicked at a.rs:1:1:\nToo many open files (os error 24)", &["descriptors"], Valid),
    ];
    for (text, kinds, verdict) in cases {
        let report = search(text, kinds, &[], &[]);
        assert_eq!(report.verdict, *verdict, "{text} under {kinds:?}");
        assert_eq!(report.metrics["expected"], f64::from(*verdict == Valid), "{text} under {kinds:?}");
    }
}

#[test]
fn a_fault_excuses_only_the_aborts_between_its_injection_and_the_recovery() {
    const ABORT: &str = "panic: lost the log\n";
    let position = |lines: u64, fault| LogPosition::new("n1".into(), lines * ABORT.len() as u64, fault);
    for (kind, expected) in [("wipe", 2.0), ("damage", 3.0)] {
        let faults = [fault((kind, "n1"))];
        let mut search = Search::new(&[], &[], &faults, MINUTE).unwrap();
        search.locate_faults(vec![position(0, None), position(1, Some(1)), position(3, None)]);
        search.search(log(&ABORT.repeat(4)));
        let report = search.report();
        assert_eq!([report.metrics["expected"], report.metrics["failures"]], [expected, 4.0 - expected], "{kind}");
    }
}

#[test]
fn a_scenario_adds_and_ignores_patterns() {
    let text = "hash mismatch at 7\r\npanic: known\nTraceback (most recent call last):\nKeyError: 'x'\n";
    let count = |add, ignore| ["failures", "ignored"].map(|name| search(text, &[], add, ignore).metrics[name]);
    assert_eq!(count(&[], &[]), [2.0, 0.0]);
    assert_eq!(count(&[], &["(known)?"]), [1.0, 1.0]);
    assert_eq!(count(&[r"^hash mismatch at \d+$", "known"], &[]), [3.0, 0.0]);
    assert_eq!(count(&["mismatch"], &["at 7", "^panic: known", "KeyError"]), [0.0, 3.0]);
}

#[test]
fn patterns_see_decoded_lines_raw_lines_and_whole_tracebacks() {
    let traceback = "Traceback (most recent call last):\n  File \"a.py\", line 2, in <module>\nKeyError: 'x'\n";
    let json = r#"{"level":"error","msg":"bad \"sum\"","page":7}"#;
    for (text, add, ignore, verdict) in [
        ("\x1b[31mERROR\x1b[0m bad sum", "^ERROR bad", "none", Invalid),
        ("\x1b[31mERROR\x1b[0m bad sum", r"\x1b\[31m", "none", Invalid),
        (json, r#"^ERROR bad "sum" page=7$"#, "none", Invalid),
        (json, r#""page":7"#, "none", Invalid),
        (json, "sum", r#""level":"error""#, Valid),
        (r#"level=error msg="bad sum""#, "^bad sum$", "none", Invalid),
        ("\x1b[1mpanic: \x1b[0mknown", "none", "^panic: known", Valid),
        (&traceback.replace("<module>", "f"), r"(?s)in f\n.*KeyError", "none", Invalid),
        (traceback, "none", r"(?s)a\.py.*KeyError", Valid),
        (traceback, "none", r"a\.py", Invalid),
    ] {
        assert_eq!(search(text, &[], &[add], &[ignore]).verdict, verdict, "{text} with {add} and without {ignore}");
    }
}

#[test]
fn a_match_is_found_once_wherever_a_block_ends() {
    const BLOCK: usize = duress_logs::MAX_LINE_BYTES;
    let crash = "x panicked at y";
    for (filler, offset) in [("\n", BLOCK - 65_530), (".", 0), (".", 1), (".", 8), (".", 16), (".", 100)] {
        let lines_before = if filler == "\n" { BLOCK - offset } else { 0 };
        let text = [&filler.repeat(BLOCK - offset), crash, &filler.repeat(BLOCK / 8)].concat();
        let report = search(&text, &[], &[], &[]);
        assert_eq!(report.metrics["failures"], 1.0, "{filler:?} {offset}");
        assert!(report.summary.contains(&format!("n1, line {}:", lines_before + 1)), "{}", report.summary);
        assert_eq!(report.coverage[0].examined, text.len());
    }
}

#[test]
fn a_log_that_was_not_searched_makes_the_verdict_unknown() {
    let verdict = |text, time| {
        let mut search = Search::new(&[], &[], &[], time).unwrap();
        search.search(log(text));
        if time == MINUTE {
            search.search(Log { size: 5, contents: Err(io::ErrorKind::PermissionDenied.into()), ..log("") });
        }
        let report = search.report();
        assert!(!report.coverage[0].is_complete());
        report.verdict
    };
    assert_eq!(verdict("fine\n", MINUTE), Unknown);
    assert_eq!(verdict("panic: oh\n", MINUTE), Invalid);
    assert_eq!(verdict("fine\n", Duration::ZERO), Unknown);
}

#[test]
fn literal_patterns_are_counted_and_quoted() {
    let many = "memory allocation of 7 bytes failed\n".to_owned() + &"fatal error: \u{1b}[31m\n".repeat(25);
    let report = check([("n1", "fine\n"), ("n2", &*without(&many, OUT_OF_MEMORY))], FAILURES);
    assert_eq!((report.verdict, report.metrics["failures"]), (Invalid, 25.0));
    assert!(report.summary.ends_with("n2, line 2: fatal error:"), "{}", report.summary);
    assert_eq!(report.explanation.last().map(String::as_str), Some("… and 15 more"));
}
