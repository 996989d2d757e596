//! An output replaces only an earlier output of its own kind, and the bundled target never stands in for the user's.

use std::fs::{self, File};
use std::os::unix::fs::symlink;

use crate::support::{QUORUM, RUN, Workspace, finish};

const REPORT_FLAGS: [&str; 3] = ["--junit", "--sarif", "--markdown"];
const REPORTING_COMMANDS: [&str; 8] = [
    "run s.yaml --backend sim --no-report --runs-dir other",
    "hunt s.yaml --runs 1 --no-report",
    "check h.edn",
    "suite suite.yaml --no-report --runs-dir other",
    "validate redis.conf",
    "merge shards",
    "campaign collect campaign",
    "maelstrom test --bin absent",
];
/// One command for each kind of output, which goes to `OUT`.
const KINDS: [&str; 9] = [
    "check h.edn --junit OUT",
    "check h.edn --sarif OUT",
    "check h.edn --markdown OUT",
    "check h.edn --html OUT",
    "run s.yaml --backend sim --no-report --runs-dir other --perfetto OUT",
    "diagram duress-runs/s/latest -o OUT",
    "bundle duress-runs/s/latest -o OUT",
    "validate redis.conf --patch OUT",
    "convert h.edn OUT --to edn",
];
const OTHER_HISTORIES: [&str; 2] = ["reduce h.edn -o OUT", "generate --ops 9 --format json -o OUT"];

fn workspace() -> Workspace {
    let here = Workspace::new();
    here.write("suite.yaml", "runs: [{scenario: s.yaml, backend: sim}]");
    here.write("redis.conf", "appendonly no\n");
    here.text("generate --ops 30 --anomaly stale-read --seed 1 -o h.edn", 0);
    here.text("run s.yaml --backend sim", 0);
    here
}

/// Asserts that a command refuses to write `file` for this reason, and leaves it unchanged.
#[track_caller]
fn assert_refused(here: &Workspace, line: &str, file: &str, reason: &str) {
    let before = fs::read(here.path(file)).unwrap();
    let output = here.text(line, 255).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains("cannot write") && output.contains(reason), "{line}: {output}");
    assert!(fs::read(here.path(file)).unwrap() == before, "`{line}` changed {file}");
}

#[test]
fn no_option_replaces_a_file_of_the_user() {
    let here = workspace();
    here.write("mine", QUORUM);
    symlink("mine", here.path("link")).unwrap();
    let reports = REPORTING_COMMANDS.iter().flat_map(|line| REPORT_FLAGS.map(|flag| format!("{line} {flag} OUT")));
    for line in reports.chain(KINDS.iter().chain(&OTHER_HISTORIES).map(ToString::to_string)) {
        for name in ["mine", "link", "new/../mine"] {
            assert_refused(&here, &line.replace("OUT", name), "mine", "the file exists");
        }
    }
    assert!(!here.path("other").exists(), "a refused command started a run");

    for (line, file) in [
        ("man .", "duress-run.1"),
        ("bundle duress-runs/s/latest", "duress-s.zip"),
        ("hunt s.yaml --runs 2 --shard 1/2 --shard-dir .", "shard-1-of-2.json"),
    ] {
        here.write(file, "mine");
        assert_refused(&here, line, file, "the file exists");
        fs::remove_file(here.path(file)).unwrap();
        here.text(line, 0);
        here.text(line, 0);
    }
}

#[test]
fn an_output_replaces_its_own_kind_and_no_other() {
    let here = workspace();
    for (number, line) in KINDS.iter().enumerate() {
        let file = format!("out{number}");
        let line = line.replace("OUT", &format!("out{number}"));
        here.write(&file, "");
        let code = here.run(&line).0;
        assert!(code != 255 && here.path(&file).metadata().unwrap().len() > 0, "{line}");
        assert_eq!(here.run(&line).0, code, "{line}");
        for other in KINDS.iter().enumerate().filter(|(other, _)| *other != number).map(|(_, line)| line) {
            assert_refused(&here, &other.replace("OUT", &file), &file, "the file exists");
        }
    }
    for format in
        ["edn", "json", "jsonl", "porcupine", "jepsen-log", "history-text", "plume", "sessions", "dbcop", "edn"]
    {
        let model = if matches!(format, "plume" | "sessions" | "dbcop") { "rw-register" } else { "kv" };
        here.text(&format!("generate --model {model} --ops 20000 --seed 1 --format {format} -o generated"), 0);
    }
    here.text("reduce h.edn -o generated", 1);
    here.text("reduce h.edn -o generated", 1);
}

