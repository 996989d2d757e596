//! Exactly what CI checks.

use std::path::Path;
use std::process::Command;

use clap::ValueEnum;

use crate::cargo;

/// One of the checks.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Step {
    /// The format of all source files
    Fmt,
    /// Lints: a warning is an error
    Clippy,
    /// All tests, on real clusters too
    Test,
}

impl Step {
    fn command(self) -> &'static [&'static str] {
        match self {
            Step::Fmt => &["fmt", "--all", "--check"],
            Step::Clippy => &["clippy", "--workspace", "--all-targets", "--quiet", "--", "-D", "warnings"],
            Step::Test => &["test", "--workspace", "--no-fail-fast"],
        }
    }
}

pub(crate) fn run(root: &Path, steps: &[Step]) -> Result<(), String> {
    steps.iter().try_for_each(|step| run_one(root, *step))
}

/// All steps. Runs on real clusters last as long whatever else is done, so lints are looked for meanwhile.
pub(crate) fn all(root: &Path) -> Result<(), String> {
    run_one(root, Step::Fmt)?;
    crate::run(cargo(root, &["test", "--workspace", "--no-run"]))?;
    let clippy = cargo(root, Step::Clippy.command());
    // Clusters have timeouts to meet, and lints have none.
    let mut lints = Command::new("nice");
    lints.args(["-n", "19"]).arg(clippy.get_program()).args(clippy.get_args()).current_dir(root);
    // A folder of their own, or the tests would wait for its lock.
    lints.env("CARGO_TARGET_DIR", root.join("target/lints")).env("CARGO_BUILD_JOBS", "1");
    std::thread::scope(|scope| {
        let lints = scope.spawn(|| crate::run(lints));
        let tests = run_one(root, Step::Test);
        tests.and(lints.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

fn run_one(root: &Path, step: Step) -> Result<(), String> {
    /// How many tests each program may run at a time.
    const THREADS: &str = "RUST_TEST_THREADS";
    let mut command = cargo(root, step.command());
    if std::env::var_os(THREADS).is_none() {
        // Those that take long have clusters of their own, and wait more than they work.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        command.env(THREADS, (cores * 2).to_string());
    }
    crate::run(command)
}
