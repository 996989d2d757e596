//! External programs as targets: the bundled example, and failure handling.

use std::path::{Path, PathBuf};

use duress_testkit::requires;

use crate::support::{assert_verdict, duress, finish, printed, real, share_machine, stored_results, transcript};

const KV: &str = "examples/own-program/kv.yaml";

#[requires("userns", "python3")]
#[test]
fn the_python_store_is_linearizable_unless_its_reads_are_local() {
    let partition = "faults=[{at: 500ms, duration: 1500ms, partition: {links: [[n1, n2]]}}]";
    let example = || real(&format!("{KV} --duration 3s --rate 100 --seed 1")).set(partition);
    example().valid("linearizable").and("node-ends", "valid");
    example().set("target.environment.READS=local").invalid("linearizable");
}

/// A scenario of shell nodes, with a client that acknowledges every operation.
fn scenario(folder: &Path, node: &str, more: &str) -> PathBuf {
    let answer = r#"while read -r q; do echo "{\"type\": \"ok\", \"value\": null}"; done"#;
    let client = format!("  client:\n    command: [sh, -c, '{answer}']\n");
    let target = format!("target:\n  kind: exec\n  nodes: 2\n  command: [sh, -c, '{node}']\n{client}{more}");
    let path = folder.join("shell.yaml");
    let rest = "workload: {kind: register, rate: 50, mix: {read: 1}}\nduration: 2s\nfaults: []\n";
    std::fs::write(&path, format!("{target}{rest}")).unwrap();
    path
}

/// Returns the run's exit code and output.
fn run(scenario: &Path, out: &Path) -> (Option<i32>, String) {
    let args = ["run", "-v", scenario.to_str().unwrap(), "--seed", "1", "--runs-dir", out.to_str().unwrap()];
    transcript(duress(&args))
}

#[requires("userns")]
#[test]
fn a_node_exit_is_a_violation_unless_expected() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    // The second node dies of a signal when it has run for a while, once.
    let node = r#"[ {name} = n1 ] || [ -e died ] || { touch died; sleep 1.5; kill -SEGV $$; }; exec sleep 1000"#;
    let (code, output) = run(&scenario(folder.path(), node, ""), folder.path());
    assert_eq!(code, Some(1), "{output}");
    assert_verdict(&stored_results(&folder.path().join("shell/latest")), "node-ends", "invalid");
    assert!(output.contains("n2 unexpectedly exited: signal: 11 (SIGSEGV)"), "{output}");
    let (code, output) = run(&scenario(folder.path(), node, "  on_exit: expected\n"), folder.path());
    assert_eq!(code, Some(0), "{output}");
}

/// Nodes in a non-serving group have their own names, and faults can select them.
#[requires("userns")]
#[test]
fn faults_can_select_a_group() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let store =
        "  groups: {store: {nodes: 2, command: [sh, -c, 'echo I am {name}, {index} of {store}; exec sleep 1000']}}\n";
    let path = scenario(folder.path(), "echo behind me are {store/ /{name}}; exec sleep 1000", store);
    let out = folder.path().to_str().unwrap();
    let crash = "faults=[{at: 500ms, duration: 500ms, kill: store}]";
    let args = ["run", "-v", path.to_str().unwrap(), "--seed", "1", "--runs-dir", out, "--set", crash];
    let output = finish(duress(&args));
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(0), "{text}{}", String::from_utf8_lossy(&output.stderr));
    assert!(text.contains("1 fault verified and healed"), "{text}");
    let log =
        |node: &str| std::fs::read_to_string(folder.path().join("shell/latest/nodes").join(node).join("log")).unwrap();
    assert_eq!(log("n2"), "behind me are store1 store2\n");
    let starts = log("store2").lines().filter(|line| line.starts_with("I am store2, 2 of 10.")).count();
    assert_eq!(starts, 2, "{}", log("store2"));
}

