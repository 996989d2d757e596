//! Lets faults stop or kill a process that waits for a stalled disk, and therefore reacts to no signal.

use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::disks::{DiskEffect, DiskRule, MAX_PROBE_DELAY};
use duress_fault::{AdminFault, Effect, HostFault, ResolvedFault};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::super::{FaultState, Nemesis, blocking, data};
use crate::{RunError, tasks};

/// A disk drops the calls of a killed thread. It cannot attribute those that the kernel makes for a process, as for
/// asynchronous I/O, so a stall is lifted if a kill takes this long.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

/// A stall that is lifted, or will be unless the sender is dropped first.
pub(in crate::nemesis) struct LiftedStall {
    host: Host,
    timer: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Nemesis {
    /// Lifts the stalls of the nodes that a fault is about to kill or stop, so that it takes effect on time.
    pub(in crate::nemesis) async fn lift_stalls(
        &self,
        resolved: &ResolvedFault,
        state: &FaultState,
    ) -> Result<Vec<LiftedStall>, RunError> {
        let after = match &resolved.effect {
            Effect::Hosts(HostFault::Stop) => Duration::ZERO,
            Effect::Hosts(
                HostFault::Kill | HostFault::NewAddress | HostFault::Failover | HostFault::PowerLoss { .. },
            ) => KILL_TIMEOUT,
            Effect::Admin(AdminFault::Data(fault)) if data::kills(fault) => Duration::ZERO,
            _ => return Ok(Vec::new()),
        };
        let mut lifted = Vec::new();
        for host in &resolved.hosts {
            lifted.extend(self.lift_stall(host, self.cluster.timeouts.scaled(after), state).await?);
        }
        Ok(lifted)
    }

    /// Lifts the stall of one node, if it has one. Its waiting calls then take effect.
    pub(in crate::nemesis) async fn lift_stall(
        &self,
        host: &Host,
        after: Duration,
        state: &FaultState,
    ) -> Result<Option<LiftedStall>, RunError> {
        let stalls = |rule: &DiskRule| matches!(rule.effect, DiskEffect::Delay(by) if by > MAX_PROBE_DELAY);
        let is_stalled =
            state.disks.conditions(host).slow > MAX_PROBE_DELAY || state.disks.rules(host).iter().any(stalls);
        // The simulator can stop a process in the middle of a call.
        if !is_stalled || self.is_simulated || self.disk(host)?.is_off() {
            return Ok(None);
        }
        let lift = state.disks.setter(host, self.disk(host)?, MAX_PROBE_DELAY);
        if after.is_zero() {
            blocking(lift).await??;
            return Ok(Some(LiftedStall { host: host.clone(), timer: None }));
        }
        let (cancel, cancelled) = oneshot::channel();
        let timer = tasks::spawn(async move {
            if tokio::time::timeout(after, cancelled).await.is_err() {
                // After a failure, the kill reports that the process is still alive.
                let _ = blocking(lift).await;
            }
        });
        Ok(Some(LiftedStall { host: host.clone(), timer: Some((cancel, timer)) }))
    }

    /// Undoes [`lift_stalls`](Self::lift_stalls).
    pub(in crate::nemesis) async fn restore_stalls(
        &self,
        stalls: Vec<LiftedStall>,
        state: &FaultState,
    ) -> Result<(), RunError> {
        for LiftedStall { host, timer } in stalls {
            if let Some((cancel, timer)) = timer {
                drop(cancel);
                timer.await.map_err(|error| RunError::Harness(error.to_string()))?;
            }
            self.apply_faults(&host, &state.disks).await?;
        }
        Ok(())
    }
}
