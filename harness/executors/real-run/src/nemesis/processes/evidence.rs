//! Verifies that process faults took effect and were healed.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_deploy_api::{AcceptProbe, ProcessState, Resource};
use duress_fault::{HostFault, ResolvedFault};
use tokio::time::Instant;

use super::{HealedFault, ProcessFaultState, spare};
use crate::nemesis::throttle;
use crate::nemesis::{FaultFindings, InjectedFault, Nemesis, blocking};

/// How many connections to open beyond a node's free descriptors.
const EXTRA_CONNECTIONS: u32 = 4;
/// How long a node may take to acknowledge a tamper command.
const ACK_TIMEOUT: Duration = Duration::from_secs(2);
/// How many times to try a measurement before accepting that it failed. Time slices can be late on a busy machine.
const ATTEMPTS: usize = 4;
/// With more spare descriptors than this, no connections are opened and the limit itself is the evidence.
const MAX_SPARE: u32 = 64;

impl Nemesis {
    /// Lists problems with the processes that a fault is about to affect.
    pub(in crate::nemesis) async fn process_problems(
        &self,
        resolved: &ResolvedFault,
        faults: &crate::nemesis::FaultState,
    ) -> Vec<String> {
        let mut problems = Vec::new();
        for host in &resolved.hosts {
            // The process must be running unless another fault keeps it down.
            let (claim, ok) = self.measure_state(host, &faults.processes);
            if !ok {
                problems.push(claim);
            }
        }
        problems
    }

    pub(in crate::nemesis) async fn measure_processes(
        self: &Arc<Self>,
        active: &InjectedFault,
        fault: HostFault,
        faults: &crate::nemesis::FaultState,
        stage: Stage,
    ) -> FaultFindings {
        let faults = &faults.processes;
        if let HostFault::Slow(_) = fault {
            return self.measure_shares(&active.resolved.hosts, faults, stage).await;
        }
        let mut findings = FaultFindings::default();
        for host in &active.resolved.hosts {
            let claim = match (fault, stage) {
                (HostFault::CrashLoop { .. }, _) => {
                    self.measure_crash_loop(active.number, host, faults, stage, &mut findings).await
                }
                (HostFault::Memory { .. } | HostFault::Descriptors { .. }, _) => {
                    self.measure_limit(active.number, host, fault, faults, stage, &mut findings).await
                }
                (HostFault::Lie(_) | HostFault::Stall(_), _) => {
                    self.measure_tampering(host, fault, faults, stage, &mut findings).await
                }
                (HostFault::Shutdown | HostFault::Recreate, Stage::Start) => {
                    let (state, ok) = self.measure_state(host, faults);
                    (faults.stopped.get(host).map_or(state.clone(), |outcome| format!("{outcome}; {state}")), ok)
                }
                (HostFault::Stop, Stage::End) => self.or_excused(host, self.measure_state(host, faults)),
                (_, Stage::Start) => self.measure_state(host, faults),
                (_, Stage::End) => self.measure_return(host, faults).await,
            };
            findings.record(claim);
        }
        findings
    }

