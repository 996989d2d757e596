//! The progress of a fault from the start of the run until its trigger fires.

use duress_core::history::{Fact, Value};
use duress_fault::{FaultTransition, Host, TimedFault, Trigger, TriggerWatcher};

use super::{Phase, ScheduleState, ScheduledFault, nanos};
use crate::{FaultCommand, FaultScheduler, FaultTimer};

/// The name of the fact that a node's event has fired a trigger with a window or a trap. Its value is the fault's number.
pub const TRIGGERS_FAULT: &str = "triggers-fault";

/// Whether a fault is meant to strike at the very moment of its event.
pub fn is_precise(timed: &TimedFault) -> bool {
    matches!(timed.when, Some(Trigger::Program { .. } | Trigger::Within(_)))
}

impl FaultScheduler {
    /// The traps that must be set before any node starts.
    pub fn initial_traps(&self) -> Vec<FaultCommand> {
        self.planned
            .iter()
            .filter_map(|planned| self.trap(planned.timed.number, planned.timed.when.as_ref()?))
            .collect()
    }

    /// Reports a node's role.
    pub fn role(&mut self, node: usize, role: &str, leads: bool, term: u64, now: u64) -> Vec<FaultCommand> {
        self.fire_triggers(now, Some(node), |triggers, nodes| triggers.role(&nodes[node], role, leads, term))
    }

    /// A node has no process any more.
    pub fn down(&mut self, node: usize, now: u64) -> Vec<FaultCommand> {
        self.fire_triggers(now, Some(node), |triggers, nodes| triggers.down(&nodes[node]))
    }

    /// An operation has ended.
    pub fn operation(&mut self, now: u64) -> Vec<FaultCommand> {
        self.fire_triggers(now, None, |triggers, _| triggers.operation())
    }

    /// Whether a fault waits for a log line, now or later, so that the driver must follow the logs.
    pub fn awaits_logs(&self) -> bool {
        let is_pending = |planned: &&ScheduledFault| match planned.state {
            ScheduleState::InRound(_) => true,
            ScheduleState::Waiting | ScheduleState::Opening(_) | ScheduleState::Open => self.phase != Phase::Ended,
            ScheduleState::Due { .. } | ScheduleState::Applied | ScheduleState::Abandoned => false,
        };
        let mut pending = self.planned.iter().filter(is_pending);
        pending.any(|one| matches!(one.timed.when.as_ref().map(Trigger::event), Some(Trigger::Logs { .. })))
    }

    /// Whether a log line can fire a trigger at this moment.
    pub fn listens_to_logs(&self) -> bool {
        let listens = |planned: &ScheduledFault| match (&planned.timed.when, planned.state) {
            (Some(Trigger::Logs { .. }), ScheduleState::Waiting) => true,
            (Some(when), ScheduleState::Open) => matches!(when.event(), Trigger::Logs { .. }),
            _ => false,
        };
        self.phase != Phase::Ended && self.planned.iter().any(listens)
    }

    /// A node has logged a line. This can start a fault before the main phase.
    pub fn log_line(&mut self, node: usize, line: &str, now: u64) -> Vec<FaultCommand> {
        self.fire_triggers(now, Some(node), |triggers, nodes| triggers.log_line(&nodes[node], line))
    }

    /// Whether a change of this observed value can fire a trigger at this moment.
    pub fn listens_to_changes(&self, name: &str) -> bool {
        self.phase != Phase::Ended && self.triggers.awaits_change(name)
    }

    /// An observed value of a node has changed.
    pub fn change(&mut self, node: usize, name: &str, now: u64) -> Vec<FaultCommand> {
        self.fire_triggers(now, Some(node), |triggers, nodes| triggers.change(&nodes[node], name))
    }

    /// A node has reached the event of a fault's trap. This too can start a fault before the main phase.
    pub fn trapped(&mut self, number: u64, node: usize, now: u64) -> Vec<FaultCommand> {
        self.fire_triggers(now, Some(node), |triggers, _| {
            let is_waiting = triggers.waiting().any(|waiting| waiting == number);
            triggers.cancel(number);
            Vec::from_iter(is_waiting.then_some(number))
        })
    }

