//! The commands that operate long-running clusters.

mod contexts;
mod drills;
mod membership;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_testkit::requires;
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::support::{
    RetryCause, Workspace, binary_path, eventually, finish, kill, marked, retry, root, share_machine, stored_history,
};

/// The `look` object of `duress status`.
fn status(operator: &Workspace) -> Value {
    operator.json("status", 0)["status"].take()
}

#[requires("userns")]
#[test]
fn a_drill_becomes_a_scenario() {
    let _machine = share_machine();
    let operator = Workspace::new();
    operator.text("up -d --target paxos --nodes 3 --name drill", 0);
    assert!(operator.text("up -d --target paxos --nodes 3 --name drill", 0).contains("is already running"));
    assert!(operator.text("kv put x 7", 0).starts_with("ok"));
    assert!(operator.text("kv get x", 0).starts_with('7'));
    // x is 7.
    operator.text("kv cas x 1 2", 1);
    operator.text("load start --rate 100", 0);
    let cut = operator.json("fault add partition 'n1 | n2,n3'", 0);
    assert_eq!(cut["faults"][0]["proven"], true, "{cut}");
    let look = status(&operator);
    assert_eq!(
        (&look["nodes"][0]["faulty_from"][1], &look["faults"][0]["number"]),
        (&"n3".into(), &1.into()),
        "{look}"
    );
    assert!(operator.text("heal --all", 0).contains("is serving"));
    operator.text("kill n2", 0);
    assert_eq!(status(&operator)["nodes"][1]["state"], "gone");
    // The verdict needs at least one operation during a fault, whatever its outcome.
    operator.run("kv get x");
    operator.text("restart n2", 0);
    assert_eq!(status(&operator)["nodes"][1]["state"], "running");
    let token = operator.json("lock acquire l", 0)["completion"]["result"].to_string();
    // The lock is held.
    operator.text("lock acquire l --as another", 1);
    operator.text(&format!("lock release l {token}"), 0);
    operator.text("exec n1 -- sh -c 'exit 3'", 3);
    // A program from `exec` ends with its caller or with the cluster.
    let clock = operator.path("clock");
    let ticks = format!("while sleep 0.1; do date +%N > {}; done", clock.display());
    let mut caller = operator.command("exec n1 -- sh -c").arg(ticks).stdout(Stdio::null()).spawn().unwrap();
    eventually(Duration::from_secs(10), || clock.exists(), |there| *there);
    kill(caller.id(), Signal::SIGKILL);
    caller.wait().unwrap();
    let stands = || {
        let last = std::fs::read(&clock).unwrap();
        std::thread::sleep(Duration::from_millis(500));
        std::fs::read(&clock).unwrap() == last
    };
    eventually(Duration::from_secs(10), stands, |stands| *stands);
    let mut last = operator.command("exec n1 -- sleep 500").stderr(Stdio::null()).spawn().unwrap();
    assert!(operator.text("events", 0).contains("fault 1 healed: partition"));
    assert!(operator.text("logs", 0).contains("leader in term"), "nodes log their role changes");
    operator.text("leave n3", 0);
    assert!(operator.text("join n3", 0).contains("n3 is running again"));
    let refused = operator.text("fault add kill n9", 255);
    assert!(refused.contains("nodes are n1 to n3"), "{refused}");
    let recording = finish(operator.command("record"));
    assert!(String::from_utf8_lossy(&recording.stderr).contains("lock operations (3) are omitted"), "{recording:?}");
    operator.write("drill.yaml", &String::from_utf8(recording.stdout).unwrap());
    let down = operator.text("down -v", 0);
    operator.assert_verdict("paxos-register", "linearizable", "valid");
    assert!(down.contains("the end of partition") && down.trim_end().ends_with("report.html"), "{down}");
    assert!(!last.wait().unwrap().success());
    assert!(operator.text("ps", 0).contains("no clusters"));
    let again = operator.text("run drill.yaml --backend sim -v", 0);
    assert!(again.contains("3 faults verified"), "{again}");
}

#[requires("userns")]
#[test]
fn the_status_says_when_there_is_no_quorum() {
    let _machine = share_machine();
    let operator = Workspace::new();
    operator.text("up -d --target paxos --nodes 3", 0);
    let output = operator.json("status", 0);
    assert_eq!((&output["has_quorum"], &output["is_serving"]), (&true.into(), &true.into()), "{output}");
    operator.text("kill n2", 0);
    operator.text("fault add partition 'n1 | n3'", 0);
    let output = operator.text("status", 0);
    assert!(output.contains("NO QUORUM: 1 of 3 nodes") && output.contains("NOT SERVING"), "{output}");
    operator.run("down");
}

