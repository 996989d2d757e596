//! A fault before it is resolved to hosts and links.

use std::fmt;

use crate::{AdminFault, Effect, Grudge, HostFault, Kind, LinkFault, Selector, Sides};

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
        effect: LinkFault,
        /// Limits the fault to traffic from or to this TCP or UDP port.
        port: Option<u16>,
    },
    /// A fault on hosts.
    Hosts {
        /// Selects the hosts.
        selector: Selector,
        /// The effect on the hosts.
        effect: HostFault,
    },
    /// An administrative operation on nodes.
    Admin {
        /// Selects the nodes: among the absent ones for [`AdminFault::AddNode`], and otherwise among the members.
        selector: Selector,
        /// The operation.
        effect: AdminFault,
    },
}

impl Fault {
    /// Nodes are killed, and started again at the fault's end.
    pub fn kill(selector: Selector) -> Fault {
        Fault::Hosts { selector, effect: HostFault::Kill }
    }

    /// Hosts are paused until the fault's end.
    pub fn pause(selector: Selector) -> Fault {
        Fault::Hosts { selector, effect: HostFault::Stop }
    }

    /// A link fault that spares client hosts unless the grudge names them.
    pub fn links(grudge: Grudge, effect: LinkFault) -> Fault {
        Fault::Links { grudge, clients: Sides::Stay, effect, port: None }
    }

    /// The same effect on one arbitrary node, or on all links of one.
    pub fn on_any_node(&self) -> Fault {
        let mut fault = self.clone();
        match &mut fault {
            Fault::Links { grudge, .. } => *grudge = Grudge::IsolateOne,
            Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } => *selector = Selector::One,
        }
        fault
    }

    /// The same fault, with `replacement` in place of [`Selector::TriggerNode`].
    pub fn with_trigger_node(&self, replacement: &Selector) -> Fault {
        let mut fault = self.clone();
        let replace = |selector: &mut Selector| {
            if *selector == Selector::TriggerNode {
                selector.clone_from(replacement);
            }
        };
        match &mut fault {
            Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } => replace(selector),
            Fault::Links { grudge: Grudge::Between { groups, .. }, .. } => {
                groups.iter_mut().flat_map(|(from, to)| [from, to]).for_each(replace);
            }
            Fault::Links { .. } => {}
        }
        fault
    }

    /// Whether the fault selects [`Selector::TriggerNode`].
    pub fn needs_trigger_node(&self) -> bool {
        self.with_trigger_node(&Selector::One) != *self
    }

    /// The fault's kind.
    pub fn kind(&self) -> Kind {
        match self {
            Fault::Links { effect, .. } => effect.kind(),
            Fault::Hosts { effect, .. } => effect.kind(),
            Fault::Admin { effect, .. } => effect.kind(),
        }
    }

    /// The grudge of a link fault.
    pub fn grudge(&self) -> Option<&Grudge> {
        match self {
            Fault::Links { grudge, .. } => Some(grudge),
            Fault::Hosts { .. } | Fault::Admin { .. } => None,
        }
    }

    /// The selector of a host fault.
    pub fn selector(&self) -> Option<&Selector> {
        match self {
            Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } => Some(selector),
            Fault::Links { .. } => None,
        }
    }

    /// The fault's effect, without its targets.
    pub fn effect(&self) -> Effect {
        match self {
            Fault::Links { effect, .. } => Effect::Links(*effect),
            Fault::Hosts { effect, .. } => Effect::Hosts(*effect),
            Fault::Admin { effect, .. } => Effect::Admin(effect.clone()),
        }
    }
}

impl fmt::Display for Fault {
    /// Describes the unresolved fault, as in "kill: leader".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Links { grudge, clients, effect, port } => {
                write!(f, "{}: ", effect.on_port(*port))?;
                grudge.fmt(f)?;
                f.write_str(if *clients == Sides::Split { ", clients split" } else { "" })
            }
            Fault::Hosts { selector, effect } => {
                effect.fmt(f)?;
                f.write_str(": ")?;
                selector.fmt(f)
            }
            Fault::Admin { selector, effect } => {
                write!(f, "{effect}: ")?;
                selector.fmt(f)
            }
        }
    }
}

impl From<Grudge> for Fault {
    /// A partition that leaves client hosts connected to every node.
    fn from(grudge: Grudge) -> Fault {
        Fault::links(grudge, LinkFault::Cut)
    }
}