    /// Compares the state of a process with its expected state.
    fn measure_state(&self, host: &Host, faults: &ProcessFaultState) -> (String, bool) {
        let state = self.cluster.process_state(host);
        let ok = if faults.looping.contains_key(host) {
            // Any state is possible in a crash loop.
            true
        } else if faults.crashed.contains_key(host) || self.is_halted(host) {
            state == ProcessState::Gone
        } else if state == ProcessState::Gone {
            self.cluster.node_index(host).is_some_and(|node| self.cluster.members.maintenance_reason(node).is_some())
        } else if faults.paused.contains_key(host) {
            state == ProcessState::Stopped
        } else if faults.slowed.contains_key(host) {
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
    fn or_excused(&self, host: &Host, (description, ok): (String, bool)) -> (String, bool) {
        let node = self.cluster.node_index(host).filter(|_| !ok);
        match node.and_then(|node| self.cluster.down_reason(node)) {
            Some(why) => (format!("{host} has no process, because {why}"), true),
            None => (description, ok),
        }
    }

    /// Verifies that a healed node becomes ready.
    async fn measure_return(&self, host: &Host, faults: &ProcessFaultState) -> (String, bool) {
        if faults.is_down(host) {
            return self.or_excused(host, self.measure_state(host, faults));
        }
        let began = Instant::now();
        let Some(node) = self.cluster.node_index(host) else { return self.measure_state(host, faults) };
        match self.cluster.wait_ready(node, self.cluster.timeouts.ready).await {
            Ok(()) => (format!("{host} is ready again after {} ms", began.elapsed().as_millis()), true),
            Err(e) => self.or_excused(host, (e.to_string(), false)),
        }
    }

    /// Verifies that a node has acknowledged its latest tamper command.
    async fn measure_tampering(
        &self,
        host: &Host,
        fault: HostFault,
        faults: &ProcessFaultState,
        stage: Stage,
        findings: &mut FaultFindings,
    ) -> (String, bool) {
        let (Ok(node), Some((_, sequence))) = (self.node(host), faults.tampered.get(host)) else {
            return (format!("{host} was sent no tamper command"), false);
        };
        let began = Instant::now();
        let mut reported = self.cluster.tampered(node);
        while reported.order < *sequence && began.elapsed() < self.cluster.timeouts.scaled(ACK_TIMEOUT) {
            if faults.is_down(host) {
                return self.measure_state(host, faults);
            }
            tokio::time::sleep(ACK_TIMEOUT / 100).await;
            reported = self.cluster.tampered(node);
        }
        let (metric, count, description) = match fault {
            HostFault::Lie(_) => ("forged", reported.forged, "were forged"),
            _ => ("stalled", reported.stalled, "were stalled"),
        };
        findings.add_metric(metric, host, count as f64);
        let acknowledged = *sequence > 0 && reported.order >= *sequence;
        let so_far = format!("{count} of its messages {description}");
        (
            match (acknowledged, stage) {
                (false, _) => format!("{host} did not acknowledge the tamper command; {so_far}"),
                (true, Stage::Start) => format!("{host} acknowledged the tamper command"),
                (true, Stage::End) => format!("{host} stopped tampering; {so_far}"),
            },
            acknowledged,
        )
    }

    /// Measures the share of time for which the processes of a fault's hosts run.
    async fn measure_shares(
        self: &Arc<Self>,
        hosts: &[Host],
        faults: &ProcessFaultState,
        stage: Stage,
    ) -> FaultFindings {
        let excuse = |host, claim| if stage == Stage::End { self.or_excused(host, claim) } else { claim };
        let mut findings = FaultFindings::default();
        for _ in 0..ATTEMPTS {
            let processes: Vec<_> = hosts.iter().map(|host| self.cluster.process(host)).collect();
            let watched = match blocking(move || throttle::watch(&processes)).await {
                Ok(watched) => watched,
                Err(e) => return FaultFindings { problems: vec![e.to_string()], ..FaultFindings::default() },
            };
            findings = FaultFindings::default();
            for (host, seen) in hosts.iter().zip(watched) {
                if faults.is_down(host) {
                    findings.record(excuse(host, self.measure_state(host, faults)));
                    continue;
                }
                findings.add_metric("stopped_share", host, seen.stopped);
                findings.add_metric("processor_share", host, seen.used);
                let stopped = seen.stopped * 100.0;
                let used = seen.used * 100.0;
                let description =
                    format!("{host} was stopped in {stopped:.0} % of samples, and used {used:.0} % of a CPU");
                findings.record(excuse(host, (description, throttle::fits(&seen, faults.share(host)))));
            }
            if findings.problems.is_empty() {
                break;
            }
        }
        findings
    }

    /// Verifies a crash loop by its number of kills.
    async fn measure_crash_loop(
        &self,
        number: u64,
        host: &Host,
        faults: &ProcessFaultState,
        stage: Stage,
        findings: &mut FaultFindings,
    ) -> (String, bool) {
        if stage == Stage::Start {
            let ended = match faults.looping.get(host).into_iter().flatten().find(|one| one.fault == number) {
                Some(crash_loop) => crash_loop.wait_for_first_kill(&self.cluster).await,
                None => 0,
            };
            return (format!("{host} was killed {} so far", times(ended)), ended >= 1);
        }
        let ended = faults.ended.get(&(number, host.clone())).copied().unwrap_or_default().kills;
        findings.add_metric("lives", host, ended as f64);
        let (recovery, recovered) = self.measure_return(host, faults).await;
        // A node whose disk prevents it from starting can be killed only once.
        let halted = self.cluster.node_index(host).is_some_and(|node| self.cluster.scheduler.lock().is_halted(node));
        let enough = if halted { 1 } else { 2 };
        (format!("{host} was killed {}; {recovery}", times(ended)), recovered && ended >= enough)
    }

    /// Compares the limit that the kernel reports with the expected one.
    async fn measure_limit(
        self: &Arc<Self>,
        number: u64,
        host: &Host,
        fault: HostFault,
        faults: &ProcessFaultState,
        stage: Stage,
        findings: &mut FaultFindings,
    ) -> (String, bool) {
        let Some((resource, spare)) = spare(fault) else { return (format!("{host} was not limited"), false) };
        if stage == Stage::End {
            let HealedFault { kills: died, limit: before } =
                faults.ended.get(&(number, host.clone())).copied().unwrap_or_default();
            findings.add_metric("deaths", host, died as f64);
            let (recovery, recovered) = self.measure_return(host, faults).await;
            let description = if died > 0 {
                format!("{host} exited under the limit; {recovery}")
            } else {
                format!("{host} survived the limit")
            };
            let lifted = match (self.limit_of(host, resource).0, faults.limit(host, resource)) {
                (None, _) => true,
                (Some(limit), Some(others)) => limit == others,
                (Some(limit), None) => limit > before,
            };
            return match lifted {
                true => (description, recovered),
                false => (format!("{host} is still limited; {description}"), false),
            };
        }
        let Some(claimed) = faults.limit(host, resource) else { return (format!("{host} was not limited"), false) };
        let (limit, used) = self.limit_of(host, resource);
        let (Some(limit), Some(used)) = (limit, used) else {
            // The limit may kill the node immediately.
            let died = self.cluster.process_state(host) == ProcessState::Gone && claimed < u64::MAX;
            return (format!("the process of {host} is gone"), died);
        };
        findings.add_metric("limit", host, limit as f64);
        findings.add_metric("used", host, used as f64);
        let bound = if limit == u64::MAX { "unlimited".into() } else { format!("at most {limit}") };
        let claim = format!("{host} uses {used} of {bound} {}", unit(resource));
        if limit != claimed || resource != Resource::Descriptors || spare > MAX_SPARE.into() {
            return (claim, limit == claimed);
        }
        let mut probe = AcceptProbe { tried: 0, waiting: 0 };
        for _ in 0..ATTEMPTS {
            let Some(process) = self.cluster.process(host) else { return (claim, false) };
            // The node may have closed descriptors since the limit was set, and may do so again.
            let room = limit.saturating_sub(self.limit_of(host, resource).1.unwrap_or(used));
            let connections = room.clamp(spare, MAX_SPARE.into()) as u32 + EXTRA_CONNECTIONS;
            probe = match blocking(move || Ok(process.knock(connections)?)).await.and_then(|probe| probe) {
                Ok(probe) => probe,
                Err(e) => return (format!("{claim}; {e}"), false),
            };
            if probe.waiting > 0 {
                break;
            }
        }
        let AcceptProbe { tried, waiting } = probe;
        findings.add_metric("connections_waiting", host, f64::from(waiting));
        (format!("{claim}; {waiting} of {tried} connections were not accepted"), waiting > 0)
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
