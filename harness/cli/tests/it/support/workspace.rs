//! A temporary working directory for a sequence of commands.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::Value;

use super::command::{binary_path, duress, finish, root, transcript, words};
use super::results::{assert_verdict, stored_results};
use super::schema::assert_matches_schema;

/// A scenario for the simulator that is valid as it stands.
pub(crate) const QUORUM: &str = "
target: {kind: quorum, nodes: 3, read_quorum: 2, write_quorum: 2}
workload: {kind: register, rate: 100}
duration: 2s
seed: 1
faults: [{at: 200ms, duration: 1500ms, partition: {links: [[n1, n2], [n1, n3]]}}]
";

/// The directory of the last run of `s.yaml`.
pub(crate) const RUN: &str = "duress-runs/s/latest";

/// A working directory with its own list of clusters. It starts with [`QUORUM`] in `s.yaml`.
pub(crate) struct Workspace(tempfile::TempDir);

impl Workspace {
    pub(crate) fn new() -> Workspace {
        let workspace = Workspace(tempfile::tempdir().unwrap());
        workspace.write("s.yaml", QUORUM);
        workspace
    }

    /// A workspace with a link to the repository's `examples`, which the test must not write to.
    pub(crate) fn with_examples() -> Workspace {
        let workspace = Workspace::new();
        std::os::unix::fs::symlink(root().join("examples"), workspace.path("examples")).unwrap();
        workspace
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or_default()
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    /// A command that runs in this directory. `line` is split by [`words`].
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = duress(&words(line));
        command.current_dir(self.0.path()).env("XDG_RUNTIME_DIR", self.0.path()).env_remove("GITHUB_ACTIONS");
        command.env("DURESS_IMAGE_CACHE", self.path("image-cache")).env("DURESS_DISK_CACHE", self.path("disk-cache"));
        command
    }

    /// The exit code of a command, and the JSON that it printed, if any.
    pub(crate) fn run(&self, line: &str) -> (i32, Value) {
        let began = Instant::now();
        let output = finish(self.command(line));
        eprint!("{line}: {} after {:.1?}\n{}", output.status, began.elapsed(), String::from_utf8_lossy(&output.stderr));
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    /// Runs a command with `--json`, and checks its exit code and its schema.
    #[track_caller]
    pub(crate) fn json(&self, line: &str, code: i32) -> Value {
        let (actual, output) = self.run(&format!("{line} --json"));
        assert_eq!(actual, code, "{line}: {output:#}");
        if !output.is_null() {
            assert_matches_schema(&output);
        }
        output
    }

    /// Runs a command, checks its exit code, and returns its standard output and standard error.
    #[track_caller]
    pub(crate) fn text(&self, line: &str, code: i32) -> String {
        let (actual, output) = transcript(self.command(line));
        assert_eq!(actual, Some(code), "{line}: {output}");
        output
    }

    /// Like [`text`](Self::text), on a terminal that script(1) provides.
    #[track_caller]
    pub(crate) fn on_terminal(&self, line: &str, code: i32) -> String {
        let mut script = Command::new("script");
        let line = format!("stty cols 200 rows 50; {} {line}", binary_path());
        script.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        script.current_dir(self.0.path()).env("TERM", "xterm").stdin(Stdio::null());
        let (actual, output) = transcript(script);
        assert_eq!(actual, Some(code), "{line}: {output}");
        output
    }

    /// The directory of a scenario's latest run.
    pub(crate) fn latest(&self, scenario: &str) -> PathBuf {
        self.path(&format!("duress-runs/{scenario}/latest"))
    }

    /// Asserts the verdict of a checker in a scenario's latest run.
    #[track_caller]
    pub(crate) fn assert_verdict(&self, scenario: &str, checker: &str, verdict: &str) {
        assert_verdict(&stored_results(&self.latest(scenario)), checker, verdict);
    }
}

impl Drop for Workspace {
    /// Stops any cluster that a failed test left running.
    fn drop(&mut self) {
        if self.path("duress/clusters").exists() {
            let _ = self.command("down --all").stdout(Stdio::null()).stderr(Stdio::null()).status();
        }
    }
}
