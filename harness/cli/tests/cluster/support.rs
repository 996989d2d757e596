//! Runs the real binary the way a user does.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

/// Who is alone on this machine, as far as these tests go.
static ALONE: RwLock<()> = RwLock::new(());

/// One cluster at a time, for who looks at the machine, or has more to do than it can bear twice.
pub(crate) fn one_at_a_time() -> RwLockWriteGuard<'static, ()> {
    ALONE.write().unwrap_or_else(PoisonError::into_inner)
}

/// As many clusters at a time as there are test threads: most wait more than they work.
pub(crate) fn beside_others() -> RwLockReadGuard<'static, ()> {
    ALONE.read().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// Whether this machine can run clusters. If not, says so loudly; where CI is set that is an error.
pub(crate) fn can_run() -> bool {
    let doctor = duress(&["doctor"]).output().unwrap();
    if doctor.status.success() {
        return true;
    }
    let why = String::from_utf8_lossy(&doctor.stdout).into_owned();
    assert!(std::env::var_os("CI").is_none(), "CI must be able to run clusters:\n{why}");
    eprintln!("SKIPPED: this machine can't run clusters:\n{why}");
    false
}

pub(crate) fn duress(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_duress"));
    command.args(args).current_dir(root()).stdin(Stdio::null());
    command
}

/// Runs to the end; a run that takes longer than `bound` is killed and fails the test.
pub(crate) fn finish(mut command: Command, bound: Duration) -> Output {
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let pid = child.id();
    let (done, waiting) = std::sync::mpsc::channel();
    let waiter = std::thread::spawn(move || {
        let output = child.wait_with_output().unwrap();
        let _ = done.send(());
        output
    });
    if waiting.recv_timeout(bound).is_err() {
        kill(pid, nix::sys::signal::Signal::SIGKILL);
        // What it has started may hold its output open.
        let output = waiting.recv_timeout(Duration::from_secs(10)).ok().and_then(|()| waiter.join().ok());
        let said = output.map(|output| String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned());
        panic!("{command:?} did not end within {bound:?}; it had said:\n{}", said.unwrap_or_default());
    }
    waiter.join().unwrap()
}

pub(crate) fn kill(pid: u32, signal: nix::sys::signal::Signal) {
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid as i32), signal).unwrap();
}

/// Waits until `condition` holds; says what was last seen when it does not come to hold.
pub(crate) fn eventually<T: std::fmt::Debug>(
    bound: Duration,
    mut look: impl FnMut() -> T,
    good: impl Fn(&T) -> bool,
) -> T {
    let began = Instant::now();
    loop {
        let seen = look();
        if good(&seen) {
            return seen;
        }
        assert!(began.elapsed() < bound, "still not so after {bound:?}; last seen: {seen:?}");
        // Clusters beside this one need the processor.
        std::thread::park_timeout((began.elapsed() / 50).clamp(Duration::from_millis(1), Duration::from_millis(100)));
    }
}

/// Processes that carry this mark in their environment.
pub(crate) fn marked(mark: &str) -> Vec<i32> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        let environment = std::fs::read(entry.path().join("environ")).unwrap_or_default();
        if environment.windows(mark.len()).any(|window| window == mark.as_bytes()) {
            found.push(pid);
        }
    }
    found
}

/// A process and all that it started, each with the time of its start: numbers are given anew.
pub(crate) fn family(pid: u32) -> Vec<(u32, String)> {
    let Some(started) = started(pid) else { return Vec::new() };
    let mut found = vec![(pid, started)];
    for task in std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
        let children = std::fs::read_to_string(task.path().join("children")).unwrap_or_default();
        found.extend(children.split_whitespace().filter_map(|child| child.parse().ok()).flat_map(family));
    }
    found
}

/// When a process was started, if it is there.
pub(crate) fn started(pid: u32) -> Option<String> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // Behind the name, which may be anything.
    stat.rsplit_once(')')?.1.split_whitespace().nth(19).map(String::from)
}

/// Mounts and interfaces of this machine, to be compared before and after.
pub(crate) fn machine() -> (String, Vec<String>) {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    let mut interfaces: Vec<String> = std::fs::read_dir("/sys/class/net")
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    interfaces.sort();
    (mounts, interfaces)
}

/// A run in progress; killed when the test ends before it does.
pub(crate) struct Running(pub(crate) Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a run.
pub(crate) fn start(command: &mut Command) -> Running {
    Running(command.spawn().unwrap())
}

/// Waits for a run with a bound.
pub(crate) fn reap(run: &mut Running, bound: Duration) -> std::process::ExitStatus {
    eventually(bound, || run.0.try_wait().unwrap(), Option::is_some).unwrap()
}
