//! Starts the binary under test and waits for it.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use super::wait::eventually;

/// The binary under test. `DURESS_TEST_BINARY` replaces it with the absolute path of another build named `duress`.
pub(crate) fn binary_path() -> &'static str {
    static PATH: LazyLock<String> =
        LazyLock::new(|| std::env::var("DURESS_TEST_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_duress").into()));
    &PATH
}

/// The time limit of a command. It only detects hangs, so it leaves room for a test with a low priority on a slow machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(900);

/// Keeps `doctor` and `cleanup` away from the machine's own container engine.
pub(crate) const NO_DOCKER: [(&str, &str); 1] = [("DOCKER_HOST", "unix:///dev/null/docker.sock")];

/// The root of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// The binary without arguments, started in the root of the repository.
pub(crate) fn binary() -> Command {
    let mut command = Command::new(binary_path());
    command.current_dir(root()).envs(NO_DOCKER).stdin(Stdio::null());
    // Cargo sets this for tests. Every simulated program would search its directories, which differ between machines.
    command.env_remove("LD_LIBRARY_PATH");
    command
}

pub(crate) fn duress(args: &[&str]) -> Command {
    let mut command = binary();
    command.args(args);
    command
}

/// Splits a command line at white space. A word that starts with a single quote extends to the next one.
pub(crate) fn words(line: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while !rest.is_empty() {
        let (word, after) = match rest.strip_prefix('\'') {
            Some(quoted) => quoted.split_once('\'').expect("a closing quote"),
            None => rest.split_once(char::is_whitespace).unwrap_or((rest, "")),
        };
        words.push(word);
        rest = after.trim_start();
    }
    words
}

/// Runs a command to completion, and returns its exit code and its output.
pub(crate) fn transcript(command: Command) -> (Option<i32>, String) {
    let output = finish(command);
    (output.status.code(), printed(&output))
}

/// Standard output followed by standard error.
pub(crate) fn printed(output: &Output) -> String {
    [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes)).concat()
}

/// Runs a command to completion. After [`TIMEOUT`] it is killed and the test fails.
pub(crate) fn finish(mut command: Command) -> Output {
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let pid = child.id();
    let (done, waiting) = std::sync::mpsc::channel();
    let waiter = std::thread::spawn(move || {
        let output = child.wait_with_output().unwrap();
        let _ = done.send(());
        output
    });
    if waiting.recv_timeout(TIMEOUT).is_err() {
        kill(pid, nix::sys::signal::Signal::SIGKILL);
        // Child processes may keep the output pipes open.
        let output = waiting.recv_timeout(Duration::from_secs(10)).ok().and_then(|()| waiter.join().ok());
        let text = output.as_ref().map(printed);
        panic!("{command:?} did not end within {TIMEOUT:?}; its output:\n{}", text.unwrap_or_default());
    }
    waiter.join().unwrap()
}

pub(crate) fn kill(pid: u32, signal: nix::sys::signal::Signal) {
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid as i32), signal).unwrap();
}

/// A process that is killed when its test ends.
pub(crate) struct Running(pub(crate) Child);

impl Running {
    pub(crate) fn pid(&self) -> String {
        self.0.id().to_string()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn start(command: &mut Command) -> Running {
    Running(command.spawn().unwrap())
}

/// Waits at most `bound` for a process to exit.
pub(crate) fn reap(run: &mut Running, bound: Duration) -> std::process::ExitStatus {
    eventually(bound, || run.0.try_wait().unwrap(), Option::is_some).unwrap()
}
