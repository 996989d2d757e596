//! `cargo xtask test`: the whole test suite, scheduled by `.config/nextest.toml`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::command::{capture, cargo, collect_errors, execute, target_directory};
use crate::probe::{MISSING_VARIABLE, OTHERS, PACKAGED, is_met};

/// `duress-compat-tests` has the tests of the excluded plugins in its one binary.
const PACKAGES: [&str; 5] = ["--workspace", "--exclude", "duress-frozen-*", "--exclude", "duress-template-*"];

/// Rows of [`PACKAGED`] or [`OTHERS`].
type Rows = Vec<(&'static str, &'static str)>;

fn missing(table: &[(&'static str, &'static str)]) -> Rows {
    table.iter().copied().filter(|(requirement, _)| !is_met(requirement)).collect()
}

/// The Debian packages that this machine lacks for the tests, separated by spaces.
pub(crate) fn missing_packages() -> String {
    packages(&missing(PACKAGED))
}

fn packages(rows: &Rows) -> String {
    let unique: BTreeSet<&str> = rows.iter().flat_map(|(_, packages)| packages.split(' ')).collect();
    Vec::from_iter(unique).join(" ")
}

/// A Cargo command for the tests of the workspace. All such commands share one build.
pub(crate) fn cargo_tests(root: &Path, arguments: &[&str]) -> Command {
    let mut command = cargo(root, arguments);
    command.args(PACKAGES);
    let names: Vec<&str> = [PACKAGED, OTHERS].into_iter().flat_map(missing).map(|(name, _)| name).collect();
    if !names.is_empty() {
        command.env(MISSING_VARIABLE, names.join(","));
    }
    command
}

/// Runs the tests whose names contain one of `filters`, or all tests if there is none.
pub(crate) fn run(root: &Path, filters: &[String]) -> Result<(), String> {
    let retries = target_directory(root).join("test-retries.txt");
    let created = fs::create_dir_all(target_directory(root)).and_then(|()| fs::write(&retries, ""));
    created.map_err(|error| format!("cannot write {}: {error}", retries.display()))?;
    let test = |arguments: &[&str]| {
        let mut command = cargo_tests(root, arguments);
        command.args(["--no-fail-fast", "--"]).args(filters);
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
    let ignored = capture(cargo_tests(root, &["test", "--tests"]).args(["--", "--list", "--ignored"]).args(filters));
    let printed = ignored.map(|list| print!("{}", summary(&list, &missing(PACKAGED), &missing(OTHERS))));
    // A failed build fails both commands.
    result.and(printed)
}

/// Counts the tests in libtest's `--list --ignored` output, and says how to meet the missing requirements.
fn summary(ignored: &str, packaged: &Rows, others: &Rows) -> String {
    let count = ignored.lines().filter(|line| line.ends_with(": test")).count();
    let mut text = format!("Ignored tests: {count}\n");
    if count > 0 && !packaged.is_empty() {
        text += &format!("  missing packages: apt-get install {}\n", packages(packaged));
    }
    for (requirement, remedy) in others.iter().filter(|_| count > 0) {
        text += &format!("  missing {requirement}: {remedy}\n");
    }
    text
}

/// Whether cargo-nextest is installed and recent enough for the configuration.
fn has_nextest(root: &Path) -> bool {
    cargo(root, &["nextest", "show-config", "version"]).output().is_ok_and(|output| output.status.success())
}

#[cfg(test)]
mod tests {
    use super::summary;

    #[test]
    fn the_summary_counts_ignored_tests_and_names_each_package_once() {
        let (packaged, others) = (vec![("ssh", "b a"), ("ssh-keygen", "a")], vec![("root", "be root")]);
        let list = "x::one: test\n\n1 test, 0 benchmarks\ny::two: test\n0 tests, 0 benchmarks\n";
        let expected = "Ignored tests: 2\n  missing packages: apt-get install a b\n  missing root: be root\n";
        assert_eq!(summary(list, &packaged, &others), expected);
        assert_eq!(summary("0 tests, 0 benchmarks\n", &packaged, &others), "Ignored tests: 0\n");
    }
}
