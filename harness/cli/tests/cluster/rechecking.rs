//! Checking stored runs again, report files, resumed suites, node logs, and manually written values.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{beside_others, can_run, duress, eventually, finish, reap, start};

pub(crate) const BOUND: Duration = Duration::from_secs(300);

/// A scenario for the simulator that is valid as it stands.
const QUORUM: &str = "
target: {kind: quorum, nodes: 3, read_quorum: 2, write_quorum: 2}
workload: {kind: register, rate: 100}
time: 2s
seed: 1
faults: [{at: 200ms, lasts: 1500ms, partition: {links: [[n1, n2], [n1, n3]]}}]
";

/// A working directory with its own list of clusters. It starts with [`QUORUM`] in `s.yaml`.
pub(crate) struct Workspace(tempfile::TempDir);

impl Workspace {
    pub(crate) fn new() -> Workspace {
        let workspace = Workspace(tempfile::tempdir().unwrap());
        workspace.write("s.yaml", QUORUM);
        workspace
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or_default()
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    /// A command whose arguments are separated by spaces.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = duress(&line.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>());
        command.current_dir(self.0.path()).env("XDG_RUNTIME_DIR", self.0.path()).env_remove("GITHUB_ACTIONS");
        command
    }

    /// The exit code of a command, and the JSON that it printed, if any.
    pub(crate) fn run(&self, line: &str) -> (i32, Value) {
        let output = finish(self.command(line), BOUND);
        eprint!("{line}: {}\n{}", output.status, String::from_utf8_lossy(&output.stderr));
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap_or_default())
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let _ = self.command("down --all").stdout(Stdio::null()).stderr(Stdio::null()).status();
    }
}

/// The directory of the last run of `s.yaml`.
pub(crate) const RUN: &str = "duress-runs/s/latest";

/// The report of one checker in the output of `--json`.
fn report<'a>(output: &'a Value, checker: &str) -> &'a Value {
    let mut reports = output["results"]["reports"].as_array().into_iter().flatten();
    reports.find(|report| report["checker"] == checker).unwrap_or_else(|| panic!("no {checker} in {output:#}"))
}

#[test]
fn no_combination_of_output_options_changes_the_results() {
    let here = Workspace::new();
    // Only the scenario's own checkers find this violation. A model guessed from the operations does not.
    let (code, original) =
        here.run("run s.yaml --world sim --time 1s --faults none --set limits.max_latency=1ms --json");
    assert_eq!((code, &report(&original, "service-level")["verdict"]), (1, &json!("invalid")));
    let options = ["--json", "--explain", "--html p.html", "--no-report", "--junit j --sarif s --markdown m"];
    for (input, code) in [(RUN.to_owned(), 1), (format!("{RUN}/history.jsonl"), 0)] {
        let results = here.run(&format!("check {input} --json")).1["results"].take();
        assert!(code == 0 || results == original["results"], "{results:#}");
        for chosen in 0..1 << options.len() {
            let flags: Vec<&str> =
                (0..options.len()).filter(|at| chosen >> at & 1 == 1).map(|at| options[at]).collect();
            let line = format!("check {input} {}", flags.join(" "));
            let (actual, output) = here.run(&line);
            assert_eq!(actual, code, "{line}");
            assert!(!line.contains("--json") || output["results"] == results, "{line}: {output:#}");
            let title = format!("<title>{}: ", results["verdict"].as_str().unwrap());
            assert!(!line.contains("--html") || here.read("p.html").contains(&title), "{line}");
            assert!(!line.contains("--junit") || here.read("j").contains("<failure") == (code == 1), "{line}");
        }
    }
    assert_eq!(here.run(&format!("check {RUN} --html s.yaml/p.html")).0, 1, "an unwritable page hides no violation");
}

