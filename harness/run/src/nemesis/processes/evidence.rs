//! Verifies that process faults took effect and were healed.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_deploy_api::{Knocked, ProcessState, Resource};
use duress_fault::{HostHarm, Resolved};
use tokio::time::Instant;

use super::{Ended, Force, spare};
use crate::RunError;
use crate::nemesis::throttle;
use crate::nemesis::{Found, InForce, Nemesis, blocking};

/// How many connections to open beyond a node's free descriptors.
const KNOCKS: u32 = 4;
/// How long a node may take to acknowledge a tamper command.
const ANSWERS: Duration = Duration::from_secs(2);
/// How many times to try a measurement before accepting that it failed. Time slices can be late on a busy machine.
const ATTEMPTS: usize = 4;
/// With more spare descriptors than this, no connections are opened and the limit itself is the evidence.
const MAX_SPARE: u32 = 64;

impl Nemesis {
    /// Lists problems with the processes that a fault is about to affect.
    pub(in crate::nemesis) async fn wrong_processes(
        &self,
        resolved: &Resolved,
        force: &crate::nemesis::Force,
    ) -> Vec<String> {
        let mut wrong = Vec::new();
        for host in &resolved.hosts {
            // The process must be running unless another fault keeps it down.
            let (claim, ok) = self.measure_state(host, &force.processes);
            if !ok {
                wrong.push(claim);
            }
        }
        wrong
    }

    pub(in crate::nemesis) async fn measure_processes(
        self: &Arc<Self>,
        in_force: &InForce,
        harm: HostHarm,
        force: &crate::nemesis::Force,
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

    /// Compares the state of a process with its expected state.
    fn measure_state(&self, host: &Host, force: &Force) -> (String, bool) {
        let state = self.cluster.process_state(host);
        let ok = if force.looping.contains_key(host) {
            // Any state is possible in a crash loop.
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

    /// Accepts a failed measurement after a heal if the node is down for another recorded reason.
    fn or_excused(&self, host: &Host, (words, ok): (String, bool)) -> (String, bool) {
        let node = self.cluster.node_index(host).filter(|_| !ok);
        match node.and_then(|node| self.cluster.why_down(node)) {
            Some(why) => (format!("{host} has no process, for {why}"), true),
            None => (words, ok),
        }
    }

    /// Verifies that a healed node becomes ready.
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

    /// Verifies that a node has acknowledged its latest tamper command.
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

    /// Measures the share of time for which the processes of a fault's hosts run.
    async fn measure_shares(self: &Arc<Self>, hosts: &[Host], force: &Force, stage: Stage) -> Found {
        let judged = |host, claim| if stage == Stage::End { self.or_excused(host, claim) } else { claim };
        let mut found = Found::default();
        for _ in 0..ATTEMPTS {
            let processes: Vec<_> = hosts.iter().map(|host| self.cluster.process(host)).collect();
            let watched = match blocking(move || throttle::watch(&processes)).await {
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
                found.claim(judged(host, (words, throttle::fits(&seen, force.share(host)))));
            }
            if found.wrong.is_empty() {
                break;
            }
        }
        found
    }

    /// Verifies a crash loop by its number of kills.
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
        // A node whose disk prevents it from starting can be killed only once.
        let halted = self.cluster.node_index(host).is_some_and(|node| self.cluster.conducting.lock().is_halted(node));
        let enough = if halted { 1 } else { 2 };
        (format!("{host} was killed and seen gone {}; {again}", times(ended)), well && ended >= enough)
    }

    /// Compares the limit that the kernel reports with the expected one.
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
            // The limit may kill the node immediately.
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
            // The node may have closed descriptors since the limit was set, and may do so again.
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
