//! Grudges, which select the links of a partition. The names follow Jepsen where possible.

use std::fmt;

use crate::{Host, Selector};

/// The links that a partition cuts. Unless a variant says otherwise, only links between nodes are cut, in both
/// directions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Grudge {
    /// One node is isolated from all others.
    IsolateOne,
    /// The nodes are split into two halves (of an odd number, one has one node more).
    Halves,
    /// A minority of one or more nodes is split from the rest.
    MajorityMinority,
    /// The smallest possible majority is split from the rest.
    BareMajority,
    /// Two halves that don't see each other, and one node between them that sees both.
    Bridge,
    /// Every node sees a majority, and no two nodes see the same one: each sees only its nearest
    /// neighbours on a ring (of three nodes: one link is cut).
    MajoritiesRing,
    /// The leader is isolated from all others.
    LeaderAlone,
    /// The largest possible minority, including the leader, is split from the rest.
    LeaderMinority,
    /// Each direction of each link is cut or not, by chance; at least one link is cut in just one
    /// direction.
    RandomAsymmetric,
    /// One link between two nodes.
    SingleLink,
    /// One direction of one link between two nodes.
    HalfOpen,
    /// The link between one client host and one node.
    ClientFromNode,
    /// Exactly these links, between nodes or client hosts.
    Links {
        /// As (from, to).
        links: Vec<(Host, Host)>,
        /// Cut just that direction.
        one_way: bool,
    },
    /// All links between these groups of hosts, resolved at injection time.
    Between {
        /// As (from, to).
        groups: Vec<(Selector, Selector)>,
        /// Cut just that direction.
        one_way: bool,
    },
    /// Another grudge in one direction only: the first side (the isolated node, the minority or the leader) can receive
    /// from the other side but not send to it.
    OneWay(Box<Grudge>),
}

