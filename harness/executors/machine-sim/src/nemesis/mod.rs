//! The simulated nemesis executes the commands of the [fault scheduler](duress_scheduler): it injects, verifies and
//! heals faults.
//!
//! Evidence comes from the state that faults act on, not from the nemesis's own bookkeeping.

mod clocks;
mod coverage;
mod data;
mod hosts;
mod links;
mod membership;
mod processes;

use std::collections::BTreeMap;

use duress_core::history::{EventKind, FaultEvent, Host, Stage};
use duress_fault::{AdminFault, DataFault, Effect, HostFault, ResolvedFault};
use duress_scheduler::{ActiveFault, ClusterSnapshot, FaultCommand, FaultFindings, NodeSnapshot};
use smol_str::SmolStr;

use crate::admin::unsupported_effect;
use crate::event::Event;
use crate::state::ActiveRun;

pub(crate) type EvidenceMetrics = BTreeMap<SmolStr, f64>;

impl ActiveRun<'_> {
    /// A host's number: the nodes first, then the client hosts.
    pub(crate) fn host(&self, name: &Host) -> Option<usize> {
        self.s.host_indices.get(name).copied()
    }

    /// The current state of the cluster, for the fault scheduler.
    fn cluster_view(&self) -> ClusterSnapshot {
        let leads = |status: duress_target_api::Status| status.role.leads().then_some(status.term);
        let nodes =
            self.s.nodes.iter().map(|node| NodeSnapshot { is_up: node.up(), leader_term: node.report.and_then(leads) });
        ClusterSnapshot { nodes: nodes.collect(), holder: self.holder() }
    }

    /// Executes the fault scheduler's commands in order, each with its follow-up commands.
    pub(crate) fn execute_commands(&mut self, commands: Vec<FaultCommand>) {
        for command in commands {
            self.execute_command(command);
        }
    }

    fn execute_command(&mut self, command: FaultCommand) {
        let now = self.s.now;
        let commands = match command {
            FaultCommand::Wait { at, timer: wake } => return self.at(at, Event::SchedulerTimer(wake)),
            FaultCommand::Fault(event) => return self.fault_event(event),
            FaultCommand::Details(fact) => return self.record(EventKind::Fact(fact)),
            FaultCommand::Evidence(evidence) => return self.record(EventKind::Evidence(evidence)),
            FaultCommand::Abandoned { kind } => return self.s.coverage.count(kind, "no match", "not injected"),
            // Schedules with traps are refused.
            FaultCommand::SetTrap { .. } | FaultCommand::ClearTrap { .. } => return,
            FaultCommand::Start { node } => return self.start_node(node as u16),
            FaultCommand::Repeat { number, node } => return self.crash_and_restart(number, node as u16),
            FaultCommand::Observe { number } => self.s.scheduler.choose(number, &self.cluster_view(), now),
            FaultCommand::Inject { number, resolved } => match unsupported_effect(&resolved.effect, resolved.port) {
                Some(feature) => {
                    self.s.scheduler.refused(number, &format!("the simulator does not support {feature}"), now)
                }
                None => {
                    let before = self.apply(number, &resolved);
                    self.s.scheduler.applied(number, before, now)
                }
            },
            // A fault that waits for a membership change is resumed when the change ends.
            FaultCommand::Measure { number, .. } if self.s.admin.is_busy(number) => return,
            FaultCommand::Measure { number, stage } => {
                let Some(active) = self.s.scheduler.fault(number).cloned() else { return };
                let findings = self.measure(&active, stage);
                self.s.scheduler.measured(number, stage, findings, now)
            }
            FaultCommand::Heal { number } => {
                let awaiting = self.undo(number);
                if self.s.admin.is_busy(number) {
                    return;
                }
                self.s.scheduler.healed(number, awaiting, now)
            }
        };
        self.execute_commands(commands);
        self.check_healed();
    }

    /// Injects a fault. Returns the problems that existed beforehand.
    fn apply(&mut self, number: u64, resolved: &ResolvedFault) -> Vec<String> {
        self.cover(resolved);
        let affected_before =
            self.disk_calls(resolved).unwrap_or_else(|| self.affected_packets(&self.links_of(resolved)));
        self.s.affected_before.insert(number, affected_before);
        let before = self.measure_before(resolved);
        match resolved.effect {
            Effect::Links(fault) => self.inject_link_fault(resolved, fault),
            Effect::Hosts(fault) => {
                for host in self.victims(resolved) {
                    self.inject_host_fault(number, host, fault);
                }
            }
            Effect::Admin(ref fault) => {
                for node in self.victims(resolved) {
                    self.inject_admin_fault(number, node, fault);
                }
            }
        }
        before
    }

    fn inject_admin_fault(&mut self, number: u64, node: usize, fault: &AdminFault) {
        match fault {
            AdminFault::AddNode => self.request_change(number, Stage::Start, node as u16, true),
            AdminFault::RemoveNode | AdminFault::ReplaceNode => {
                self.request_change(number, Stage::Start, node as u16, false)
            }
            AdminFault::Data(DataFault::Wipe) => self.replace_data(number, node, None),
            AdminFault::Data(DataFault::Restore { age }) => self.replace_data(number, node, Some(*age)),
            // Refused before injection.
            AdminFault::Action(_)
            | AdminFault::Run(_)
            | AdminFault::Upgrade(_)
            | AdminFault::Data(DataFault::Damage { .. }) => {}
        }
    }

    /// For a disk fault, the number of calls so far that it would affect.
    fn disk_calls(&self, resolved: &ResolvedFault) -> Option<u64> {
        let Effect::Hosts(HostFault::Disk(fault)) = resolved.effect else { return None };
        self.victims(resolved).into_iter().map(|node| self.s.nodes.get(node)?.disk.calls.affected_by(fault)).sum()
    }

    fn victims(&self, resolved: &ResolvedFault) -> Vec<usize> {
        resolved.hosts.iter().filter_map(|host| self.host(host)).collect()
    }

    /// Heals a fault. Returns the nodes that start as a result.
    fn undo(&mut self, number: u64) -> Vec<usize> {
        let Some(resolved) = self.s.scheduler.fault(number).map(|active| active.resolved.clone()) else {
            return Vec::new();
        };
        let fault = match resolved.effect {
            Effect::Links(fault) => {
                self.heal_link_fault(&resolved, fault);
                return Vec::new();
            }
            Effect::Hosts(fault) => fault,
            Effect::Admin(_) if resolved.permanent => return Vec::new(),
            Effect::Admin(AdminFault::Data(_)) => HostFault::Kill,
            Effect::Admin(_) => {
                for node in self.victims(&resolved) {
                    self.request_change(number, Stage::End, node as u16, true);
                }
                return Vec::new();
            }
        };
        let mut victims = self.victims(&resolved);
        victims.retain(|host| self.heal_host_fault(number, *host, fault));
        victims
    }

    /// Notifies the heals that wait for a node that it has started or will not start.
    pub(crate) fn node_settled(&mut self, node: u16, healthy: bool) {
        let index = usize::from(node);
        if healthy && self.s.nodes[index].up() {
            let commands = self.s.scheduler.restarted(index, None);
            self.execute_commands(commands);
        }
        let commands = self.s.scheduler.settled(index);
        self.execute_commands(commands);
        self.check_drained();
    }

    fn fault_event(&mut self, event: FaultEvent) {
        self.s.digest.word(event.fault);
        self.trace(32, event.stage as u64);
        self.record(EventKind::Fault(event));
    }

    /// Lists the problems that exist before a fault is injected.
    fn measure_before(&self, resolved: &ResolvedFault) -> Vec<String> {
        let mut problems = self.link_problems(resolved);
        if resolved.links.is_empty() {
            for node in self.victims(resolved).into_iter().filter(|host| *host < self.plan.config.nodes.len()) {
                let state = &self.s.nodes[node];
                // A node that another fault keeps down is not a problem.
                if !state.up() && state.crashed_by == 0 && !state.starting && !state.halted && !state.absent {
                    problems.push(format!("the process of {} is not running", self.plan.config.nodes[node]));
                }
            }
        }
        problems
    }

    /// Verifies one stage of a fault.
    fn measure(&mut self, active: &ActiveFault, stage: Stage) -> FaultFindings {
        let mut findings = self.s.admin.findings.remove(&active.number).unwrap_or_default();
        let fault = match active.resolved.effect {
            Effect::Links(fault) => return self.measure_links(active, fault, stage),
            Effect::Hosts(fault) => fault,
            Effect::Admin(AdminFault::Data(_)) => HostFault::Kill,
            Effect::Admin(_) => return findings,
        };
        for host in self.victims(&active.resolved) {
            let claim = self.measure_host(active, fault, host, stage, &mut findings.metrics);
            findings.record(claim);
        }
        if let (HostFault::Disk(fault), Stage::End) = (fault, stage)
            && self.disk_calls(&active.resolved).is_some_and(|calls| self.s.affected_before[&active.number] == calls)
        {
            findings.record_idle_disks(&active.resolved.hosts, fault, None);
        }
        findings
    }
}
