//! `cargo xtask test`: the whole test suite, scheduled by `.config/nextest.toml`.

use std::fs;
use std::path::Path;

use crate::command::{cargo, collect_errors, execute, target_directory};

/// Runs the tests whose names contain one of `filters`, or all tests if there is none.
pub(crate) fn run(root: &Path, filters: &[String]) -> Result<(), String> {
    let retries = target_directory(root).join("test-retries.txt");
    let created = fs::create_dir_all(target_directory(root)).and_then(|()| fs::write(&retries, ""));
    created.map_err(|error| format!("cannot write {}: {error}", retries.display()))?;
    let test = |arguments: &[&str]| {
        let mut command = cargo(root, arguments);
        command.args(["--workspace", "--no-fail-fast", "--"]).args(filters);
        execute(command.env("DURESS_TEST_RETRIES", &retries))
    };
    let result = if has_nextest(root) {
        collect_errors([test(&["nextest", "run"]), test(&["test", "--doc", "--quiet"])])
    } else {
        eprintln!("xtask: using `cargo test`. For a much faster run: cargo install --locked cargo-nextest");
        test(&["test"])
    };
    let retries = fs::read_to_string(&retries).unwrap_or_default();
    print!("Expected outcomes that took more than one attempt: {}\n{retries}", retries.lines().count());
    result
}

/// Whether cargo-nextest is installed and recent enough for the configuration.
fn has_nextest(root: &Path) -> bool {
    cargo(root, &["nextest", "show-config", "version"]).output().is_ok_and(|output| output.status.success())
}
