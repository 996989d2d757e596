//! The same scripts run in the simulator and on real processes. A difference means that one of the two is wrong.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;

use duress_testkit::requires;

use crate::support::{duress, finish, retry, root, share_machine};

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

/// Runs scripts, and returns the output of each that fails.
fn play(files: Vec<PathBuf>, backend: &str) -> BTreeMap<PathBuf, String> {
    let out = tempfile::tempdir().unwrap();
    let queue = Mutex::new(files);
    let failures = Mutex::new(BTreeMap::new());
    std::thread::scope(|scope| {
        for _ in 0..CONCURRENCY {
            scope.spawn(|| {
                loop {
                    let Some(file) = queue.lock().unwrap().pop() else { return };
                    let (out, file) = (out.path().to_str().unwrap(), file.to_str().unwrap());
                    let command = duress(&["conform", "--backend", backend, "--runs-dir", out, file]);
                    let output = finish(command);
                    if !output.status.success() {
                        let text = String::from_utf8_lossy(&output.stdout).into_owned();
                        failures.lock().unwrap().insert(file.into(), text + &String::from_utf8_lossy(&output.stderr));
                    }
                }
            });
        }
    });
    failures.into_inner().unwrap()
}

#[test]
fn scripts_pass_in_the_simulator() {
    let failures = play(scripts(), "sim");
    assert!(failures.is_empty(), "{}", String::from_iter(failures.into_values()));
}

#[requires("userns")]
#[test]
fn scripts_pass_on_real_processes() {
    let _machine = share_machine();
    // Among many clusters, an operation can miss its timeout. A script that fails therefore runs again, with fewer others.
    let mut files = scripts();
    retry("all conformance scripts pass on real processes", 2, |_| {
        let failures = play(std::mem::take(&mut files), "both");
        failures.values().for_each(|output| eprintln!("{output}"));
        files.extend(failures.into_keys());
        files.is_empty().then_some(())
    });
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
