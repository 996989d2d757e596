//! Stored runs survive other commands and SIGKILL, and bundles of them replay for another user.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::rechecking::{BOUND, RUN, Workspace};
use crate::support::{beside_others, can_run, eventually, family, finish, reap, start, started};

/// Runs the command of a bundle's `ISSUE.md` in a shell, and returns its exit code and the issue's text.
fn follow_issue(workspace: &Workspace, bundle: &str) -> (Option<i32>, String) {
    let shell = |script: &str| {
        let binaries = Path::new(env!("CARGO_BIN_EXE_duress")).parent().unwrap();
        let path = format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("sh");
        command.args(["-c", script]).current_dir(workspace.path("")).env("PATH", path).stdin(Stdio::null());
        let output = finish(command, BOUND);
        eprint!("{script}\n{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
        output.status.code()
    };
    assert_eq!(shell(&format!("python3 -m zipfile -e \"{bundle}\" unpacked && ! grep -r made-up unpacked")), Some(0));
    let issue = workspace.read("unpacked/ISSUE.md");
    let command = issue.lines().skip_while(|line| *line != "```sh").nth(1).unwrap();
    (shell(&command.replace("--times 10", "--times 1")), issue)
}

#[test]
fn a_bundle_of_the_exec_template_replays_for_another_user() {
    if !can_run() {
        return;
    }
    let _others = beside_others();
    let (sender, recipient) = (Workspace::new(), Workspace::new());
    assert_eq!(sender.run("init exec").0, 0);
    let run = "run kv.yaml --time 1s --faults none --rate 50 --set target.environment.DB_PASSWORD=made-up-1";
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

#[test]
fn commands_do_not_write_through_symbolic_links() {
    let here = Workspace::new();
    assert_eq!(here.run("run s.yaml --world sim --no-report").0, 0);
    fs::remove_file(here.path(&format!("{RUN}/results.json"))).unwrap();
    fs::create_dir(here.path("duress-seeds")).unwrap();
    here.write("mine", "mine");
    symlink(here.path("absent"), here.path(&format!("{RUN}/results.json"))).unwrap();
    for link in [&format!("{RUN}/report.html"), "duress-s.zip", "kv.yaml", "duress-seeds/s.txt"] {
        symlink(here.path("mine"), here.path(link)).unwrap();
    }
    for (line, code) in [
        (&*format!("check {RUN}"), 0),
        (&format!("bundle {RUN}"), 0),
        ("init exec --force", 0),
        ("hunt s.yaml --set target.read_quorum=1 --set target.write_quorum=1 --shrink 0s --no-report", 1),
    ] {
        assert_eq!(here.run(line).0, code, "{line}");
        assert_eq!((&*here.read("mine"), here.path("absent").exists()), ("mine", false), "{line}");
    }
}

#[test]
fn a_killed_suite_ends_its_cluster_and_keeps_finished_entries() {
    if !can_run() {
        return;
    }
    let _others = beside_others();
    let here = Workspace::new();
    here.write(
        "long.yaml",
        "target: {kind: paxos, nodes: 1}\nworkload: {kind: register, rate: 10}\ntime: 10m\nfaults: none",
    );
    here.write("suite.yaml", "runs: [{scenario: s.yaml, world: sim}, {scenario: long.yaml}]");
    let mut suite = start(here.command("suite suite.yaml --jobs 1 --junit junit.xml").stdout(Stdio::null()));
    eventually(BOUND, || here.path("duress-runs/long/latest/nodes/n1/log").exists(), |exists| *exists);
    let processes = family(suite.0.id());
    assert!(processes.len() > 2, "{processes:?}");
    suite.0.kill().unwrap();
    reap(&mut suite, BOUND);
    // An orphan stays a zombie if this machine's init does not reap it, and a zombie has no executable.
    let is_running = |(pid, start): &&(u32, String)| {
        started(*pid).as_ref() == Some(start) && fs::read_link(format!("/proc/{pid}/exe")).is_ok()
    };
    eventually(BOUND, || processes.iter().filter(is_running).collect::<Vec<_>>(), Vec::is_empty);
    let junit = here.read("junit.xml");
    assert!(junit.contains("<testsuite name=\"s\"") && junit.contains("errors=\"1\""), "{junit}");

    here.write("suite.yaml", "runs: [{scenario: s.yaml, world: sim}]");
    let before = here.path(RUN).canonicalize().unwrap();
    assert_eq!(here.run("suite suite.yaml --resume").0, 0);
    assert_eq!(here.path(RUN).canonicalize().unwrap(), before, "the finished entry ran again");
}
