//! Administrative faults: a target's own actions, membership changes, upgrades and changes to a node's files.

use std::fmt;
use std::time::Duration;

use smol_str::SmolStr;

use crate::Kind;

/// An operation that an administrator performs on nodes, deliberately or by mistake.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AdminFault {
    /// Runs the target's action with this name. Healing runs its undo step, if it has one.
    Action(SmolStr),
    /// Runs a program on each node's host. Invariant: the argument vector is not empty.
    Run(Vec<SmolStr>),
    /// Makes absent nodes members.
    AddNode,
    /// Removes members. Unless the fault is permanent, healing adds them back with empty disks.
    RemoveNode,
    /// Removes members. Healing adds them back with empty disks.
    ReplaceNode,
    /// Restarts nodes one at a time as the target's variant with this name.
    Upgrade(SmolStr),
    /// Changes the data directories of nodes.
    Data(DataFault),
}

/// A change to a node's data directory. Healing does not bring the data back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum DataFault {
    /// The node is killed, and restarts at the fault's end with an empty directory.
    Wipe,
    /// The node is killed, and restarts at the fault's end with an older copy of its directory.
    Restore {
        /// The time from the copy to the injection.
        age: Duration,
    },
    /// A file is damaged. The node keeps running.
    Damage {
        /// A glob that selects the candidate files within the directory.
        files: SmolStr,
        how: Damage,
    },
}

/// A kind of damage to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Damage {
    /// One bit is inverted.
    BitFlip,
    /// The end of the file is cut off.
    Truncate,
    /// The file is deleted.
    Delete,
}

impl Damage {
    /// Every kind of damage.
    pub const ALL: [Damage; 3] = [Damage::BitFlip, Damage::Truncate, Damage::Delete];

    /// The name in scenarios.
    pub fn name(self) -> &'static str {
        match self {
            Damage::BitFlip => "bit-flip",
            Damage::Truncate => "truncate",
            Damage::Delete => "delete",
        }
    }
}

impl AdminFault {
    /// The corresponding fault kind.
    pub fn kind(&self) -> Kind {
        match self {
            AdminFault::Action(_) | AdminFault::Run(_) => Kind::Action,
            AdminFault::AddNode => Kind::AddNode,
            AdminFault::RemoveNode => Kind::RemoveNode,
            AdminFault::ReplaceNode => Kind::ReplaceNode,
            AdminFault::Upgrade(_) => Kind::Upgrade,
            AdminFault::Data(DataFault::Wipe) => Kind::Wipe,
            AdminFault::Data(DataFault::Restore { .. }) => Kind::Restore,
            AdminFault::Data(DataFault::Damage { .. }) => Kind::Damage,
        }
    }

    /// Whether an affected node is down until the fault's end.
    pub fn takes_down(&self) -> bool {
        matches!(self.kind(), Kind::RemoveNode | Kind::ReplaceNode | Kind::Wipe | Kind::Restore)
    }
}

impl fmt::Display for AdminFault {
    /// Formats the kind with its parameters, such as "upgrade to v2".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind();
        match self {
            AdminFault::Action(name) => write!(f, "{kind} {name}"),
            // Arguments can be long, and can hold passwords.
            AdminFault::Run(command) => write!(f, "{kind} `{}`", command.first().map_or("", SmolStr::as_str)),
            AdminFault::Upgrade(variant) => write!(f, "{kind} to {variant}"),
            AdminFault::Data(DataFault::Restore { age }) => write!(f, "{kind} of a copy from {age:?} earlier"),
            AdminFault::Data(DataFault::Damage { files, how }) => write!(f, "{kind} to {files} ({})", how.name()),
            _ => write!(f, "{kind}"),
        }
    }
}