impl Grudge {
    /// Every grudge without parameters, with a one-line description.
    pub const ALL: &'static [(Grudge, &'static str)] = &[
        (Grudge::IsolateOne, "isolates one node from all others"),
        (Grudge::Halves, "splits the nodes into two halves"),
        (Grudge::MajorityMinority, "splits a minority from the rest"),
        (Grudge::BareMajority, "splits the smallest possible majority from the rest"),
        (Grudge::Bridge, "two halves connected only through one node"),
        (Grudge::MajoritiesRing, "every node reaches a different majority"),
        (Grudge::LeaderAlone, "isolates the leader from all other nodes"),
        (Grudge::LeaderMinority, "puts the leader in the largest possible minority"),
        (Grudge::RandomAsymmetric, "cuts random links, some in one direction only"),
        (Grudge::SingleLink, "cuts one link between two nodes"),
        (Grudge::HalfOpen, "cuts one direction of one link between two nodes"),
        (Grudge::ClientFromNode, "cuts the link between one client host and one node"),
    ];

    /// The short name: `isolate-one`, `halves`, ….
    pub fn name(&self) -> &'static str {
        match self {
            Grudge::IsolateOne => "isolate-one",
            Grudge::Halves => "halves",
            Grudge::MajorityMinority => "majority-minority",
            Grudge::BareMajority => "bare-majority",
            Grudge::Bridge => "bridge",
            Grudge::MajoritiesRing => "majorities-ring",
            Grudge::LeaderAlone => "leader-alone",
            Grudge::LeaderMinority => "leader-minority",
            Grudge::RandomAsymmetric => "random-asymmetric",
            Grudge::SingleLink => "single-link",
            Grudge::HalfOpen => "half-open",
            Grudge::ClientFromNode => "client-from-node",
            Grudge::Links { .. } | Grudge::Between { .. } => "links",
            Grudge::OneWay(inner) => inner.name(),
        }
    }

    /// Whether the grudge has a [one-way](Grudge::OneWay) form.
    pub fn has_directions(&self) -> bool {
        self.has_sides() || matches!(self, Grudge::SingleLink | Grudge::ClientFromNode)
    }

    /// Looks up a grudge without parameters by name.
    pub fn named(name: &str) -> Option<Grudge> {
        Grudge::ALL.iter().map(|(grudge, _)| grudge).find(|grudge| grudge.name() == name).cloned()
    }

    /// The minimum number of nodes required.
    pub fn min_nodes(&self) -> usize {
        match self {
            Grudge::Bridge | Grudge::MajoritiesRing => 3,
            // Two nodes have no minority.
            Grudge::MajorityMinority | Grudge::BareMajority | Grudge::LeaderMinority => 3,
            Grudge::ClientFromNode => 1,
            Grudge::Links { .. } => 0,
            Grudge::Between { groups, .. } => {
                let required = |(from, to): &(Selector, Selector)| {
                    let two = if from.selects_only_nodes() && to.selects_only_nodes() { 2 } else { 1 };
                    from.min_nodes().max(to.min_nodes()).max(two)
                };
                groups.iter().map(required).max().unwrap_or(0)
            }
            Grudge::OneWay(inner) => inner.min_nodes(),
            _ => 2,
        }
    }

    /// Whether the grudge requires a target with a leader.
    pub fn needs_leader(&self) -> bool {
        match self {
            Grudge::LeaderAlone | Grudge::LeaderMinority => true,
            Grudge::Between { groups, .. } => groups.iter().any(|(a, b)| a.needs_leader() || b.needs_leader()),
            Grudge::OneWay(inner) => inner.needs_leader(),
            _ => false,
        }
    }

    /// Whether default plans omit the grudge because another one is similar.
    pub(crate) fn is_opt_in(&self) -> bool {
        matches!(self, Grudge::BareMajority | Grudge::LeaderMinority | Grudge::HalfOpen)
    }

    /// Whether a majority of `nodes` nodes always stays fully connected.
    pub fn leaves_majority(&self, nodes: usize) -> bool {
        let majority = nodes / 2 + 1;
        match self {
            Grudge::IsolateOne | Grudge::LeaderAlone | Grudge::SingleLink | Grudge::HalfOpen => nodes > majority,
            Grudge::MajorityMinority | Grudge::BareMajority | Grudge::LeaderMinority => nodes > 2,
            Grudge::OneWay(inner) => inner.leaves_majority(nodes),
            Grudge::Halves => nodes % 2 == 1,
            Grudge::Bridge => true,
            Grudge::MajoritiesRing => nodes == 3,
            Grudge::ClientFromNode => true,
            Grudge::RandomAsymmetric | Grudge::Links { .. } | Grudge::Between { .. } => false,
        }
    }

    /// Whether the grudge divides the nodes into sides, to which client hosts can be assigned.
    pub fn has_sides(&self) -> bool {
        let base = if let Grudge::OneWay(inner) = self { inner } else { self };
        matches!(
            base,
            Grudge::IsolateOne
                | Grudge::Halves
                | Grudge::MajorityMinority
                | Grudge::BareMajority
                | Grudge::Bridge
                | Grudge::LeaderAlone
                | Grudge::LeaderMinority
        )
    }
}

impl fmt::Display for Grudge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let arrow = |one_way: bool| if one_way { "->" } else { "<->" };
        let links: Vec<String> = match self {
            Grudge::Links { links, one_way } => {
                links.iter().map(|(from, to)| format!("{from} {} {to}", arrow(*one_way))).collect()
            }
            Grudge::Between { groups, one_way } => {
                groups.iter().map(|(from, to)| format!("{from} {} {to}", arrow(*one_way))).collect()
            }
            Grudge::OneWay(inner) => return inner.fmt(f).and_then(|()| f.write_str(", one way")),
            named => return f.write_str(named.name()),
        };
        f.write_str(&links.join(", "))
    }
}

/// The treatment of client hosts in a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Sides {
    /// Client hosts keep their links to all nodes.
    #[default]
    Stay,
    /// Each client host is assigned a side and cut off from the other side's nodes.
    Split,
}
