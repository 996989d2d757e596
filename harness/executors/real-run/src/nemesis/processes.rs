//! Injects and heals process faults: kills, crash loops, pauses, throttling and resource limits.

mod evidence;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::Resource;
use duress_fault::{HostFault, ResolvedFault, Share};

use super::crash_loop::CrashLoop;
use super::throttle;
use super::{Nemesis, blocking, release};
use crate::RunError;
use crate::cluster::Hazard;

/// An exit within this time after a limit was lifted is still attributed to the limit.
const EXIT_GRACE: Duration = Duration::from_millis(100);

/// The state of the active process faults.
#[derive(Default)]
pub(super) struct ProcessFaultState {
    paused: HashMap<Host, usize>,
    crashed: HashMap<Host, usize>,
    slowed: HashMap<Host, Throttle>,
    /// Invariant: no list is empty.
    looping: HashMap<Host, Vec<CrashLoop>>,
    limited: HashMap<(Host, Resource), Vec<ActiveLimit>>,
    /// The active message faults of each node, and the sequence number of its last tamper command.
    tampered: HashMap<Host, (Vec<HostFault>, u64)>,
    /// The outcome of each host's graceful shutdown.
    stopped: HashMap<Host, String>,
    /// The effects of each healed fault on each of its hosts.
    ended: HashMap<(u64, Host), HealedFault>,
}

/// The CPU shares that active faults allow a host.
#[derive(Default)]
struct Throttle {
    shares: Vec<Share>,
    /// False if the faults are only recorded, not injected.
    real: bool,
}

/// The effects that a fault had while it was active.
#[derive(Clone, Copy, Default)]
struct HealedFault {
    /// The number of incarnations that the fault killed.
    kills: u64,
    /// The limit that the fault set.
    limit: u64,
}

/// The resource limit that one fault sets on a node.
struct ActiveLimit {
    spare: u64,
    limit: u64,
    /// The node's death count before the fault.
    deaths: u64,
}

impl ProcessFaultState {
    /// Whether a fault keeps a host's process from running.
    pub(super) fn is_down(&self, host: &Host) -> bool {
        self.is_paused(host) || self.crashed.contains_key(host) || self.looping.contains_key(host)
    }

    pub(super) fn is_paused(&self, host: &Host) -> bool {
        self.paused.contains_key(host)
    }

    fn take_loop(&mut self, host: &Host, fault: u64) -> Option<CrashLoop> {
        let loops = self.looping.get_mut(host)?;
        let taken = loops.remove(loops.iter().position(|one| one.fault == fault)?);
        if loops.is_empty() {
            self.looping.remove(host);
        }
        Some(taken)
    }

    /// The effective limit: the lowest of all active ones.
    fn limit(&self, host: &Host, resource: Resource) -> Option<u64> {
        self.limited.get(&(host.clone(), resource))?.iter().map(|limited| limited.limit).min()
    }

    /// The share of its time for which a host runs.
    fn share(&self, host: &Host) -> Share {
        self.slowed.get(host).and_then(|slowed| slowed.shares.iter().min().copied()).unwrap_or(Share::ALL)
    }
}

/// The resource that a fault limits, and the headroom above current usage.
fn spare(fault: HostFault) -> Option<(Resource, u64)> {
    match fault {
        HostFault::Memory { headroom } => Some((Resource::Memory, headroom)),
        HostFault::Descriptors { spare } => Some((Resource::Descriptors, spare.into())),
        _ => None,
    }
}