#[test]
fn options_are_obeyed_or_refused_and_leave_the_stored_run_alone() {
    let here = Workspace::new();
    assert_eq!(here.run("run s.yaml --world sim").0, 0);
    let stored = || ["results.json", "report.html"].map(|file| here.read(&format!("{RUN}/{file}")));
    let before = stored();
    let history = format!("{RUN}/history.jsonl");
    for (input, flags, code) in [
        (RUN, "--format jsonl --nil-read unset --keys single --certify", 0),
        (RUN, "--initial 12345", 1),
        (RUN, "--format edn", 255),
        (RUN, "--excerpt", 255),
        (RUN, "--nil-read unknown", 255),
        (RUN, "--order time", 255),
        (RUN, "--max-bytes 10", 255),
        (RUN, "--permits 2", 255),
        (RUN, "--level read-committed", 255),
        (RUN, "--list-models", 255),
        (&history, "--map time=at", 255),
        (&history, "--keys independent", 255),
        (&history, "--permits 2", 255),
        (&history, "--model queue --level serializable", 255),
    ] {
        assert_eq!(here.run(&format!("check {input} {flags}")).0, code, "{input} {flags}");
    }
    assert!(stored() == before, "checking changed the stored run");

    // `--level` replaces the level of the scenario's checker and keeps the other checkers.
    assert_eq!(here.run("run --world sim --workload list-append --time 1s --rate 50 --faults none --set name=s").0, 0);
    let (_, output) = here.run(&format!("check {RUN} --level read-committed --json"));
    assert!(report(&output, "list-append")["summary"].as_str().unwrap().ends_with("read-committed."), "{output:#}");
    assert_eq!(report(&output, "stats")["verdict"], "valid");
}

#[test]
fn a_killed_run_is_unknown_by_its_directory_and_by_its_history() {
    let here = Workspace::new();
    assert_eq!(here.run("run s.yaml --world sim --no-report").0, 0);
    let history = format!("{RUN}/history.jsonl");
    let whole = here.read(&history);
    let line_end = whole[..whole.len() / 2].rfind('\n').unwrap() + 1;
    for cut in [line_end, line_end + 10] {
        here.write(&history, &whole[..cut]);
        for input in [RUN, &history, &format!("{history} --model cas-register")] {
            let (code, output) = here.run(&format!("check {input} --json"));
            assert_eq!((code, &report(&output, "complete")["verdict"]), (2, &json!("unknown")), "{input}");
        }
    }
    assert_eq!(here.run(&format!("reduce {history}")).0, 2);
}

#[test]
fn a_command_that_fails_or_is_killed_leaves_no_passing_report() {
    const FILES: &str = "--junit j --sarif s --markdown m";
    let here = Workspace::new();
    assert_eq!(here.run("run s.yaml --world sim --no-report --perfetto t").0, 0);
    assert_eq!(here.run(&format!("check {RUN} {FILES} --html h")).0, 0);
    let passing = ["j", "s", "m", "h", "t"].map(|file| (file, here.read(file)));
    let restore = || passing.iter().for_each(|(file, text)| here.write(file, text));
    let stale =
        || passing.iter().filter(|(file, text)| here.read(file) == *text).map(|(file, _)| *file).collect::<String>();
    for (line, untouched) in [
        ("run missing.yaml --perfetto t", "h"),
        ("run missing.yaml --world sim --perfetto t", "h"),
        ("run --no-such-flag --perfetto=t", "h"),
        ("check missing.edn --html h", "t"),
        ("check --no-such-flag --html h", "t"),
        ("hunt missing.yaml", "ht"),
        ("suite missing.yaml", "ht"),
        ("validate missing.yaml", "ht"),
    ] {
        restore();
        assert_eq!(here.run(&format!("{line} {FILES}")).0, 255, "{line}");
        assert_eq!(stale(), untouched, "{line}");
    }
    assert_eq!(here.run("run --junit s.yaml --no-such-flag").0, 255);
    assert_eq!(here.read("s.yaml"), QUORUM, "a mistyped command line destroys no other file");

    // This waits for its input for ever.
    restore();
    let mut check = start(here.command(&format!("check - {FILES} --html h")).stdin(Stdio::piped()));
    eventually(BOUND, stale, |files| files == "t");
    check.0.kill().unwrap();
    reap(&mut check, BOUND);
    assert!(here.read("j").contains("failures=\"0\" errors=\"1\""), "{}", here.read("j"));
}

