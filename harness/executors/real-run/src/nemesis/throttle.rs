//! CPU throttling: a host's processes run for only a share of each time slice.

use std::sync::Arc;
use std::thread;

use duress_deploy_api::{DutyCycle, Process, ProcessActivity};
use duress_fault::{SLICE, Share};

/// The number of time slices over which a share is measured.
const SLICES: u32 = 3;

/// The backend setting that gives a host this share of the time.
pub(super) fn slowness(share: Share) -> DutyCycle {
    DutyCycle { share: share.parts(), slice: SLICE }
}

/// Samples processes concurrently for a few slices. Blocks. A missing process counts as never stopped.
pub(super) fn watch(processes: &[Option<Arc<dyn Process>>]) -> Vec<ProcessActivity> {
    let watch_one = |process: &Option<Arc<dyn Process>>| match process {
        Some(process) => process.watch(SLICE * SLICES),
        None => ProcessActivity { stopped: 0.0, used: 0.0 },
    };
    thread::scope(|scope| {
        let watching: Vec<_> = processes.iter().map(|process| scope.spawn(move || watch_one(process))).collect();
        watching
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

/// Whether a measurement is consistent with this share. The tolerance is wide, because a busy machine delays signals
/// and samples unevenly.
pub(super) fn fits(seen: &ProcessActivity, share: Share) -> bool {
    let asleep = 1.0 - share.fraction();
    seen.stopped >= asleep * 0.6 && seen.stopped <= asleep + 0.25 && (share == Share::ALL || seen.stopped < 1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_measured_share_with_expected() {
        let fits = |stopped, percent| super::fits(&ProcessActivity { stopped, used: 0.0 }, Share::percent(percent));
        assert!(fits(0.9, 10) && fits(0.8, 10) && fits(0.99, 10));
        assert!(!fits(0.0, 10) && !fits(0.4, 10) && !fits(1.0, 10), "not slowed, or not running at all");
        assert!(fits(0.5, 50) && !fits(0.9, 50));
        assert!(fits(0.0, 100) && fits(0.01, 100) && !fits(0.5, 100), "no longer throttled");
    }
}
