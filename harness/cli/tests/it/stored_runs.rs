//! Checking stored runs again, report files and resumed suites.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::support::{QUORUM, RUN, TIMEOUT, Workspace, eventually, reap, report, start};

#[test]
fn no_combination_of_output_options_changes_the_results() {
    let here = Workspace::new();
    // Only the scenario's own checkers find this violation. A model guessed from the operations does not.
    let (code, original) =
        here.run("run s.yaml --backend sim --duration 1s --faults none --set limits.max_latency=1ms --json");
    assert_eq!((code, &report(&original["results"], "service-level")["verdict"]), (1, &json!("invalid")));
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
    assert_eq!(here.run("run s.yaml --backend sim").0, 0);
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
    assert_eq!(
        here.run(
            "run --target paxos --backend sim --workload list-append --duration 1s --rate 50 --faults none --set name=s"
        )
        .0,
        0
    );
    let (_, output) = here.run(&format!("check {RUN} --level read-committed --json"));
    assert!(
        report(&output["results"], "list-append")["summary"].as_str().unwrap().ends_with("read-committed."),
        "{output:#}"
    );
    assert_eq!(report(&output["results"], "stats")["verdict"], "valid");
}

#[test]
fn a_killed_run_is_unknown_by_its_directory_and_by_its_history() {
    let here = Workspace::new();
    assert_eq!(here.run("run s.yaml --backend sim --no-report").0, 0);
    let history = format!("{RUN}/history.jsonl");
    let whole = here.read(&history);
    let line_end = whole[..whole.len() / 2].rfind('\n').unwrap() + 1;
    for cut in [line_end, line_end + 10] {
        here.write(&history, &whole[..cut]);
        for input in [RUN, &history, &format!("{history} --model cas-register")] {
            let (code, output) = here.run(&format!("check {input} --json"));
            assert_eq!((code, &report(&output["results"], "complete")["verdict"]), (2, &json!("unknown")), "{input}");
        }
    }
    assert_eq!(here.run(&format!("reduce {history}")).0, 2);
}

#[test]
fn a_command_that_fails_or_is_killed_leaves_no_passing_report() {
    const FILES: &str = "--junit j --sarif s --markdown m";
    let here = Workspace::new();
    assert_eq!(here.run("run s.yaml --backend sim --no-report --perfetto t").0, 0);
    assert_eq!(here.run(&format!("check {RUN} {FILES} --html h")).0, 0);
    let passing = ["j", "s", "m", "h", "t"].map(|file| (file, here.read(file)));
    let restore = || passing.iter().for_each(|(file, text)| here.write(file, text));
    let stale =
        || passing.iter().filter(|(file, text)| here.read(file) == *text).map(|(file, _)| *file).collect::<String>();
    for (line, untouched) in [
        ("run missing.yaml --perfetto t", "h"),
        ("run missing.yaml --backend sim --perfetto t", "h"),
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
    eventually(TIMEOUT, stale, |files| files == "t");
    check.0.kill().unwrap();
    reap(&mut check, TIMEOUT);
    assert!(here.read("j").contains("failures=\"0\" errors=\"1\""), "{}", here.read("j"));
}

#[test]
fn a_resumed_suite_reuses_only_results_whose_inputs_are_unchanged() {
    let here = Workspace::new();
    // Returns the exit code and whether the entry ran. Every run has a directory of its own.
    let resume = |entry: &str| {
        let runs = || fs::read_dir(here.path("duress-runs/s")).map_or(0, Iterator::count);
        let before = runs();
        here.write("suite.yaml", &format!("runs: [{{scenario: s.yaml, backend: sim, {entry}}}]"));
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
fn commands_do_not_write_through_symbolic_links() {
    let here = Workspace::new();
    assert_eq!(here.run("run s.yaml --backend sim --no-report").0, 0);
    fs::remove_file(here.path(&format!("{RUN}/results.json"))).unwrap();
    fs::create_dir(here.path("duress-seeds")).unwrap();
    here.write("mine", "mine");
    symlink(here.path("absent"), here.path(&format!("{RUN}/results.json"))).unwrap();
    for link in [&format!("{RUN}/report.html"), "duress-s.zip", "kv.yaml", "duress-seeds/s.txt"] {
        symlink(here.path("mine"), here.path(link)).unwrap();
    }
    for (line, code) in [
        (&*format!("check {RUN}"), 0),
        (&format!("bundle {RUN}"), 255),
        ("init exec --force", 0),
        ("hunt s.yaml --set target.read_quorum=1 --set target.write_quorum=1 --shrink 0s --no-report", 1),
    ] {
        assert_eq!(here.run(line).0, code, "{line}");
        assert_eq!((&*here.read("mine"), here.path("absent").exists()), ("mine", false), "{line}");
    }
}

#[test]
fn a_run_beyond_the_memory_budget_is_unknown_unless_a_log_shows_a_crash() {
    let here = Workspace::new();
    here.write(
        "s.yaml",
        "{target: {kind: paxos, nodes: 1}, workload: {kind: register, rate: 10000, concurrency: 20}, duration: 130s,
          faults: none, seed: 1, limits: {check_memory_mb: 64}}",
    );
    let run = here.json("run s.yaml --backend sim", 2);
    assert!(report(&run["results"], "history")["summary"].as_str().unwrap().contains("64 MiB"), "{run:#}");
    here.json(&format!("check {RUN} --memory-limit 256MiB --no-report"), 0);
    fs::create_dir_all(here.path(&format!("{RUN}/nodes/n1"))).unwrap();
    here.write(&format!("{RUN}/nodes/n1/log"), "thread 'main' panicked at src/main.rs:2:5:\nno leader\n");
    let results = here.json(&format!("check {RUN} --no-report"), 1)["results"].take();
    assert_eq!(["history", "log-patterns"].map(|name| &report(&results, name)["verdict"]), ["unknown", "invalid"]);
}

#[duress_testkit::requires("script")]
#[test]
fn the_search_of_a_replay_shows_its_progress_only_on_a_terminal() {
    let here = Workspace::new();
    let repro = include_str!("../releases/4c1c63d/repros/stale-holder-no-longer-shows.repro.yaml");
    here.write("fixed.yaml", &repro.replace("lock-released-by-stale-holder", "none"));
    let shown = here.on_terminal("replay fixed.yaml --search 2s", 2);
    assert!(shown.contains("| searching: "), "{shown}");
    assert!(!here.text("replay fixed.yaml --search 300ms", 2).contains("| searching: "));
}

#[test]
fn a_simulation_answers_more_than_65536_final_reads() {
    let here = Workspace::new();
    here.write(
        "s.yaml",
        "{target: {kind: quorum, nodes: 3}, duration: 60s, faults: none, seed: 1,
          workload: {kind: register, ops: 34000, ops_per_key: 1, mix: {write: 1}, concurrency: 50}}",
    );
    let run = here.json("run s.yaml --backend sim --no-report", 0);
    assert!(report(&run["results"], "stats")["metrics"]["read_ok"].as_f64() > Some(65_536.0), "{run:#}");
}
