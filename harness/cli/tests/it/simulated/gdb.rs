//! `replay --gdb`, with the real gdb.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use duress_testkit::requires;
use serde_json::Value;

use super::failures::store;
use super::runtimes::{simulate, tokio_node, tool};
use super::single_tests::{flaky, hunt};
use crate::support::{TIMEOUT, Workspace, eventually, kill, reap, root, start, transcript};

/// Replays the latest run of a scenario, calls `client` with the directory of the socket, and checks that the run is
/// the recorded one.
fn debug<T>(workspace: &Workspace, scenario: &str, options: &str, client: impl FnOnce(&str) -> T) -> T {
    let line = format!("replay duress-runs/{scenario}/latest --allow-programs --runs-dir replays --json {options}");
    let [output, errors] = ["output", "errors"].map(|name| File::create(workspace.path(name)).unwrap());
    let mut replay = start(workspace.command(&line).stdout(output).stderr(errors));
    let errors = eventually(TIMEOUT, || workspace.read("errors"), |text| text.ends_with("gdb.sock'\n"));
    let directory = errors.split_once("gdb -cd ").and_then(|(_, rest)| rest.split(' ').next());
    let result = client(workspace.path(directory.unwrap_or_else(|| panic!("{errors}"))).to_str().unwrap());
    reap(&mut replay, TIMEOUT);
    let output: Value = serde_json::from_str(&workspace.read("output")).unwrap();
    assert_eq!(output["same_run"], true, "{output:#}");
    result
}

fn gdb(directory: &str, commands: &[&str]) -> String {
    let mut gdb = Command::new("gdb");
    gdb.args([
        "-batch",
        "-nx",
        "-iex",
        "set debuginfod enabled off",
        "-cd",
        directory,
        "-ex",
        "target remote gdb.sock",
    ]);
    gdb.args(commands.iter().flat_map(|command| ["-ex", command]));
    transcript(gdb).1
}

#[track_caller]
fn assert_shows(output: &str, texts: &[&str]) {
    texts.iter().for_each(|text| assert!(output.contains(text), "no {text} in:\n{output}"));
}

#[requires("userns", "gdb", "cc")]
#[test]
fn breakpoints_and_steps_in_a_c_program_do_not_change_the_run() {
    let workspace = store();
    let source = root().join("harness/cli/tests/programs/failures/store.c");
    tool(&workspace, "cc", &["-g", "-o", "store", source.to_str().unwrap()]);
    workspace.json("run store.yaml --backend sim --no-report --set target.environment.DEFECT=catches-up", 0);

    let commands = [
        "break serve if disk->count > 0",
        "continue",
        "next 2",
        "print text[3]",
        "print disk->starts = 5",
        "print $rbx = 12345",
        "print/x $mxcsr",
        "advance has",
        "finish",
        "delete",
        "stepi 600",
        "continue",
    ];
    let output = debug(&workspace, "store", "--until 100ms --gdb n1", |directory| gdb(directory, &commands));
    assert_shows(&output, &["Breakpoint 1, serve (", "= 32 ' '", "Cannot access memory", "Could not write register"]);
    assert_shows(&output, &["= 0x1f80", "has (defect=", "Value returned is", "terminated with signal SIGKILL"]);

    // After its restart, the node has two processes.
    let replay = "replay duress-runs/store/latest --allow-programs --runs-dir replays";
    let refusal = workspace.text(&format!("{replay} --until 1200ms --gdb n1"), 255);
    let process = refusal.split_once("choose one of ").unwrap().1.split_whitespace().next().unwrap();
    debug(&workspace, "store", &format!("--until 1200ms --gdb {process}"), |directory| {
        let mut socket = UnixStream::connect(Path::new(directory).join("gdb.sock")).unwrap();
        socket.write_all(b"$vCont;c#a8\x03").unwrap();
        let reply = BufReader::new(socket).split(b'#').next().unwrap().unwrap();
        assert!(reply.starts_with(b"+$T02"), "Ctrl-C got {}", reply.escape_ascii());
    });
}

#[requires("userns", "gdb")]
#[test]
fn a_run_of_threads_continues_unchanged_after_gdb_detaches() {
    let workspace = tokio_node();
    simulate(&workspace, "tokio", 1);
    let commands = ["thread apply all bt", "break write", "ignore 1 5", "continue", "finish", "stepi 200", "detach"];
    let output = debug(&workspace, "tokio", "--until 200ms --gdb n1", |directory| gdb(directory, &commands));
    assert_eq!(output.split("\nThread ").filter(|thread| thread.contains("worker::run")).count(), 4, "{output}");
    assert_shows(&output, &["hit Breakpoint 1", "detached]"]);
}

#[requires("userns", "gdb", "cc")]
#[test]
fn breakpoints_and_steps_at_a_preemption_keep_the_deadlock_of_a_test() {
    let workspace = flaky();
    let results = hunt(&workspace, "--runs 200 --shrink 0s --confirm 0", "lock-order", 1);
    workspace.json(&format!("run {} --backend sim --no-report", results["findings"][0]["repro"].as_str().unwrap()), 1);
    let commands = ["break lock_both", "continue", "stepi 100", "detach"];
    let output = debug(&workspace, "test", "--gdb", |directory| gdb(directory, &commands));
    assert_shows(&output, &["hit Breakpoint 1, lock_both (", "detached]"]);
}

#[requires("userns", "cc")]
#[test]
fn a_changed_program_is_reported_before_the_wait_for_gdb() {
    let workspace = store();
    let source = root().join("harness/cli/tests/programs/failures/store.c");
    workspace.json("run store.yaml --backend sim --no-report", 0);
    tool(&workspace, "cc", &["-O1", "-o", "store", source.to_str().unwrap()]);
    let errors = File::create(workspace.path("errors")).unwrap();
    let line = "replay duress-runs/store/latest --allow-programs --json --until 1s --gdb n1";
    let mut replay =
        start(workspace.command(line).stdout(File::create(workspace.path("output")).unwrap()).stderr(errors));
    let errors = eventually(TIMEOUT, || workspace.read("errors"), |text| text.contains("Waiting for gdb"));
    kill(replay.pid().parse().unwrap(), nix::sys::signal::Signal::SIGINT);
    reap(&mut replay, TIMEOUT);
    assert!(errors.split("Waiting for gdb").next().unwrap().contains("changed files"), "{errors}");
}
