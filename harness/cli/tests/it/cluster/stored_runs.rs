//! Stored runs survive other commands and SIGKILL, and bundles of them replay for another user.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use duress_testkit::requires;
use serde_json::json;

use crate::support::{
    RUN, TIMEOUT, Workspace, binary_path, duress, eventually, family, finish, reap, report, share_machine, start,
    started,
};

/// Runs the command of a bundle's `ISSUE.md` in a shell, and returns its exit code and the issue's text.
fn follow_issue(workspace: &Workspace, bundle: &str) -> (Option<i32>, String) {
    let shell = |script: &str| {
        let binaries = Path::new(binary_path()).parent().unwrap();
        let path = format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("sh");
        command.args(["-c", script]).current_dir(workspace.path("")).env("PATH", path).stdin(Stdio::null());
        let output = finish(command);
        eprint!("{script}\n{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
        output.status.code()
    };
    assert_eq!(shell(&format!("python3 -m zipfile -e \"{bundle}\" unpacked && ! grep -r made-up unpacked")), Some(0));
    let issue = workspace.read("unpacked/ISSUE.md");
    let command = issue.lines().skip_while(|line| *line != "```sh").nth(1).unwrap();
    (shell(&command.replace("--runs 10", "--runs 1")), issue)
}

#[requires("userns", "python3")]
#[test]
fn a_bundle_of_the_exec_template_replays_for_another_user() {
    let _machine = share_machine();
    let sender = Workspace::new();
    let recipient = Workspace::new();
    assert_eq!(sender.run("init exec").0, 0);
    let run = "run kv.yaml --duration 1s --faults none --rate 50 --set target.environment.DB_PASSWORD=made-up-1";
    assert_eq!(sender.run(run).0, 0);
    assert_eq!(sender.run("bundle duress-runs/kv/latest -o it's.zip").0, 0);
    fs::copy(sender.path("it's.zip"), recipient.path("it's.zip")).unwrap();
    drop(sender);

    assert_eq!(recipient.run("replay it's.zip").0, 255, "programs need consent");
    assert_eq!(recipient.run("replay it's.zip --allow-programs").0, 255, "DB_PASSWORD is unset");
    assert!(!recipient.path("duress-runs").exists());
    let (code, issue) = follow_issue(&recipient, "it's.zip");
    assert_eq!(code, Some(0));
    assert!(issue.starts_with("# server.py: "), "{issue}");
    assert_eq!(recipient.run("check unpacked").0, 0, "the masked run keeps its verdict");
}

#[requires("userns")]
#[test]
fn a_killed_suite_ends_its_cluster_and_keeps_finished_entries() {
    let _machine = share_machine();
    let here = Workspace::new();
    here.write(
        "long.yaml",
        "target: {kind: paxos, nodes: 1}\nworkload: {kind: register, rate: 10}\nduration: 10m\nfaults: none",
    );
    here.write("suite.yaml", "runs: [{scenario: s.yaml, backend: sim}, {scenario: long.yaml}]");
    let mut suite = start(here.command("suite suite.yaml --jobs 1 --junit junit.xml").stdout(Stdio::null()));
    eventually(TIMEOUT, || here.path("duress-runs/long/latest/nodes/n1/log").exists(), |exists| *exists);
    let processes = family(suite.0.id());
    assert!(processes.len() > 2, "{processes:?}");
    suite.0.kill().unwrap();
    reap(&mut suite, TIMEOUT);
    // An orphan stays a zombie if this machine's init does not reap it, and a zombie has no executable.
    let is_running = |(pid, start): &&(u32, String)| {
        started(*pid).as_ref() == Some(start) && fs::read_link(format!("/proc/{pid}/exe")).is_ok()
    };
    eventually(TIMEOUT, || processes.iter().filter(is_running).collect::<Vec<_>>(), Vec::is_empty);
    let junit = here.read("junit.xml");
    assert!(junit.contains("<testsuite name=\"s\"") && junit.contains("errors=\"1\""), "{junit}");

    here.write("suite.yaml", "runs: [{scenario: s.yaml, backend: sim}]");
    let before = here.path(RUN).canonicalize().unwrap();
    assert_eq!(here.run("suite suite.yaml --resume").0, 0);
    assert_eq!(here.path(RUN).canonicalize().unwrap(), before, "the finished entry ran again");
}

#[requires("userns")]
#[test]
fn values_survive_duress_kv_and_all_logs_are_searched() {
    let _machine = share_machine();
    let here = Workspace::new();
    here.write("s.yaml", "target: {kind: paxos, nodes: 1}\nlog_patterns: {add: 'checksum \\d+', ignore: [harmless]}");
    assert_eq!(here.run("up -d s.yaml").0, 0);
    for (key, text) in ["nil", "007", "+7", "-0", "{\"a\":1}", ":word", "true", "1.50"].into_iter().enumerate() {
        assert_eq!(here.run(&format!("kv put k{key} {text}")).0, 0, "{text}");
        assert_eq!(here.run(&format!("kv get k{key} --format json")).1["completion"]["result"], text);
    }
    let cas = ["kv cas k0 nil 1", "kv cas k0 nil 1 --literal", "kv cas unset nil 1"].map(|line| here.run(line).0);
    assert_eq!(cas, [1, 0, 0]);
    let (code, output) = here.run("down --format json");
    assert_eq!((code, &report(&output["clusters"][0]["results"], "linearizable")["verdict"]), (0, &json!("valid")));

    let verdict = || report(&here.run(&format!("check {RUN} --json")).1["results"], "log-patterns")["verdict"].clone();
    let log = format!("{RUN}/nodes/n1/log");
    let sidecar = format!("{RUN}/nodes/n1/sentinel.log");
    for (text, expected) in [("panic: oh", "invalid"), ("bad checksum 7", "invalid"), ("panic: harmless", "valid")] {
        here.write(&sidecar, text);
        assert_eq!(verdict(), expected, "{text}");
    }
    here.write(&log, &format!("panic: oh\n{}", format!("{:1023}\n", "INFO").repeat(17 << 10)));
    assert_eq!(verdict(), "invalid", "a crash at the start of a long log");
    fs::remove_file(here.path(&log)).unwrap();
    assert_eq!(verdict(), "unknown", "a missing log");
}

#[requires("userns")]
#[test]
fn a_run_can_be_kept_in_shared_memory_though_the_sandbox_has_its_own() {
    let _machine = share_machine();
    let out = tempfile::tempdir_in("/dev/shm").unwrap();
    let mut command = duress(&["run", "--nodes", "1", "--rate", "200", "--duration", "2s", "--faults", "none"]);
    command.arg("--runs-dir").arg(out.path());
    let output = finish(command);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}
