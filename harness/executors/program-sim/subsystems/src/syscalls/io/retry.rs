//! Waiting for a condition that no descriptor reports, such as the release of a lock.

use duress_kernel::Maybe::Just;
use duress_supervisor::{Call, Context, Nanos, Outcome, Wait};

const MIN_INTERVAL: Nanos = 100_000;
const MAX_INTERVAL: Nanos = 10_000_000;

/// Parks a call until its next attempt, or until `wait` ends. The interval is a quarter of the time waited so far.
pub(super) fn later(cx: &Context, call: &Call, wait: Wait) -> Outcome {
    let retry = cx.now() + ((cx.now() - call.started) / 4).clamp(MIN_INTERVAL, MAX_INTERVAL);
    Outcome::Park(Wait { deadline: Just(wait.deadline.get().map_or(retry, |deadline| deadline.min(retry))), ..wait })
}
