//! Selectors, which choose the hosts that a fault affects.

use std::collections::BTreeSet;
use std::fmt;

use crate::Host;

/// Selects the hosts that a fault affects. Hosts that another fault keeps down are skipped, except by
/// [`Selector::Names`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Selector {
    /// These nodes or client hosts.
    Names(Vec<Host>),
    /// Any one node.
    One,
    /// The largest minority of the nodes. Requires at least three nodes.
    Minority,
    /// The smallest number of nodes that is more than half of them.
    Majority,
    /// Every node.
    All,
    /// The leader, according to the observations at injection time.
    Leader,
    /// Any one follower.
    Follower,
    /// Every follower.
    Followers,
    /// The leader and any one follower.
    LeaderAndFollower,
    /// The client host that holds a lock at the moment of injection.
    Holder,
    /// Any one client host.
    Client,
    /// The node whose event fired the fault's trigger. The scheduler [replaces](crate::Fault::with_trigger_node) it.
    TriggerNode,
}

impl Selector {
    /// Every selector that needs neither parameters nor a trigger, with a one-line description.
    pub const ALL: &'static [(Selector, &'static str)] = &[
        (Selector::One, "one random node"),
        (Selector::Minority, "the largest possible minority of nodes"),
        (Selector::Majority, "the smallest possible majority of nodes"),
        (Selector::All, "every node"),
        (Selector::Leader, "the current leader"),
        (Selector::Follower, "one random follower"),
        (Selector::Followers, "every follower"),
        (Selector::LeaderAndFollower, "the current leader and one random follower"),
        (Selector::Holder, "the client host that currently holds a lock"),
        (Selector::Client, "one random client host"),
    ];

    /// The short name: `one`, `minority`, ….
    pub fn name(&self) -> &'static str {
        match self {
            Selector::Names(_) => "names",
            Selector::One => "one",
            Selector::Minority => "minority",
            Selector::Majority => "majority",
            Selector::All => "all",
            Selector::Leader => "leader",
            Selector::Follower => "follower",
            Selector::Followers => "followers",
            Selector::LeaderAndFollower => "leader-and-follower",
            Selector::Holder => "holder",
            Selector::Client => "client",
            Selector::TriggerNode => "trigger-node",
        }
    }

    /// Looks up a selector without parameters by name.
    pub fn named(name: &str) -> Option<Selector> {
        Selector::ALL.iter().map(|(selector, _)| selector).find(|selector| selector.name() == name).cloned()
    }

    /// Whether the selector requires a target with a leader.
    pub fn needs_leader(&self) -> bool {
        matches!(self, Selector::Leader | Selector::Follower | Selector::Followers | Selector::LeaderAndFollower)
    }

    /// Whether the selector can choose only nodes.
    pub fn selects_only_nodes(&self) -> bool {
        !matches!(self, Selector::Names(_) | Selector::Holder | Selector::Client)
    }

    /// The minimum number of nodes required.
    pub fn min_nodes(&self) -> usize {
        match self {
            Selector::Minority => 3,
            Selector::Follower | Selector::Followers | Selector::LeaderAndFollower => 2,
            _ => 1,
        }
    }

    /// Whether a majority of `nodes` nodes remains when the selected hosts are down.
    pub fn leaves_majority(&self, nodes: usize) -> bool {
        let hit = match self {
            Selector::Names(names) => names.iter().filter(|name| name.starts_with('n')).collect::<BTreeSet<_>>().len(),
            Selector::One | Selector::Leader | Selector::Follower | Selector::TriggerNode => 1,
            Selector::Followers => nodes.saturating_sub(1),
            Selector::LeaderAndFollower => 2,
            Selector::Minority => nodes.saturating_sub(1) / 2,
            Selector::Majority => nodes / 2 + 1,
            Selector::All => nodes,
            Selector::Holder | Selector::Client => 0,
        };
        nodes.saturating_sub(hit) > nodes / 2
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Selector::Names(names) => f.write_str(&names.join(" ")),
            other => f.write_str(other.name()),
        }
    }
}
