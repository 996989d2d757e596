//! A temporary skew from `duress clock` ends even if the command or its watchdog is killed.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Output, Stdio};

use duress_testkit::requires;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::{Running, Workspace, duress, start, wait_until};

fn sleeper() -> Running {
    start(Command::new("sleep").arg("60"))
}

fn skewed(process: &Running) -> bool {
    let output = finished(&["clock", &process.pid(), "--json"]);
    let state: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    state["replaced"].as_bool().expect("read the patch state")
}

fn finished(args: &[&str]) -> Output {
    duress(args).output().expect("duress runs")
}

/// Starts a one-minute skew and waits until it is active. Returns the command's process and its watchdog.
fn held(sleeper: &Running) -> (Child, Pid) {
    let mut holding = duress(&["clock", &sleeper.pid(), "--jump", "1h", "--for", "60s"]);
    let holding = holding.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("duress clock");
    wait_until("the clock is skewed", || skewed(sleeper));
    let children = format!("/proc/{0}/task/{0}/children", holding.id());
    let watchdog = std::fs::read_to_string(children).expect("list the child processes");
    (holding, Pid::from_raw(watchdog.trim().parse().expect("one child")))
}

#[requires("ptrace")]
#[test]
fn a_skew_ends_with_its_time() {
    let sleeper = sleeper();
    let output = finished(&["clock", &sleeper.pid(), "--jump=-1h", "--for", "50ms"]);
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(String::from_utf8_lossy(&output.stderr).matches("timed waits may hang").count(), 1, "{output:?}");
    assert!(text.contains("-3600000.0") && text.ends_with("true time\n"), "{text}");
    assert_eq!(Workspace::new().json(&format!("clock {}", sleeper.pid()), 0)["replaced"], false);
}

#[requires("ptrace")]
#[test]
fn a_child_that_is_forked_during_a_skew_has_it_once_and_is_reset() {
    // After the first line of input, a forked subshell prints its process id and waits for more.
    let mut shell = Command::new("sh");
    shell.args(["-c", "read _; (read pid _ </proc/self/stat; echo $pid; read _); :"]);
    let mut parent = Running(shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("sh"));
    let mut holder = duress(&["clock", &parent.pid(), "--tree", "--jump", "1h", "--for", "60s"]);
    let holder = Running(holder.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("duress clock"));
    wait_until("the parent is skewed", || skewed(&parent));
    writeln!(parent.0.stdin.as_mut().expect("stdin")).expect("the shell reads");
    let mut child = String::new();
    BufReader::new(parent.0.stdout.as_mut().expect("stdout")).read_line(&mut child).expect("a process id");
    let ahead = || {
        let output = finished(&["clock", child.trim(), "--json"]);
        let state: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
        state["clocks"]["realtime"]["ahead_ns"].as_i64().expect("an offset")
    };
    assert_eq!(ahead(), 3_600_000_000_000);
    drop(holder);
    wait_until("the child is reset", || ahead() == 0);
}

#[requires("ptrace")]
#[test]
fn a_skew_ends_when_its_controller_is_killed() {
    let sleeper = sleeper();
    let (mut holding, watchdog) = held(&sleeper);
    holding.kill().expect("SIGKILL");
    holding.wait().expect("the process exits");
    wait_until("the clock is true again", || !skewed(&sleeper));
    wait_until("the watchdog exits", || kill(watchdog, None).is_err());
}

#[requires("ptrace")]
#[test]
fn a_skew_ends_when_its_watchdog_is_killed() {
    let sleeper = sleeper();
    let (mut holding, watchdog) = held(&sleeper);
    kill(watchdog, Signal::SIGKILL).expect("SIGKILL");
    let status = holding.wait().expect("the process exits");
    assert_eq!(status.code(), Some(254));
    assert!(!skewed(&sleeper));
}
