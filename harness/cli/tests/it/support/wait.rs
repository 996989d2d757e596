//! Bounded waiting.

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

/// Waits up to 20 seconds for a condition.
#[track_caller]
pub(crate) fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    eventually(Duration::from_secs(20), || (description, condition()), |(_, holds)| *holds);
}
