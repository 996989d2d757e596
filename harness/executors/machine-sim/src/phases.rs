//! Drives the [`Lifecycle`](duress_lifecycle::Lifecycle) in virtual time: starts each task and reports how it ended.

use std::time::Duration;

use duress_core::history::admin::membership_fact;
use duress_core::history::{EventKind, Outcome, Sample};
use duress_lifecycle::{
    CONVERGENCE_POLL_INTERVAL, Ending, Milestone, Profile, Repeats, Stage, Task, Transition, logs_agree,
};
use duress_scheduler::FaultActivity;
use duress_target_api::Status;
use duress_workload_api::FinalOp;

use crate::SimOutcome;
use crate::event::Event;
use crate::host::role_name;
use crate::plan::nanos;
use crate::slot::SlotPurpose;
use crate::state::ActiveRun;

/// The time within which a simulated cluster must begin to serve.
const BOOT_TIMEOUT: Duration = Duration::from_secs(20);
/// The time from a node's report that it can serve to the first probe.
const FIRST_PROBE_DELAY: Duration = Duration::from_millis(1);
/// The time of the first probe if no node reports that it can serve.
const FALLBACK_PROBE_DELAY: Duration = Duration::from_secs(2);

impl ActiveRun<'_> {
    /// Reports a milestone to the lifecycle and starts the next task, if there is one.
    pub(crate) fn advance(&mut self, milestone: Milestone) {
        let Some(Transition { phase, task }) = self.lifecycle.advance(milestone, self.now()) else { return };
        if !matches!(task, Task::Finish(_)) {
            self.s.digest.word(self.lifecycle.stage() as u64);
        }
        if let Some(phase) = phase {
            self.record(EventKind::Phase { phase });
        }
        match task {
            Task::RunWorkload => self.start_workload(),
            Task::Heal { quorum_first } => {
                self.count_messages();
                // This precedes all heals, so that the nodes outside the quorum are never reachable in between.
                let commands = self.s.scheduler.end_main_phase(quorum_first, self.s.now);
                self.execute_commands(commands);
                let commands = self.s.scheduler.heal_all();
                self.execute_commands(commands);
                self.check_healed();
            }
            Task::HealRemaining => {
                let commands = self.s.scheduler.end_hold();
                self.execute_commands(commands);
                self.check_healed();
            }
            Task::Drain => {
                let commands = self.s.scheduler.repair();
                self.execute_commands(commands);
                self.check_drained();
            }
            Task::Probe { nodes, timeout } => self.start_probes(nodes, timeout),
            Task::Converge { timeout } if self.machines.has_log() => {
                self.s.fences_healed = self.s.fences;
                self.set_timeout(timeout);
                self.check_converged();
            }
            Task::Converge { .. } if !self.plan.settle.is_zero() => self.after(nanos(self.plan.settle), Event::Settled),
            Task::Converge { .. } => self.advance(Milestone::Converged),
            Task::ReadBack => {
                self.read_back = self.lifecycle.read_back(self.generator.finale(), self.now());
                self.s.repeats = Repeats::new(self.now());
                self.start_final_reads();
            }
            Task::CheckRound { .. } => unreachable!("a run of state machines has one round"),
            Task::Finish(ending) => self.s.ended = Some(self.describe(ending)),
        }
    }

    fn now(&self) -> Duration {
        Duration::from_nanos(self.s.now)
    }

    fn set_timeout(&mut self, timeout: Duration) {
        self.after(nanos(timeout), Event::Deadline { stage: self.lifecycle.stage() });
    }

    /// Handles the timeout of a stage, which may have ended already.
    pub(crate) fn timed_out(&mut self, stage: Stage) {
        if stage == Stage::Converging && stage == self.lifecycle.stage() {
            // Packet loss stalls connections for longer than short failure timeouts. If nodes keep fencing each other
            // for that reason, unequal logs are no sign of divergence.
            self.s.converged = self.plan.network.loss > 0.0 && self.s.fences > self.s.fences_healed;
        }
        self.advance(Milestone::TimedOut(stage));
    }

    pub(crate) fn in_main(&self) -> bool {
        self.lifecycle.stage() == Stage::Main
    }

    /// Creates the slots and starts the nodes.
    pub(crate) fn boot(&mut self) {
        for name in &self.plan.config.absent {
            self.record(EventKind::Fact(membership_fact(name.clone(), false)));
        }
        for slot in 0..self.plan.config.concurrency {
            self.new_slot(SlotPurpose::Workload, self.sessions.slot(slot));
        }
        for node in 0..self.plan.config.nodes.len() {
            self.start_node(node as u16);
        }
        self.set_timeout(BOOT_TIMEOUT);
        let probe_slot = self.extra_slot(SlotPurpose::Probe { answered: false }, 0, 0);
        self.after(nanos(FALLBACK_PROBE_DELAY), Event::Probe { slot: probe_slot });
    }

    /// During boot, sends the probe as soon as a node reports that it can serve.
    pub(crate) fn status_changed(&mut self, node: u16, status: &Status) {
        let node = usize::from(node);
        if self.lifecycle.stage() == Stage::Boot && status.role.may_serve() && node < self.plan.config.serving_nodes {
            let slot = self.plan.config.concurrency;
            if self.s.slots[slot].pending.is_none() {
                let session = &mut self.s.slots[slot].session;
                (session.home, session.node) = (node, node);
                self.after(nanos(FIRST_PROBE_DELAY), Event::Probe { slot: slot as u32 });
            }
        }
    }

    fn start_probes(&mut self, mut nodes: Vec<usize>, timeout: Duration) {
        if self.lifecycle.stage() == Stage::Quorum {
            let restarts = self.s.scheduler.repair_quorum();
            self.execute_commands(restarts);
        }
        nodes.retain(|node| !self.s.nodes[*node].absent);
        for node in nodes {
            let slot = self.extra_slot(SlotPurpose::Probe { answered: false }, node, node);
            self.after(0, Event::Probe { slot });
        }
        self.set_timeout(timeout);
    }

    pub(crate) fn probe(&mut self, slot: u32) {
        let probing = matches!(self.lifecycle.stage(), Stage::Boot | Stage::Quorum | Stage::Recovery);
        if probing && self.s.slots[slot as usize].pending.is_none() {
            let op = self.sessions.next_probe();
            self.perform_op(slot, op);
        }
    }

    pub(crate) fn probe_ended(&mut self, slot: u32, outcome: Outcome) {
        if outcome != Outcome::Ok {
            let backoff = Profile::SIMULATED.probe_backoff(self.lifecycle.elapsed(self.now()));
            return self.after(nanos(backoff), Event::Probe { slot });
        }
        self.s.slots[slot as usize].purpose = SlotPurpose::Probe { answered: true };
        if self.s.slots.iter().all(|slot| slot.purpose != SlotPurpose::Probe { answered: false }) {
            self.advance(Milestone::Serving);
        }
    }

    fn start_workload(&mut self) {
        self.count_messages();
        self.s.main_began = self.s.now;
        self.s.slots_left = self.plan.config.concurrency;
        for slot in 0..self.plan.config.concurrency {
            self.after(0, Event::Slot { slot: slot as u32 });
        }
        let commands = self.s.scheduler.begin(self.s.now);
        self.execute_commands(commands);
        self.after(nanos(self.plan.config.time), Event::MainOver);
        if self.plan.config.concurrency == 0 {
            self.advance(Milestone::MainOver);
        }
    }

    /// Handles the completion of a slot's operation.
    pub(crate) fn slot_free(&mut self, slot: u32) {
        if self.lifecycle.is_history_full(self.s.stats.operations) {
            self.advance(Milestone::MainOver);
        }
        // A separate event, so that a generator whose operations take no time cannot recurse.
        self.after(0, Event::Slot { slot });
    }

    /// Handles a slot that has no more operations.
    pub(crate) fn slot_done(&mut self) {
        self.s.slots_left -= 1;
        if !self.in_main() {
            self.check_drained();
        } else if self.s.slots_left == 0
            && self.s.now >= self.s.extended_until
            && self.lifecycle.remaining_when_idle(self.now()) == Some(Duration::ZERO)
        {
            self.advance(Milestone::MainOver);
        }
    }

    /// Ends the healing stage once no fault is active, apart from one that holds nodes back.
    pub(crate) fn check_healed(&mut self) {
        if self.lifecycle.stage() != Stage::Healing {
            return;
        }
        match (self.s.scheduler.activity(), self.s.scheduler.held()) {
            (FaultActivity::Idle, _) => self.advance(Milestone::Healed),
            (FaultActivity::HoldOnly, Some(held)) => self.advance(Milestone::QuorumHealed(Box::new(held.clone()))),
            _ => {}
        }
    }

    /// Ends the draining stage once no operation is pending and no node is starting.
    pub(crate) fn check_drained(&mut self) {
        if self.s.busy_slots == 0 && !self.s.nodes.iter().any(|node| node.starting) {
            self.advance(Milestone::Drained);
        }
    }

    /// Polls until all nodes that serve clients have the same log.
    pub(crate) fn check_converged(&mut self) {
        if self.lifecycle.stage() != Stage::Converging {
            return;
        }
        let position = |node| self.status(node).map(|status| (status.commit_index, status.digest));
        if logs_agree((0..self.plan.config.serving_nodes).filter(|node| !self.s.nodes[*node].absent).map(position)) {
            self.advance(Milestone::Converged);
        } else {
            self.after(nanos(CONVERGENCE_POLL_INTERVAL), Event::Converge);
        }
    }

    pub(crate) fn start_final_reads(&mut self) {
        while let Some((index, FinalOp { node, op })) = self.read_back.start_next(self.now()) {
            let slot = self.extra_slot(SlotPurpose::Final, index, node);
            self.perform_op(slot, op);
        }
        if !self.read_back.is_over() {
            return;
        }
        let Some((pause, reads)) = self.next_round() else { return self.start_self_test() };
        self.s.final_hash.get_or_insert(self.s.digest.value());
        self.read_back = self.lifecycle.read_back(reads, self.now());
        self.after(nanos(pause), Event::RepeatReads);
    }

    /// The next round of repeated reads. Unless the history is streamed, a new tracker reads it each time, so that a
    /// rewind need not restore one.
    fn next_round(&mut self) -> Option<(Duration, Vec<FinalOp>)> {
        let now = self.now();
        let mut new = self.s.write_tracker.as_ref()?.0();
        let tracker = self.tracker.as_deref().unwrap_or_else(|| {
            self.s.history.iter().for_each(|event| new.record(&event.kind));
            &*new
        });
        self.s.repeats.next_round(tracker, &self.plan.config, now)
    }

    pub(crate) fn final_ended(&mut self, outcome: Outcome) {
        self.read_back.finished(outcome, self.now());
        self.start_final_reads();
    }

    fn describe(&self, ending: Ending) -> SimOutcome {
        match ending {
            Ending::Complete { .. } if !self.s.admin.stuck.is_empty() => {
                SimOutcome::Unavailable { away: Vec::new(), stuck: self.s.admin.stuck.clone() }
            }
            Ending::Complete { recovery } => SimOutcome::Complete { recovery, converged: self.s.converged },
            Ending::NeverServed => SimOutcome::NeverServed,
            Ending::Unavailable => {
                SimOutcome::Unavailable { away: self.lifecycle.outside_failed_quorum().to_vec(), stuck: self.stuck() }
            }
            Ending::Interrupted => unreachable!("the simulator reports no interruptions"),
        }
    }

    /// Records the number and total size of the messages sent between nodes so far.
    fn count_messages(&mut self) {
        let messages = self.s.stats.messages;
        let bytes = self.plan.count_bytes.then_some(self.s.stats.bytes);
        for (metric, count) in [("messages", Some(messages)), ("bytes", bytes)] {
            if let Some(count) = count {
                let sample = Sample { host: "nodes".into(), what: metric.into(), value: count as f64 };
                self.record(EventKind::Sample(sample));
            }
        }
    }

    /// The nodes that have not answered a probe, each with a diagnosis.
    fn stuck(&self) -> Vec<(duress_core::history::Host, String)> {
        let mut stuck = Vec::new();
        for slot in &self.s.slots {
            if slot.purpose != (SlotPurpose::Probe { answered: false }) {
                continue;
            }
            let state = match self.status(slot.session.node) {
                None => "not running".to_owned(),
                Some(status) => {
                    let leader = status.leader.and_then(|leader| self.plan.config.nodes.get(usize::from(leader.0)));
                    let leader = leader.map_or_else(|| "no leader".to_owned(), ToString::to_string);
                    format!("{} in term {}, follows {leader}", role_name(status.role), status.term)
                }
            };
            let last_probe = match (&slot.pending, slot.last_error.as_str()) {
                (Some(_), "") => "no response to the probe".to_owned(),
                (_, "") => "not probed".to_owned(),
                (_, error) => format!("last probe: {error}"),
            };
            stuck.push((self.plan.config.nodes[slot.session.node].clone(), format!("{state}; {last_probe}")));
        }
        stuck
    }
}
