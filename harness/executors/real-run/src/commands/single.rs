//! Runs a test that needs no service, and tells a deadlock from a slow test.

use std::time::Duration;

use duress_core::history::commands::CommandStatus;
use duress_core::plugin::admin::Step;
use tokio::time::{Instant, sleep, sleep_until};

use super::Commands;
use crate::RunError;
use crate::cluster::STACKS_TIME;

/// The time in which the faults at the start of the schedule take effect.
const START_DELAY: Duration = Duration::from_millis(2);
/// The test is examined at this interval. Threads that have not run between two examinations, and have no timeouts, could
/// only be woken by a timer with a longer period.
const DEADLOCK_INTERVAL: Duration = Duration::from_secs(30);

impl Commands {
    /// Runs the test to its end.
    ///
    /// # Errors
    /// If it cannot be started.
    pub(crate) async fn run_single(&self) -> Result<(), RunError> {
        sleep(START_DELAY).await;
        self.wait_for_injection().await;
        let record = self.execute(0, self.watch_single()).await;
        if record.status != CommandStatus::Unfinished {
            return self.require_tests(&record);
        }
        let program = match &self.all[0].step {
            Step::SingleTest { words, .. } => words.first().map_or("", String::as_str),
            _ => "",
        };
        Err(RunError::Commands(format!("the test's program {program:?} did not run: {}", record.description)))
    }

    /// Waits until the test hangs, and lets it print its stacks.
    async fn watch_single(&self) -> CommandStatus {
        let began = Instant::now();
        let status = self.wait_for_hang().await;
        self.results.lock().hang = Some((status, began.elapsed()));
        if self.cluster.test_process(0).is_some_and(|test| test.request_stacks(true)) {
            sleep(STACKS_TIME).await;
        }
        status
    }

    async fn wait_for_hang(&self) -> CommandStatus {
        let deadline = Instant::now() + self.cluster.timeouts.scaled(self.plan.timeout);
        let mut earlier = None;
        while Instant::now() < deadline {
            sleep_until(deadline.min(Instant::now() + DEADLOCK_INTERVAL)).await;
            let cpu_time = self.cluster.test_process(0).and_then(|test| test.cpu_time_if_blocked());
            if cpu_time.is_some() && cpu_time == earlier {
                return CommandStatus::Deadlocked;
            }
            earlier = cpu_time;
        }
        CommandStatus::TimedOut
    }
}
