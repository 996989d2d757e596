//! Repeats an experiment on real processes, but only for a cause that says nothing against the code under test.

use std::fs::File;
use std::io::Write;

/// Why an attempt may be repeated. A test must fail at once for any other unexpected result.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RetryCause {
    /// A short run on a busy machine ended before enough operations had succeeded.
    TooFewOperations,
    /// The test declares that its violation depends on a race, and every checker found the run valid.
    RaceMissed,
    /// An operation on real processes missed its timeout.
    OperationTimedOut,
    /// A client did not reach the node that the test chose.
    NodeNotReached,
    /// No node allocated memory while its limit was active.
    MemoryLimitNotReached,
    /// The checker's grace period ended before its search had reported any progress.
    NoProgressReported,
}

/// Calls `attempt` with 1, 2, … until it succeeds.
///
/// Each repetition is recorded in the file that `DURESS_TEST_RETRIES` names, which `cargo xtask test` prints at the end.
#[track_caller]
pub(crate) fn retry<T>(goal: &str, max_attempts: u32, mut attempt: impl FnMut(u32) -> Result<T, RetryCause>) -> T {
    let mut causes = Vec::new();
    for number in 1..=max_attempts {
        let cause = match attempt(number) {
            Ok(result) => return result,
            Err(cause) => cause,
        };
        let line = format!("{cause:?} in attempt {number} of {max_attempts}: {goal}\n");
        eprint!("{line}");
        if let Some(log) = std::env::var_os("DURESS_TEST_RETRIES") {
            File::options().create(true).append(true).open(log).unwrap().write_all(line.as_bytes()).unwrap();
        }
        causes.push(cause);
    }
    panic!("not observed, because of {causes:?}: {goal}");
}
