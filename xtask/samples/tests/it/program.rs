//! Runs a binary in a temporary directory.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

pub(crate) struct TestProgram {
    path: PathBuf,
    directory: TempDir,
}

impl TestProgram {
    /// An example of this package. Cargo builds the examples with the tests, unless a target is selected.
    pub(crate) fn example(name: &str) -> TestProgram {
        let test_binary = std::env::current_exe().unwrap();
        let path = test_binary.parent().unwrap().with_file_name("examples").join(name);
        TestProgram { path, directory: tempfile::tempdir().unwrap() }
    }

    /// Asserts the exit code and parts of the output, and returns standard output. `line` is split at spaces.
    #[track_caller]
    pub(crate) fn expect(&self, line: &str, code: i32, parts: &[&str]) -> String {
        let mut command = Command::new(&self.path);
        let output = command.args(line.split(' ')).current_dir(&self.directory).stdin(Stdio::null()).output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(code), "{line}\n{stdout}{stderr}");
        for part in parts {
            assert!(stdout.contains(part) || stderr.contains(part), "`{line}` lacks {part:?}:\n{stdout}{stderr}");
        }
        stdout
    }

    #[track_caller]
    pub(crate) fn json(&self, line: &str, code: i32) -> Value {
        serde_json::from_str(&self.expect(&format!("{line} --json"), code, &[])).unwrap()
    }

    #[track_caller]
    pub(crate) fn assert_valid(&self, line: &str, checker: &str) {
        let output = self.json(line, 0);
        let mut reports = output["results"]["reports"].as_array().unwrap().iter();
        assert!(reports.any(|report| report["checker"] == checker && report["verdict"] == "valid"), "{output:#}");
    }
}