#[requires("userns")]
#[test]
fn every_process_of_a_load_works_though_there_are_more_than_nodes() {
    let _machine = share_machine();
    let operator = Workspace::new();
    operator.text("up -d --target paxos --nodes 3 --set workload.concurrency=10", 0);
    // Processes are assigned to client hosts and nodes round-robin, so ten cover all six pairs.
    let pairs = || {
        let events = stored_history(&operator.latest("paxos-register")).into_iter();
        let requested = events.filter(|event| event["type"] == "invoke");
        requested.map(|event| format!("{} asks {}", event["host"], event["node"])).collect::<BTreeSet<_>>()
    };
    operator.text("load start --rate 100", 0);
    eventually(Duration::from_secs(20), pairs, |pairs| pairs.len() == 6);
    operator.text("down", 0);
}

#[requires("userns")]
#[test]
fn manual_operations_are_checked_with_the_workload() {
    let _machine = share_machine();
    let operator = Workspace::new();
    // Register operations are refused under the counter workload.
    operator.text("up -d --target paxos --nodes 1 --workload counter", 0);
    operator.text("load start --rate 200", 0);
    let refused = operator.text("kv get x", 255);
    assert!(refused.contains("up --workload register"), "{refused}");
    operator.text("lock acquire l", 0);
    eventually(Duration::from_secs(20), || status(&operator)["ok"].as_u64(), |ok| *ok > Some(50));
    let down = operator.text("down -v", 0);
    operator.assert_verdict("paxos-counter", "counter", "valid");
    operator.assert_verdict("paxos-counter", "mutual-exclusion", "valid");
    assert!(down.contains("1 grant of 1 lock") && !down.contains("register"), "{down}");
    // A write counts, though the workload has none.
    operator.text("up -d --target paxos --nodes 1 --set 'workload.mix={read: 1, write: 0, cas: 0}'", 0);
    operator.text("kv put x 7", 0);
    assert!(operator.text("kv get x", 0).starts_with('7'));
    operator.text("down", 0);
    operator.assert_verdict("paxos-register", "linearizable", "valid");
}

/// The status message of a failed cluster.
const FAILED: &str = "the run failed";

/// Starts a detached cluster, calls `used`, and then kills the cluster.
fn fails(operator: &Workspace, options: &str, used: impl FnOnce()) {
    let mark = format!("DURESS_TEST_FAILS={}", operator.path("").display());
    let (name, value) = mark.split_once('=').unwrap();
    let mut up = operator.command(&format!("up -d {options}"));
    up.env(name, value);
    assert!(finish(up).status.success());
    used();
    // Spare the daemon, which checks the partial history.
    for id in marked(&mark) {
        let tokens = std::fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default();
        if tokens.split(|byte| *byte == 0).nth(1) != Some(b"keep") {
            let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), Signal::SIGKILL);
        }
    }
    eventually(Duration::from_secs(60), || operator.text("ps", 0), |ps| ps.contains(FAILED));
}

#[requires("userns")]
#[test]
fn a_cluster_that_fails_in_the_background_does_not_just_vanish() {
    let _machine = share_machine();
    let operator = Workspace::new();
    fails(&operator, "--target paxos --nodes 1", || {});
    let refused = operator.text("kv get x", 255);
    assert!(refused.contains(FAILED), "{refused}");
    let down = operator.text("down", 2);
    assert!(down.contains(FAILED), "{down}");
    assert!(operator.text("down", 0).contains("no cluster to stop"));
}

