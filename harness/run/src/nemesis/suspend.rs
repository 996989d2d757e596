//! Suspends hosts like a virtual machine that is migrated, or saved and restored. The host and its clocks stop, then
//! resume with no sign that time has passed.
//!
//! A suspension combines a clock freeze with a process pause. Hosts that are virtual machines are also suspended as a
//! whole, so that their kernels stop responding.

use std::sync::Arc;

use duress_core::history::Stage;
use duress_deploy_api::clocks::Clock;
use duress_deploy_api::{Error, ProcessState};
use duress_fault::{ClockChange, Clocks, HostHarm, Resolved};

use super::{Force, Found, InForce, Nemesis, blocking, release};
use crate::RunError;
use crate::clock_skew::{self, Skew};

/// The clock skew during a suspension.
const STAND: (Clocks, ClockChange) = (Clocks::All, ClockChange::Freeze);
/// The skew after resuming: the clocks run at the normal rate but stay behind.
const RUN: (Clocks, ClockChange) = (Clocks::All, ClockChange::Rate(0));

impl Nemesis {
    pub(super) async fn suspend(
        self: &Arc<Self>,
        resolved: &Resolved,
        force: &mut Force,
        real: bool,
    ) -> Result<(), RunError> {
        for host in &resolved.hosts {
            if let Some(process) = self.cluster.process_id(host) {
                force.suspended.insert(host.clone(), process);
            }
        }
        self.skew_clocks(&self.with_own_clocks(resolved), STAND, real).await?;
        self.harm_processes(resolved, HostHarm::Stop, force, real).await?;
        if real { self.stand_still(resolved, force, true).await } else { Ok(()) }
    }

    /// Restricts a fault to the hosts with per-process clocks. A machine's clocks stop with the machine.
    fn with_own_clocks(&self, resolved: &Resolved) -> Resolved {
        let mut resolved = resolved.clone();
        resolved.hosts.retain(|host| !clock_skew::of_machine(&*self.cluster.site, host));
        resolved
    }

    /// Suspends or resumes the nodes' virtual machines, if any. Another fault may keep a machine suspended.
    async fn stand_still(
        self: &Arc<Self>,
        resolved: &Resolved,
        force: &mut Force,
        still: bool,
    ) -> Result<(), RunError> {
        for host in resolved.hosts.iter().filter(|host| self.cluster.node_index(host).is_some()) {
            if still {
                *force.standing.entry(host.clone()).or_default() += 1;
            } else {
                release(&mut force.standing, host);
            }
            let (cluster, name, still) = (self.cluster.clone(), host.clone(), force.standing.contains_key(host));
            let stand = move || cluster.site.machines().map_or(Ok(()), |machines| machines.stand_still(&name, still));
            blocking(stand).await??;
        }
        Ok(())
    }

    pub(super) async fn go_on(self: &Arc<Self>, resolved: &Resolved, force: &mut Force) -> Result<(), RunError> {
        self.stand_still(resolved, force, false).await?;
        let skewed = self.with_own_clocks(resolved);
        for host in &skewed.hosts {
            let (clocks, change) = RUN;
            // An active skew prevents the clocks from being reset to true time.
            self.cluster.skews.add(host, Skew { clocks, change, before: None, trouble: None, sabotaged: false });
        }
        self.mend_clocks(&skewed, STAND).await?;
        self.mend_processes(resolved, HostHarm::Stop, force).await
    }

    pub(super) async fn measure_suspended(self: &Arc<Self>, in_force: &InForce, force: &Force, stage: Stage) -> Found {
        let mut found = self.measure_processes(in_force, HostHarm::Stop, force, stage).await;
        if stage == Stage::Start {
            for host in force.standing.keys().filter(|host| in_force.resolved.hosts.contains(host)) {
                let (cluster, name) = (self.cluster.clone(), host.clone());
                let look = move || cluster.site.machines().map(|machines| machines.stands_still(&name)).transpose();
                match blocking(look).await.and_then(|still| Ok(still?)) {
                    Ok(Some(true)) => found.seen.push(format!("the machine of {host} stands still")),
                    Ok(Some(false)) => found.wrong.push(format!("the machine of {host} runs")),
                    // The host is not a virtual machine.
                    Ok(None) => {}
                    Err(error) => found.wrong.push(format!("the machine of {host} can't be looked at: {error}")),
                }
            }
            return found;
        }
        for host in &in_force.resolved.hosts {
            // A restarted process sees the true time.
            let process = self.cluster.process_id(host).filter(|process| force.suspended.get(host) == Some(process));
            let Some(process) = process.filter(|_| self.cluster.process_state(host) == ProcessState::Running) else {
                continue;
            };
            let (cluster, name) = (self.cluster.clone(), host.clone());
            let read = move || {
                let state = cluster.site.clocks().map_err(Error::from)?.read(&name, process)?;
                // The machine's own clocks may be behind too.
                let machines = cluster.site.machines().map(|machines| machines.stood_still(&name)).transpose()?;
                Ok::<_, Error>((state, machines.unwrap_or_default()))
            };
            match blocking(read).await.and_then(|read| Ok(read?)) {
                Ok((state, machine)) => {
                    let behind = machine.as_secs_f64() * 1e3 - state.of(Clock::Monotonic).ahead_ns as f64 / 1e6;
                    found.figure("behind_ms", host, behind);
                    found.claim((format!("the clocks of {host} are {behind:.3} ms behind"), behind > 0.0));
                }
                Err(error) => found.wrong.push(format!("the clocks of {host} can't be read: {error}")),
            }
        }
        found
    }
}
