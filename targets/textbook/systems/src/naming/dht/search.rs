//! An iterative lookup: a node queries the closest nodes that it knows of, until those have all replied or one of them
//! names the owners.

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

/// One node's answer to a lookup.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Referral {
    /// Nodes with their distances from the position. A sender that is not among them stores no keys.
    pub(crate) closest: Vec<(u64, NodeId)>,
    /// The result of the lookup, if the sender knows it.
    pub(crate) owners: Vec<NodeId>,
    /// Whether the sender stands in for a node that may still have keys.
    pub(crate) is_standing_in: bool,
}

impl Referral {
    /// Refers to the `count` closest of `nodes`, and to the sender if that is among them at all.
    pub(crate) fn closest(mut nodes: Vec<(u64, NodeId)>, count: usize, sender: NodeId) -> Referral {
        nodes.sort();
        let mut closest: Vec<(u64, NodeId)> = Vec::new();
        for entry @ (_, node) in nodes {
            if (closest.len() < count || node == sender) && closest.iter().all(|(_, other)| *other != node) {
                closest.push(entry);
            }
        }
        Referral { closest, ..Referral::default() }
    }
}

/// The result of a lookup.
pub struct Found {
    /// The responsible nodes, best first.
    pub(crate) nodes: Vec<NodeId>,
    /// The length of the chain of referrals that led to the result.
    pub(crate) hops: u32,
    /// False if the lookup has missed a node that may be responsible.
    pub(crate) is_complete: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum State {
    New,
    InFlight,
    Replied,
    StandingIn,
    Failed,
}

#[derive(Clone, Hash)]
struct Candidate {
    node: NodeId,
    distance: u64,
    hops: u32,
    state: State,
}

/// The nodes that a lookup knows of, closest first.
#[derive(Clone, Hash)]
pub struct Shortlist(Vec<Candidate>);

impl Shortlist {
    pub(super) fn new(first: &[NodeId]) -> Shortlist {
        let mut shortlist = Shortlist(Vec::new());
        first.iter().for_each(|node| shortlist.add(*node, u64::MAX, 0));
        shortlist
    }

    fn add(&mut self, node: NodeId, distance: u64, hops: u32) {
        match self.0.iter_mut().find(|known| known.node == node) {
            // An earlier referral may have ranked the node as a fallback, or known only one of its zones.
            Some(known) if known.state == State::New && distance < known.distance => {
                (known.distance, known.hops) = (distance, hops)
            }
            Some(_) => {}
            None => self.0.push(Candidate { node, distance, hops, state: State::New }),
        }
    }

    /// Selects up to `count` nodes to query, among the `width` closest that have not failed.
    pub(super) fn next(&mut self, count: usize, width: usize) -> Vec<NodeId> {
        let usable = self.0.iter_mut().filter(|candidate| candidate.state != State::Failed).take(width);
        usable.filter(|one| one.state == State::New).take(count).for_each(|one| one.state = State::InFlight);
        self.in_flight()
    }

    pub(super) fn in_flight(&self) -> Vec<NodeId> {
        self.0.iter().filter(|one| one.state == State::InFlight).map(|one| one.node).collect()
    }

    /// Records a node's reply or its timeout. Returns the result if the node knew it.
    pub(super) fn record(&mut self, node: NodeId, referral: Option<Referral>, nodes: u16) -> Option<Found> {
        let Referral { closest, mut owners, is_standing_in } = referral.unwrap_or_default();
        let sender = self.0.iter_mut().find(|candidate| candidate.node == node)?;
        let hops = sender.hops;
        (sender.distance, sender.state) = match closest.iter().find(|(_, listed)| *listed == node) {
            Some((distance, _)) => (*distance, if is_standing_in { State::StandingIn } else { State::Replied }),
            None => (sender.distance, State::Failed),
        };
        closest
            .into_iter()
            .filter(|(_, node)| node.0 < nodes)
            .for_each(|(distance, node)| self.add(node, distance, hops + 1));
        self.0.sort_unstable_by_key(|candidate| (candidate.distance, candidate.node));
        owners.retain(|owner| owner.0 < nodes);
        (!owners.is_empty()).then_some(Found { nodes: owners, hops, is_complete: true })
    }

    /// The `width` closest nodes that have replied, or none if no known node is within `max_distance`.
    pub(super) fn finish(&self, width: usize, max_distance: u64) -> Found {
        let mut found = Found { nodes: Vec::new(), hops: 0, is_complete: true };
        if self.0.iter().all(|candidate| candidate.distance > max_distance) {
            return Found { is_complete: false, ..found };
        }
        for candidate in &self.0 {
            if found.nodes.len() == width {
                break;
            } else if found.nodes.is_empty() {
                found.hops = candidate.hops;
            }
            found.is_complete &= candidate.state == State::Replied;
            found.nodes.extend((candidate.state != State::Failed).then_some(candidate.node));
        }
        found
    }
}
