//! Distributes numbered tasks over a few threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The head start of each thread over the next, so that the first tasks queue for the CPU budget in their order.
const STAGGER: Duration = Duration::from_millis(50);

/// Calls `task` for `0..count` in order, on up to `jobs` threads. A thread ends when `task` returns false.
pub(crate) fn for_each(jobs: usize, count: usize, task: &(dyn Fn(usize) -> bool + Sync)) {
    let next = AtomicUsize::new(0);
    let work = || {
        let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::SeqCst));
        indexes.take_while(|index| *index < count).all(task)
    };
    std::thread::scope(|scope| {
        for _ in 1..jobs.min(count) {
            // The other threads take over the share of one that cannot be started. The stack is as large as the main
            // thread's, because the tasks run checkers.
            let _ = std::thread::Builder::new().stack_size(8 << 20).spawn_scoped(scope, work);
            std::thread::sleep(STAGGER);
        }
        work();
    });
}

/// Locks a mutex despite a panic of another task, which [`for_each`] propagates.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
