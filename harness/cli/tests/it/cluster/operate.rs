//! The commands that operate long-running clusters.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_testkit::requires;
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::support::{
    BINARY, assert_verdict, binary, eventually, finish, kill, marked, retry, root, share_machine, stored_results,
};

/// A working directory with a private registry of clusters.
struct Desk(tempfile::TempDir);

impl Desk {
    fn new() -> Desk {
        Desk(tempfile::tempdir().unwrap())
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = binary();
        command.args(words).current_dir(self.0.path()).env("XDG_RUNTIME_DIR", self.0.path()).stdin(Stdio::null());
        command
    }

    fn ends(&self, words: &[&str]) -> (Option<i32>, String) {
        let output = finish(self.command(words));
        let said = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(said).unwrap())
    }

    #[track_caller]
    fn says(&self, words: &[&str]) -> String {
        let (code, said) = self.ends(words);
        assert_eq!(code, Some(0), "{words:?}: {said}");
        said
    }

    #[track_caller]
    fn assert_verdict(&self, scenario: &str, checker: &str, verdict: &str) {
        let run = self.0.path().join("duress-runs").join(scenario).join("latest");
        assert_verdict(&stored_results(&run), checker, verdict);
    }

    #[track_caller]
    fn json(&self, words: &[&str]) -> Value {
        serde_json::from_str(&self.says(&[words, &["-o", "json"]].concat())).unwrap()
    }
}

impl Drop for Desk {
    /// Stops any cluster that a failed test left running.
    fn drop(&mut self) {
        let _ = self.command(&["down", "--all"]).stdout(Stdio::null()).stderr(Stdio::null()).status();
    }
}

#[requires("userns")]
#[test]
fn a_drill_becomes_a_scenario() {
    let _machine = share_machine();
    let desk = Desk::new();
    desk.says(&["up", "-d", "--nodes", "3", "--name", "drill"]);
    assert!(desk.says(&["up", "-d", "--nodes", "3", "--name", "drill"]).contains("is up already"));
    assert!(desk.says(&["kv", "put", "x", "7"]).starts_with("ok"));
    assert!(desk.says(&["kv", "get", "x"]).starts_with('7'));
    assert_eq!(desk.ends(&["kv", "cas", "x", "1", "2"]).0, Some(1), "it holds 7");
    desk.says(&["load", "start", "--rate", "100"]);
    let cut = desk.json(&["fault", "add", "partition", "n1 | n2,n3"]);
    assert_eq!(cut["faults"][0]["proven"], true, "{cut}");
    let look = &desk.json(&["status"])["look"];
    assert_eq!(
        (&look["nodes"][0]["harmed_from"][1], &look["faults"][0]["number"]),
        (&"n3".into(), &1.into()),
        "{look}"
    );
    assert!(desk.says(&["heal", "--all"]).contains("it serves"));
    desk.says(&["kill", "n2"]);
    assert_eq!(desk.json(&["status"])["look"]["nodes"][1]["state"], "gone");
    // The verdict needs at least one operation during a fault, whatever its outcome.
    desk.ends(&["kv", "get", "x"]);
    desk.says(&["restart", "n2"]);
    assert_eq!(desk.json(&["status"])["look"]["nodes"][1]["state"], "running");
    let token = desk.json(&["lock", "acquire", "l"])["completion"]["result"].to_string();
    assert_eq!(desk.ends(&["lock", "acquire", "l", "--as", "another"]).0, Some(1), "it is held");
    desk.says(&["lock", "release", "l", &token]);
    assert_eq!(desk.ends(&["exec", "n1", "--", "sh", "-c", "exit 3"]).0, Some(3));
    // A program from `exec` ends with its caller or with the cluster.
    let clock = desk.0.path().join("clock");
    let ticks = format!("while sleep 0.1; do date +%N > {}; done", clock.display());
    let mut asker = desk.command(&["exec", "n1", "--", "sh", "-c", &ticks]).stdout(Stdio::null()).spawn().unwrap();
    eventually(Duration::from_secs(10), || clock.exists(), |there| *there);
    kill(asker.id(), Signal::SIGKILL);
    asker.wait().unwrap();
    let stands = || {
        let last = std::fs::read(&clock).unwrap();
        std::thread::sleep(Duration::from_millis(500));
        std::fs::read(&clock).unwrap() == last
    };
    eventually(Duration::from_secs(10), stands, |stands| *stands);
    let mut last = desk.command(&["exec", "n1", "--", "sleep", "500"]).stderr(Stdio::null()).spawn().unwrap();
    assert!(desk.says(&["events"]).contains("fault 1 is healed: partition"));
    assert!(desk.says(&["logs"]).contains("leader in term"), "nodes log what they become");
    desk.says(&["leave", "n3"]);
    assert!(desk.says(&["join", "n3"]).contains("n3 is back"));
    let (code, refused) = desk.ends(&["fault", "add", "crash", "n9"]);
    assert!(code == Some(255) && refused.contains("nodes are n1 to n3"), "{refused}");
    std::fs::write(desk.0.path().join("drill.yaml"), desk.says(&["record"])).unwrap();
    let down = desk.says(&["down"]);
    desk.assert_verdict("paxos-register", "linearizable", "valid");
    assert!(down.contains("the end of partition"), "{down}");
    assert!(!last.wait().unwrap().success());
    assert!(desk.says(&["ps"]).contains("no cluster is kept"));
    let again = desk.says(&["run", "drill.yaml", "--world", "sim"]);
    assert!(again.contains("3 faults proven"), "{again}");
}