/// A node that receives the stop signal has time to shut down.
#[requires("userns")]
#[test]
fn nodes_are_stopped_gracefully_before_being_killed() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let node = r#"trap "sleep 0.2; echo {name} says goodbye; exit 0" INT; while :; do sleep 0.01; done"#;
    let more = r#"  stop: {signal: INT, within: 1s}
  groups: {deaf: {command: [sh, -c, "trap \"\" INT; exec sleep 1000"], stop: {signal: INT, within: 300ms}}}
"#;
    let path = scenario(folder.path(), node, more);
    let faults = "faults=[{at: 500ms, duration: 300ms, shutdown: [n1, deaf1]}]";
    let args = [
        "run",
        "-v",
        path.to_str().unwrap(),
        "--seed",
        "1",
        "--runs-dir",
        folder.path().to_str().unwrap(),
        "--set",
        faults,
    ];
    let output = finish(duress(&args));
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(0), "{text}{}", String::from_utf8_lossy(&output.stderr));
    let run = folder.path().join("shell/latest");
    assert_eq!(std::fs::read_to_string(run.join("nodes/n1/log")).unwrap(), "n1 says goodbye\n");
    let history = std::fs::read_to_string(run.join("history.jsonl")).unwrap();
    let evidence = history.lines().find(|line| line.contains("\"evidence\"")).unwrap();
    assert!(evidence.contains("after the stop signal (exit status: 0)"), "{evidence}");
    assert!(evidence.contains("deaf1 did not exit within 300ms and was killed"), "{evidence}");
}

#[requires("userns")]
#[test]
fn a_startup_failure_shows_the_node_log() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let more = "  ready: {log: ready, within: 3s}\n";
    for (node, tokens) in [
        ("echo no such option: --prot; exit 2", ["exited before it was ready", "no such option: --prot"]),
        ("echo waiting for a quorum; exec sleep 1000", ["was not ready within 3 s", "waiting for a quorum"]),
    ] {
        let (code, output) = run(&scenario(folder.path(), node, more), folder.path());
        assert_eq!(code, Some(254), "{output}");
        // Details are in the harness's log, whose path the error gives.
        let log = std::fs::read_to_string(folder.path().join("shell/latest/duress.log")).unwrap_or_default();
        assert!(tokens.iter().all(|word| output.contains(word) || log.contains(word)), "{output}\n{log}");
    }
}

#[test]
fn rejects_invalid_options() {
    let folder = tempfile::tempdir().unwrap();
    let path = scenario(folder.path(), "exec sleep 1000", "  environment: {PEERS: \"{nodse}\"}\n");
    let output = finish(duress(&["schedule", path.to_str().unwrap()]));
    let tokens = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(255), "{tokens}");
    assert!(tokens.contains("shell.yaml:7") && tokens.contains("unknown placeholder `{nodse}`"), "{tokens}");
    let text = printed(&finish(duress(&["schedule", KV, "--set", "target.sidecars.a.command=['{typo}']"])));
    assert!(text.contains("target.sidecars.a.command.0: unknown placeholder"), "{text}");
}

#[requires("userns")]
#[test]
fn doctor_accepts_and_prints_the_standard_spellings() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let more = "  guarantees: durable writes
  sidecars: {agent: {command: [echo, started]}}
  setup: [{run: [sh, -c, 'echo x >>{here}/kept/setups'], every_start: true}]
  role: {command: [echo, '{name}'], leader_roles: [n1]}
";
    let path = scenario(folder.path(), "exec sleep 1000", more);
    let faults = "faults=[{at: 500ms, duration: 500ms, kill: leader}]";
    let mut command = duress(&["doctor", path.to_str().unwrap(), "--set", "target.nodes=1", "--set", faults]);
    command.current_dir(folder.path()).args(["--set", "keep=[kept]"]);
    let output = finish(command);
    let text = printed(&output);
    assert_eq!(output.status.code(), Some(0), "{text}");
    assert!(text.contains("leader detection: n1") && text.contains("fault `kill`: kill: n1"), "{text}");
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    assert!(read("duress-runs/shell-doctor/latest/nodes/n1/agent.log").contains("started"));
    assert!(read("duress-runs/shell-doctor/latest/scenario.yaml").contains("durable writes"));
    assert!(read("kept/setups").lines().count() >= 3, "setup runs in both trials and after the restart");
}