impl Nemesis {
    pub(super) async fn inject_process_fault(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        fault: HostFault,
        state: &mut super::FaultState,
        real: bool,
    ) -> Result<(), RunError> {
        let number = state.current;
        let state = &mut state.processes;
        for host in &resolved.hosts {
            match fault {
                HostFault::Slow(share) => self.slow(host, share, state, real).await?,
                HostFault::CrashLoop { .. } => {
                    let node = self.node(host)?;
                    if real {
                        let loops = state.looping.entry(host.clone()).or_default();
                        loops.push(CrashLoop::start(self.cluster.clone(), number, node, loops));
                    }
                }
                HostFault::Memory { .. } | HostFault::Descriptors { .. } => {
                    if let Some((resource, spare)) = spare(fault) {
                        self.limit(host, resource, spare, state, real)?;
                    }
                }
                HostFault::Lie(_) | HostFault::Stall(_) => {
                    let node = self.node(host)?;
                    let (faults, sequence) = state.tampered.entry(host.clone()).or_default();
                    faults.push(fault);
                    if real {
                        *sequence = self.cluster.tamper(node, faults, self.seed).unwrap_or_default();
                    }
                }
                HostFault::Stop => {
                    *state.paused.entry(host.clone()).or_default() += 1;
                    let cluster = self.cluster.clone();
                    let host = host.clone();
                    if real {
                        blocking(move || cluster.set_paused(&host, true)).await??;
                    }
                }
                HostFault::Shutdown | HostFault::Recreate => {
                    let node = self.node(host)?;
                    self.hold_down(host, state, false).await?;
                    if real {
                        let mut outcome = self.stop_gracefully(node).await?;
                        if fault == HostFault::Recreate {
                            let cluster = self.cluster.clone();
                            let lost = blocking(move || cluster.replace_container(node)).await??;
                            outcome += &format!("; its container was removed, with {lost} outside its volumes");
                        }
                        state.stopped.insert(host.clone(), outcome);
                    }
                }
                _ => self.hold_down(host, state, real).await?,
            }
        }
        Ok(())
    }

    /// Stops a node that is held down, and describes its exit.
    pub(super) async fn stop_gracefully(&self, node: usize) -> Result<String, RunError> {
        // An upgrade and another fault may stop it at the same time. Its grace period bounds this wait.
        while self.cluster.is_stopping(node) {
            tokio::time::sleep(EXIT_GRACE).await;
        }
        let cluster = self.cluster.clone();
        blocking(move || cluster.stop_node(node)).await?
    }

    pub(super) async fn heal_process_fault(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        fault: HostFault,
        state: &mut super::FaultState,
    ) -> Result<(), RunError> {
        let number = state.current;
        let state = &mut state.processes;
        if let Some((resource, spare)) = spare(fault) {
            return self.unlimit(number, &resolved.hosts, resource, spare, state).await;
        }
        for host in &resolved.hosts {
            match fault {
                HostFault::Slow(share) => self.unthrottle(host, share, state).await?,
                HostFault::CrashLoop { .. } => {
                    let kills = match state.take_loop(host, number) {
                        Some(crash_loop) => crash_loop.stop().await?,
                        None => 0,
                    };
                    state.ended.insert((number, host.clone()), HealedFault { kills, limit: 0 });
                    self.bring_up(host, state)?;
                }
                HostFault::Lie(_) | HostFault::Stall(_) => {
                    let node = self.node(host)?;
                    let Some((faults, sequence)) = state.tampered.get_mut(host) else { continue };
                    if let Some(at) = faults.iter().position(|other| *other == fault) {
                        faults.swap_remove(at);
                    }
                    *sequence = self.cluster.tamper(node, faults, self.seed).unwrap_or_default();
                }
                HostFault::Stop => {
                    release(&mut state.paused, host);
                    if !state.paused.contains_key(host) {
                        let cluster = self.cluster.clone();
                        let host = host.clone();
                        blocking(move || cluster.set_paused(&host, false)).await??;
                    }
                }
                _ => self.release_hold(host, state)?,
            }
        }
        Ok(())
    }

    /// Kills a host's process and keeps it down until every hold is [released](Self::release_hold).
    pub(super) async fn hold_down(
        &self,
        host: &Host,
        state: &mut ProcessFaultState,
        real: bool,
    ) -> Result<(), RunError> {
        *state.crashed.entry(host.clone()).or_default() += 1;
        let cluster = self.cluster.clone();
        if let Some(client) = cluster.client_hosts.index(host) {
            if real {
                blocking(move || cluster.client_hosts.kill(client)).await??;
                self.clients.abandon_calls(client);
            }
            return Ok(());
        }
        let node = self.node(host)?;
        cluster.set_held(node, true);
        if real {
            blocking(move || cluster.kill_node(node)).await??;
        }
        Ok(())
    }

