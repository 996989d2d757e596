//! Address changes: a node is killed, renumbered when the fault heals, and probed at both addresses.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_fault::{HostHarm, Resolved};

use super::links::LONGER_WAITS;
use super::{Found, InForce, Nemesis, blocking};
use crate::RunError;

/// An address that does not reply within this time counts as dead.
const SILENCE: Duration = Duration::from_millis(150);

impl Nemesis {
    /// Whether the nodes can be notified of each other's new addresses.
    pub(super) fn can_move(&self, resolved: &Resolved) -> bool {
        resolved.hosts.iter().all(|host| self.cluster.node_index(host).is_some_and(|node| self.cluster.can_move(node)))
    }

    /// Moves the hosts and starts their nodes again.
    pub(super) async fn move_nodes(
        self: &Arc<Self>,
        resolved: &Resolved,
        force: &mut super::Force,
    ) -> Result<(), RunError> {
        for host in &resolved.hosts {
            let (cluster, node) = (self.cluster.clone(), self.node(host)?);
            let moved = blocking(move || cluster.renumber(node)).await??;
            force.moved.insert(host.clone(), moved);
        }
        self.mend_processes(resolved, HostHarm::Kill, force).await
    }

    /// Verifies that the nodes are down or, after the heal, reachable only at their new addresses.
    pub(super) async fn measure_moves(
        self: &Arc<Self>,
        in_force: &InForce,
        force: &super::Force,
        stage: Stage,
    ) -> Result<Found, RunError> {
        let mut found = self.measure_processes(in_force, HostHarm::Kill, force, stage).await;
        if stage == Stage::End {
            for host in &in_force.resolved.hosts {
                if let Some((old, new)) = force.moved.get(host).copied() {
                    let (nemesis, witness, host) = (self.clone(), self.witness(host, force), host.clone());
                    found.claim(blocking(move || nemesis.seen_at(&host, &witness, old, new)).await??);
                }
            }
        }
        Ok(found)
    }

    /// Picks another host with fault-free links to probe `host` from. Falls back to `host` itself if other faults
    /// isolate it.
    fn witness(&self, host: &Host, force: &super::Force) -> Host {
        let mut others = self.cluster.node_names.iter().chain(&self.cluster.client_names);
        others.find(|other| *other != host && force.links.is_open_between(host, other)).unwrap_or(host).clone()
    }

    /// Whether the witness finds a host at its new address and not at the old one.
    fn seen_at(&self, host: &Host, witness: &Host, old: Ipv4Addr, new: Ipv4Addr) -> Result<(String, bool), RunError> {
        let site = &self.cluster.site;
        for silence in LONGER_WAITS.map(|longer| SILENCE + longer) {
            if site.answers(witness, new, silence)? {
                let gone = !site.answers(witness, old, silence)?;
                let still = if gone { "is silent" } else { "answers still" };
                let whom = if witness == host { "itself (other faults hide it from all)" } else { witness };
                return Ok((format!("{host} answers {whom} at {new}, and {old} {still}"), gone));
            }
        }
        Ok((format!("{witness} doesn't find {host} at {new}"), false))
    }
}
