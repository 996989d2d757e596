//! Injects and heals process faults: kills, crash loops, pauses, throttling and resource limits.

mod evidence;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::Resource;
use duress_fault::{HostHarm, Resolved, Share};

use super::crash_loop::Lives;
use super::throttle;
use super::{Nemesis, blocking, release};
use crate::RunError;

/// An exit within this time after a limit was lifted is still attributed to the limit.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// The state of the active process faults.
#[derive(Default)]
pub(super) struct Force {
    paused: BTreeMap<Host, usize>,
    crashed: BTreeMap<Host, usize>,
    slowed: BTreeMap<Host, Slowed>,
    looping: BTreeMap<Host, Lives>,
    limited: BTreeMap<(Host, Resource), Vec<Limited>>,
    /// The active message faults of each node, and the sequence number of its last tamper command.
    tampered: BTreeMap<Host, (Vec<HostHarm>, u64)>,
    /// The outcome of each host's graceful shutdown.
    stopped: BTreeMap<Host, String>,
    /// The effects of the last healed fault on each host.
    ended: BTreeMap<Host, Ended>,
}

/// The CPU shares that active faults allow a host.
#[derive(Default)]
struct Slowed {
    shares: Vec<Share>,
    /// False if the faults are only recorded, not injected.
    real: bool,
}

/// The effects that a fault had while it was active.
#[derive(Clone, Copy, Default)]
struct Ended {
    /// The number of incarnations that the fault killed.
    lives: u64,
    /// The limit that the fault set.
    limit: u64,
}

/// The resource limit that one fault sets on a node.
struct Limited {
    spare: u64,
    limit: u64,
    /// The node's death count before the fault.
    deaths: u64,
}

