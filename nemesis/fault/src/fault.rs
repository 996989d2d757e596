//! A fault before it is resolved to hosts and links.

use std::fmt;

use crate::{Effect, Grudge, HostHarm, Kind, LinkHarm, Selector, Sides};

/// One thing to be done to a cluster. Each is undone at its end: links are opened again, crashed
/// nodes are started again, paused hosts are resumed, clocks tell the true time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Fault {
    /// Links between hosts are harmed.
    Links {
        /// Which links.
        grudge: Grudge,
        /// Whether client hosts are put on sides, too. Only grudges [with sides](Grudge::has_sides)
        /// heed it.
        clients: Sides,
        /// What is done to them.
        harm: LinkHarm,
    },
    /// Hosts are harmed.
    Hosts {
        /// Which hosts.
        who: Selector,
        /// What is done to them.
        harm: HostHarm,
    },
}

impl Fault {
    /// Nodes are killed, and started again at the fault's end.
    pub fn crash(who: Selector) -> Fault {
        Fault::Hosts { who, harm: HostHarm::Kill }
    }

    /// Hosts stand still until the fault's end.
    pub fn pause(who: Selector) -> Fault {
        Fault::Hosts { who, harm: HostHarm::Stop }
    }

    /// Links do harm; client hosts keep theirs, unless the grudge names them.
    pub fn links(grudge: Grudge, harm: LinkHarm) -> Fault {
        Fault::Links { grudge, clients: Sides::Stay, harm }
    }

    /// The same harm, done to any one node or to all its links.
    pub fn at_anybody(&self) -> Fault {
        match *self {
            Fault::Links { clients, harm, .. } => Fault::Links { grudge: Grudge::IsolateOne, clients, harm },
            Fault::Hosts { harm, .. } => Fault::Hosts { who: Selector::One, harm },
        }
    }

    /// What kind of fault it is.
    pub fn kind(&self) -> Kind {
        match self {
            Fault::Links { harm, .. } => harm.kind(),
            Fault::Hosts { harm, .. } => harm.kind(),
        }
    }

    /// The grudge of a fault of links.
    pub fn grudge(&self) -> Option<&Grudge> {
        match self {
            Fault::Links { grudge, .. } => Some(grudge),
            Fault::Hosts { .. } => None,
        }
    }

    /// The selector of a fault of hosts.
    pub fn selector(&self) -> Option<&Selector> {
        match self {
            Fault::Hosts { who, .. } => Some(who),
            Fault::Links { .. } => None,
        }
    }

    /// What is done, whomever it hits.
    pub fn effect(&self) -> Effect {
        match self {
            Fault::Links { harm, .. } => Effect::Links(*harm),
            Fault::Hosts { harm, .. } => Effect::Hosts(*harm),
        }
    }
}

impl fmt::Display for Fault {
    /// What is wanted, in words, before it is known whom it will hit: "crash: primary".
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