#[requires("userns")]
#[test]
fn reports_a_violation_from_before_a_cluster_failed() {
    let _machine = share_machine();
    let operator = Workspace::new();
    let options = "--nodes 2 --target quorum --set target.read_quorum=1 --set target.write_quorum=1";
    fails(&operator, options, || {
        operator.text("fault add partition 'n1 | n2'", 0);
        // On a busy machine a client may turn to the other node; then the next value is tried.
        let writes = retry("a stale read across a partition", 20, |writes| {
            let (put_code, put) = operator.run(&format!("kv put x {writes} --node n1 --json"));
            let (get_code, get) = operator.run("kv get x --node n2 --json");
            if put["completion"]["by"] != "n1" || get["completion"]["by"] != "n2" {
                return Err(RetryCause::NodeNotReached);
            }
            assert_eq!((put_code, get_code), (0, 0), "{put} {get}");
            assert_ne!(get["completion"]["result"], put["completion"]["value"]);
            Ok(writes as usize)
        });
        // The history is written a moment later.
        let history = operator.path("duress-runs/quorum-register/latest/history.jsonl");
        let answer = |line: &&str| line.contains(r#""type":"complete""#) && line.contains(r#""key":"x""#);
        let answers = || std::fs::read_to_string(&history).unwrap().lines().filter(answer).count();
        eventually(Duration::from_secs(20), answers, |answers| *answers >= 2 * writes);
    });
    let down = operator.text("down", 1);
    assert!(down.contains("INVALID") && down.contains(FAILED), "{down}");
}

/// The number of times that the daemon is killed.
const KILLS: u64 = 12;

#[requires("userns")]
#[test]
fn killing_the_daemon_leaves_nothing_behind() {
    let _machine = share_machine();
    let operator = Workspace::new();
    let mark = format!("DURESS_TEST_KEPT={}", std::process::id());
    let (name, value) = mark.split_once('=').unwrap();
    for round in 0..KILLS {
        let mut up = operator.command("up --target paxos --nodes 3 --name k");
        let mut daemon = up.env(name, value).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        // The kills cover start-up, normal operation and active faults.
        std::thread::sleep(Duration::from_millis(round * 37));
        if round % 3 == 2 {
            let _ = operator.run("fault add pause n1");
        }
        kill(daemon.id(), Signal::SIGKILL);
        daemon.wait().unwrap();
        eventually(Duration::from_secs(20), || marked(&mark), Vec::is_empty);
        let ps = operator.text("ps", 0);
        assert!(ps.contains("no clusters") || ps.contains("was killed"), "{ps}");
        let refused = operator.text("kv get x", 255);
        assert!(!refused.contains("panicked"), "{refused}");
    }
}

#[requires("userns", "root")]
#[test]
fn other_users_cannot_reach_a_cluster_as_root() {
    let _machine = share_machine();
    let operator = Workspace::new();
    // The registry must be private even if its parent directory is not.
    std::fs::set_permissions(operator.path(""), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    operator.text("up -d --target paxos --nodes 1", 0);
    let socket = operator.path("duress/clusters/paxos-register.sock");
    assert!(socket.exists());
    let reach = |user: u32, folder: &Path| {
        let mut command = Command::new("ls");
        std::os::unix::process::CommandExt::uid(&mut command, user);
        command.arg(folder).output().unwrap().status.success()
    };
    let folder = socket.parent().unwrap();
    assert!(reach(0, folder) && !reach(65_534, folder) && !reach(65_534, &socket));
    // The directory of runs is private too.
    let (runs, run) = (operator.path("duress-runs"), "duress-runs/paxos-register/latest/");
    assert!(reach(65_534, &operator.path("")) && !reach(65_534, &runs) && !reach(65_534, &operator.path(run)));
    operator.text("down", 0);
}

#[requires("userns", "tmux")]
#[test]
fn top_shows_the_cluster_and_handles_keys() {
    let _machine = share_machine();
    let operator = Workspace::new();
    operator.text("up -d --target paxos --nodes 3", 0);
    let socket = operator.path("tmux");
    let tmux = |tokens: &[&str]| {
        // The user's shell may be `nologin`, and the user's configuration may rebind keys.
        let mut tmux = Command::new("tmux");
        let output = tmux.env("SHELL", "/bin/sh").args(["-f", "/dev/null", "-S"]).arg(&socket).args(tokens).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{tokens:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let folder = operator.path("").display().to_string();
    let top = format!("XDG_RUNTIME_DIR={folder} {} top", binary_path());
    tmux(&["new-session", "-d", "-x", "80", "-y", "24", "-c", root().to_str().unwrap(), &top]);
    let shows = |tokens: &str| {
        eventually(Duration::from_secs(20), || tmux(&["capture-pane", "-p"]), |screen| screen.contains(tokens));
    };
    shows("no active faults");
    tmux(&["send-keys", "Down", "c"]);
    shows("verified");
    shows("fault 1: kill: n2");
    tmux(&["send-keys", "f"]);
    shows("Enter: inject");
    tmux(&["resize-window", "-x", "120", "-y", "40"]);
    tmux(&["send-keys", "Enter"]);
    shows("fault 2: partition");
    tmux(&["send-keys", "h"]);
    shows("no active faults");
    // Input that one read leaves behind must not wait for another key: 1,050 bytes of Ctrl-F5 precede the `f`.
    tmux(&["send-keys", "-l", &format!("{}f", "\x1b[15;5~".repeat(150))]);
    shows("Enter: inject");
    tmux(&["send-keys", "Escape"]);
    eventually(Duration::from_secs(20), || tmux(&["capture-pane", "-p"]), |screen| !screen.contains("Enter: inject"));
    tmux(&["send-keys", "q"]);
    eventually(
        Duration::from_secs(20),
        || Command::new("tmux").arg("-S").arg(&socket).arg("ls").output().unwrap(),
        |ls| !ls.status.success(),
    );
    operator.text("down", 0);
}
