//! Starts and stops simulated node processes.

use duress_core::history::fault_details::Ending;
use duress_scheduler::{FenceDecision, OutageCause};
use duress_target_api::NodeId;

use crate::activity::Cause;
use crate::disk::LogRecovery;
use crate::event::{Event, NodeInput};
use crate::host::role_name;
use crate::observer::SimEvent;
use crate::plan::Crash;
use crate::state::{ActiveRun, kind, topic};

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Death {
    /// The process is killed. Writes that reached the kernel survive.
    Killed,
    /// The host loses power and its unsynced writes.
    PowerLoss {
        /// Unsynced writes may survive partially.
        torn: bool,
        /// Later records may survive while an earlier one is lost.
        reorder: bool,
    },
}

/// The controller's latency for fencing a node or confirming it, in nanoseconds.
pub(crate) const CONTROL_LATENCY: u64 = 1_000_000;
/// The controller's occasional worst-case latency.
pub(crate) const MAX_CONTROL_LATENCY: u64 = 400 * CONTROL_LATENCY;

impl ActiveRun<'_> {
    /// Begins to start a node's process, unless there is one, the node is absent or a fault keeps it down.
    pub(crate) fn start_node(&mut self, node: u16) {
        let state = &mut self.s.nodes[usize::from(node)];
        if state.up() || state.starting || state.absent || state.crashed_by > 0 {
            return;
        }
        state.starting = true;
        state.starts += 1;
        let start = state.starts;
        let delay = self.s.startup.draw(self.decide(topic::STARTUP, u64::from(node), u64::from(start)));
        self.after(delay, Event::Started { node, start });
    }

    /// A node's process has started.
    pub(crate) fn started(&mut self, node: u16, start: u32) {
        let id = NodeId(node);
        let index = usize::from(node);
        let corrupted = self.decide(topic::CORRUPT, u64::from(node), u64::from(start));
        let state = &mut self.s.nodes[index];
        if !state.starting || state.starts != start {
            return;
        }
        // A process that starts during a pause is stopped before it opens its log or its port.
        state.start_paused = state.paused_by > 0;
        if state.start_paused {
            return self.node_settled(node, false);
        }
        assert!(!state.up, "a node has at most one process");
        state.starting = false;
        state.disk.calls.opens += 1;
        if state.disk.fails_to_open() {
            state.halted = true;
            return self.node_settled(node, false);
        }
        if self.plan.disk.corruption > 0.0 && corrupted.chance(self.plan.disk.corruption) {
            let which = self.s.seed.decide(&[topic::CORRUPT, u64::from(node), u64::from(start), 1]);
            state.disk.corrupt(which, self.machines);
        }
        state.incarnation += 1;
        state.clock.restart(self.s.now);
        let recovery = state.disk.start(self.machines);
        if state.incarnation > 1 {
            self.s.coverage.count("restart", "node", recovery.description());
        }
        self.trace(kind::STARTED, u64::from(node));
        if recovery == LogRecovery::Damaged {
            match self.s.nodes[index].disk.is_flipped() {
                // The node can start once the bit flip is healed.
                true => self.s.nodes[index].halted = true,
                false => self.exit_unexpectedly(node, "cannot start: its log is corrupt"),
            }
            self.node_settled(node, false);
            return;
        }
        self.back_up(index);
        self.s.stepping = Some(node);
        self.machines.create(id, self.s.nodes[index].generation);
        self.s.stepping = None;
        let state = &mut self.s.nodes[index];
        state.up = true;
        state.halted = false;
        state.stopped = false;
        state.waking = false;
        state.timers.clear();
        state.report = None;
        let records = state.disk.records().len();
        self.empty_inbox(index);
        self.observe(|_| SimEvent::Started { node: id, records });
        self.s.digest.word(records as u64);
        self.connect_node(index);
        self.first_step(node, matches!(recovery, LogRecovery::Missing | LogRecovery::Torn));
        if let (None, Some(status)) = (&self.s.nodes[index].report, self.status(index)) {
            self.handle_status(node, status);
        }
        self.node_settled(node, true);
    }

    /// Discards the inputs queued for an exited process.
    fn empty_inbox(&mut self, node: usize) {
        for input in self.s.nodes[node].inbox.drain(..) {
            if let NodeInput::Message { message: held, .. } | NodeInput::Request { request: held, .. } = input {
                self.machines.free(held);
            }
        }
    }

    /// Ends a node's process with its timers and connections. Returns whether it was running or starting.
    fn end_process(&mut self, node: u16) -> bool {
        let index = usize::from(node);
        let state = &mut self.s.nodes[index];
        let was_starting = std::mem::take(&mut state.starting);
        state.starts += 1;
        state.start_paused = false;
        if !std::mem::take(&mut state.up) {
            return was_starting;
        }
        state.stopped = false;
        state.timers.clear();
        state.report = None;
        self.machines.end(NodeId(node));
        self.empty_inbox(index);
        if self.s.activity.enabled {
            self.record_step(NodeId(node), Cause::Exit, &[]);
        }
        self.trace(kind::DOWN, u64::from(node));
        let commands = self.s.scheduler.down(index, self.s.now);
        self.execute_commands(commands);
        self.observe(|_| SimEvent::Down { node: NodeId(node) });
        self.disconnect_node(index);
        self.reset_attempts(node);
        true
    }

    /// Kills a node, if it runs.
    pub(crate) fn kill(&mut self, node: u16, death: Death) {
        if !self.end_process(node) {
            if let Death::PowerLoss { .. } = death {
                // Unsynced data from an earlier killed process is lost too.
                self.s.nodes[usize::from(node)].disk.power_loss(self.machines);
            }
            return;
        }
        let state = &mut self.s.nodes[usize::from(node)];
        state.crashes += 1;
        let crashes = state.crashes;
        let [mode, position] = [0, 1].map(|topic| self.decide(topic::CRASH, u64::from(node) << 1 | topic, crashes));
        let power = match self.plan.disk.crash {
            Crash::Kill => false,
            Crash::Power => true,
            Crash::Either => self.decide(topic::POWER, u64::from(node), crashes).chance(0.5),
        };
        let disk = &mut self.s.nodes[usize::from(node)].disk;
        match death {
            Death::PowerLoss { torn, reorder: true } if disk.can_reorder() => {
                disk.reorder(torn, position, self.machines)
            }
            Death::PowerLoss { torn: false, .. } => disk.power_loss(self.machines),
            Death::Killed if !power => disk.kill(mode, self.machines),
            _ => disk.tear(mode, position, self.machines),
        }
    }

    /// Handles an unexpected exit of a node.
    pub(crate) fn exit_unexpectedly(&mut self, node: u16, why: &str) {
        self.kill(node, Death::Killed);
        self.record_exit(node, why);
    }

    /// Records an unexpected exit. `message` follows the node's name in a sentence.
    pub(crate) fn record_exit(&mut self, node: u16, message: &str) {
        let description = format!("{} {message}", self.plan.config.nodes[usize::from(node)]);
        let cause = OutageCause::Exit(description, Ending::Failed(message.into()).into());
        let commands = self.s.scheduler.outage_started(node.into(), cause, self.s.now);
        self.execute_commands(commands);
    }

    /// A node stops because its disk is broken.
    pub(crate) fn halt(&mut self, node: u16, why: &'static str) {
        let role = self.status(usize::from(node)).map_or("node", |status| role_name(status.role));
        self.s.coverage.count(why, role, "");
        self.kill(node, Death::Killed);
        self.s.nodes[usize::from(node)].halted = true;
    }

    /// Handles a fencing request: kills the victim and notifies the requester.
    pub(crate) fn fence(&mut self, requester: u16, incarnation: u32, victim: u16) {
        let requester_state = &self.s.nodes[usize::from(requester)];
        let state = self.s.nodes.get(usize::from(victim));
        let requester_alive = requester_state.up() && requester_state.incarnation == incarnation;
        let victim_running = state.is_some_and(|node| node.up() || node.starting);
        match FenceDecision::decide(
            self.s.nodes.len(),
            requester.into(),
            requester_alive,
            victim.into(),
            victim_running,
        ) {
            FenceDecision::Stale | FenceDecision::Invalid => return,
            FenceDecision::Kill => self.shut_off(victim, requester),
            FenceDecision::AlreadyDown => {}
        }
        self.after(CONTROL_LATENCY, Event::Node { node: requester, input: NodeInput::Fenced { incarnation, victim } });
    }

    fn shut_off(&mut self, victim: u16, by: u16) {
        let index = usize::from(victim);
        let role = self.status(index).map_or("node", |status| role_name(status.role));
        self.s.coverage.count("fence", role, "");
        self.kill(victim, Death::Killed);
        let departure = OutageCause::Fenced { by: by.into(), gone: !self.s.nodes[index].up() };
        let commands = self.s.scheduler.outage_started(index, departure, self.s.now);
        self.execute_commands(commands);
        self.node_settled(victim, true);
    }
}