#[test]
fn similar_files_of_other_tools_are_kept() {
    let here = workspace();
    for (line, text) in KINDS.iter().zip([
        "<?xml version=\"1.0\"?>\n<testsuites name=\"pytest\"/>\n",
        r#"{"$schema": "https://json.schemastore.org/sarif-2.1.0.json", "runs": [{"tool": {"driver": {"name": "x"}}}]}"#,
        "### ✅ Done: the release\n",
        "<!DOCTYPE html><title>Shop: home</title>",
        "{\"traceEvents\": []}",
        "<svg xmlns=\"http://www.w3.org/2000/svg\"/>",
        "PK\x05\x06\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0",
        "--- a/redis.conf\n+++ b/redis.conf\n",
        "{:type :invoke, :f :read, :value nil, :time 5, :process 0, :index 0}\n",
    ]) {
        here.write("theirs", text);
        assert_refused(&here, &line.replace("OUT", "theirs"), "theirs", "the file exists");
    }
}

#[test]
fn an_output_replaces_no_input_no_stored_run_and_no_other_output() {
    let here = workspace();
    fs::hard_link(here.path("h.edn"), here.path("hard.edn")).unwrap();
    symlink("h.edn", here.path("soft.edn")).unwrap();
    fs::create_dir(here.path("store")).unwrap();
    fs::copy(here.path("h.edn"), here.path("store/history.edn")).unwrap();
    here.write("empty.conf", "");
    for (line, file) in [
        ("convert h.edn ./h.edn", "h.edn"),
        ("convert h.edn hard.edn", "h.edn"),
        ("reduce soft.edn -o h.edn", "h.edn"),
        ("reduce store -o store/history.edn", "store/history.edn"),
        ("validate redis.conf empty.conf --junit empty.conf", "empty.conf"),
    ] {
        assert_refused(&here, line, file, "it is an input");
    }
    let mut piped = here.command("convert - h.edn");
    assert_eq!(piped.stdin(File::open(here.path("h.edn")).unwrap()).output().unwrap().status.code(), Some(255));

    let history = format!("{RUN}/history.jsonl");
    let page = format!("{RUN}/report.html");
    assert_refused(&here, &format!("convert h.edn {history}"), &history, "a stored run");
    assert_refused(&here, &format!("check h.edn --html {page}"), &page, "a stored run");
    assert!(here.text("check h.edn --junit both --sarif both", 255).contains("also writes"));
    assert!(here.text("run --backend sim --junit store", 255).contains("directory"));
}

#[test]
fn a_report_on_standard_output_keeps_the_log_that_receives_it() {
    let here = workspace();
    here.write("log", "earlier\n");
    let log = File::options().append(true).open(here.path("log")).unwrap();
    assert_eq!(here.command("check h.edn --junit /dev/stdout").stdout(log).status().unwrap().code(), Some(1));
    assert!(here.read("log").starts_with("earlier\n") && here.read("log").contains("<testsuites"));
    assert_eq!(finish(here.command("check h.edn --junit /dev/null --sarif /dev/null")).status.code(), Some(1));
}

#[test]
fn init_and_runs_rename_the_files_in_their_way() {
    let here = Workspace::new();
    for (text, kept) in [("first", "kv.yaml.orig"), ("second", "kv.yaml.orig2")] {
        here.write("kv.yaml", text);
        here.text("init exec", 255);
        assert_eq!(here.read("kv.yaml"), text);
        here.text("init exec --force", 0);
        assert_eq!(here.read(kept), text);
    }
    here.text("init exec", 0);

    fs::create_dir(here.path("s")).unwrap();
    here.write("s/latest", "mine");
    here.text("run s.yaml --backend sim --no-report --runs-dir .", 0);
    assert_eq!(here.read("s/latest-copy-1"), "mine");
}

#[test]
fn the_bundled_target_is_the_default_only_if_nothing_else_can_be_meant() {
    let here = Workspace::new();
    let refusal = |line: &str| here.text(line, 255).split_whitespace().collect::<Vec<_>>().join(" ");
    let commands =
        ["run --backend sim", "hunt", "validate", "compare --with seed=2", "classify", "schedule", "up --dry-run"];
    for line in commands {
        assert!(refusal(line).contains("add `s.yaml` for that scenario, or `--target paxos`"), "{line}");
    }
    for options in ["--nodes 3", "--workload lock", "--set duration=2s"] {
        assert!(refusal(&format!("run --backend sim {options}")).contains("add `s.yaml`"), "{options}");
    }

    here.write("docker-compose.yml", "services: {db: {image: redis}}");
    for line in commands {
        assert!(refusal(&format!("{line} --nodes 3")).contains("add `.` for that Compose project"), "{line}");
    }
    for line in ["schedule --target paxos", "schedule --bug off-by-one-majority", "schedule --set target.kind=quorum"] {
        here.text(line, 0);
    }

    fs::create_dir(here.path("shop")).unwrap();
    fs::rename(here.path("docker-compose.yml"), here.path("shop/compose.yaml")).unwrap();
    fs::remove_file(here.path("s.yaml")).unwrap();
    assert!(refusal("schedule --runs-dir shop").contains("add `shop` for that Compose project"));
    here.text("schedule", 0);
}
