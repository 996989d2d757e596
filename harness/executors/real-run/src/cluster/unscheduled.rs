//! Unscheduled outages: a node was fenced by another node or exited by itself. Each is recorded as a fault that ends
//! when the node is repaired.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::TypedFact;
use duress_core::history::exits::CrashLog;
use duress_core::history::fault_details::{Ending, NodeExit};
use duress_deploy_api::ProcessState;
use duress_scheduler::{FenceDecision, OutageCause};

use super::excuses::{Excuse, ExitKind};
use super::log_errors;
use super::{Cluster, DataChange, Node};
use crate::RunError;
use crate::tasks;

impl Cluster {
    /// Starts a node again if it was fenced off or died by itself.
    pub(crate) async fn repair_node(self: &Arc<Self>, node: usize, timeout: Duration) -> Result<(), RunError> {
        let Some(fault) = self.scheduler.lock().outage(node) else { return Ok(()) };
        self.start_node(node)?;
        let readiness = self.wait_ready(node, timeout).await.map_err(|e| e.to_string());
        if self.refuses_data(node) {
            return Ok(());
        }
        // The node may have exited again meanwhile, which is a separate fault.
        self.scheduler.notify(|scheduler, _| match scheduler.outage(node) == Some(fault) {
            true => scheduler.restarted(node, readiness.err()),
            false => Vec::new(),
        });
        Ok(())
    }

    /// Handles an incarnation becoming ready. This ends the node's unscheduled outage, regardless of what restarted it.
    pub(super) fn handle_ready(self: &Arc<Self>, node: usize, incarnation: u64) {
        let state = self.nodes[node].lock();
        if state.incarnation == incarnation && state.process.is_some() {
            tasks::spawn(self.clone().expire_excuses(node, incarnation));
            // A halted node becomes ready even on a broken disk, until it uses the disk.
            self.scheduler.notify(|scheduler, _| match scheduler.is_halted(node) {
                true => Vec::new(),
                false => scheduler.restarted(node, None),
            });
        }
    }

    /// Handles a fencing request: kills the victim and notifies the requester, unless the request is stale or invalid.
    pub(super) fn fence(&self, requester: usize, incarnation: u64, victim: usize) -> Result<(), RunError> {
        let _power = self.power.lock();
        let requester_alive = {
            let state = self.nodes[requester].lock();
            state.incarnation == incarnation && state.process.is_some()
        };
        let victim_running = victim < self.nodes.len() && self.is_up(victim);
        match FenceDecision::decide(self.nodes.len(), requester, requester_alive, victim, victim_running) {
            FenceDecision::Stale => return Ok(()),
            FenceDecision::Invalid => {
                return Err(RunError::Harness(format!(
                    "{} requested fencing of node {victim}",
                    self.node_names[requester]
                )));
            }
            FenceDecision::Kill => {
                self.kill_node(victim)?;
                let gone = self.process_state(&self.node_names[victim]) == ProcessState::Gone;
                self.scheduler.notify(|scheduler, now| {
                    scheduler.outage_started(victim, OutageCause::Fenced { by: requester, gone }, now)
                });
            }
            FenceDecision::AlreadyDown => {}
        }
        if let Some(control) = &self.nodes[requester].lock().control {
            control.send(self.target.fenced(victim));
        }
        Ok(())
    }

    /// Handles a closed control channel. Unless the harness stopped that incarnation, the node died.
    pub(super) fn handle_channel_closed(&self, node: usize, incarnation: u64) {
        let mut state = self.nodes[node].lock();
        if state.incarnation != incarnation || state.process.is_none() {
            return;
        }
        self.end_leadership(node, &state);
        let Some(process) = state.take_process() else { return };
        let status = process.wait(self.timeouts.scaled(Duration::from_secs(2))).ok().flatten();
        let _ = process.kill();
        let excuse = self.excuse(node, &state, status.map_or(ExitKind::Orderly, ExitKind::of));
        state.exits += 1;
        self.scheduler.down(node);
        let ending = status.map_or(Ending::ClosedChannel, |status| Ending::Exited(status.0));
        let name = &self.node_names[node];
        // A program that exits on purpose usually says why.
        let is_deliberate = status.is_some_and(|exit| exit.0 != 0 && ExitKind::of(exit) != ExitKind::Defect);
        let explained = || {
            let last_error = is_deliberate.then(|| log_errors::last_error_line(self, node)).flatten();
            NodeExit::new(ending.clone(), last_error.map(Into::into)).with_backtrace(process.backtrace())
        };
        if let Some(excuse) = &excuse {
            self.record_excused(node, excuse.reason(), None);
        }
        let departure = match excuse {
            Some(Excuse::Hazard) => {
                state.deaths += 1;
                state.excused_exit = Some(explained());
                return;
            }
            // Failed restarts on changed data are one outage.
            Some(Excuse::Disk(_)) if state.data_change.is_some() && self.scheduler.lock().is_halted(node) => return,
            Some(Excuse::Disk(why)) => {
                let exit = NodeExit::from(ending.clone());
                OutageCause::Halt(format!("{name} {exit}, because {why}; see nodes/{name}/log"), exit)
            }
            Some(Excuse::Declared) => {
                let exit = explained();
                OutageCause::Halt(format!("{name} {exit}; see nodes/{name}/log"), exit)
            }
            None => return self.record_crash(node, &state, explained()),
        };
        // The node's lock is still held, so other threads cannot see that it is down before the exit is recorded.
        self.scheduler.notify(|scheduler, now| scheduler.outage_started(node, departure, now));
    }

    /// Records an exit that nothing explains.
    pub(super) fn record_crash(&self, node: usize, state: &Node, exit: NodeExit) {
        let name = &self.node_names[node];
        *self.last_crashed.lock() = Some(name.clone());
        let description = format!("{name} unexpectedly {exit}; see nodes/{name}/log");
        self.scheduler
            .notify(|scheduler, now| scheduler.outage_started(node, OutageCause::Exit(description, exit), now));
        let Some(fault) = self.scheduler.lock().outage(node) else { return };
        self.recorder.record(CrashLog { fault, log: state.log_start..self.log_length(node) }.about(name));
    }

    /// Records a node's latest exit as a crash, after the hazard that had excused it has proved to be no excuse.
    pub(crate) fn withdraw_excuse(&self, node: usize) {
        let mut state = self.nodes[node].lock();
        if let Some(exit) = state.excused_exit.take() {
            self.record_crash(node, &state, exit);
        }
    }

    /// Whether a node is down because its disk failed.
    pub(crate) fn is_halted(&self, node: usize) -> bool {
        let state = self.nodes[node].lock();
        state.process.is_none() && self.scheduler.lock().is_halted(node)
    }

    /// The recorded reason why a node is down although no fault keeps it down: maintenance, fencing, its disk or a
    /// resource limit. An unexpected exit does not count.
    pub(crate) fn down_reason(&self, node: usize) -> Option<&'static str> {
        // Fencing in progress has taken the process but is not recorded yet.
        let _power = self.power.lock();
        let state = self.nodes[node].lock();
        let maintenance = self.members.maintenance_reason(node);
        let scheduler = self.scheduler.lock();
        if maintenance.is_some() {
            maintenance
        } else if state.process.is_some() {
            None
        } else if scheduler.is_fenced(node) {
            Some("it was fenced")
        } else if scheduler.is_halted(node) {
            Some(if self.target.may_end() {
                "it exited unexpectedly"
            } else {
                state.data_change.and_then(DataChange::reason).unwrap_or("its disk is faulty")
            })
        } else {
            (!state.hazards.is_empty()).then_some("it exceeded a resource limit")
        }
    }
}
