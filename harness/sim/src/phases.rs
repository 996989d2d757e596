//! Drives the [`Lifecycle`](duress_lifecycle::Lifecycle) in virtual time: starts each task and reports how it ended.

use std::time::Duration;

use duress_core::history::{EventKind, Outcome, Sample};
use duress_lifecycle::{CONVERGENCE_POLL_INTERVAL, Ending, Milestone, Profile, Stage, Task, Transition, logs_agree};
use duress_scheduler::Standing;
use duress_target_api::Status;
use duress_workload_api::FinalOp;

use crate::Ended;
use crate::event::Event;
use crate::host::role_name;
use crate::plan::nanos;
use crate::slot::Purpose;
use crate::state::Running;

/// The time within which a simulated cluster must begin to serve.
const BOOT_TIMEOUT: Duration = Duration::from_secs(20);
/// The time from a node's report that it can serve to the first probe.
const FIRST_PROBE_DELAY: Duration = Duration::from_millis(1);
/// The time of the first probe if no node reports that it can serve.
const FALLBACK_PROBE_DELAY: Duration = Duration::from_secs(2);

impl Running<'_> {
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
                let orders = self.s.conductor.main_over(quorum_first, self.s.now);
                self.follow(orders);
                let orders = self.s.conductor.heal_all();
                self.follow(orders);
                self.check_healed();
            }
            Task::HealRemaining => {
                let orders = self.s.conductor.end_hold();
                self.follow(orders);
                self.check_healed();
            }
            Task::Drain => {
                let orders = self.s.conductor.operator();
                self.follow(orders);
                self.check_drained();
            }
            Task::Probe { nodes, timeout } => self.start_probes(nodes, timeout),
            Task::Converge { timeout } if self.fleet.has_log() => {
                self.s.fences_healed = self.s.fences;
                self.set_timeout(timeout);
                self.check_converged();
            }
            Task::Converge { .. } => self.advance(Milestone::Converged),
            Task::ReadBack => {
                self.read_back = self.lifecycle.read_back(self.generator.finale(), self.now());
                self.start_final_reads();
            }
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
        for slot in 0..self.plan.course.concurrency {
            self.new_seat(Purpose::Slot, self.sessions.slot(slot));
        }
        for node in 0..self.plan.course.nodes.len() {
            self.start_node(node as u16);
        }
        self.set_timeout(BOOT_TIMEOUT);
        let seat = self.extra_seat(Purpose::Probe { answered: false }, 0, 0);
        self.after(nanos(FALLBACK_PROBE_DELAY), Event::Probe { seat });
    }

    /// During boot, sends the probe as soon as a node reports that it can serve.
    pub(crate) fn status_changed(&mut self, node: u16, status: &Status) {
        let node = usize::from(node);
        if self.lifecycle.stage() == Stage::Boot && status.role.may_serve() && node < self.plan.course.asked {
            let seat = self.plan.course.concurrency;
            if self.s.seats[seat].doing.is_none() {
                self.s.seats[seat].session.node = node;
                self.after(nanos(FIRST_PROBE_DELAY), Event::Probe { seat: seat as u32 });
            }
        }
    }

    fn start_probes(&mut self, nodes: Vec<usize>, timeout: Duration) {
        if self.lifecycle.stage() == Stage::Quorum {
            let restarts = self.s.conductor.quorum();
            self.follow(restarts);
        }
        for node in nodes {
            let seat = self.extra_seat(Purpose::Probe { answered: false }, node, node);
            self.after(0, Event::Probe { seat });
        }
        self.set_timeout(timeout);
    }

    pub(crate) fn probe(&mut self, seat: u32) {
        let probing = matches!(self.lifecycle.stage(), Stage::Boot | Stage::Quorum | Stage::Recovery);
        if probing && self.s.seats[seat as usize].doing.is_none() {
            let op = self.sessions.next_probe();
            self.perform_op(seat, op);
        }
    }

    pub(crate) fn probe_ended(&mut self, seat: u32, outcome: Outcome) {
        if outcome != Outcome::Ok {
            let backoff = Profile::SIMULATED.probe_backoff(self.lifecycle.elapsed(self.now()));
            return self.after(nanos(backoff), Event::Probe { seat });
        }
        self.s.seats[seat as usize].purpose = Purpose::Probe { answered: true };
        if self.s.seats.iter().all(|seat| seat.purpose != Purpose::Probe { answered: false }) {
            self.advance(Milestone::Serving);
        }
    }

    fn start_workload(&mut self) {
        self.count_messages();
        self.s.main_began = self.s.now;
        self.s.slots_left = self.plan.course.concurrency;
        for slot in 0..self.plan.course.concurrency {
            self.after(0, Event::Slot { seat: slot as u32 });
        }
        let orders = self.s.conductor.begin(self.s.now);
        self.follow(orders);
        self.after(nanos(self.plan.course.time), Event::MainOver);
        if self.plan.course.concurrency == 0 {
            self.advance(Milestone::MainOver);
        }
    }

    /// Handles the completion of a slot's operation.
    pub(crate) fn slot_free(&mut self, seat: u32) {
        if self.lifecycle.is_history_full(self.s.stats.operations) {
            self.advance(Milestone::MainOver);
        }
        // A separate event, so that a generator whose operations take no time cannot recurse.
        self.after(0, Event::Slot { seat });
    }

    /// Handles a slot that has no more operations.
    pub(crate) fn slot_done(&mut self) {
        self.s.slots_left -= 1;
        if !self.in_main() {
            self.check_drained();
        } else if self.s.slots_left == 0 && self.lifecycle.remaining_when_idle(self.now()) == Some(Duration::ZERO) {
            self.advance(Milestone::MainOver);
        }
    }

    /// Ends the healing stage once no fault is active, apart from one that holds nodes back.
    pub(crate) fn check_healed(&mut self) {
        if self.lifecycle.stage() != Stage::Healing {
            return;
        }
        match (self.s.conductor.standing(), self.s.conductor.held()) {
            (Standing::Nothing, _) => self.advance(Milestone::Healed),
            (Standing::Rest, Some(held)) => self.advance(Milestone::QuorumHealed(Box::new(held.clone()))),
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
        if logs_agree((0..self.plan.course.asked).map(position)) {
            self.advance(Milestone::Converged);
        } else {
            self.after(nanos(CONVERGENCE_POLL_INTERVAL), Event::Converge);
        }
    }

    fn start_final_reads(&mut self) {
        while let Some((index, FinalOp { node, op })) = self.read_back.start_next(self.now()) {
            let seat = self.extra_seat(Purpose::Final, index, node);
            self.perform_op(seat, op);
        }
        if self.read_back.is_over() {
            self.advance(Milestone::ReadBackOver);
        }
    }

    pub(crate) fn final_ended(&mut self, outcome: Outcome) {
        self.read_back.finished(outcome, self.now());
        self.start_final_reads();
    }

    fn describe(&self, ending: Ending) -> Ended {
        match ending {
            Ending::Complete { recovery } => Ended::Complete { recovery, converged: self.s.converged },
            Ending::NeverServed => Ended::NeverServed,
            Ending::Unavailable => {
                Ended::Unavailable { away: self.lifecycle.outside_failed_quorum().to_vec(), stuck: self.stuck() }
            }
            Ending::Interrupted => unreachable!("the simulator reports no interruptions"),
        }
    }

    /// Records the number and total size of the messages sent between nodes so far.
    fn count_messages(&mut self) {
        let (messages, bytes) = (self.s.stats.messages, self.plan.weighs.then_some(self.s.stats.bytes));
        for (what, count) in [("messages", Some(messages)), ("bytes", bytes)] {
            if let Some(count) = count {
                let sample = Sample { host: "nodes".into(), what: what.into(), value: count as f64 };
                self.record(EventKind::Sample(sample));
            }
        }
    }

    /// The nodes that have not answered a probe, each with a diagnosis.
    fn stuck(&self) -> Vec<(duress_core::history::Host, String)> {
        let mut stuck = Vec::new();
        for seat in &self.s.seats {
            if seat.purpose != (Purpose::Probe { answered: false }) {
                continue;
            }
            let state = match self.status(seat.session.node) {
                None => "it is down".to_owned(),
                Some(status) => {
                    let leader = status.leader.and_then(|leader| self.plan.course.nodes.get(usize::from(leader.0)));
                    let leader = leader.map_or_else(|| "nobody".to_owned(), ToString::to_string);
                    format!("{} in term {}, follows {leader}", role_name(status.role), status.term)
                }
            };
            let asked = match (&seat.doing, seat.last_error.as_str()) {
                (Some(_), "") => "asked, no answer".to_owned(),
                (_, "") => "not asked".to_owned(),
                (_, error) => format!("last asked: {error}"),
            };
            stuck.push((self.plan.course.nodes[seat.session.node].clone(), format!("{state}; {asked}")));
        }
        stuck
    }
}
