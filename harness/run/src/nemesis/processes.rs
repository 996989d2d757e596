//! Faults of processes: killed once or again and again, stopped, slowed, limited; and what the
//! kernel shows of that.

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

/// So long after a limit was lifted the end of a node is still that fault's doing.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// What is in force on processes.
#[derive(Default)]
pub(super) struct Force {
    paused: BTreeMap<Host, usize>,
    crashed: BTreeMap<Host, usize>,
    slowed: BTreeMap<Host, Slowed>,
    looping: BTreeMap<Host, Lives>,
    limited: BTreeMap<(Host, Resource), Vec<Limited>>,
    /// What is done to the messages of nodes, and the number of the last order to do so.
    tampered: BTreeMap<Host, (Vec<HostHarm>, u64)>,
    /// How hosts ended that were asked to.
    stopped: BTreeMap<Host, String>,
    /// Of each host, what the last fault that ended had done.
    ended: BTreeMap<Host, Ended>,
}

/// What faults leave a host of the time.
#[derive(Default)]
struct Slowed {
    shares: Vec<Share>,
    /// Whether it is more than claimed.
    real: bool,
}

/// What a fault did while it was in force.
#[derive(Clone, Copy, Default)]
struct Ended {
    /// How many lives it ended.
    lives: u64,
    /// What limit it set.
    limit: u64,
}

/// What one fault leaves a node.
struct Limited {
    spare: u64,
    limit: u64,
    /// How often the node had died before.
    deaths: u64,
}

impl Force {
    /// The hosts whose processes don't run.
    pub(super) fn down(&self) -> impl Iterator<Item = &Host> {
        self.paused.keys().chain(self.crashed.keys()).chain(self.looping.keys())
    }

    /// The limit in force: the least of all.
    fn limit(&self, host: &Host, resource: Resource) -> Option<u64> {
        self.limited.get(&(host.clone(), resource))?.iter().map(|limited| limited.limit).min()
    }

    /// The share of its time for which a host runs.
    fn share(&self, host: &Host) -> Share {
        self.slowed.get(host).and_then(|slowed| slowed.shares.iter().min().copied()).unwrap_or(Share::ALL)
    }
}

/// What a harm leaves a node only so much of, and how much more than it has.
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

    /// Kills a node, which stays down until it is [let up](Self::let_up) as often as it was held.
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

    /// Lets a host run for the least of the shares that it is left, or freely.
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
        // A node that is down has nothing, which the evidence will tell.
        let limit = self.cluster.with_process(host, |process| process?.limit_with_spare(resource, spare).ok());
        let limited = Limited { spare, limit: limit.unwrap_or(u64::MAX), deaths: self.cluster.deaths(node) };
        force.limited.entry((host.clone(), resource)).or_default().push(limited);
        self.cluster.set_mortal(node, true);
        match force.limit(host, resource) {
            Some(limit) if real => self.cluster.set_limit(node, resource, Some(limit)),
            _ => Ok(()),
        }
    }

    /// Lifts the limits of all before any is started again: a node that comes back makes the others want more.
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
        // One that was refused more a moment ago may still be about to end because of it.
        tokio::time::sleep(LAST_WORDS).await;
        for (host, node, limited) in lifted {
            self.cluster.set_mortal(node, false);
            let died = self.cluster.deaths(node) - limited.deaths;
            force.ended.insert(host.clone(), Ended { lives: died, limit: limited.limit });
            // One that died of it is started; one that others keep down isn't.
            if died > 0 && !force.looping.contains_key(host) {
                self.bring_up(host, force)?;
            }
        }
        Ok(())
    }
}
