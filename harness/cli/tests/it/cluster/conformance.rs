//! The same scripts run in the simulator and on real processes. A difference means that one of the two is wrong.

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{RetryCause, Workspace, duress, finish, retry, root, share_machine};

/// The number of concurrent clusters, which are mostly idle.
const CONCURRENCY: usize = 3;

fn scripts() -> Vec<PathBuf> {
    let folder = root().join("harness/cli/tests/conformance");
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "script"));
    files.sort();
    assert!(files.len() >= 25, "only {} scripts were found", files.len());
    files
}

/// Runs a script, and returns its row of the JSON output.
fn play(file: &Path, backend: &str) -> Value {
    // The syncs of other tests can stall a shared disk for longer than the timeouts of the nodes.
    let runs = tempfile::tempdir_in("/dev/shm").unwrap();
    let options = format!("--json --backend {backend} --runs-dir {}", runs.path().display());
    let (code, output) = Workspace::new().run(&format!("conform {options} '{}'", file.display()));
    let row = &output["scripts"][0];
    assert_eq!(code, i32::from(row["as_expected"] != true), "{}: {output:#}", file.display());
    row.clone()
}

/// Whether the first deviation is a timeout of a real client or node. That leaves later results open, but excuses nothing
/// in the simulator, no violation and no unverified fault.
fn starts_with_real_timeout(row: &Value) -> bool {
    let mismatches = row["mismatches"].as_array().unwrap();
    for mismatch in mismatches {
        if mismatch["backend"] == "sim" || mismatch["kind"] == "checkers" || mismatch["kind"] == "unverified-fault" {
            return false;
        }
    }
    mismatches.first().is_some_and(|first| first["kind"] == "timeout" || first["kind"] == "indeterminate")
}

fn assert_passes_on_both_backends(file: &Path) {
    retry(&format!("duress conform {}", file.display()), 2, |_| {
        let row = play(file, "both");
        if starts_with_real_timeout(&row) {
            eprintln!("{row:#}");
            return Err(RetryCause::OperationTimedOut);
        }
        assert_eq!(row["as_expected"], true, "{row:#}");
        Ok(())
    });
}

#[test]
fn scripts_pass_in_the_simulator() {
    for file in scripts() {
        let row = play(&file, "sim");
        assert_eq!(row["as_expected"], true, "{row:#}");
    }
}

#[requires("userns")]
#[test]
fn scripts_pass_on_real_processes() {
    let _machine = share_machine();
    let queue = Mutex::new(scripts());
    let next = || queue.lock().unwrap().pop();
    std::thread::scope(|scope| {
        for _ in 0..CONCURRENCY {
            scope.spawn(|| {
                while let Some(file) = next() {
                    assert_passes_on_both_backends(&file);
                }
            });
        }
    });
}

#[test]
fn mismatches_have_a_kind_and_a_backend() {
    let here = Workspace::new();
    let scenario = "target: {kind: paxos, nodes: 3}\nfaults: [{at: 1s, duration: 8s, pause: all}]";
    let lines = "0ms c1.n1 write x 1 -> fail\n2s c1.n1 write x 2 -> ok\nfinally linearizable";
    here.write("wrong.script", &format!("{scenario}\n---\n{lines}\n"));
    let output = here.json("conform --backend sim wrong.script", 1);
    let expected = ["result", "timeout", "checkers"].map(|kind| json!({"kind": kind, "backend": "sim"}));
    assert_eq!(output["scripts"][0]["mismatches"], json!(expected));
}

#[test]
fn a_write_that_its_coordinator_gives_up_is_indeterminate() {
    let here = Workspace::new();
    let scenario = "target: {kind: quorum, nodes: 3, read_quorum: 1, write_quorum: 3}\n\
                    faults: [{at: 100ms, duration: 3s, pause: n3}]";
    here.write("wrong.script", &format!("{scenario}\n---\n1s c1.n1 write x 1 -> ok\n"));
    let output = here.json("conform --backend sim wrong.script", 1);
    assert_eq!(output["scripts"][0]["mismatches"], json!([{"kind": "indeterminate", "backend": "sim"}]));
}

#[test]
fn reports_each_failed_expectation() {
    let out = tempfile::tempdir().unwrap();
    let file = out.path().join("wrong.script");
    let script = "target: {kind: paxos, nodes: 3}\nclients: 2\n---\n\
                  0ms  c1.n1  write x 1  -> fail\nthen c2.n2  read x  -> ok 1\nfinally linearizable\n";
    std::fs::write(&file, script).unwrap();
    let out = out.path().to_str().unwrap();
    let args = ["conform", "--backend", "sim", "--runs-dir", out, file.to_str().unwrap()];
    let output = finish(duress(&args));
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("write x 1  -> fail   actual result on sim: ok by n"), "{text}");
    assert!(text.contains("failed checkers: none; expected: linearizable") && !text.contains("read x"), "{text}");
}

/// No default fault is injected, however long the script runs.
#[test]
fn a_script_that_names_no_faults_meets_none() {
    let out = tempfile::tempdir().unwrap();
    let file = out.path().join("calm.script");
    std::fs::write(&file, "target: {kind: paxos, nodes: 3}\n---\n20s  c1.n1  write x 1  -> ok\n").unwrap();
    let args = ["conform", "--backend", "sim", "--runs-dir", out.path().to_str().unwrap(), file.to_str().unwrap()];
    assert_eq!(finish(duress(&args)).status.code(), Some(0));
    let history = std::fs::read_to_string(out.path().join("calm-sim/latest/history.jsonl")).unwrap();
    assert!(history.contains(r#""key":"x""#) && !history.contains(r#""type":"fault""#));
}

#[test]
fn malformed_scripts_get_located_errors() {
    let out = tempfile::tempdir().unwrap();
    let head = "target: {kind: paxos, nodes: 3}\nclients: 2\n---\n";
    for (script, text) in [
        ("target: {kind: paxos}\n".to_owned(), "a `---` line"),
        (head.to_owned(), "no operation"),
        (format!("{head}0ms c1.n1 read x\n"), "wrong.script:4: write `WHEN"),
        (format!("{head}soon c1.n1 read x -> ok\n"), "wrong.script:4: invalid time `soon`"),
        (format!("{head}\n0ms c9.n1 read x -> ok\n"), "wrong.script:5: invalid process `c9.n1`"),
        (format!("{head}0ms c1.n1 frobnicate x -> ok\n"), "wrong.script:4: unknown operation `frobnicate x`"),
        (format!("{head}0ms c1.n1 read x -> maybe\n"), "wrong.script:4: `maybe`"),
        (format!("{head}0ms c1.n1 add x -> ok\n"), "wrong.script:4: `x`"),
        ("target: {kind: pacsos}\n---\n0ms c1.n1 read x -> ok\n".to_owned(), "paxos"),
        ("target: {kind: quorum, nodes: 2}\nclients: 2\n---\n0ms c1.n2 read x -> ok\n".to_owned(), "c1.n2: with 2"),
    ] {
        let file = out.path().join("wrong.script");
        std::fs::write(&file, &script).unwrap();
        let output = finish(duress(&["conform", file.to_str().unwrap()]));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(255), "{script}\n{errors}");
        assert!(errors.contains(text), "{text:?} is missing in: {errors}");
    }
}
