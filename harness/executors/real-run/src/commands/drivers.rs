//! Starts the test commands of the main phase, and ends them after it.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::commands::{CommandKind, CommandStatus};
use duress_fault::{Effect, HostFault};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::Commands;
use super::schedule::Schedule;
use crate::tasks;

/// Timers round up to a millisecond, and an aimed start must precede its fault.
const MIN_LEAD: Duration = Duration::from_millis(2);
/// A turn's number keys its random choices, so each round has a range of its own.
const TURNS_PER_ROUND: u64 = 1 << 32;
pub(super) const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);

/// An additional execution of a short command, timed so that a fault strikes during it.
struct AimedStart {
    command: usize,
    at: Instant,
    /// The time of the fault, on the scheduler's clock.
    fault_due: u64,
}

impl Commands {
    /// Runs the drivers of a round until `halt` is set, and then waits for them or kills them.
    pub(crate) async fn drive(self: Arc<Self>, round: usize, mut halt: watch::Receiver<bool>) {
        let kinds: Vec<CommandKind> = self.all.iter().map(|command| command.kind).collect();
        let mut schedule = Schedule::new(&kinds, self.plan.concurrency, self.seed.derive("schedule"));
        if round == 0 {
            schedule.commands().for_each(|command| self.record(&self.planned(command)));
        }
        let mut running = JoinSet::new();
        let end = watch::Sender::new(None);
        let mut turn = round as u64 * TURNS_PER_ROUND;
        let mut turn_at = Instant::now();
        let mut aimed_until = 0;
        let is_available = |command| !self.available_nodes(command).is_empty();
        let mut held_at = self.time_of_held_requests();
        loop {
            let aimed = self.aim(aimed_until).filter(|aimed| aimed.at < turn_at);
            let next_at = aimed.as_ref().map_or(turn_at, |aimed| aimed.at);
            if held_at.take_if(|held_at| *held_at <= next_at).is_some() {
                tokio::select! {
                    biased;
                    _ = halt.wait_for(|halt| *halt) => break,
                    () = tasks::boxed(self.send_held_requests()) => continue,
                }
            }
            tokio::select! {
                biased;
                Some(ended) = running.join_next() => {
                    let Ok((command, status)) = ended else { continue };
                    schedule.finish(command);
                    // An aimed execution may have ended before its fault. One that fails at once, under another fault,
                    // would be repeated hundreds of times.
                    if running.is_empty() && status == CommandStatus::Succeeded {
                        aimed_until = 0;
                    }
                    continue;
                }
                halted = timeout_at(next_at, halt.wait_for(|halt| *halt)) => {
                    if halted.is_ok() {
                        break;
                    }
                }
            }
            // An aimed start takes no turn, so that removing its fault leaves the other starts in place.
            let next = if let Some(AimedStart { command, fault_due, .. }) = aimed {
                aimed_until = fault_due;
                (is_available(command) && schedule.repeat(command)).then_some(command)
            } else {
                turn_at = Instant::now() + schedule.pause(turn, self.plan.interval);
                turn += 1;
                schedule.start(turn - 1, is_available)
            };
            if let Some(command) = next {
                let commands = self.clone();
                let mut end = end.subscribe();
                running.spawn(tasks::boxed(async move {
                    let ended = async { end.wait_for(Option::is_some).await.ok().and_then(|status| *status) };
                    let record =
                        commands.execute(command, async { ended.await.unwrap_or(CommandStatus::Killed) }).await;
                    (command, record.status)
                }));
            }
        }
        // A template's `eventually_` command kills the others. Each gets its chance to succeed before that.
        let kills = self.plan.has_templates()
            && self.final_commands().iter().any(|last| kinds[*last] == CommandKind::Eventually);
        let may_kill =
            || kills && schedule.commands().all(|command| self.results.lock().succeeded.contains_key(&command));
        let drained = async { while !may_kill() && running.join_next().await.is_some() {} };
        let limit = self.time_limit_of_tests().unwrap_or(self.cluster.timeouts.scaled(self.plan.timeout));
        let is_in_time = timeout(limit, drained).await.is_ok();
        // An ordinary test may wait forever for a reply that a fault has lost.
        let is_expected = is_in_time || kills || self.plan.is_for_project();
        end.send_replace(Some(if is_expected { CommandStatus::Killed } else { CommandStatus::Unfinished }));
        running.join_all().await;
    }

    /// The closing self-test: a driver that may fail under faults must succeed again. The checker excuses its failures
    /// only within `recovery` of the last fault.
    pub(crate) async fn repeat_fallible_drivers(&self, recovery: Duration) {
        let began = Instant::now();
        for command in self.of_kind(|kind| matches!(kind, CommandKind::Parallel | CommandKind::Serial)) {
            let name = &self.all[command].name;
            let may_fail = self.plan.may_fail.iter().any(|own| own == name || name.rsplit('/').next() == Some(own));
            if !may_fail || !self.results.lock().succeeded.contains_key(&command) {
                continue;
            }
            loop {
                let is_last = began.elapsed() > recovery;
                if self.execute_alone(command).await.status != CommandStatus::Failed || is_last {
                    break;
                }
                sleep((began.elapsed() / 4).max(MIN_RETRY_DELAY)).await;
            }
        }
    }

    /// Chooses a driver for the next fault after the time `after`. By chance alone, a driver that is much shorter than the
    /// interval would almost never be running when a fault strikes.
    fn aim(&self, after: u64) -> Option<AimedStart> {
        let handle = &self.cluster.scheduler;
        let (fault_due, number, effect) = handle
            .lock()
            .next_injection(after.max(handle.now()))
            .map(|(due, timed)| (due, timed.number, timed.fault.effect()))?;
        let is_safe_on_nodes =
            matches!(effect, Effect::Links(_) | Effect::Hosts(HostFault::Stop)) || !self.needs_finally();
        let is_candidate = |command: usize| {
            matches!(self.all[command].kind, CommandKind::Parallel | CommandKind::Serial)
                && (is_safe_on_nodes || self.all[command].step.runs_on_client())
        };
        let mut drivers = Vec::from_iter(self.results.lock().succeeded.clone());
        drivers.retain(|(command, duration)| is_candidate(*command) && *duration < self.plan.interval);
        let (command, duration) = *self.seed.derive("aim").decide(&[number]).pick(&drivers)?;
        let lead = duration.mul_f64(self.seed.derive("lead").decide(&[number]).unit()).max(MIN_LEAD);
        Some(AimedStart { command, at: handle.instant_at(fault_due) - lead, fault_due })
    }

    /// Whether a killed command would leave the run with a final command that it cannot execute.
    fn needs_finally(&self) -> bool {
        let has = |kind| self.all.iter().any(|command| command.kind == kind);
        has(CommandKind::Finally) && !(self.plan.has_templates() && has(CommandKind::Eventually))
    }
}
