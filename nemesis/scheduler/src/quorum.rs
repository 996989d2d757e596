//! Holding some nodes back while the others are healed: a quorum alone must serve.

use std::collections::BTreeSet;

use duress_core::seed::{Seed, shuffled};
use duress_fault::{Effect, Host, HostFault, LinkFault, ResolvedFault};

/// A split of the nodes into a quorum that must serve and a rest that is kept unavailable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumSplit {
    /// The nodes that are healed, in order.
    pub healed: Vec<Host>,
    /// The unavailable nodes, in order.
    pub unavailable: Vec<Host>,
    /// The fault that kills or isolates the unavailable nodes.
    pub fault: ResolvedFault,
}

impl QuorumSplit {
    /// Draws `first` nodes to heal, and whether the rest is killed or isolated. `None` if no node remains.
    pub fn draw(nodes: &[Host], clients: &[Host], first: usize, seed: Seed) -> Option<QuorumSplit> {
        if first >= nodes.len() {
            return None;
        }
        let order = shuffled(seed, &[1], nodes.len());
        let names = |part: &[usize]| {
            let part: BTreeSet<usize> = part.iter().copied().collect();
            part.into_iter().map(|at| nodes[at].clone()).collect::<Vec<Host>>()
        };
        let healed = names(&order[..first]);
        let unavailable = names(&order[first..]);
        let summary = format!("{}, while {} must serve", unavailable.join(" "), healed.join(" "));
        let fault = if seed.decide(&[2]).chance(0.5) {
            ResolvedFault::on_hosts(Effect::Hosts(HostFault::Kill), unavailable.clone(), format!("kill: {summary}"))
        } else {
            let pairs =
                healed.iter().chain(clients).flat_map(|a| unavailable.iter().map(move |b| (a.clone(), b.clone())));
            let links: BTreeSet<(Host, Host)> = pairs.flat_map(|(a, b)| [(a.clone(), b.clone()), (b, a)]).collect();
            ResolvedFault::on_links(LinkFault::Cut, links, format!("partition: isolating {summary}"))
        };
        Some(QuorumSplit { healed, unavailable, fault })
    }
}