#[requires("userns")]
#[test]
fn every_process_of_a_load_works_though_there_are_more_than_nodes() {
    let _machine = share_machine();
    let desk = Desk::new();
    desk.says(&["up", "-d", "--nodes", "3", "--set", "workload.concurrency=10"]);
    let history = desk.0.path().join("duress-runs/paxos-register/latest/history.jsonl");
    // Processes are assigned to client hosts and nodes round-robin, so ten cover all six pairs.
    let pairs = || {
        let text = std::fs::read_to_string(&history).unwrap();
        let events = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let asked = events.filter(|event| event["type"] == "invoke");
        asked.map(|event| format!("{} asks {}", event["host"], event["node"])).collect::<BTreeSet<_>>()
    };
    desk.says(&["load", "start", "--rate", "100"]);
    eventually(Duration::from_secs(20), pairs, |pairs| pairs.len() == 6);
    desk.says(&["down"]);
}

#[requires("userns")]
#[test]
fn what_is_asked_by_hand_and_the_workload_are_judged_each_as_what_they_are() {
    let _machine = share_machine();
    let desk = Desk::new();
    // Register operations are refused under the counter workload.
    desk.says(&["up", "-d", "--nodes", "1", "--workload", "counter"]);
    desk.says(&["load", "start", "--rate", "200"]);
    let (code, refused) = desk.ends(&["kv", "get", "x"]);
    assert!(code == Some(255) && refused.contains("up --workload register"), "{refused}");
    desk.says(&["lock", "acquire", "l"]);
    eventually(Duration::from_secs(20), || desk.json(&["status"])["look"]["ok"].as_u64(), |ok| *ok > Some(50));
    let down = desk.says(&["down"]);
    desk.assert_verdict("paxos-counter", "counter", "valid");
    desk.assert_verdict("paxos-counter", "mutual-exclusion", "valid");
    assert!(down.contains("1 grant of 1 lock") && !down.contains("register"), "{down}");
    // A write counts, though the workload has none.
    desk.says(&["up", "-d", "--nodes", "1", "--set", "workload.mix={read: 1, write: 0, cas: 0}"]);
    desk.says(&["kv", "put", "x", "7"]);
    assert!(desk.says(&["kv", "get", "x"]).starts_with('7'));
    desk.says(&["down"]);
    desk.assert_verdict("paxos-register", "linearizable", "valid");
}

/// The status message of a failed cluster.
const FAILED: &str = "its run could not be carried out";

/// Starts a detached cluster, calls `used`, and then kills the cluster.
fn fails(desk: &Desk, options: &[&str], used: impl FnOnce()) {
    let mark = format!("DURESS_TEST_FAILS={}", desk.0.path().display());
    let (name, value) = mark.split_once('=').unwrap();
    let mut up = desk.command(&[&["up", "-d"], options].concat());
    up.env(name, value);
    assert!(finish(up).status.success());
    used();
    // Spare the daemon, which checks the partial history.
    for id in marked(&mark) {
        let words = std::fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default();
        if words.split(|byte| *byte == 0).nth(1) != Some(b"keep") {
            let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), Signal::SIGKILL);
        }
    }
    eventually(Duration::from_secs(60), || desk.says(&["ps"]), |ps| ps.contains(FAILED));
}

#[requires("userns")]
#[test]
fn a_cluster_that_fails_in_the_background_does_not_just_vanish() {
    let _machine = share_machine();
    let desk = Desk::new();
    fails(&desk, &["--nodes", "1"], || {});
    let (code, refused) = desk.ends(&["kv", "get", "x"]);
    assert!(code == Some(255) && refused.contains(FAILED), "{refused}");
    let (code, down) = desk.ends(&["down"]);
    assert!(code == Some(2) && down.contains(FAILED), "{down}");
    assert!(desk.says(&["down"]).contains("there is none"));
}

