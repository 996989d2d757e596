//! Selectors, which choose the hosts that a fault affects.

use std::collections::BTreeSet;
use std::fmt;

use crate::Host;

/// Which hosts a fault hits. Hosts that another fault holds down are passed over,
/// except by [`Selector::Names`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Selector {
    /// These nodes or client hosts.
    Names(Vec<Host>),
    /// Any one node.
    One,
    /// The largest number of nodes that is less than half of them. It takes three to have a minority.
    Minority,
    /// The smallest number of nodes that is more than half of them.
    Majority,
    /// Every node.
    All,
    /// The node that leads, as far as observations tell at the moment of injection.
    Primary,
    /// Any one node that doesn't lead.
    Backup,
    /// Every node that doesn't lead.
    Backups,
    /// The node that leads and any one that doesn't.
    PrimaryAndBackup,
    /// The client host that holds a lock at the moment of injection.
    Holder,
    /// Any one client host.
    Client,
}

impl Selector {
    /// Every selector that needs no names, with one line about it.
    pub const ALL: &'static [(Selector, &'static str)] = &[
        (Selector::One, "any one node"),
        (Selector::Minority, "as many nodes as are less than half"),
        (Selector::Majority, "as few nodes as are more than half"),
        (Selector::All, "every node"),
        (Selector::Primary, "the node that leads at that moment"),
        (Selector::Backup, "any one node that doesn't lead at that moment"),
        (Selector::Backups, "every node that doesn't lead at that moment"),
        (Selector::PrimaryAndBackup, "the node that leads at that moment and one that doesn't"),
        (Selector::Holder, "the client host that holds a lock at that moment"),
        (Selector::Client, "any one client host"),
    ];

    /// Its short name: `one`, `minority`, ….
    pub fn name(&self) -> &'static str {
        match self {
            Selector::Names(_) => "names",
            Selector::One => "one",
            Selector::Minority => "minority",
            Selector::Majority => "majority",
            Selector::All => "all",
            Selector::Primary => "primary",
            Selector::Backup => "backup",
            Selector::Backups => "backups",
            Selector::PrimaryAndBackup => "primary-and-backup",
            Selector::Holder => "holder",
            Selector::Client => "client",
        }
    }

    /// The selector with this name, if it needs no hosts' names.
    pub fn named(name: &str) -> Option<Selector> {
        Selector::ALL.iter().map(|(selector, _)| selector).find(|selector| selector.name() == name).cloned()
    }

    /// Whether it can only be resolved in a target where somebody leads.
    pub fn needs_primary(&self) -> bool {
        matches!(self, Selector::Primary | Selector::Backup | Selector::Backups | Selector::PrimaryAndBackup)
    }

    /// Whether it chooses among the nodes, and not among client hosts as well.
    pub fn is_of_nodes(&self) -> bool {
        !matches!(self, Selector::Names(_) | Selector::Holder | Selector::Client)
    }

    /// How many nodes a target must have for it.
    pub fn least_nodes(&self) -> usize {
        match self {
            Selector::Minority => 3,
            Selector::Backup | Selector::Backups | Selector::PrimaryAndBackup => 2,
            _ => 1,
        }
    }

    /// Whether, with the hosts down that it selects, a majority of `nodes` nodes is left.
    pub fn leaves_majority(&self, nodes: usize) -> bool {
        let hit = match self {
            Selector::Names(names) => names.iter().filter(|name| name.starts_with('n')).collect::<BTreeSet<_>>().len(),
            Selector::One | Selector::Primary | Selector::Backup => 1,
            Selector::Backups => nodes.saturating_sub(1),
            Selector::PrimaryAndBackup => 2,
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
