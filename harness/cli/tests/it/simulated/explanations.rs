//! The first lines of a report show the events that make up the cause of a bug, in every kind of report.

use std::fs;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, root};

const BUILD_C: &str = "cc -g -O1 -pthread store.c -o store";
const TRUNCATE: &str = "require(ftruncate(log_file, 0) == 0);";
const RUN: &str = "run store.yaml --backend sim";

/// A checkout with one of the benchmark's servers, after these edits of its source.
fn checkout(file: &str, edits: &[(&str, &str)], build: &str, faults: &str) -> Workspace {
    let read = |file: &str| fs::read_to_string(root().join("benchmarks/repros").join(file)).unwrap();
    let here = Workspace::new();
    let mut source = read(file);
    for (old, new) in edits {
        assert!(source.contains(old), "{old}");
        source = source.replace(old, new);
    }
    here.write(file, &source);
    here.write(
        "store.yaml",
        &read("store.yaml").replace("[kill]", faults).replace("duration: 6s", "duration: 1s\nseed: 1"),
    );
    here.shell(build);
    here
}

/// A server that logs `line`, empties its log, and is killed before its new base has its name.
pub(crate) fn early_truncation(line: &str) -> Workspace {
    let early = format!("fputs({line:?} \"\\n\", stderr); {TRUNCATE}\n    require(rename(");
    let faults = "[{when: {renames: base, nth: 2}, duration: 250ms, kill: n1}]";
    checkout("store.c", &[(TRUNCATE, ""), ("require(rename(", &early)], BUILD_C, faults)
}

/// Asserts that a run or a finding opens with at most 15 lines, which have these texts in this order.
#[track_caller]
fn assert_opens_with(output: &Value, events: &[&str]) {
    let lines: Vec<&str> =
        output["excerpt"].as_array().expect("an explanation").iter().flat_map(Value::as_str).collect();
    assert!(lines.len() < 15 && lines[0].starts_with("Promise: "), "{lines:#?}");
    let mut rest = lines.iter();
    for event in events {
        assert!(rest.any(|line| line.contains(event)), "{event} is missing or out of order in {lines:#?}");
    }
}

fn line_of(here: &Workspace, file: &str, text: &str) -> usize {
    here.read(file).lines().position(|line| line.contains(text)).unwrap() + 1
}