    /// A fault starts or ends. If it has hit a single node, that is the node of the event.
    pub(super) fn on_transition(&mut self, number: u64, transition: FaultTransition, now: u64) -> Vec<FaultCommand> {
        if self.triggers.is_idle() {
            return Vec::new();
        }
        let own = self.index(number).and_then(|index| self.planned[index].trigger_node);
        let node = match self.fault(number).map(|active| &active.resolved.hosts[..]) {
            Some([host]) => self.nodes.iter().position(|node| node == host),
            _ => own,
        };
        self.fire_triggers(now, node, |triggers, _| triggers.fault(number, transition))
    }

    fn fire_triggers(
        &mut self,
        now: u64,
        node: Option<usize>,
        event: impl FnOnce(&mut TriggerWatcher, &[Host]) -> Vec<u64>,
    ) -> Vec<FaultCommand> {
        if self.triggers.is_idle() {
            return Vec::new();
        }
        let mut commands = Vec::new();
        for number in event(&mut self.triggers, &self.nodes) {
            let Some(index) = self.index(number) else { continue };
            let planned = &mut self.planned[index];
            if planned.state == ScheduleState::Waiting
                && planned.timed.when.as_ref().and_then(Trigger::window).is_some()
            {
                commands.extend(self.schedule_opening(index, now));
                continue;
            }
            planned.trigger_node = node;
            if let Some(node) = node.filter(|_| is_precise(&planned.timed)) {
                let node = self.nodes[node].clone();
                let value = Value::Int(number.try_into().unwrap_or(i64::MAX));
                commands.push(FaultCommand::Details(Fact { node, what: TRIGGERS_FAULT.into(), value }));
            }
            commands.extend(self.schedule_injection(index, now));
        }
        commands
    }

    /// Starts the delay of a fault's window.
    pub(super) fn schedule_opening(&mut self, index: usize, since: u64) -> Option<FaultCommand> {
        let planned = &mut self.planned[index];
        let number = planned.timed.number;
        let delay = planned.timed.when.as_ref()?.window()?.delay;
        let at = since.saturating_add(nanos(delay));
        planned.state = ScheduleState::Opening(at);
        Some(FaultCommand::Wait { at, timer: FaultTimer::Open { number, at } })
    }

    /// Starts to wait for the event of a window that opens `at` this time.
    pub(super) fn open(&mut self, number: u64, at: u64) -> Vec<FaultCommand> {
        let Some(index) = self.in_state(number, ScheduleState::Opening(at)) else { return Vec::new() };
        let Some(window) = self.planned[index].timed.when.as_ref().and_then(Trigger::window).cloned() else {
            return Vec::new();
        };
        self.planned[index].state = ScheduleState::Open;
        let expiry = window.timeout.map(|timeout| at.saturating_add(nanos(timeout)));
        let wait = expiry.map(|at| FaultCommand::Wait { at, timer: FaultTimer::Expire { number, at } });
        let commands = self.trap(number, &window.event).into_iter().chain(wait).collect();
        self.triggers.watch(number, window.event);
        commands
    }

    /// Fires a trigger whose timeout expires `at` this time.
    pub(super) fn expire(&mut self, number: u64, at: u64) -> Vec<FaultCommand> {
        let Some(index) = self.in_state(number, ScheduleState::Open) else { return Vec::new() };
        self.triggers.cancel(number);
        self.clear_trap(index).into_iter().chain(self.schedule_injection(index, at)).collect()
    }

    fn in_state(&self, number: u64, state: ScheduleState) -> Option<usize> {
        self.index(number).filter(|index| self.planned[*index].state == state && self.phase != Phase::Ended)
    }

    fn trap(&self, number: u64, trigger: &Trigger) -> Option<FaultCommand> {
        let Trigger::Program { node, event, caller, nth } = trigger else { return None };
        let nodes = node.clone().map_or_else(|| self.nodes.clone(), |node| vec![node]);
        let event = Box::new(event.clone());
        let caller = caller.as_deref().map(Box::from);
        Some(FaultCommand::SetTrap { number, nodes, event, caller, nth: *nth })
    }

    /// The command that removes the trap of a fault, if it has one.
    pub(super) fn clear_trap(&self, index: usize) -> Option<FaultCommand> {
        let timed = &self.planned[index].timed;
        let has_trap = matches!(timed.when.as_ref()?.event(), Trigger::Program { .. });
        has_trap.then_some(FaultCommand::ClearTrap { number: timed.number })
    }
}
