//! Holding some nodes back while the others are healed: a quorum alone must serve.

use std::collections::BTreeSet;

use duress_core::seed::{Seed, shuffled};
use duress_fault::{Effect, Host, HostHarm, LinkHarm, Resolved};

/// A split of the nodes into a quorum that must serve and a rest that is kept unavailable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldBack {
    /// The nodes that are healed, in order.
    pub healed: Vec<Host>,
    /// The unavailable nodes, in order.
    pub away: Vec<Host>,
    /// The fault that kills or isolates the unavailable nodes.
    pub fault: Resolved,
}

impl HeldBack {
    /// Draws `first` nodes to heal, and whether the rest is killed or isolated. `None` if no node remains.
    pub fn draw(nodes: &[Host], clients: &[Host], first: usize, seed: Seed) -> Option<HeldBack> {
        if first >= nodes.len() {
            return None;
        }
        let order = shuffled(seed, &[1], nodes.len());
        let names = |part: &[usize]| {
            let part: BTreeSet<usize> = part.iter().copied().collect();
            part.into_iter().map(|at| nodes[at].clone()).collect::<Vec<Host>>()
        };
        let (healed, away) = (names(&order[..first]), names(&order[first..]));
        let who = format!("{}, while {} must serve", away.join(" "), healed.join(" "));
        let fault = if seed.decide(&[2]).chance(0.5) {
            let (what, hosts) = (format!("crash: {who}"), away.clone());
            Resolved { kind: "crash", effect: Effect::Hosts(HostHarm::Kill), what, hosts, links: BTreeSet::new() }
        } else {
            let pairs = healed.iter().chain(clients).flat_map(|a| away.iter().map(move |b| (a.clone(), b.clone())));
            let links: BTreeSet<(Host, Host)> = pairs.flat_map(|(a, b)| [(a.clone(), b.clone()), (b, a)]).collect();
            let hosts: BTreeSet<Host> = links.iter().map(|(from, _)| from.clone()).collect();
            let what = format!("partition: cut off from everybody: {who}");
            Resolved {
                kind: "partition",
                effect: Effect::Links(LinkHarm::Cut),
                what,
                hosts: hosts.into_iter().collect(),
                links,
            }
        };
        Some(HeldBack { healed, away, fault })
    }
}