impl Force {
    /// The hosts whose processes don't run.
    pub(super) fn down(&self) -> impl Iterator<Item = &Host> {
        self.paused.keys().chain(self.crashed.keys()).chain(self.looping.keys())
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
fn spare(harm: HostHarm) -> Option<(Resource, u64)> {
    match harm {
        HostHarm::Memory { headroom } => Some((Resource::Memory, headroom)),
        HostHarm::Descriptors { spare } => Some((Resource::Descriptors, spare.into())),
        _ => None,
    }
}

impl Nemesis {
    pub(super) async fn harm_processes(
        self: &Arc<Self>,
        resolved: &Resolved,
        harm: HostHarm,
        force: &mut super::Force,
        real: bool,
    ) -> Result<(), RunError> {
        let applying = force.applying;
        let force = &mut force.processes;
        for host in &resolved.hosts {
            match harm {
                HostHarm::Slow(share) => self.slow(host, share, force, real).await?,
                HostHarm::CrashLoop { .. } => {
                    let node = self.node(host)?;
                    let held = force.crashed.get(host).copied().unwrap_or_default();
                    if real && !force.looping.contains_key(host) {
                        let lives = Lives::start(self.cluster.clone(), applying, host.clone(), node, held);
                        force.looping.insert(host.clone(), lives);
                    }
                }
                HostHarm::Memory { .. } | HostHarm::Descriptors { .. } => {
                    if let Some((resource, spare)) = spare(harm) {
                        self.limit(host, resource, spare, force, real)?;
                    }
                }
                HostHarm::Lie(_) | HostHarm::Stall(_) => {
                    let node = self.node(host)?;
                    let (harms, order) = force.tampered.entry(host.clone()).or_default();
                    harms.push(harm);
                    if real {
                        *order = self.cluster.tamper(node, harms, self.seed).unwrap_or_default();
                    }
                }
                HostHarm::Stop => {
                    *force.paused.entry(host.clone()).or_default() += 1;
                    let (cluster, host) = (self.cluster.clone(), host.clone());
                    if real {
                        blocking(move || cluster.set_paused(&host, true)).await??;
                    }
                }
                HostHarm::Shutdown => {
                    let (cluster, node) = (self.cluster.clone(), self.node(host)?);
                    if real {
                        let how = blocking(move || cluster.stop_node(node)).await??;
                        force.stopped.insert(host.clone(), how);
                    }
                    self.hold_down(host, force, false).await?;
                }
                _ => self.hold_down(host, force, real).await?,
            }
        }
        Ok(())
    }

    pub(super) async fn mend_processes(
        self: &Arc<Self>,
        resolved: &Resolved,
        harm: HostHarm,
        force: &mut super::Force,
    ) -> Result<(), RunError> {
        let force = &mut force.processes;
        if let Some((resource, spare)) = spare(harm) {
            return self.unlimit(&resolved.hosts, resource, spare, force).await;
        }
        for host in &resolved.hosts {
            match harm {
                HostHarm::Slow(share) => self.quicken(host, share, force).await?,
                HostHarm::CrashLoop { .. } => {
                    let ended = match force.looping.remove(host) {
                        Some(lives) => lives.stop().await?,
                        None => 0,
                    };
                    force.ended.insert(host.clone(), Ended { lives: ended, limit: 0 });
                    self.bring_up(host, force)?;
                }
                HostHarm::Lie(_) | HostHarm::Stall(_) => {
                    let node = self.node(host)?;
                    let Some((harms, order)) = force.tampered.get_mut(host) else { continue };
                    if let Some(at) = harms.iter().position(|other| *other == harm) {
                        harms.swap_remove(at);
                    }
                    *order = self.cluster.tamper(node, harms, self.seed).unwrap_or_default();
                }
                HostHarm::Stop => {
                    release(&mut force.paused, host);
                    if !force.paused.contains_key(host) {
                        let (cluster, host) = (self.cluster.clone(), host.clone());
                        blocking(move || cluster.set_paused(&host, false)).await??;
                    }
                }
                _ => self.let_up(host, force)?,
            }
        }
        Ok(())
    }

    /// Kills a node and keeps it down until every hold is [released](Self::release_hold).
    pub(super) async fn hold_down(&self, host: &Host, force: &mut Force, real: bool) -> Result<(), RunError> {
        let node = self.node(host)?;
        *force.crashed.entry(host.clone()).or_default() += 1;
        if let Some(lives) = force.looping.get(host) {
            lives.hold(true);
        }
        let cluster = self.cluster.clone();
        if real {
            blocking(move || cluster.kill_node(node)).await??;
        }
        Ok(())
    }

    /// Starts a node again, unless another fault holds it down.
    pub(super) fn let_up(&self, host: &Host, force: &mut Force) -> Result<(), RunError> {
        release(&mut force.crashed, host);
        match force.looping.get(host) {
            Some(lives) => lives.hold(false),
            None => self.bring_up(host, force)?,
        }
        Ok(())
    }

    fn bring_up(&self, host: &Host, force: &Force) -> Result<(), RunError> {
        if force.crashed.contains_key(host) {
            return Ok(());
        }
        self.cluster.start_node(self.node(host)?)
    }

    async fn slow(&self, host: &Host, share: Share, force: &mut Force, real: bool) -> Result<(), RunError> {
        let slowed = force.slowed.entry(host.clone()).or_default();
        slowed.shares.push(share);
        slowed.real |= real;
        self.set_share(host, slowed).await
    }

    async fn quicken(&self, host: &Host, share: Share, force: &mut Force) -> Result<(), RunError> {
        let Some(slowed) = force.slowed.get_mut(host) else { return Ok(()) };
        if let Some(at) = slowed.shares.iter().position(|other| *other == share) {
            slowed.shares.swap_remove(at);
        }
        let result = self.set_share(host, slowed).await;
        if slowed.shares.is_empty() {
            force.slowed.remove(host);
        }
        result
    }

    /// Throttles a host to the lowest of its shares, or removes the throttle.
    async fn set_share(&self, host: &Host, slowed: &Slowed) -> Result<(), RunError> {
        if !slowed.real {
            return Ok(());
        }
        let slowness = slowed.shares.iter().min().map(|share| throttle::slowness(*share));
        let (cluster, host) = (self.cluster.clone(), host.clone());
        blocking(move || cluster.set_slowness(&host, slowness)).await?
    }

    fn limit(
        &self,
        host: &Host,
        resource: Resource,
        spare: u64,
        force: &mut Force,
        real: bool,
    ) -> Result<(), RunError> {
        let node = self.node(host)?;
        // A node that is down has no usage to measure, which the evidence will show.
        let limit = self.cluster.with_process(host, |process| process?.limit_with_spare(resource, spare).ok());
        let limited = Limited { spare, limit: limit.unwrap_or(u64::MAX), deaths: self.cluster.deaths(node) };
        force.limited.entry((host.clone(), resource)).or_default().push(limited);
        self.cluster.set_mortal(node, true);
        match force.limit(host, resource) {
            Some(limit) if real => self.cluster.set_limit(node, resource, Some(limit)),
            _ => Ok(()),
        }
    }

    /// Lifts all limits before restarting any node, because a returning node raises the others' usage.
    async fn unlimit(&self, hosts: &[Host], resource: Resource, spare: u64, force: &mut Force) -> Result<(), RunError> {
        let mut lifted = Vec::new();
        for host in hosts {
            let (node, key) = (self.node(host)?, (host.clone(), resource));
            let Some(all) = force.limited.get_mut(&key) else { continue };
            let Some(at) = all.iter().position(|limited| limited.spare == spare) else { continue };
            lifted.push((host, node, all.swap_remove(at)));
            if all.is_empty() {
                force.limited.remove(&key);
            }
            self.cluster.set_limit(node, resource, force.limit(host, resource))?;
        }
        // A node whose allocation just failed may still be about to exit.
        tokio::time::sleep(LAST_WORDS).await;
        for (host, node, limited) in lifted {
            self.cluster.set_mortal(node, false);
            let died = self.cluster.deaths(node) - limited.deaths;
            force.ended.insert(host.clone(), Ended { lives: died, limit: limited.limit });
            // Restart a node that the limit killed, unless another fault keeps it down.
            if died > 0 && !force.looping.contains_key(host) {
                self.bring_up(host, force)?;
            }
        }
        Ok(())
    }
}
