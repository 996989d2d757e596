//! *Features*, the units of a guided search's coverage.
//!
//! Features use only what every target reports: roles, terms, commit indexes, disk writes and the types of messages.
//! Terms and log positions count relative to the other nodes, and nodes are interchangeable, so a feature means the
//! same in every run. Compare the abstract states of ModelFuzz (Gulcan et al., 2025) and the timelines of Mallory (Meng
//! et al., CCS 2023).

use std::hash::{Hash, Hasher};

use duress_machine_sim::Digest;
use serde::{Deserialize, Serialize};

use crate::aiming::EventClass;

/// A kind of feature. Each kind gets a share of the search, so that a large one cannot crowd out the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Family {
    /// A node's reaction to a type of input.
    Reaction,
    /// A reaction, with the abstract states of the node and of the sender.
    Transition,
    /// A mark in the target's code.
    Mark,
    /// The first of the [margins](super::margins): the age of a message that lets a leader commit or respond.
    OldMessage,
    /// The time for which a node has heard from no other, when it responds or hears from one again.
    Silence,
    /// The time since a responding node was replaced as the leader.
    Superseded,
    /// The time between the responses of two leaders.
    Overlap,
    /// The time between a restart and an election.
    Restart,
    /// The time between a leader's response and the election of another.
    Handover,
    /// A leader's first commit while only a minority has durable writes from its term.
    Support,
    /// The copies of the latest commit when a node's log is replaced or damaged.
    Loss,
    /// The copies of the latest commit when one is replaced by a snapshot from before it.
    Replacement,
    /// The copies of the latest commit when a leader is elected.
    Succession,
    /// The running nodes that have not heard of an election.
    Unaware,
    /// The nodes that are still running, or running again, while another one fences its peers.
    Fencing,
    /// The leaders since the last commit, and how far the writes of each have spread.
    Backlog,
}

impl Family {
    /// The number of bits that identify a family.
    pub(super) const BITS: u32 = 5;

    /// The number of families.
    pub(super) const COUNT: usize = Family::Backlog as usize + 1;
}

/// A hash whose lowest bits name its family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Feature(pub(crate) u64);

impl Feature {
    pub(super) fn new(family: Family, contents: impl Hash) -> Feature {
        Feature(hash(contents) << Family::BITS | family as u64)
    }

    /// The feature of a program that has an event of this class.
    pub fn of_class(class: &EventClass) -> Feature {
        Feature::new(Family::Reaction, class)
    }

    /// The feature of a program that reaches a mark.
    pub fn of_mark(name: &str) -> Feature {
        Feature::new(Family::Mark, name)
    }

    /// The position of the family. The checkpoints of earlier releases have further families, which count as the last one.
    pub(super) fn family(self) -> usize {
        ((self.0 % (1 << Family::BITS)) as usize).min(Family::COUNT - 1)
    }
}

pub(super) fn hash(contents: impl Hash) -> u64 {
    let mut digest = Digest::default();
    contents.hash(&mut digest);
    digest.finish()
}

/// Appends flags to the lowest bits of a number.
pub(super) fn pack<const N: usize>(high: u64, flags: [bool; N]) -> u64 {
    flags.into_iter().fold(high, |all, flag| all << 1 | u64::from(flag))
}
