//! The checks between two rounds of the main phase.

use std::time::Duration;

use duress_core::history::{EventKind, Fact};
use duress_lifecycle::{LAST_ROUND_FACT, Milestone, Stage};
use tokio::time::{Instant, sleep};

use crate::main_phase::MainPhase;
use crate::phases::Driver;
use crate::read_back::read_after_round;
use crate::tasks;

/// How often a resumed workload is checked for operations that do not work yet.
const RESUMPTION_POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Driver<'_> {
    /// Decides whether the next round may begin. If not, the end of the run finds and reports the cause.
    pub(crate) async fn check_round(&self, main: &mut MainPhase, timeout: Duration) -> Milestone {
        if !read_after_round(&self.lifecycle, self.began, &self.clients, &self.generator, &self.plan.config).await {
            return self.give_up("the reads after it failed");
        }
        if self.has_violation().await {
            return self.stop_at_violation();
        }
        if let Some(commands) = &self.commands {
            let healed = Instant::now();
            if !commands.pass_after_round().await {
                return self.give_up("a final command failed after it");
            }
            // The failure may be a known finding.
            if commands.release_tests(healed).await && self.has_violation().await {
                return self.stop_at_violation();
            }
            commands.hold_tests(self.lifecycle.round() + 1).await;
        }
        self.clients.working.lock().resume();
        main.start_slots(&self.clients, &self.generator, self.plan.config.concurrency);
        let deadline = Instant::now() + timeout;
        while !self.clients.working.lock().all_work_again() {
            if Instant::now() >= deadline {
                return self.give_up("a kind of operation failed after it");
            }
            sleep(RESUMPTION_POLL_INTERVAL).await;
        }
        Milestone::Serving
    }

    fn stop_at_violation(&self) -> Milestone {
        self.record_last_round("its history seemed to have a violation");
        Milestone::ViolationFound
    }

    fn give_up(&self, failure: &str) -> Milestone {
        self.record_last_round(&format!("{failure} for all of `limits.recovery`"));
        Milestone::TimedOut(Stage::Checking)
    }

    fn record_last_round(&self, reason: &str) {
        let node = "controller".into();
        let what = LAST_ROUND_FACT.into();
        self.cluster.recorder.record(EventKind::Fact(Fact { node, what, value: reason.into() }));
    }

    async fn has_violation(&self) -> bool {
        let Some(check) = self.plan.round_check.clone() else { return false };
        self.cluster.recorder.flush().await;
        tasks::blocking(move || check()).await.unwrap_or(false)
    }
}
