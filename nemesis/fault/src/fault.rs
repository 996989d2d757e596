//! A fault before it is resolved to hosts and links.

use std::fmt;

use crate::{Effect, Grudge, HostHarm, Kind, LinkHarm, Selector, Sides};

/// A fault to inject into a cluster. Healing reverses it: links reopen, crashed nodes restart, paused hosts resume and
/// clocks return to true time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Fault {
    /// A fault on links between hosts.
    Links {
        /// Selects the links.
        grudge: Grudge,
        /// Whether client hosts are partitioned too. Applies only to grudges [with sides](Grudge::has_sides).
        clients: Sides,
        /// The effect on the links.
        harm: LinkHarm,
    },
    /// A fault on hosts.
    Hosts {
        /// Selects the hosts.
        who: Selector,
        /// The effect on the hosts.
        harm: HostHarm,
    },
}

impl Fault {
    /// Nodes are killed, and started again at the fault's end.
    pub fn crash(who: Selector) -> Fault {
        Fault::Hosts { who, harm: HostHarm::Kill }
    }

    /// Hosts are paused until the fault's end.
    pub fn pause(who: Selector) -> Fault {
        Fault::Hosts { who, harm: HostHarm::Stop }
    }

    /// A link fault that spares client hosts unless the grudge names them.
    pub fn links(grudge: Grudge, harm: LinkHarm) -> Fault {
        Fault::Links { grudge, clients: Sides::Stay, harm }
    }

    /// The same effect on one arbitrary node, or on all links of one.
    pub fn at_anybody(&self) -> Fault {
        match *self {
            Fault::Links { clients, harm, .. } => Fault::Links { grudge: Grudge::IsolateOne, clients, harm },
            Fault::Hosts { harm, .. } => Fault::Hosts { who: Selector::One, harm },
        }
    }

    /// The fault's kind.
    pub fn kind(&self) -> Kind {
        match self {
            Fault::Links { harm, .. } => harm.kind(),
            Fault::Hosts { harm, .. } => harm.kind(),
        }
    }

    /// The grudge of a link fault.
    pub fn grudge(&self) -> Option<&Grudge> {
        match self {
            Fault::Links { grudge, .. } => Some(grudge),
            Fault::Hosts { .. } => None,
        }
    }

    /// The selector of a host fault.
    pub fn selector(&self) -> Option<&Selector> {
        match self {
            Fault::Hosts { who, .. } => Some(who),
            Fault::Links { .. } => None,
        }
    }

    /// The fault's effect, without its targets.
    pub fn effect(&self) -> Effect {
        match self {
            Fault::Links { harm, .. } => Effect::Links(*harm),
            Fault::Hosts { harm, .. } => Effect::Hosts(*harm),
        }
    }
}

impl fmt::Display for Fault {
    /// Describes the unresolved fault, as in "crash: primary".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Links { grudge, clients: Sides::Stay, harm } => write!(f, "{harm}: {grudge}"),
            Fault::Links { grudge, clients: Sides::Split, harm } => write!(f, "{harm}: {grudge}, clients split"),
            Fault::Hosts { who, harm } => write!(f, "{harm}: {who}"),
        }
    }
}

impl From<Grudge> for Fault {
    /// A partition that leaves client hosts connected to every node.
    fn from(grudge: Grudge) -> Fault {
        Fault::links(grudge, LinkHarm::Cut)
    }
}
