//! A test that passes and one that fails, on the current release of each runtime.
//!
//! New releases probe for new system calls. Such a probe must neither fail a test nor excuse its failure.

use std::{env, fs};

use duress_testkit::requires;

use super::runtimes::tool;
use crate::support::{Workspace, finish, printed, root};

fn workspace(file: &str) -> Workspace {
    let workspace = Workspace::new();
    fs::copy(root().join("harness/cli/tests/programs/current_runtimes").join(file), workspace.path(file)).unwrap();
    workspace
}

fn current(program: &str) -> String {
    format!("{}/bin/{program}", env::var("CURRENT_RUNTIMES").unwrap())
}

#[track_caller]
fn check(workspace: &Workspace, test: &str) {
    for (expected, code, verdict) in [("pong", 0, "valid"), ("other", 1, "invalid")] {
        let mut command = workspace.command(&format!("run --backend sim --seed 1 --no-report -- {test}"));
        command.env("EXPECTED", expected);
        let output = finish(command);
        assert_eq!(output.status.code(), Some(code), "{}", printed(&output));
        workspace.assert_verdict("test", "commands", verdict);
    }
}

#[requires("x86_64", "userns", "ptrace", "$CURRENT_RUNTIMES")]
#[test]
fn go() {
    let workspace = workspace("listen_test.go");
    tool(&workspace, "env", &["GOTOOLCHAIN=local", &current("go"), "test", "-c", "-o", "listen", "listen_test.go"]);
    check(&workspace, "./listen");
}

#[requires("x86_64", "userns", "ptrace", "$CURRENT_RUNTIMES")]
#[test]
fn node() {
    check(&workspace("listen.test.js"), &format!("{} --test", current("node")));
}

#[requires("x86_64", "userns", "ptrace", "$CURRENT_RUNTIMES")]
#[test]
fn python() {
    check(&workspace("test_listen.py"), &format!("{} -m unittest", current("python")));
}

#[requires("x86_64", "userns", "ptrace", "$CURRENT_RUNTIMES")]
#[test]
fn java() {
    let workspace = workspace("Listen.java");
    tool(&workspace, &current("javac"), &["Listen.java"]);
    check(&workspace, &format!("{} Listen", current("java")));
}

#[requires("x86_64", "userns", "ptrace", "musl-gcc")]
#[test]
fn musl() {
    let workspace = workspace("listen.c");
    tool(&workspace, "musl-gcc", &["-o", "listen", "listen.c"]);
    check(&workspace, "./listen");
}
