//! Faults of processes: killed once or again and again, stopped, slowed, limited; and what the
//! kernel shows of that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_deploy_api::{Knocked, ProcessState, Resource};
use duress_fault::{HostHarm, Resolved, Share};
use tokio::time::Instant;

use super::lives::Lives;
use super::slow;
use super::{Found, InForce, Nemesis, blocking, release};
use crate::RunError;

/// A node that is out of descriptors is tried with so many connections more than it has room for.
const KNOCKS: u32 = 4;
/// So long after a limit was lifted the end of a node is still that fault's doing.
const LAST_WORDS: Duration = Duration::from_millis(100);
/// So long a node may take to confirm an order.
const ANSWERS: Duration = Duration::from_secs(2);
/// How often a measurement that contradicts the claim is repeated before it is believed: on a
/// busy machine a slice of time may come late.
const ATTEMPTS: usize = 4;
/// With more room than this it isn't tried: the limit itself is evidence enough.
const MAX_SPARE: u32 = 64;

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
        let slowness = slowed.shares.iter().min().map(|share| slow::slowness(*share));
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

    /// What is wrong with processes that a fault is about to hit.
    pub(super) async fn wrong_processes(&self, resolved: &Resolved, force: &super::Force) -> Vec<String> {
        let mut wrong = Vec::new();
        for host in &resolved.hosts {
            // It runs, unless something else holds it down.
            let (claim, ok) = self.measure_state(host, &force.processes);
            if !ok {
                wrong.push(claim);
            }
        }
        wrong
    }

    pub(super) async fn measure_processes(
        self: &Arc<Self>,
        in_force: &InForce,
        harm: HostHarm,
        force: &super::Force,
        stage: Stage,
    ) -> Found {
        let force = &force.processes;
        if let HostHarm::Slow(_) = harm {
            return self.measure_shares(&in_force.resolved.hosts, force, stage).await;
        }
        let mut found = Found::default();
        for host in &in_force.resolved.hosts {
            let claim = match (harm, stage) {
                (HostHarm::CrashLoop { .. }, _) => self.measure_lives(host, force, stage, &mut found).await,
                (HostHarm::Memory { .. } | HostHarm::Descriptors { .. }, _) => {
                    self.measure_limit(host, harm, force, stage, &mut found).await
                }
                (HostHarm::Lie(_) | HostHarm::Stall(_), _) => {
                    self.measure_tampering(host, harm, force, stage, &mut found).await
                }
                (HostHarm::Shutdown, Stage::Start) => {
                    let (state, ok) = self.measure_state(host, force);
                    (force.stopped.get(host).map_or(state.clone(), |how| format!("{how}; {state}")), ok)
                }
                (HostHarm::Stop, Stage::End) => self.or_excused(host, self.measure_state(host, force)),
                (_, Stage::Start) => self.measure_state(host, force),
                (_, Stage::End) => self.measure_return(host, force).await,
            };
            found.claim(claim);
        }
        found
    }

    /// The state of one process against what is claimed of it.
    fn measure_state(&self, host: &Host, force: &Force) -> (String, bool) {
        let state = self.cluster.process_state(host);
        let ok = if force.looping.contains_key(host) {
            // It comes and goes.
            true
        } else if force.crashed.contains_key(host) || self.is_halted(host) {
            state == ProcessState::Gone
        } else if force.paused.contains_key(host) {
            state == ProcessState::Stopped
        } else if force.slowed.contains_key(host) {
            matches!(state, ProcessState::Running | ProcessState::Stopped)
        } else {
            state == ProcessState::Running
        };
        (format!("the process of {host} is {state}"), ok)
    }

    /// Whether a host is a node that stopped because its disk was broken.
    fn is_halted(&self, host: &Host) -> bool {
        self.cluster.node_index(host).is_some_and(|node| self.cluster.is_halted(node))
    }

    /// What was measured of a host that a heal should have let run; or why something else keeps it from that.
    fn or_excused(&self, host: &Host, (words, ok): (String, bool)) -> (String, bool) {
        let node = self.cluster.node_index(host).filter(|_| !ok);
        match node.and_then(|node| self.cluster.why_down(node)) {
            Some(why) => (format!("{host} has no process, for {why}"), true),
            None => (words, ok),
        }
    }

    /// Whether a node that may run again answers.
    async fn measure_return(&self, host: &Host, force: &Force) -> (String, bool) {
        if force.down().any(|down| down == host) {
            return self.or_excused(host, self.measure_state(host, force));
        }
        let began = Instant::now();
        let ready = match self.cluster.node_index(host) {
            Some(node) => self.cluster.wait_ready(node, self.cluster.patience).await,
            None => Err(RunError::Harness(format!("{host} is no node"))),
        };
        match ready {
            Ok(()) => (format!("{host} answers again after {} ms", began.elapsed().as_millis()), true),
            Err(e) => self.or_excused(host, (e.to_string(), false)),
        }
    }

    /// Whether a node does to its messages what it was last told to, by its own word.
    async fn measure_tampering(
        &self,
        host: &Host,
        harm: HostHarm,
        force: &Force,
        stage: Stage,
        found: &mut Found,
    ) -> (String, bool) {
        let (Ok(node), Some((_, order))) = (self.node(host), force.tampered.get(host)) else {
            return (format!("{host} was not asked to harm its messages"), false);
        };
        let (began, mut said) = (Instant::now(), self.cluster.tampered(node));
        while said.order < *order && began.elapsed() < ANSWERS {
            if force.down().any(|down| down == host) {
                return self.measure_state(host, force);
            }
            tokio::time::sleep(ANSWERS / 100).await;
            said = self.cluster.tampered(node);
        }
        let (figure, count, words) = match harm {
            HostHarm::Lie(_) => ("forged", said.forged, "were forged"),
            _ => ("stalled", said.stalled, "had to wait"),
        };
        found.figure(figure, host, count as f64);
        let does = *order > 0 && said.order >= *order;
        let so_far = format!("{count} of its messages {words}");
        (
            match (does, stage) {
                (false, _) => format!("{host} doesn't confirm what is done to its messages; {so_far}"),
                (true, Stage::Start) => format!("{host} confirms what is done to its messages"),
                (true, Stage::End) => format!("{host} treats its messages as before; {so_far}"),
            },
            does,
        )
    }

    /// For which share of the time the processes of a fault's hosts run.
    async fn measure_shares(self: &Arc<Self>, hosts: &[Host], force: &Force, stage: Stage) -> Found {
        let judged = |host, claim| if stage == Stage::End { self.or_excused(host, claim) } else { claim };
        let mut found = Found::default();
        for _ in 0..ATTEMPTS {
            let processes: Vec<_> = hosts.iter().map(|host| self.cluster.process(host)).collect();
            let watched = match blocking(move || slow::watch(&processes)).await {
                Ok(watched) => watched,
                Err(e) => return Found { wrong: vec![e.to_string()], ..Found::default() },
            };
            found = Found::default();
            for (host, seen) in hosts.iter().zip(watched) {
                if force.down().any(|down| down == host) {
                    found.claim(judged(host, self.measure_state(host, force)));
                    continue;
                }
                found.figure("stopped_share", host, seen.stopped);
                found.figure("processor_share", host, seen.used);
                let (stopped, used) = (seen.stopped * 100.0, seen.used * 100.0);
                let words =
                    format!("{host} was stopped in {stopped:.0} % of the looks, and used {used:.0} % of a processor");
                found.claim(judged(host, (words, slow::fits(&seen, force.share(host)))));
            }
            if found.wrong.is_empty() {
                break;
            }
        }
        found
    }

    /// How many lives of a node were ended.
    async fn measure_lives(&self, host: &Host, force: &Force, stage: Stage, found: &mut Found) -> (String, bool) {
        if stage == Stage::Start {
            let ended = match force.looping.get(host) {
                Some(lives) => lives.begun().await,
                None => 0,
            };
            return (format!("{host} was killed and seen gone {} so far", times(ended)), ended >= 1);
        }
        let ended = force.ended.get(host).copied().unwrap_or_default().lives;
        found.figure("lives", host, ended as f64);
        let (again, well) = self.measure_return(host, force).await;
        // One that its disk has kept from starting had no more lives to end.
        let halted = self.cluster.node_index(host).is_some_and(|node| self.cluster.conducting.lock().is_halted(node));
        let enough = if halted { 1 } else { 2 };
        (format!("{host} was killed and seen gone {}; {again}", times(ended)), well && ended >= enough)
    }

    /// What a node may have, by the kernel, against what is claimed.
    async fn measure_limit(
        self: &Arc<Self>,
        host: &Host,
        harm: HostHarm,
        force: &Force,
        stage: Stage,
        found: &mut Found,
    ) -> (String, bool) {
        let Some((resource, spare)) = spare(harm) else { return (format!("{host} was not limited"), false) };
        if stage == Stage::End {
            let Ended { lives: died, limit: before } = force.ended.get(host).copied().unwrap_or_default();
            found.figure("deaths", host, died as f64);
            let (again, well) = self.measure_return(host, force).await;
            let words =
                if died > 0 { format!("{host} died of it; {again}") } else { format!("{host} lived through it") };
            let lifted = match (self.limit_of(host, resource).0, force.limit(host, resource)) {
                (None, _) => true,
                (Some(limit), Some(others)) => limit == others,
                (Some(limit), None) => limit > before,
            };
            return match lifted {
                true => (words, well),
                false => (format!("{host} is still limited; {words}"), false),
            };
        }
        let Some(claimed) = force.limit(host, resource) else { return (format!("{host} was not limited"), false) };
        let (limit, used) = self.limit_of(host, resource);
        let (Some(limit), Some(used)) = (limit, used) else {
            // It may die of it at once.
            let died = self.cluster.process_state(host) == ProcessState::Gone && claimed < u64::MAX;
            return (format!("the process of {host} is gone"), died);
        };
        found.figure("limit", host, limit as f64);
        found.figure("used", host, used as f64);
        let most = if limit == u64::MAX { "any number of".into() } else { format!("at most {limit}") };
        let claim = format!("{host} uses {used} of {most} {}", unit(resource));
        if limit != claimed || resource != Resource::Descriptors || spare > MAX_SPARE.into() {
            return (claim, limit == claimed);
        }
        let mut knocked = Knocked { tried: 0, waiting: 0 };
        for _ in 0..ATTEMPTS {
            let Some(process) = self.cluster.process(host) else { return (claim, false) };
            // It may have closed some since it was limited, and may do so again.
            let room = limit.saturating_sub(self.limit_of(host, resource).1.unwrap_or(used));
            let often = room.clamp(spare, MAX_SPARE.into()) as u32 + KNOCKS;
            knocked = match blocking(move || Ok(process.knock(often)?)).await.and_then(|knocked| knocked) {
                Ok(knocked) => knocked,
                Err(e) => return (format!("{claim}; {e}"), false),
            };
            if knocked.waiting > 0 {
                break;
            }
        }
        let Knocked { tried, waiting } = knocked;
        found.figure("connections_waiting", host, f64::from(waiting));
        (format!("{claim}; of {tried} connections to it {waiting} were not taken in"), waiting > 0)
    }

    fn limit_of(&self, host: &Host, resource: Resource) -> (Option<u64>, Option<u64>) {
        self.cluster.with_process(host, |process| match process {
            Some(process) => (process.limit(resource).ok(), process.used(resource).ok()),
            None => (None, None),
        })
    }
}

fn times(count: u64) -> String {
    if count == 1 { "once".into() } else { format!("{count} times") }
}

fn unit(resource: Resource) -> &'static str {
    match resource {
        Resource::Memory => "bytes of memory",
        Resource::Descriptors => "open files",
    }
}