#[requires("userns", "cc")]
#[test]
fn a_kill_between_two_calls_is_shown_with_its_window_in_every_report() {
    let here = early_truncation("compacting");
    let reports = "--junit junit.xml --sarif out.sarif --markdown out.md";
    let hunt = here.json(&format!("hunt store.yaml --backend sim --jobs 1 --runs 1 --confirm 0 {reports}"), 1);
    let finding = &hunt["findings"][0];
    let [truncation, rename] = ["ftruncate(", "rename("].map(|call| line_of(&here, "store.c", call));
    let next_call = "has not completed rename(base.tmp, base)";
    let events = [
        "POST /add/",
        "n1 write(log, 4 bytes)",
        "ok add",
        "n1 | compacting",
        &format!("n1 ftruncate(log, 0) in compact at store.c:{truncation}"),
        next_call,
        &format!("in compact at store.c:{rename}, called by add"),
        "FAULT kill: n1",
        "ok read",
        "the kill does this after ftruncate(log, 0) and before rename(base.tmp, base), and not just outside",
    ];
    assert_opens_with(finding, &events);

    here.write("suite.yaml", "runs: [{scenario: store.yaml, backend: sim}]");
    here.json("suite suite.yaml --sarif suite.sarif", 1);
    for report in ["out.sarif", "suite.sarif"] {
        let sarif: Value = serde_json::from_str(&here.read(report)).unwrap();
        let location = &sarif["runs"][0]["results"][0]["locations"][0]["physicalLocation"];
        let found = (&location["artifactLocation"]["uri"], &location["region"]["startLine"]);
        assert_eq!(found, (&"store.c".into(), &rename.into()), "{report}");
    }
    here.json(&format!("bundle {} --output bug.zip", finding["repro"].as_str().unwrap()), 0);
    here.shell("python3 -m zipfile -e bug.zip bug");
    for report in [
        "junit.xml",
        "out.sarif",
        "suite.sarif",
        "out.md",
        "duress-runs/store-hunt/latest/report.html",
        "bug/ISSUE.md",
        "bug/report.html",
    ] {
        assert!(here.read(report).contains(next_call), "{report}: {}", here.read(report));
    }
    let page = here.read("bug/report.html");
    let commands: Vec<&str> = page.split(r#"<p class="command">"#).skip(1).collect();
    assert!(
        matches!(commands[..], [only] if only.contains("<code>duress replay bug.zip --allow-programs</code>")),
        "{page}"
    );
}

#[requires("userns", "cc", "fuse")]
#[test]
fn a_power_loss_lists_the_write_that_it_has_undone() {
    let faults = "[{at: 100ms, duration: 250ms, power-loss: n1}]";
    let here = checkout("store.c", &[("require(fdatasync(log_file) == 0);", "")], BUILD_C, faults);
    assert_opens_with(
        &here.json(RUN, 1),
        &["n1 write(log, 4 bytes)", "ok add", "FAULT power-loss", "n1: log (", "ok read"],
    );
}

#[requires("userns", "cc", "fuse")]
#[test]
fn a_power_loss_shows_the_rename_that_it_has_undone() {
    let edits = [(" && fsync(directory) == 0", ""), (TRUNCATE, r#"log_file = open("log", O_WRONLY);"#)];
    let faults = "[{when: {renames: base}, after: 50ms, duration: 250ms, power-loss: n1}]";
    let here = checkout("store.c", &edits, BUILD_C, faults);
    assert_opens_with(
        &here.json(RUN, 1),
        &["n1 rename(base.tmp, base) in compact", "FAULT power-loss", "base (creation)"],
    );
}

#[requires("userns", "cc", "fuse")]
#[test]
fn an_ignored_error_is_shown_before_its_acknowledgement() {
    let write = "write(log_file, &number, sizeof number)";
    let faults = "[{at: 30ms, duration: 100ms, write-error: n1}, {at: 150ms, duration: 250ms, kill: n1}]";
    let edits = [(&*format!("require({write} == sizeof number)"), write), ("COMPACT_EVERY 16", "COMPACT_EVERY 4000")];
    let here = checkout("store.c", &edits, BUILD_C, faults);
    assert_opens_with(
        &here.json(RUN, 1),
        &["n1 write(log, 4 bytes) fails with EIO", "ok add", "FAULT kill", "ok read"],
    );
}

#[requires("userns", "go")]
#[test]
fn a_go_program_has_its_own_file_and_line() {
    let edits = [(r#"require(os.Rename("numbers.tmp", "numbers"))"#, ""), ("numbers.tmp", "numbers")];
    let faults = "[{when: {writes: numbers, nth: 9}, duration: 250ms, kill: n1}]";
    let here = checkout("store.go", &edits, "CGO_ENABLED=0 go build -o store store.go", faults);
    let place =
        format!("in main.save at store.go:{}, called by main.handle", line_of(&here, "store.go", "os.WriteFile"));
    assert_opens_with(
        &here.json(RUN, 1),
        &["openat(numbers, O_TRUNC)", "has not completed write(numbers", &place, "FAULT kill"],
    );
}

#[requires("userns", "node")]
#[test]
fn an_early_reply_is_shown_to_precede_any_write() {
    let edits = [("return add(", "return void add("), ("BATCH_MILLISECONDS = 10", "BATCH_MILLISECONDS = 200")];
    let here =
        checkout("store.js", &edits, "install store.js store", "[{when: {writes: log}, duration: 250ms, kill: n1}]");
    assert_opens_with(&here.json(RUN, 1), &["POST /add/", "ok add", "no write to a file", "FAULT kill", "ok read"]);
}

#[requires("userns", "cc", "fuse")]
#[test]
fn a_write_while_the_reply_is_in_transit_does_not_count_as_before_it() {
    let late =
        "sched_yield(); if (strncmp(request, \"POST /add/\", 10) == 0) add(atoi(request + 10));\nfree(response);";
    let edits =
        [("add(atoi(request + 10));", ""), ("free(response);", late), ("require(fdatasync(log_file) == 0);", "")];
    let here = checkout("store.c", &edits, BUILD_C, "[{at: 100ms, duration: 250ms, power-loss: n1}]");
    assert_opens_with(&here.json(RUN, 1), &["ok add", "no write to a file between the request and its reply"]);
}

#[requires("userns", "cc")]
#[test]
fn a_hang_shows_the_lock_that_threads_wait_for() {
    let edits = [("if (++logged % COMPACT_EVERY == 0) compact();", "if (++logged == 9) return;")];
    let here = checkout("store.c", &edits, BUILD_C, "none");
    let hunt = here.json("hunt store.yaml --backend sim --jobs 1 --runs 1 --shrink 0s --confirm 1", 1);
    for output in [&hunt["findings"][0], &here.json(RUN, 2)] {
        assert_opens_with(output, &["has waited in futex since", " at store.c:"]);
    }
}

#[requires("userns", "cc", "python3")]
#[test]
fn a_failed_test_shows_its_assertion_in_the_page_and_in_junit() {
    let here = checkout("store.c", &[], BUILD_C, "[{at: 100ms, duration: 250ms, kill: n1}]");
    here.write("test_sums.py", "import unittest\nclass Sums(unittest.TestCase):\n  def test(self): self.assertEqual(4100, 4200)\nunittest.main()");
    let python = here.shell("python3 -c 'import sys; print(sys.executable)'");
    let workload =
        format!("{{kind: commands, run: {{sums: {{command: [{}, '{{here}}/test_sums.py']}}}}}}", python.trim());
    let scenario = here.read("store.yaml");
    let target = &scenario[..scenario.find("  client:").unwrap()];
    here.write(
        "store.yaml",
        &format!(
            "{target}workload: {workload}\nduration: 1s\nseed: 1\nfaults: [{{at: 0s, duration: 100ms, kill: n1}}]"
        ),
    );
    let assertion = "AssertionError: 4100 != 4200";
    assert_opens_with(&here.json(&format!("{RUN} --junit junit.xml"), 1), &[assertion]);
    for report in ["junit.xml", "duress-runs/store/latest/report.html"] {
        assert!(here.read(report).contains(assertion), "{report}");
    }

    // A test that fails before any fault is no finding, but its author needs the assertion too.
    here.write("store.yaml", &here.read("store.yaml").replace("at: 0s", "at: 700ms"));
    let run = here.json(RUN, 2);
    assert_opens_with(&run, &[assertion]);
    assert!(!run["excerpt"].to_string().contains("FAULT"), "{run:#}");
}

#[requires("userns", "cc")]
#[test]
fn the_log_lines_of_real_processes_have_the_times_of_their_arrival() {
    let edits = [("    recover(\"base\");\n    recover(\"log\");", "fputs(\"starting empty\\n\", stderr);")];
    let here = checkout("store.c", &edits, BUILD_C, "[{at: 500ms, duration: 250ms, kill: n1}]");
    assert_opens_with(&here.json("run store.yaml", 1), &["ok add", "FAULT kill", "s n1 | starting empty", "ok read"]);
}
