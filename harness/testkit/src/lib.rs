//! Test support: the [`requires`] attribute, and a harness for single-threaded tests.
//!
//! Only a single-threaded process can enter a user namespace, which rules out libtest. The harness runs tests in
//! sequence on the main thread, with libtest's arguments and output. A test with a missing requirement is ignored, or
//! fails if `CI` is set.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Parser;
pub use duress_testkit_macros::requires;
use libtest_mimic::{Conclusion, Failed, Trial};

/// The command line of libtest, which accepts more filters than libtest-mimic's one.
#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    arguments: libtest_mimic::Arguments,
    /// Also run the tests that match one of these
    more_filters: Vec<String>,
}

/// One test.
pub struct Case {
    name: String,
    lacking: Option<String>,
    run: Box<dyn FnOnce() -> Result<(), String> + Send>,
}

impl Case {
    /// A test that fails with a message, or by a panic.
    pub fn new(name: impl Into<String>, run: impl FnOnce() -> Result<(), String> + Send + 'static) -> Case {
        Case { name: name.into(), lacking: None, run: Box::new(run) }
    }

    /// Sets the requirement that this machine lacks, if any.
    #[must_use]
    pub fn lacking(mut self, what: Option<String>) -> Case {
        self.lacking = what;
        self
    }
}

/// Runs the tests that the command line selects. The process must have only its main thread. `usable` does the shared
/// set-up, and returns the missing requirement on failure.
pub fn run(tests: &[(&'static str, fn())], usable: impl FnOnce() -> Result<(), String>) -> ExitCode {
    let arguments = CommandLine::parse();
    // Also probe for `--list`, which is how nextest learns that a test is ignored.
    let lacking = usable().err();
    let case = |(name, test): &(&'static str, fn())| {
        let test = *test;
        let run = move || {
            test();
            Ok(())
        };
        Case::new(*name, run).lacking(lacking.clone())
    };
    conclude(arguments, required(), tests.iter().map(case).collect()).exit_code()
}

/// Like [`run`], with a separate requirement per test.
pub fn run_cases(cases: Vec<Case>) -> ExitCode {
    conclude(CommandLine::parse(), required(), cases).exit_code()
}

/// Whether a missing requirement fails the test.
fn required() -> bool {
    std::env::var_os("CI").is_some()
}

fn conclude(command_line: CommandLine, required: bool, mut cases: Vec<Case>) -> Conclusion {
    let CommandLine { mut arguments, more_filters: mut filters } = command_line;
    if !filters.is_empty() {
        filters.extend(arguments.filter.take());
        let matches = |name: &str, filter: &str| if arguments.exact { name == filter } else { name.contains(filter) };
        cases.retain(|case| filters.iter().any(|filter| matches(&case.name, filter)));
    }
    arguments.test_threads = Some(1);
    let mut lacking: BTreeMap<String, usize> = BTreeMap::new();
    let mut trials = Vec::new();
    for Case { name, lacking: lacks, run } in cases {
        let Some(reason) = lacks else {
            trials.push(Trial::test(name, || run().map_err(Failed::from)));
            continue;
        };
        *lacking.entry(reason.clone()).or_default() += 1;
        let fails = move || Err(Failed::from(format!("missing test requirement: {reason}")));
        trials.push(Trial::test(name, fails).with_ignored_flag(!required));
    }
    if !required && !arguments.list {
        for (reason, count) in lacking {
            eprintln!("Ignoring {count} tests: {reason}");
        }
    }
    libtest_mimic::run(&arguments, trials)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cases() -> Vec<Case> {
        vec![
            Case::new("passes", || Ok(())),
            Case::new("fails", || Err("as it should".to_owned())),
            Case::new("panics", || panic!("as it should")),
            Case::new("passes::elsewhere", || Ok(())).lacking(Some("no such thing here".to_owned())),
        ]
    }

    fn counts(required: bool, filter: &[&str]) -> [u64; 4] {
        // Keep the expected failures out of the suite's output.
        let arguments = CommandLine::parse_from(["test", "--logfile", "/dev/null"].iter().chain(filter));
        let ended = conclude(arguments, required, cases());
        [ended.num_passed, ended.num_failed, ended.num_ignored, ended.num_filtered_out]
    }

    #[test]
    fn missing_requirements_fail_only_in_ci() {
        assert_eq!(counts(false, &[]), [1, 2, 1, 0]);
        assert_eq!(counts(true, &[]), [1, 3, 0, 0]);
    }

    #[test]
    fn the_arguments_are_those_of_the_standard_harness() {
        assert_eq!(counts(false, &["passes"]), [1, 0, 1, 2]);
        assert_eq!(counts(false, &["passes", "--exact"]), [1, 0, 0, 3]);
        assert_eq!(counts(false, &["--skip", "passes"]), [0, 2, 0, 2]);
        assert_eq!(counts(false, &["fails", "elsewhere"])[..3], [0, 1, 1]);
        assert_eq!(counts(false, &["nothing"]), [0, 0, 0, 4]);
    }

    #[test]
    fn tests_run_on_the_main_thread() {
        let here = std::thread::current().id();
        let case = Case::new("here", move || {
            if std::thread::current().id() == here { Ok(()) } else { Err("on another thread".to_owned()) }
        });
        assert!(!conclude(CommandLine::parse_from(["test"]), true, vec![case]).has_failed());
    }
}