#[requires("userns")]
#[test]
fn a_promise_that_was_broken_before_a_cluster_failed_is_told() {
    let _machine = share_machine();
    let desk = Desk::new();
    let options =
        ["--nodes", "2", "--target", "quorum", "--set", "target.read_quorum=1", "--set", "target.write_quorum=1"];
    fails(&desk, &options, || {
        desk.says(&["fault", "add", "partition", "n1 | n2"]);
        // On a busy machine a client may turn to the other node; then the next value is tried.
        let writes = retry("a stale read across a partition", 20, |writes| {
            let value = writes.to_string();
            let (put, _) = desk.ends(&["kv", "put", "x", &value, "--node", "n1"]);
            let (get, read) = desk.ends(&["kv", "get", "x", "--node", "n2"]);
            (put == Some(0) && get == Some(0) && !read.starts_with(&value)).then_some(writes as usize)
        });
        // The history is written a moment later.
        let history = desk.0.path().join("duress-runs/quorum-register/latest/history.jsonl");
        let answer = |line: &&str| line.contains(r#""type":"complete""#) && line.contains(r#""key":"x""#);
        let answers = || std::fs::read_to_string(&history).unwrap().lines().filter(answer).count();
        eventually(Duration::from_secs(20), answers, |answers| *answers >= 2 * writes);
    });
    let (code, down) = desk.ends(&["down"]);
    assert!(code == Some(1) && down.contains("INVALID") && down.contains(FAILED), "{down}");
}

/// The number of times that the daemon is killed.
const KILLS: u64 = 12;

#[requires("userns")]
#[test]
fn nothing_is_left_when_the_keeper_is_killed() {
    let _machine = share_machine();
    let desk = Desk::new();
    let mark = format!("DURESS_TEST_KEPT={}", std::process::id());
    let (name, value) = mark.split_once('=').unwrap();
    for round in 0..KILLS {
        let mut up = desk.command(&["up", "--nodes", "3", "--name", "k"]);
        let mut keeper = up.env(name, value).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        // The kills cover start-up, normal operation and active faults.
        std::thread::sleep(Duration::from_millis(round * 37));
        if round % 3 == 2 {
            let _ = desk.ends(&["fault", "add", "pause", "n1"]);
        }
        kill(keeper.id(), Signal::SIGKILL);
        keeper.wait().unwrap();
        eventually(Duration::from_secs(20), || marked(&mark), Vec::is_empty);
        let (code, ps) = desk.ends(&["ps"]);
        let early = ps.contains("no cluster is kept");
        assert!(code == Some(0) && (early || ps.contains("was killed")), "{ps}");
        let (code, refused) = desk.ends(&["kv", "get", "x"]);
        assert!(code == Some(255) && !refused.contains("panicked"), "{refused}");
    }
}

#[requires("userns", "root")]
#[test]
fn nobody_else_can_reach_a_cluster() {
    let _machine = share_machine();
    let desk = Desk::new();
    // The registry must be private even if its parent directory is not.
    std::fs::set_permissions(desk.0.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    desk.says(&["up", "-d", "--nodes", "1"]);
    let socket = desk.0.path().join("duress/clusters/paxos-register.sock");
    assert!(socket.exists());
    let reach = |user: u32, folder: &Path| {
        let mut command = Command::new("ls");
        std::os::unix::process::CommandExt::uid(&mut command, user);
        command.arg(folder).output().unwrap().status.success()
    };
    let folder = socket.parent().unwrap();
    assert!(reach(0, folder) && !reach(65_534, folder) && !reach(65_534, &socket));
    // The run directory is private too.
    let (runs, run) = (desk.0.path().join("duress-runs"), "duress-runs/paxos-register/latest/");
    assert!(reach(65_534, &runs) && !reach(65_534, &desk.0.path().join(run)));
    desk.says(&["down"]);
}

#[requires("userns", "tmux")]
#[test]
fn a_terminal_shows_it_all_and_its_keys_work() {
    let _machine = share_machine();
    let desk = Desk::new();
    desk.says(&["up", "-d", "--nodes", "3"]);
    let socket = desk.0.path().join("tmux");
    let tmux = |words: &[&str]| {
        let output = Command::new("tmux").arg("-S").arg(&socket).args(words).output().unwrap();
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let folder = desk.0.path().display().to_string();
    let top = format!("XDG_RUNTIME_DIR={folder} {} top", BINARY);
    tmux(&["new-session", "-d", "-x", "80", "-y", "24", "-c", root().to_str().unwrap(), &top]);
    let shows = |words: &str| {
        eventually(Duration::from_secs(20), || tmux(&["capture-pane", "-p"]), |screen| screen.contains(words));
    };
    shows("no fault in force");
    tmux(&["send-keys", "Down", "c"]);
    shows("proven");
    shows("fault 1: crash: n2");
    tmux(&["send-keys", "f"]);
    shows("Enter does it");
    tmux(&["resize-window", "-x", "120", "-y", "40"]);
    tmux(&["send-keys", "Enter"]);
    shows("fault 2: partition");
    tmux(&["send-keys", "h"]);
    shows("no fault in force");
    tmux(&["send-keys", "q"]);
    eventually(
        Duration::from_secs(20),
        || Command::new("tmux").arg("-S").arg(&socket).arg("ls").output().unwrap(),
        |ls| !ls.status.success(),
    );
    desk.says(&["down"]);
}