#[test]
fn a_resumed_suite_reuses_only_results_whose_inputs_are_unchanged() {
    let here = Workspace::new();
    // Returns the exit code and whether the entry ran. Every run has a directory of its own.
    let resume = |entry: &str| {
        let runs = || fs::read_dir(here.path("duress-runs/s")).map_or(0, Iterator::count);
        let before = runs();
        here.write("suite.yaml", &format!("runs: [{{scenario: s.yaml, world: sim, {entry}}}]"));
        (here.run("suite suite.yaml --resume").0, runs() > before)
    };
    assert_eq!(resume("expect: valid"), (0, true));
    here.write("s.yaml", &format!("# Only a comment is new.{QUORUM}"));
    assert_eq!(resume("expect: valid"), (0, false));
    here.write("s.yaml", &QUORUM.replace("_quorum: 2", "_quorum: 1"));
    assert_eq!(resume("expect: valid"), (1, true));
    assert_eq!(resume("expect: invalid"), (0, true));
    let safe_again = "expect: invalid, set: {target.read_quorum: 2, target.write_quorum: 2}";
    assert_eq!(resume(safe_again), (1, true));

    // A journal without fingerprints opens, and proves nothing about today's inputs.
    let journal = "duress-runs/suite-suite/latest/suite.jsonl";
    let mut record: Value = serde_json::from_str(&here.read(journal)).unwrap();
    record.as_object_mut().unwrap().remove("fingerprint").unwrap();
    here.write(journal, &format!("{record}\n"));
    assert_eq!(resume(safe_again), (1, true));
}

#[test]
fn values_survive_duress_kv_and_all_logs_are_searched() {
    if !can_run() {
        return;
    }
    let _others = beside_others();
    let here = Workspace::new();
    here.write("s.yaml", "target: {kind: paxos, nodes: 1}\nlog_patterns: {add: 'checksum \\d+', ignore: [harmless]}");
    assert_eq!(here.run("up -d s.yaml").0, 0);
    for (key, text) in ["nil", "007", "+7", "-0", "{\"a\":1}", ":word", "true", "1.50"].into_iter().enumerate() {
        assert_eq!(here.run(&format!("kv put k{key} {text}")).0, 0, "{text}");
        assert_eq!(here.run(&format!("kv get k{key} -o json")).1["completion"]["result"], text);
    }
    let cas = ["kv cas k0 nil 1", "kv cas k0 nil 1 --literal", "kv cas unset nil 1"].map(|line| here.run(line).0);
    assert_eq!(cas, [1, 0, 0]);
    let (code, output) = here.run("down -o json");
    assert_eq!((code, &report(&output["clusters"][0], "linearizable")["verdict"]), (0, &json!("valid")));

    let verdict = || report(&here.run(&format!("check {RUN} --json")).1, "log-patterns")["verdict"].clone();
    let (log, sidecar) = (format!("{RUN}/nodes/n1/log"), format!("{RUN}/nodes/n1/sentinel.log"));
    for (text, expected) in [("panic: oh", "invalid"), ("bad checksum 7", "invalid"), ("panic: harmless", "valid")] {
        here.write(&sidecar, text);
        assert_eq!(verdict(), expected, "{text}");
    }
    here.write(&log, &format!("panic: oh\n{}", format!("{:1023}\n", "INFO").repeat(17 << 10)));
    assert_eq!(verdict(), "invalid", "a crash at the start of a long log");
    fs::remove_file(here.path(&log)).unwrap();
    assert_eq!(verdict(), "unknown", "a missing log");
}