    /// Starts a host's process again, unless another fault holds it down.
    pub(super) fn release_hold(&self, host: &Host, state: &mut ProcessFaultState) -> Result<(), RunError> {
        release(&mut state.crashed, host);
        if let Some(client) = self.cluster.client_hosts.index(host) {
            if !state.crashed.contains_key(host) {
                self.cluster.start_client_host(client)?;
            }
            return if state.is_paused(host) { self.cluster.set_paused(host, true) } else { Ok(()) };
        }
        self.cluster.set_held(self.node(host)?, false);
        // A crash loop restarts the node at its next kill.
        if state.looping.contains_key(host) { Ok(()) } else { self.bring_up(host, state) }
    }

    fn bring_up(&self, host: &Host, state: &ProcessFaultState) -> Result<(), RunError> {
        if state.crashed.contains_key(host) {
            return Ok(());
        }
        self.cluster.start_node(self.node(host)?)
    }

    async fn slow(&self, host: &Host, share: Share, state: &mut ProcessFaultState, real: bool) -> Result<(), RunError> {
        let slowed = state.slowed.entry(host.clone()).or_default();
        slowed.shares.push(share);
        slowed.real |= real;
        self.set_share(host, slowed).await
    }

    async fn unthrottle(&self, host: &Host, share: Share, state: &mut ProcessFaultState) -> Result<(), RunError> {
        let Some(slowed) = state.slowed.get_mut(host) else { return Ok(()) };
        if let Some(at) = slowed.shares.iter().position(|other| *other == share) {
            slowed.shares.swap_remove(at);
        }
        let result = self.set_share(host, slowed).await;
        if slowed.shares.is_empty() {
            state.slowed.remove(host);
        }
        result
    }

    /// Throttles a host to the lowest of its shares, or removes the throttle.
    async fn set_share(&self, host: &Host, slowed: &Throttle) -> Result<(), RunError> {
        if !slowed.real {
            return Ok(());
        }
        let slowness = slowed.shares.iter().min().map(|share| throttle::slowness(*share));
        let cluster = self.cluster.clone();
        let host = host.clone();
        blocking(move || cluster.set_slowness(&host, slowness)).await?
    }

    fn limit(
        &self,
        host: &Host,
        resource: Resource,
        spare: u64,
        state: &mut ProcessFaultState,
        real: bool,
    ) -> Result<(), RunError> {
        let node = self.node(host)?;
        // A node that is down has no usage to measure, which the evidence will show.
        let limit = self.cluster.with_process(host, |process| process?.limit_with_spare(resource, spare).ok());
        let limited = ActiveLimit { spare, limit: limit.unwrap_or(u64::MAX), deaths: self.cluster.deaths(node) };
        state.limited.entry((host.clone(), resource)).or_default().push(limited);
        self.cluster.set_hazard(node, Hazard::Limit, true);
        match state.limit(host, resource) {
            Some(limit) if real => self.cluster.set_limit(node, resource, Some(limit)),
            _ => Ok(()),
        }
    }

    /// Lifts all limits before restarting any node, because a returning node raises the others' usage.
    async fn unlimit(
        &self,
        number: u64,
        hosts: &[Host],
        resource: Resource,
        spare: u64,
        state: &mut ProcessFaultState,
    ) -> Result<(), RunError> {
        let mut lifted = Vec::new();
        for host in hosts {
            let node = self.node(host)?;
            let key = (host.clone(), resource);
            let Some(all) = state.limited.get_mut(&key) else { continue };
            let Some(at) = all.iter().position(|limited| limited.spare == spare) else { continue };
            lifted.push((host, node, all.swap_remove(at)));
            if all.is_empty() {
                state.limited.remove(&key);
            }
            self.cluster.set_limit(node, resource, state.limit(host, resource))?;
        }
        // A node whose allocation just failed may still be about to exit.
        tokio::time::sleep(self.cluster.timeouts.scaled(EXIT_GRACE)).await;
        for (host, node, limited) in lifted {
            self.cluster.set_hazard(node, Hazard::Limit, false);
            let died = self.cluster.deaths(node) - limited.deaths;
            state.ended.insert((number, host.clone()), HealedFault { kills: died, limit: limited.limit });
            // Restart a node that the limit killed, unless another fault keeps it down.
            if died > 0 && !state.looping.contains_key(host) {
                self.bring_up(host, state)?;
            }
        }
        Ok(())
    }
}
