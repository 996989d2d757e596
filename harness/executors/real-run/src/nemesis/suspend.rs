//! Suspends hosts like a virtual machine that is migrated, or saved and restored. The host and its clocks stop, then
//! resume with no sign that time has passed.
//!
//! A suspension combines a clock freeze with a process pause. Hosts that are virtual machines are also suspended as a
//! whole, so that their kernels stop responding.

use std::sync::Arc;

use duress_core::history::Stage;
use duress_deploy_api::clocks::Clock;
use duress_deploy_api::{Error, ProcessState};
use duress_fault::{ClockChange, Clocks, HostFault, ResolvedFault};

use super::{FaultFindings, FaultState, InjectedFault, Nemesis, blocking, release};
use crate::RunError;
use crate::clock_skew::{self, ActiveSkew};

/// The clock skew during a suspension.
const FROZEN: (Clocks, ClockChange) = (Clocks::All, ClockChange::Freeze);
/// The skew after resuming: the clocks run at the normal rate but stay behind.
const RESUMED: (Clocks, ClockChange) = (Clocks::All, ClockChange::Rate(0));

impl Nemesis {
    pub(super) async fn suspend(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        faults: &mut FaultState,
        real: bool,
    ) -> Result<(), RunError> {
        for host in &resolved.hosts {
            if let Some(process) = self.cluster.process_id(host) {
                // An earlier clock fault may have left the monotonic clock ahead.
                let cluster = self.cluster.clone();
                let name = host.clone();
                let state = blocking(move || cluster.site.clocks().ok()?.read(&name, process).ok()).await?;
                let lead_ns = state.map_or(0, |state| state.reading(Clock::Monotonic).ahead_ns.max(0));
                faults.suspended.insert(host.clone(), (process, lead_ns));
            }
        }
        self.skew_clocks(&self.with_own_clocks(resolved), FROZEN, real).await?;
        self.inject_process_fault(resolved, HostFault::Stop, faults, real).await?;
        if real { self.set_machines_suspended(resolved, faults, true).await } else { Ok(()) }
    }

    /// Restricts a fault to the hosts with per-process clocks. A machine's clocks stop with the machine.
    fn with_own_clocks(&self, resolved: &ResolvedFault) -> ResolvedFault {
        let mut resolved = resolved.clone();
        resolved.hosts.retain(|host| !clock_skew::is_machine_wide(&*self.cluster.site, host));
        resolved
    }

    /// Suspends or resumes the nodes' virtual machines, if any. Another fault may keep a machine suspended.
    async fn set_machines_suspended(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        faults: &mut FaultState,
        suspended: bool,
    ) -> Result<(), RunError> {
        for host in resolved.hosts.iter().filter(|host| self.cluster.node_index(host).is_some()) {
            if suspended {
                *faults.suspended_machines.entry(host.clone()).or_default() += 1;
            } else {
                release(&mut faults.suspended_machines, host);
            }
            let cluster = self.cluster.clone();
            let name = host.clone();
            let suspended = faults.suspended_machines.contains_key(host);
            let apply =
                move || cluster.site.machines().map_or(Ok(()), |machines| machines.stand_still(&name, suspended));
            blocking(apply).await??;
        }
        Ok(())
    }

    pub(super) async fn resume(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        faults: &mut FaultState,
    ) -> Result<(), RunError> {
        self.set_machines_suspended(resolved, faults, false).await?;
        let skewed = self.with_own_clocks(resolved);
        for host in &skewed.hosts {
            let (clocks, change) = RESUMED;
            // An active skew prevents the clocks from being reset to true time.
            self.cluster.skews.add(host, ActiveSkew { clocks, change, problems: Vec::new(), sabotaged: false });
        }
        self.heal_clocks(&skewed, FROZEN).await?;
        self.heal_process_fault(resolved, HostFault::Stop, faults).await
    }

    pub(super) async fn measure_suspended(
        self: &Arc<Self>,
        active: &InjectedFault,
        faults: &FaultState,
        stage: Stage,
    ) -> FaultFindings {
        let mut findings = self.measure_processes(active, HostFault::Stop, faults, stage).await;
        if stage == Stage::Start {
            for host in active.resolved.hosts.iter().filter(|host| faults.suspended_machines.contains_key(*host)) {
                let cluster = self.cluster.clone();
                let name = host.clone();
                let query = move || cluster.site.machines().map(|machines| machines.stands_still(&name)).transpose();
                match blocking(query).await.and_then(|suspended| Ok(suspended?)) {
                    Ok(Some(true)) => findings.confirmed.push(format!("the VM of {host} is suspended")),
                    Ok(Some(false)) => findings.problems.push(format!("the VM of {host} is running")),
                    // The host is not a virtual machine.
                    Ok(None) => {}
                    Err(error) => findings.problems.push(format!("cannot query the VM of {host}: {error}")),
                }
            }
            return findings;
        }
        for host in &active.resolved.hosts {
            let Some(&(suspended, lead_ns)) = faults.suspended.get(host) else { continue };
            // A restarted process sees the true time.
            let process = self.cluster.process_id(host).filter(|process| *process == suspended);
            let Some(process) = process.filter(|_| self.cluster.process_state(host) == ProcessState::Running) else {
                continue;
            };
            let cluster = self.cluster.clone();
            let name = host.clone();
            let read = move || {
                let state = cluster.site.clocks().map_err(Error::from)?.read(&name, process)?;
                // The machine's own clocks may be behind too.
                let machines = cluster.site.machines().map(|machines| machines.stood_still(&name)).transpose()?;
                Ok::<_, Error>((state, machines.unwrap_or_default()))
            };
            match blocking(read).await.and_then(|read| Ok(read?)) {
                Ok((state, machine)) => {
                    let lost_ns = lead_ns - state.reading(Clock::Monotonic).ahead_ns;
                    let behind = machine.as_secs_f64() * 1e3 + lost_ns as f64 / 1e6;
                    findings.add_metric("behind_ms", host, behind);
                    findings.record((format!("the clocks of {host} are {behind:.3} ms behind"), behind > 0.0));
                }
                Err(error) => findings.problems.push(format!("the clocks of {host} cannot be read: {error}")),
            }
        }
        findings
    }
}
