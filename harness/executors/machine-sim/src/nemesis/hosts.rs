//! Injects and verifies host faults on simulated nodes and client hosts.

use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_fault::{DiskFault, Effect, HostFault, Share};
use duress_scheduler::ActiveFault;

use super::EvidenceMetrics;
use crate::event::Event;
use crate::host::min_share;
use crate::node::Death;
use crate::state::{ActiveRun, topic};

impl ActiveRun<'_> {
    /// Whether a fault stops its hosts' kernels, which then neither close, refuse nor acknowledge connections.
    pub(super) fn silences(&self, effect: HostFault) -> bool {
        self.plan.network.silent_hosts && matches!(effect, HostFault::PowerLoss { .. } | HostFault::Suspend)
    }

    /// Injects a fault on one host.
    pub(super) fn inject_host_fault(&mut self, fault: u64, host: usize, effect: HostFault) {
        if self.silences(effect) {
            self.s.links.around(host).for_each(|link| self.s.links.cut(link));
        }
        let nodes = self.plan.config.nodes.len();
        if let HostFault::Clock { clocks, change } = effect {
            return self.skew(host, (clocks, change), false);
        }
        if effect == HostFault::Suspend {
            let now = self.s.now;
            self.clock_of(host).suspend(now);
            return self.inject_host_fault(fault, host, HostFault::Stop);
        }
        if let Some(client) = host.checked_sub(nodes) {
            match effect {
                HostFault::Stop => {
                    self.s.hosts[client].paused_by += 1;
                    self.stop_client(client);
                }
                HostFault::Kill => {
                    self.s.hosts[client].paused_by += 1;
                    self.kill_client(client);
                }
                HostFault::Slow(share) => {
                    self.s.hosts[client].slow.push(share);
                    self.after(0, Event::FaultTick { fault, host: host as u16 });
                }
                _ => {}
            }
            return;
        }
        let node = host as u16;
        match effect {
            // State machines have no graceful shutdown.
            HostFault::Kill | HostFault::Shutdown | HostFault::NewAddress | HostFault::PowerLoss { .. } => {
                self.s.nodes[host].crashed_by += 1;
                // A simulated disk holds one log and no directories, so both disk models treat it alike.
                let death = match effect {
                    HostFault::PowerLoss { torn, reorder, .. } => Death::PowerLoss { torn, reorder },
                    _ => Death::Killed,
                };
                self.s.nodes[host].boot += u32::from(self.silences(effect));
                self.kill(node, death);
                self.node_settled(node, true);
            }
            HostFault::Stop => {
                let state = &mut self.s.nodes[host];
                state.paused_by += 1;
                state.stopped = state.up();
            }
            HostFault::Disk(effect) => {
                let decision = self.decide(topic::FLIP, u64::from(node), fault);
                self.s.nodes[host].disk.inject(effect, decision, self.machines);
            }
            HostFault::Slow(share) => self.s.nodes[host].slow.push(share),
            _ => self.inject_process_fault(fault, node, effect),
        }
    }

    /// Heals a fault on one host. Returns whether the node is now starting.
    pub(super) fn heal_host_fault(&mut self, fault: u64, host: usize, effect: HostFault) -> bool {
        if self.silences(effect) {
            self.s.links.around(host).for_each(|link| self.s.links.heal_cut(link));
        }
        let nodes = self.plan.config.nodes.len();
        if let HostFault::Clock { clocks, change } = effect {
            self.skew(host, (clocks, change), true);
            return false;
        }
        if effect == HostFault::Suspend {
            let now = self.s.now;
            self.clock_of(host).resume(now);
            self.reschedule_host_timers(host);
            return self.heal_host_fault(fault, host, HostFault::Stop);
        }
        if let Some(client) = host.checked_sub(nodes) {
            let state = &mut self.s.hosts[client];
            match effect {
                HostFault::Stop | HostFault::Kill => state.paused_by -= 1,
                HostFault::Slow(share) => release(&mut state.slow, share),
                _ => {}
            }
            if state.paused_by == 0 && state.stopped {
                self.resume_client(client);
            }
            return false;
        }
        let node = host as u16;
        let state = &mut self.s.nodes[host];
        match effect {
            HostFault::Kill | HostFault::Shutdown | HostFault::PowerLoss { .. } => state.crashed_by -= 1,
            // All hosts learn the new address out of band before the node starts, so none uses the old one.
            HostFault::NewAddress => {
                state.crashed_by -= 1;
                state.moves += 1;
            }
            HostFault::Stop => {
                state.paused_by -= 1;
                if state.paused_by == 0 {
                    self.resume(node);
                }
            }
            HostFault::Disk(effect) => state.disk.heal(effect),
            HostFault::Slow(share) => release(&mut state.slow, share),
            _ => self.heal_process_fault(fault, node, effect),
        }
        let needs_restart = match effect {
            HostFault::Kill
            | HostFault::Shutdown
            | HostFault::NewAddress
            | HostFault::PowerLoss { .. }
            | HostFault::CrashLoop { .. }
            | HostFault::Memory { .. } => true,
            HostFault::Disk(_) => self.s.nodes[host].halted,
            _ => false,
        };
        if !needs_restart {
            return false;
        }
        self.start_node(node);
        self.s.nodes[host].starting && !self.s.nodes[host].start_paused
    }

    /// The active faults on a host, with their numbers.
    pub(super) fn faults_on(&self, host: &Host) -> impl Iterator<Item = (u64, HostFault)> {
        self.s.scheduler.active_faults().iter().filter_map(move |active| match active.resolved.effect {
            Effect::Hosts(effect) if active.is_active() && active.resolved.hosts.contains(host) => {
                Some((active.number, effect))
            }
            _ => None,
        })
    }

    /// Compares a host's state with the expected state.
    pub(super) fn measure_host(
        &self,
        active: &ActiveFault,
        effect: HostFault,
        host: usize,
        stage: Stage,
        metrics: &mut EvidenceMetrics,
    ) -> (String, bool) {
        let (description, ok) = self.measure_effect(active, effect, host, stage, metrics);
        if stage == Stage::End || !self.silences(effect) {
            return (description, ok);
        }
        let is_silent = self.s.links.around(host).all(|link| self.s.links.is_cut(link));
        (format!("{description}, and its links are {}", if is_silent { "silent" } else { "open" }), ok && is_silent)
    }

    fn measure_effect(
        &self,
        active: &ActiveFault,
        effect: HostFault,
        host: usize,
        stage: Stage,
        metrics: &mut EvidenceMetrics,
    ) -> (String, bool) {
        let nodes = self.plan.config.nodes.len();
        let (name, clock) = self.host_and_clock(host);
        let start = stage == Stage::Start;
        match effect {
            HostFault::Clock { clocks, .. } => self.measure_clocks(clocks, host, stage, metrics),
            HostFault::Suspend => {
                let (description, ok) = self.measure_process(active, HostFault::Stop, host, name, stage);
                if clock.suspended() {
                    let by_another = self.faults_on(name).any(|(_, other)| other == effect);
                    return (format!("{description}, and its clocks are frozen"), ok && (start || by_another));
                }
                let behind = clock.missed() as f64 / 1e6;
                metrics.insert(format!("behind_ms_{name}").into(), behind);
                (format!("{description}, and its clocks are {behind:.3} ms behind"), ok && !start)
            }
            HostFault::Slow(share) if host < nodes => {
                let actual = min_share(&self.s.nodes[host].slow);
                (format!("{name} gets {actual} of CPU time"), !start || actual <= share)
            }
            HostFault::Disk(effect) if start => self.measure_disk(effect, host, name),
            _ => match self.measure_process_fault(active, effect, host, stage, metrics) {
                Some(found) => found,
                None => self.measure_process(active, effect, host, name, stage),
            },
        }
    }

    /// Verifies a fault on a node's disk.
    fn measure_disk(&self, effect: DiskFault, host: usize, name: &Host) -> (String, bool) {
        let Some(disk) = self.s.nodes.get(host).map(|node| &node.disk) else {
            return (format!("{name} has no disk"), false);
        };
        let description = match effect {
            DiskFault::Slow(by) => {
                return (format!("syncs on {name} take {:?} longer", disk.sync_delay()), disk.sync_delay() >= by);
            }
            DiskFault::BitFlip if !disk.is_flipped() => return (format!("no bit is flipped on {name}"), false),
            DiskFault::BitFlip => format!("one bit is flipped in the log of {name}"),
            DiskFault::Full => format!("the disk of {name} is full"),
            DiskFault::ReadOnly => format!("the disk of {name} is read-only"),
            DiskFault::SyncFails => format!("syncs fail on {name}"),
            DiskFault::SyncLies => format!("syncs on {name} succeed without persisting data"),
            DiskFault::ReadError => format!("disk reads fail on {name}"),
            DiskFault::WriteError => format!("disk writes fail on {name}"),
        };
        (description, disk.has_fault(effect))
    }

    fn measure_process(
        &self,
        active: &ActiveFault,
        effect: HostFault,
        host: usize,
        name: &Host,
        stage: Stage,
    ) -> (String, bool) {
        let Some(node) = self.s.nodes.get(host) else {
            let client = &self.s.hosts[host - self.plan.config.nodes.len()];
            let state = if client.stopped { "stopped" } else { "running" };
            let ok = client.stopped == (client.paused_by > 0) || !client.slow.is_empty();
            return (format!("the process of {name} is {state}"), ok);
        };
        let restarted = stage == Stage::End && effect != HostFault::Stop && node.crashed_by == 0;
        if restarted && node.up() {
            let took = Duration::from_nanos(self.s.now - active.healed_at);
            let address = match effect {
                HostFault::NewAddress => format!(" at address #{}", node.moves + 1),
                _ => String::new(),
            };
            return (format!("{name} responded after {} ms{address}", took.as_millis()), true);
        }
        let state = match (node.up(), node.stopped) {
            (false, _) => "not running",
            (true, true) => "stopped",
            (true, false) => "running",
        };
        let expected =
            match (node.crashed_by > 0 || self.is_shut_off(host) || node.halted || node.starting, node.paused_by > 0) {
                (true, _) => "not running",
                (false, true) => "stopped",
                (false, false) => "running",
            };
        (format!("the process of {name} is {state}"), state == expected)
    }
}

fn release(shares: &mut Vec<Share>, share: Share) {
    if let Some(at) = shares.iter().position(|other| *other == share) {
        shares.swap_remove(at);
    }
}
