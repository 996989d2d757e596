//! Address changes: a node is killed, renumbered when the fault heals, and probed at both addresses. Without
//! DNS, a failover keeps the address, as one behind a virtual IP address does.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_fault::{Effect, HostFault, ResolvedFault};

use super::links::EXTRA_WAITS;
use super::{FaultFindings, InjectedFault, Nemesis, blocking};
use crate::RunError;

/// An address that does not reply within this time counts as dead.
const PROBE_TIMEOUT: Duration = Duration::from_millis(150);

impl Nemesis {
    /// Whether the nodes can be notified of each other's new addresses.
    pub(super) fn can_move(&self, resolved: &ResolvedFault) -> bool {
        resolved.hosts.iter().all(|host| self.cluster.node_index(host).is_some_and(|node| self.cluster.can_move(node)))
    }

    /// Gives the hosts their new addresses, if the fault has any.
    pub(super) async fn move_hosts(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        state: &mut super::FaultState,
    ) -> Result<(), RunError> {
        if !matches!(resolved.effect, Effect::Hosts(HostFault::NewAddress | HostFault::Failover)) {
            return Ok(());
        }
        let keeps_address = resolved.effect == Effect::Hosts(HostFault::Failover) && self.cluster.dns.is_none();
        state.moved.retain(|host, _| !resolved.hosts.contains(host));
        for host in resolved.hosts.iter().filter(|_| !keeps_address) {
            let cluster = self.cluster.clone();
            let node = self.node(host)?;
            let moved = blocking(move || cluster.renumber(node)).await??;
            state.moved.insert(host.clone(), moved);
        }
        Ok(())
    }

    /// Verifies that the nodes are down or, after the heal, reachable only at their new addresses.
    pub(super) async fn measure_moves(
        self: &Arc<Self>,
        active: &InjectedFault,
        state: &super::FaultState,
        stage: Stage,
    ) -> Result<FaultFindings, RunError> {
        let mut findings = self.measure_processes(active, HostFault::Kill, state, stage).await;
        if stage == Stage::End {
            for host in &active.resolved.hosts {
                if let Some((old, new)) = state.moved.get(host).copied() {
                    let nemesis = self.clone();
                    let witness = self.witness(host, state);
                    let host = host.clone();
                    findings.record(blocking(move || nemesis.verify_address(&host, &witness, old, new)).await??);
                }
            }
        }
        Ok(findings)
    }

    /// Picks another host with fault-free links to probe `host` from. Falls back to `host` itself if other faults
    /// isolate it.
    fn witness(&self, host: &Host, state: &super::FaultState) -> Host {
        let mut others = self.cluster.node_names.iter().chain(&self.cluster.client_hosts.names);
        others.find(|other| *other != host && state.links.is_open_between(host, other)).unwrap_or(host).clone()
    }

    /// Whether the witness finds a host at its new address and not at the old one.
    fn verify_address(
        &self,
        host: &Host,
        witness: &Host,
        old: Ipv4Addr,
        new: Ipv4Addr,
    ) -> Result<(String, bool), RunError> {
        let site = &self.cluster.site;
        for timeout in EXTRA_WAITS.map(|longer| PROBE_TIMEOUT + self.cluster.timeouts.scaled(longer)) {
            if site.answers(witness, new, timeout)? {
                let gone = !site.answers(witness, old, timeout)?;
                let still = if gone { "is unreachable" } else { "is still reachable" };
                let prober = if witness == host { "itself (other faults isolate it)" } else { witness };
                return Ok((format!("{host} is reachable from {prober} at {new}, and {old} {still}"), gone));
            }
        }
        Ok((format!("{witness} cannot reach {host} at {new}"), false))
    }
}
