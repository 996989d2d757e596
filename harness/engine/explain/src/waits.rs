//! Shows what the threads of a hung program were waiting for when the run ended.

use std::collections::BTreeSet;

use duress_checker_api::{Class, Report, RunView};
use duress_core::history::{Phase, Time};
use duress_stream::{Detail, GoroutineWait, ThreadSnapshot, ThreadState};

use crate::selection::Selection;
use crate::{test_output, thread_dumps};

const MAX_THREADS: usize = 3;
/// A shorter wait is no hang, in nanoseconds.
const MIN_WAIT_NS: u64 = 1_000_000_000;

/// Adds the long waits without a timeout that began during the workload: for a server, and then for a lock or another
/// thread. A thread that waits for clients is idle.
pub(crate) fn add(selection: &mut Selection<'_>, run: &RunView<'_>, report: &Report) {
    let may_hang = report.class == Some(Class::Unavailable) || report.checker == test_output::CHECKER;
    let (Some(main), Some(healed)) = (run.phase_start(Phase::Main), run.phase_start(Phase::Recovery)) else { return };
    if !may_hang {
        return;
    }
    let has_dump = thread_dumps::add(selection);
    // Go does not record when a goroutine began to wait, so one that may be idle counts only after a preemption.
    let is_race = selection.stream.events().iter().any(|event| is_preemption(&event.detail));
    let mut for_servers = Vec::new();
    let mut for_threads = Vec::new();
    let mut seen = BTreeSet::new();
    // A test that hangs is killed when it has exceeded its time, which may be before any heal.
    let start = if report.checker == test_output::CHECKER {
        healed.min(Time(selection.end.0.saturating_sub(MIN_WAIT_NS)))
    } else {
        healed
    };
    for (position, event) in selection.between(start, Time(u64::MAX)) {
        let Detail::Thread(ThreadSnapshot { state, stack, .. }) = &event.detail else { continue };
        if let ThreadState::Goroutine(wait) = state
            && (is_race || matches!(wait, GoroutineWait::Lock | GoroutineWait::Send))
        {
            for_threads.push((position, stack));
        }
        let ThreadState::Waiting { call, since, has_timeout: false, server } = state else { continue };
        let is_long = *since >= main && event.time >= Some(Time(since.0.saturating_add(MIN_WAIT_NS)));
        let place = stack.first().map(|frame| (&frame.function, &frame.source));
        if !is_long || !seen.insert((&event.host, call, server, place)) {
            continue;
        }
        if server.is_some() {
            for_servers.push((position, stack));
        } else if call == "futex" && place.is_some() {
            for_threads.push((position, stack));
        }
    }
    // The runtime has named the same threads.
    if has_dump {
        for_threads.clear();
    }
    for (position, stack) in for_servers.into_iter().chain(for_threads).take(MAX_THREADS) {
        selection.add(position);
        selection.add_stack(position, stack);
    }
}

fn is_preemption(detail: &Detail) -> bool {
    matches!(detail, Detail::Thread(ThreadSnapshot { state: ThreadState::Preempted { .. }, .. }))
}
