//! Recurring and resource faults of processes: crash loops, throttled client hosts, and memory and descriptor limits.
//! Throttled nodes are handled where their inputs are delivered.

use std::time::Duration;

use duress_core::history::Stage;
use duress_fault::{Effect, HostFault, SLICE, tampered};
use duress_scheduler::ActiveFault;
use duress_target_api::{NodeId, Tamper};
use smol_str::format_smolstr;

use super::EvidenceMetrics;
use crate::event::Event;
use crate::host::role_name;
use crate::node::Death;
use crate::plan::nanos;
use crate::state::ActiveRun;

/// The length of a CPU time slice.
const SLICE_NANOS: u64 = SLICE.as_nanos() as u64;

impl ActiveRun<'_> {
    /// Injects a fault on a node, if it is of a kind that this module handles.
    pub(super) fn inject_process_fault(&mut self, fault: u64, node: u16, effect: HostFault) {
        let faults = &mut self.s.nodes[usize::from(node)].process_faults;
        match effect {
            HostFault::CrashLoop { .. } => {
                if faults.crash_loops.is_empty() {
                    faults.crash_loop_kills = 0;
                }
                faults.crash_loops.push(fault);
                self.crash_and_restart(fault, node);
            }
            HostFault::Memory { .. } => {
                faults.memory_faults.push(fault);
                // The node hits the limit at a random time, or never.
                let dies = self.plan.config.seed.derive("nemesis").decide(&[fault, u64::from(node), 0]);
                if dies.chance(0.75) {
                    let duration = self.plan.config.schedule.iter().find(|timed| timed.number == fault);
                    let duration = nanos(duration.map_or(Duration::ZERO, |timed| timed.duration));
                    let when = self.plan.config.seed.derive("nemesis").decide(&[fault, u64::from(node), 1]);
                    self.after(when.below(duration.max(1)), Event::FaultTick { fault, host: node });
                }
            }
            HostFault::Descriptors { spare } => faults.spare.push((fault, spare)),
            HostFault::Lie(_) | HostFault::Stall(_) => {
                faults.tampered.push(effect);
                self.tamper(node);
            }
            _ => {}
        }
    }

    /// Heals a fault on a node.
    pub(super) fn heal_process_fault(&mut self, fault: u64, node: u16, effect: HostFault) {
        let faults = &mut self.s.nodes[usize::from(node)].process_faults;
        match effect {
            HostFault::CrashLoop { .. } => faults.crash_loops.retain(|other| *other != fault),
            HostFault::Memory { .. } => faults.memory_faults.retain(|other| *other != fault),
            HostFault::Descriptors { .. } => faults.spare.retain(|(other, _)| *other != fault),
            HostFault::Lie(_) | HostFault::Stall(_) => {
                if let Some(at) = faults.tampered.iter().position(|other| *other == effect) {
                    faults.tampered.swap_remove(at);
                }
                self.tamper(node);
            }
            _ => {}
        }
    }

    /// Applies the active message faults to a node's machine.
    fn tamper(&mut self, node: u16) {
        let (lies, stalls) = tampered(&self.s.nodes[usize::from(node)].process_faults.tampered);
        let seed = self.plan.config.seed.derive(&self.plan.config.nodes[usize::from(node)]);
        self.machines.tamper(NodeId(node), Tamper { lies: lies.parts(), stalls }, seed);
    }

    /// A client host's turn on the processor begins or ends.
    fn slow_client(&mut self, fault: u64, client: usize) {
        let host = (self.plan.config.nodes.len() + client) as u16;
        let state = &mut self.s.hosts[client];
        let awake = SLICE_NANOS / 1_000_000 * u64::from(state.share().parts());
        if state.stopped || awake == SLICE_NANOS {
            if state.paused_by == 0 {
                self.resume_client(client);
            }
            self.after(awake, Event::FaultTick { fault, host });
        } else {
            self.stop_client(client);
            self.after(SLICE_NANOS - awake, Event::FaultTick { fault, host });
        }
    }

    /// Lets a fault act on a host again, if it is still active.
    pub(crate) fn on_fault_tick(&mut self, fault: u64, host: u16) {
        let current = self.s.scheduler.fault(fault).filter(|active| active.is_active());
        let Some(&Effect::Hosts(effect)) = current.map(|active| &active.resolved.effect) else { return };
        match effect {
            HostFault::Memory { .. } => self.kill_out_of_memory(host),
            HostFault::Slow(_) => {
                let Some(client) = usize::from(host).checked_sub(self.plan.config.nodes.len()) else { return };
                let name = &self.plan.config.clients[client];
                // If throttles overlap, the first one drives the time slices.
                let first = self.faults_on(name).find(|(_, effect)| matches!(effect, HostFault::Slow(_)));
                match first.is_some_and(|(number, _)| number == fault) {
                    true => self.slow_client(fault, client),
                    false => self.after(SLICE_NANOS, Event::FaultTick { fault, host }),
                }
            }
            _ => {}
        }
    }

    /// Kills and restarts a node in a crash loop.
    pub(super) fn crash_and_restart(&mut self, fault: u64, node: u16) {
        let state = &mut self.s.nodes[usize::from(node)];
        if state.up() || state.starting {
            state.process_faults.crash_loop_kills += 1;
            self.kill(node, Death::Killed);
        }
        self.start_node(node);
        // Release the heals that were waiting for the previous start.
        self.node_settled(node, true);
        let commands = self.s.scheduler.repeated(fault, node.into(), self.s.now);
        self.execute_commands(commands);
    }

    /// Kills a node that has exceeded its memory limit.
    fn kill_out_of_memory(&mut self, node: u16) {
        let state = &self.s.nodes[usize::from(node)];
        if !state.up() || state.stopped {
            return;
        }
        let role = self.status(usize::from(node)).map_or("node", |status| role_name(status.role));
        self.s.coverage.count("out-of-memory kill", role, "");
        self.kill(node, Death::Killed);
        let state = &mut self.s.nodes[usize::from(node)];
        state.halted = true;
        state.process_faults.oom_deaths += 1;
        self.node_settled(node, true);
    }

    /// Verifies a fault of this module. Returns `None` if only the process state can be checked.
    pub(super) fn measure_process_fault(
        &self,
        active: &ActiveFault,
        effect: HostFault,
        host: usize,
        stage: Stage,
        metrics: &mut EvidenceMetrics,
    ) -> Option<(String, bool)> {
        let Some(node) = self.s.nodes.get(host) else { return self.measure_slow_client(effect, host, stage) };
        let name = &self.plan.config.nodes[host];
        let faults = &node.process_faults;
        Some(match (effect, stage) {
            (HostFault::CrashLoop { .. }, Stage::Start) => {
                (format!("{name} was killed {} times so far", faults.crash_loop_kills), faults.crash_loop_kills >= 1)
            }
            (HostFault::CrashLoop { .. }, Stage::End) => {
                metrics.insert(format_smolstr!("lives_{name}"), faults.crash_loop_kills as f64);
                let back = node.up() || node.starting || node.crashed_by > 0 || self.is_shut_off(host);
                (format!("{name} was killed {} times", faults.crash_loop_kills), back && faults.crash_loop_kills >= 2)
            }
            (HostFault::Memory { headroom }, Stage::Start) => {
                let claim = format!("{name} is limited to {headroom} more bytes of memory");
                (claim, faults.memory_faults.contains(&active.number))
            }
            (HostFault::Memory { .. }, Stage::End) => {
                metrics.insert(format_smolstr!("deaths_{name}"), faults.oom_deaths as f64);
                return None;
            }
            (HostFault::Descriptors { .. }, Stage::Start) => {
                let min = faults.spare.iter().map(|(_, spare)| *spare).min();
                let text = min.map_or("unlimited".into(), |min| min.to_string());
                (format!("{name} can open {text} new connections"), min.is_some())
            }
            (HostFault::Lie(_) | HostFault::Stall(_), Stage::Start) => {
                (format!("messages of {name} are intercepted"), faults.tampered.contains(&effect))
            }
            (HostFault::Lie(_) | HostFault::Stall(_), Stage::End) => {
                let (forged, stalled) = self.machines.tampered(NodeId(host as u16));
                let (metric, count, text) = match effect {
                    HostFault::Lie(_) => ("forged", forged, "were forged"),
                    _ => ("stalled", stalled, "were delayed"),
                };
                metrics.insert(format_smolstr!("{metric}_{name}"), count as f64);
                (format!("{count} messages of {name} {text}"), true)
            }
            _ => return None,
        })
    }

    /// Whether a node was fenced, exited by itself or is not a member.
    pub(super) fn is_shut_off(&self, node: usize) -> bool {
        self.s.scheduler.outage(node).is_some() || self.s.nodes[node].absent
    }

    fn measure_slow_client(&self, effect: HostFault, host: usize, stage: Stage) -> Option<(String, bool)> {
        let HostFault::Slow(share) = effect else { return None };
        let client = host - self.plan.config.nodes.len();
        let actual = self.s.hosts[client].share();
        let claim = format!("{} gets {actual} of CPU time", self.plan.config.clients[client]);
        Some((claim, stage == Stage::End || actual <= share))
    }
}
