//! The compatibility promise of `docs/compatibility.md`, tested against files and names from released versions.

mod formats;
mod interface;
mod serve;
mod stored;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::binary;

const SAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/releases");
const RELEASES: [&str; 2] = ["4c1c63d", "bdcf270"];

/// A writable copy of one release's files, in which commands run.
struct Sample(TempDir);

/// The result of a command.
#[derive(Debug)]
struct Ran {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl Ran {
    #[track_caller]
    fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

impl Sample {
    fn of(release: &str) -> Sample {
        let sample = Sample(tempfile::tempdir().unwrap());
        copy(&Path::new(SAMPLES).join(release), sample.0.path());
        sample
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    #[track_caller]
    fn text(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    #[track_caller]
    fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.text(name)).unwrap()
    }

    /// The relative paths of a folder's entries.
    fn list(&self, folder: &str) -> Vec<String> {
        let entries = std::fs::read_dir(self.path(folder)).unwrap();
        let mut names: Vec<_> =
            entries.map(|entry| format!("{folder}/{}", entry.unwrap().file_name().display())).collect();
        names.sort();
        assert!(!names.is_empty(), "{folder} is empty");
        names
    }

    /// `line` is split at spaces.
    fn command(&self, line: &str) -> Command {
        let mut command = binary();
        command.args(line.split(' ')).current_dir(self.0.path()).stdin(Stdio::null()).env_remove("GITHUB_ACTIONS");
        command
    }

    fn run(&self, line: &str) -> Ran {
        let output = self.command(line).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Ran { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    /// Runs a command that must exit with `code`.
    #[track_caller]
    fn expect(&self, code: i32, line: &str) -> Ran {
        let ran = self.run(line);
        assert_eq!(ran.code, Some(code), "{line}\n{}{}", ran.stdout, ran.stderr);
        ran
    }
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        match std::fs::read_link(entry.path()) {
            Ok(link) => std::os::unix::fs::symlink(link, target).unwrap(),
            Err(_) if entry.path().is_dir() => copy(&entry.path(), &target),
            Err(_) => {
                std::fs::copy(entry.path(), target).unwrap();
            }
        }
    }
}

/// The paths of the fields of `old` that `new` lacks. Arrays are compared by their first elements.
fn missing_fields(old: &Value, new: &Value) -> Vec<String> {
    match (old, new) {
        (Value::Object(old), _) => (old.iter())
            .flat_map(|(name, old)| match new.get(name) {
                Some(new) => missing_fields(old, new).iter().map(|path| format!("{name}.{path}")).collect(),
                None => vec![name.clone()],
            })
            .collect(),
        (Value::Array(old), _) => old.first().map_or(Vec::new(), |old| missing_fields(old, &new[0])),
        _ => Vec::new(),
    }
}
