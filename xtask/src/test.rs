//! `cargo xtask test`: runs the tests with cargo-nextest if it is installed, and otherwise with `cargo test`.

mod selection;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use self::selection::Parts;
pub(crate) use self::selection::Selection;
use crate::command::{capture, cargo, collect_errors, execute, target_directory};
use crate::probe::{MISSING_VARIABLE, OTHERS, PACKAGED, is_met};

/// The name of a doctest has this text, and that of no other test.
const DOCTEST_FILTER: &str = "(line";

/// Tests of real clusters mostly wait, so `cargo test` runs this many at a time even on fewer cores.
const MIN_TEST_THREADS: usize = 4;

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
    command.arg("--workspace");
    let names: Vec<&str> = [PACKAGED, OTHERS].into_iter().flat_map(missing).map(|(name, _)| name).collect();
    // In CI, a missing requirement changes nothing in the build, which can therefore run beside the installation.
    if !names.is_empty() && std::env::var_os("CI").is_none() {
        command.env(MISSING_VARIABLE, names.join(","));
    }
    command
}

/// Builds all tests.
pub(crate) fn build(root: &Path) -> Result<(), String> {
    execute(&mut cargo_tests(root, &["test", "--no-run"]))
}

/// Runs the selected tests, and prints what was repeated, ignored and left out.
pub(crate) fn run(root: &Path, selection: &Selection) -> Result<(), String> {
    let parts = Parts::read(root)?;
    build(root)?;
    // Other architectures do not compile the tests of the program simulator.
    if cfg!(target_arch = "x86_64") {
        parts.require_matches(&list(root, &[], &[])?)?;
    }
    let retries = target_directory(root).join("test-retries.txt");
    fs::write(&retries, "").map_err(|error| format!("cannot write {}: {error}", retries.display()))?;

    let arguments = parts.arguments(selection);
    let uses_nextest = has_nextest(root);
    let mut command = if uses_nextest { cargo_tests(root, &["nextest", "run"]) } else { libtest(root) };
    command.args(["--no-fail-fast", "--"]).args(&arguments).env("DURESS_TEST_RETRIES", &retries);
    let mut results = vec![execute(&mut command)];
    if uses_nextest {
        results.push(run_doctests(root, selection));
    }

    let retries = fs::read_to_string(&retries).unwrap_or_default();
    print!("Repeated attempts: {}\n{retries}", retries.lines().count());
    let ignored = list(root, &["--ignored"], &arguments)?;
    print!("{}", summary(ignored.len(), &missing(PACKAGED), &missing(OTHERS)));
    collect_errors(results)?;
    if let Selection::Quick = selection {
        println!("The quick suite passed. To run the long tests: cargo xtask test --long");
    }
    Ok(())
}

fn libtest(root: &Path) -> Command {
    let mut command = cargo_tests(root, &["test"]);
    if std::env::var_os("RUST_TEST_THREADS").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        command.env("RUST_TEST_THREADS", cores.max(MIN_TEST_THREADS).to_string());
    }
    command
}

/// nextest runs no doctests. All of them are quick.
fn run_doctests(root: &Path, selection: &Selection) -> Result<(), String> {
    let mut command = cargo_tests(root, &["test", "--quiet", "--no-fail-fast"]);
    match selection {
        Selection::Long | Selection::Sweeps => return Ok(()),
        Selection::Named(filters) => command.args(["--doc", "--"]).args(filters),
        // `--doc` would also start rustdoc for each of the many crates with `doctest = false`.
        Selection::Quick | Selection::All => command.args(["--", DOCTEST_FILTER]),
    };
    // Nearly all of the output is about binaries without a doctest.
    for line in capture(&mut command)?.lines() {
        if line.starts_with("test result:") && !line.contains(" 0 passed") {
            println!("doc{line}");
        }
    }
    Ok(())
}

/// The names of the tests that `options` and `filters` select, without doctests.
fn list(root: &Path, options: &[&str], filters: &[String]) -> Result<Vec<String>, String> {
    let mut command = cargo_tests(root, &["test", "--tests"]);
    command.args(["--", "--list"]).args(options).args(filters);
    Ok(test_names(&capture(&mut command)?))
}

/// Reads the output of libtest's `--list`.
fn test_names(list: &str) -> Vec<String> {
    list.lines().filter_map(|line| line.strip_suffix(": test")).map(String::from).collect()
}

/// Gives the number of ignored tests, and says how to meet the missing requirements.
fn summary(count: usize, packaged: &Rows, others: &Rows) -> String {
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
    use super::{summary, test_names};

    #[test]
    fn the_summary_counts_ignored_tests_and_names_each_package_once() {
        let packaged = vec![("ssh", "b a"), ("ssh-keygen", "a")];
        let others = vec![("root", "be root")];
        let list = "x::one: test\n\n1 test, 0 benchmarks\ny::two: test\n0 tests, 0 benchmarks\n";
        let expected = "Ignored tests: 2\n  missing packages: apt-get install a b\n  missing root: be root\n";
        assert_eq!(summary(test_names(list).len(), &packaged, &others), expected);
        assert_eq!(summary(test_names("0 tests, 0 benchmarks\n").len(), &packaged, &others), "Ignored tests: 0\n");
    }
}
