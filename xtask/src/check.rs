//! `cargo xtask check`: linters and tests.

use std::path::Path;
use std::process::Command;

use clap::ValueEnum;

use crate::command::{cargo, collect_errors, execute, target_directory, tool};
use crate::scripts;
use crate::test::{self, Selection};

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Step {
    /// Check the formatting of Rust files
    Fmt,
    /// Run ruff, mypy and shellcheck on Python and shell files
    Scripts,
    /// Run Clippy with warnings denied
    Clippy,
    /// Build the API documentation with warnings denied
    Doc,
    /// Check the library and the database clients without their optional features
    Features,
    /// Test the example that is a separate workspace
    Examples,
    /// Run all tests of the workspace
    Test,
    /// Run only the tests of `cargo xtask test --long`
    LongTests,
    /// Run only the tests of `cargo xtask test --sweeps`
    Sweeps,
}

const DEFAULT_STEPS: &[Step] =
    &[Step::Fmt, Step::Scripts, Step::Clippy, Step::Doc, Step::Features, Step::Examples, Step::Test];

/// Not a workspace member, because its build needs `protoc`.
const RAFT_EXAMPLE: &str = "examples/raft-rs";

/// Runs the given steps, or all steps if there is none.
pub(crate) fn run(root: &Path, steps: &[Step]) -> Result<(), String> {
    let steps = if steps.is_empty() { DEFAULT_STEPS } else { steps };
    let (tests, others): (Vec<Step>, Vec<Step>) =
        steps.iter().partition(|step| matches!(step, Step::Test | Step::LongTests | Step::Sweeps));
    if tests.is_empty() || others.is_empty() { run_steps(root, steps) } else { run_with_tests(root, &tests, &others) }
}

/// Tests with real clusters mostly wait, so the other steps run next to them, at the lowest priority.
fn run_with_tests(root: &Path, tests: &[Step], others: &[Step]) -> Result<(), String> {
    test::build(root)?;
    let names = others.iter().filter_map(Step::to_possible_value).map(|step| step.get_name().to_owned());
    let mut background = tool(root, "nice", &["-n", "19"]);
    // The build may have replaced the file of this executable.
    background.arg(format!("/proc/{}/exe", std::process::id())).arg("check").args(names);
    background.env("CARGO_MANIFEST_DIR", root.join("xtask"));
    std::thread::scope(|scope| {
        let others = scope.spawn(move || execute(&mut background));
        collect_errors([run_steps(root, tests), others.join().unwrap_or_else(|_| Err("a check panicked".into()))])
    })
}

fn run_steps(root: &Path, steps: &[Step]) -> Result<(), String> {
    collect_errors(steps.iter().map(|step| run_step(root, *step)))
}

fn run_step(root: &Path, step: Step) -> Result<(), String> {
    let command = |line: &str| -> Command { cargo(root, &line.split(' ').collect::<Vec<_>>()) };
    let example = root.join(RAFT_EXAMPLE);
    match step {
        Step::Fmt => collect_errors([
            execute(&mut command("fmt --all --check")),
            execute(command("fmt --check").current_dir(example)),
        ]),
        Step::Scripts => scripts::lint(root),
        Step::Clippy => execute(&mut command("clippy --workspace --all-targets --all-features --quiet -- -D warnings")),
        Step::Doc => execute(command("doc --workspace --lib --no-deps --quiet").env("RUSTDOCFLAGS", "-D warnings")),
        Step::Features => collect_errors([
            execute(&mut command("clippy -p duress -p own-system --no-default-features --quiet -- -D warnings")),
            execute(&mut command("clippy -p duress-clients --quiet -- -D warnings")),
        ]),
        Step::Examples => {
            let mut test = command("test --quiet");
            test.current_dir(example).env("CARGO_TARGET_DIR", target_directory(root));
            // As in this workspace's profile, to shorten a cold build.
            execute(test.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0"))
        }
        Step::Test => test::run(root, &Selection::All),
        Step::LongTests => test::run(root, &Selection::Long),
        Step::Sweeps => test::run(root, &Selection::Sweeps),
    }
}
