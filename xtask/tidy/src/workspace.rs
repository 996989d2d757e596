//! The workspace's packages and files.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use serde_json::Value;

use crate::modules::ModuleTree;

/// A member of the workspace.
pub(crate) struct Package {
    pub(crate) name: String,
    /// The package's folder, relative to the workspace root.
    pub(crate) folder: String,
    /// Its build targets, as `cargo metadata` describes them.
    pub(crate) targets: Vec<Value>,
}

impl Package {
    /// Whether the package is in one of `folders`, or below it.
    pub(crate) fn is_in(&self, folders: &[&str]) -> bool {
        folders.iter().any(|folder| Path::new(&self.folder).starts_with(folder))
    }

    /// The modules of its library, or of its binary if it has no library.
    pub(crate) fn modules(&self) -> ModuleTree {
        let library = root().join(&self.folder).join("src/lib.rs");
        ModuleTree::load(&if library.exists() { library } else { library.with_file_name("main.rs") })
    }
}

/// All members except the examples, which stand for users' packages.
pub(crate) static PACKAGES: LazyLock<Vec<Package>> = LazyLock::new(|| {
    let metadata: Value = serde_json::from_str(&cargo(&["metadata", "--format-version=1", "--no-deps"])).unwrap();
    let packages = metadata["packages"].as_array().unwrap().iter().map(|package| Package {
        name: package["name"].as_str().unwrap().to_owned(),
        folder: relative(Path::new(package["manifest_path"].as_str().unwrap()).parent().unwrap()),
        targets: package["targets"].as_array().unwrap().clone(),
    });
    packages.filter(|package| !package.is_in(&["examples"])).collect()
});

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

pub(crate) fn relative(path: &Path) -> String {
    path.strip_prefix(root()).unwrap().display().to_string()
}

/// Runs cargo in the workspace root and returns its standard output.
pub(crate) fn cargo(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO")).args(args).arg("--offline").current_dir(root()).output().unwrap();
    assert!(output.status.success(), "cargo {args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// The path and text of every Rust file below `folder`, except build output and stored runs.
pub(crate) fn rust_files(folder: &Path) -> Vec<(String, String)> {
    let mut files = Vec::new();
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        let name = path.file_name().unwrap().to_string_lossy();
        let is_output = name == "duress-runs" || (name == "target" && folder.join("Cargo.toml").exists());
        if path.is_dir() && !path.is_symlink() && !is_output && !name.starts_with('.') {
            files.extend(rust_files(&path));
        } else if name.ends_with(".rs") {
            files.push((relative(&path), std::fs::read_to_string(&path).unwrap()));
        }
    }
    files
}

/// Fails with one line for each problem.
#[track_caller]
pub(crate) fn assert_none(problems: impl IntoIterator<Item = String>) {
    let problems: Vec<String> = problems.into_iter().collect();
    assert!(problems.is_empty(), "\n{}\n", problems.join("\n"));
}
