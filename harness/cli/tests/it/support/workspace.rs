//! A temporary working directory for a sequence of commands.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::command::{duress, finish};

/// A scenario for the simulator that is valid as it stands.
pub(crate) const QUORUM: &str = "
target: {kind: quorum, nodes: 3, read_quorum: 2, write_quorum: 2}
workload: {kind: register, rate: 100}
time: 2s
seed: 1
faults: [{at: 200ms, lasts: 1500ms, partition: {links: [[n1, n2], [n1, n3]]}}]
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

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or_default()
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    /// A command whose arguments are separated by spaces.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = duress(&line.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>());
        command.current_dir(self.0.path()).env("XDG_RUNTIME_DIR", self.0.path()).env_remove("GITHUB_ACTIONS");
        command
    }

    /// The exit code of a command, and the JSON that it printed, if any.
    pub(crate) fn run(&self, line: &str) -> (i32, Value) {
        let output = finish(self.command(line));
        eprint!("{line}: {}\n{}", output.status, String::from_utf8_lossy(&output.stderr));
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap_or_default())
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let _ = self.command("down --all").stdout(Stdio::null()).stderr(Stdio::null()).status();
    }
}
