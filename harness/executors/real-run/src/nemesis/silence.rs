//! Takes hosts off the network while their machines are powered off or suspended.
//!
//! The kernel under a killed or stopped process would go on closing, refusing and acknowledging connections. A machine
//! that is off or suspended does none of that, so its peers can only time out.

use std::collections::BTreeSet;
use std::sync::Arc;

use duress_core::history::{Host, Stage};
use duress_deploy_api::links::Link;
use duress_fault::{Effect, HostFault, LinkFault, ResolvedFault};

use super::{FaultFindings, FaultState, InjectedFault, Nemesis, blocking};
use crate::RunError;

/// Whether a fault stops its hosts' kernels.
fn silences(resolved: &ResolvedFault) -> bool {
    matches!(resolved.effect, Effect::Hosts(HostFault::PowerLoss { .. } | HostFault::Failover | HostFault::Suspend))
}

impl Nemesis {
    /// The partition that isolates each of a fault's hosts, if the fault silences them and the backend can cut links.
    pub(super) fn isolation(&self, resolved: &ResolvedFault) -> Option<ResolvedFault> {
        if !silences(resolved) || self.cluster.site.links().is_err() {
            return None;
        }
        let both_ways = |a: &Host, b: &Host| [(a.clone(), b.clone()), (b.clone(), a.clone())];
        let mut links: BTreeSet<Link> = BTreeSet::new();
        for host in &resolved.hosts {
            let others =
                self.cluster.node_names.iter().chain(&self.cluster.client_hosts.names).filter(|other| *other != host);
            links.extend(others.flat_map(|other| both_ways(host, other)));
        }
        // Links between client hosts carry nothing, and some backends cannot filter them.
        links.retain(|(from, to)| [from, to].iter().any(|host| self.cluster.node_index(host).is_some()));
        Some(ResolvedFault { effect: Effect::Links(LinkFault::Cut), links, port: None, ..resolved.clone() })
    }

    /// Cuts the hosts' links. This precedes the rest of the fault, so that no host sees another's processes end.
    pub(super) async fn silence(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        state: &mut FaultState,
        real: bool,
    ) -> Result<(), RunError> {
        let Some(isolation) = self.isolation(resolved) else { return Ok(()) };
        self.inject_link_fault(&isolation, LinkFault::Cut, state, real).await
    }

    /// After a power loss or a failover, makes the hosts' kernels forget all connections. Their links must still be cut.
    pub(super) async fn forget_connections(
        self: &Arc<Self>,
        active: &InjectedFault,
        state: &mut FaultState,
    ) -> Result<(), RunError> {
        let Some(isolation) = self.isolation(&active.resolved) else { return Ok(()) };
        if let Effect::Hosts(HostFault::PowerLoss { .. } | HostFault::Failover) = active.resolved.effect {
            let cluster = self.cluster.clone();
            let hosts = isolation.hosts.clone();
            let forget = move || hosts.iter().map(|host| cluster.site.forget_connections(host)).sum();
            state.forgotten_connections.insert(active.number, blocking(forget).await?);
        }
        Ok(())
    }

    /// Restores the hosts' links.
    pub(super) async fn end_silence(
        self: &Arc<Self>,
        active: &InjectedFault,
        state: &mut FaultState,
    ) -> Result<(), RunError> {
        let Some(isolation) = self.isolation(&active.resolved) else { return Ok(()) };
        self.heal_link_fault(&isolation, LinkFault::Cut, state).await
    }

    /// Adds the evidence that the hosts' own frames were dropped. Probes would take longer than a short outage lasts.
    pub(super) async fn measure_silence(
        self: &Arc<Self>,
        active: &InjectedFault,
        state: &FaultState,
        stage: Stage,
        findings: &mut FaultFindings,
    ) -> Result<(), RunError> {
        let Some(isolation) = self.isolation(&active.resolved) else {
            if silences(&active.resolved) && stage == Stage::Start {
                findings.problems.push("the backend cannot cut links, so the hosts' kernels still respond".into());
            }
            return Ok(());
        };
        findings.problems.extend(self.rule_problems(&isolation, &state.links).await?);
        let dropped = self.affected_frames(&isolation).await?.saturating_sub(active.affected_before);
        findings.metrics.insert("frames_dropped".into(), dropped as f64);
        findings.confirmed.push(match stage {
            Stage::Start => format!("{} links are silent", isolation.links.len()),
            Stage::End => format!("{dropped} frames dropped"),
        });
        match state.forgotten_connections.get(&active.number) {
            Some(Ok(count)) => {
                findings.metrics.insert("connections_forgotten".into(), *count as f64);
                findings.confirmed.push(format!("{count} connections forgotten"));
            }
            Some(Err(error)) => findings.problems.push(error.to_string()),
            None => {}
        }
        Ok(())
    }
}
