//! Bounded waiting and counted retries.

use std::fs::File;
use std::io::Write;
use std::time::{Duration, Instant};

/// Waits until `condition` holds; says what was last seen when it does not come to hold.
#[track_caller]
pub(crate) fn eventually<T: std::fmt::Debug>(
    bound: Duration,
    mut look: impl FnMut() -> T,
    good: impl Fn(&T) -> bool,
) -> T {
    let began = Instant::now();
    loop {
        let seen = look();
        if good(&seen) {
            return seen;
        }
        assert!(began.elapsed() < bound, "still not so after {bound:?}; last seen: {seen:?}");
        // Clusters beside this one need the processor.
        std::thread::park_timeout((began.elapsed() / 50).clamp(Duration::from_millis(1), Duration::from_millis(100)));
    }
}

/// Repeats an experiment whose outcome depends on real timing, until it returns `Some`.
///
/// `attempt` receives its number, starting at 1. More than one attempt is recorded in the file that
/// `DURESS_TEST_RETRIES` names, which `cargo xtask test` prints at the end.
#[track_caller]
pub(crate) fn retry<T>(goal: &str, max_attempts: u32, mut attempt: impl FnMut(u32) -> Option<T>) -> T {
    for number in 1..=max_attempts {
        let Some(result) = attempt(number) else { continue };
        let line = format!("attempt {number} of {max_attempts}: {goal}\n");
        eprint!("{line}");
        if let Some(log) = std::env::var_os("DURESS_TEST_RETRIES").filter(|_| number > 1) {
            File::options().create(true).append(true).open(log).unwrap().write_all(line.as_bytes()).unwrap();
        }
        return result;
    }
    panic!("not observed in {max_attempts} attempts: {goal}");
}

/// Waits up to 20 seconds for a condition.
#[track_caller]
pub(crate) fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    eventually(Duration::from_secs(20), || (description, condition()), |(_, holds)| *holds);
}
