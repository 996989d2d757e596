//! What can be wrong with a history, by the names that the field has for it.

use duress_checker_api::isolation::{Level, Order, Phenomenon};

use crate::graph::Why;
use crate::history;

/// One step of a cycle: the first transaction comes before the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// The first transaction.
    pub from: u32,
    /// The second.
    pub to: u32,
    /// Why.
    pub because: Because,
}

/// What shows that one transaction comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Because {
    /// It wrote `earlier`, and the other wrote `later` over it or appended it behind; `seen_by` read the
    /// key when `earlier` was there: `later` behind it or not at all. [`crate::NONE`] where no
    /// reader is needed.
    Overwrote {
        /// What it wrote.
        earlier: u32,
        /// What the other wrote.
        later: u32,
        /// Who shows the order.
        seen_by: u32,
    },
    /// The other read this version, which it wrote.
    Read {
        /// The version.
        version: u32,
    },
    /// It read `seen` ([`crate::NONE`]: the state before the first write) where the other wrote `missed`.
    Missed {
        /// What it read.
        seen: u32,
        /// What it did not see.
        missed: u32,
    },
    /// They are of one session.
    Session,
    /// It was over before the other began.
    RealTime,
    /// `by` saw it, and of the key of `version` read the other's: no other order is allowed.
    Forced {
        /// Who saw both.
        by: u32,
        /// What it read of the other.
        version: u32,
    },
}

impl Because {
    /// The kind of edge that it is.
    pub const fn why(self) -> Why {
        match self {
            Because::Overwrote { .. } => Why::Write,
            Because::Read { .. } => Why::Read,
            Because::Missed { .. } => Why::Anti,
            Because::Session => Why::Session,
            Because::RealTime => Why::RealTime,
            Because::Forced { .. } => Why::Forced,
        }
    }
}

/// What shows an anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// Transactions of which each comes before the next, and the last before the first.
    Cycle(Vec<Link>),
    /// A transaction read this version, which it may not have.
    Read {
        /// Who read it.
        reader: u32,
        /// What.
        version: u32,
    },
    /// Two transactions did something to a key that doesn't go together; perhaps they are the same.
    Pair {
        /// The one.
        first: u32,
        /// The other.
        second: u32,
        /// The key.
        key: u32,
    },
    /// Transactions that no order explains. The set is minimal unless minimizing it ran out of time.
    Together(Vec<u32>),
}

impl Evidence {
    /// The transactions that show it.
    pub fn transactions(&self, writer: &[u32]) -> Vec<u32> {
        let mut all: Vec<u32> = match self {
            Evidence::Cycle(links) => links
                .iter()
                .flat_map(|link| match link.because {
                    Because::Overwrote { seen_by, .. } => [link.from, seen_by],
                    Because::Forced { by, .. } => [link.from, by],
                    _ => [link.from, link.from],
                })
                .collect(),
            Evidence::Read { reader, version } => vec![*reader, writer[*version as usize]],
            Evidence::Pair { first, second, .. } => vec![*first, *second],
            Evidence::Together(transactions) => transactions.clone(),
        };
        all.retain(|transaction| *transaction != history::NONE);
        all.sort_unstable();
        all.dedup();
        all
    }
}

/// A kind of anomaly that a history has, and its smallest instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// What it is.
    pub phenomenon: Phenomenon,
    /// What it needs of the order of transactions.
    pub order: Order,
    /// How often it was found. Of cycles: how many groups of entangled transactions have it as their
    /// worst.
    pub count: usize,
    /// The smallest instance that was found.
    pub evidence: Evidence,
}

impl Anomaly {
    /// Its name, with Elle's ending for the order that it needs.
    pub fn name(&self) -> String {
        let ending = match self.order {
            Order::Free => "",
            Order::Session => "-process",
            Order::RealTime => "-realtime",
        };
        format!("{}{ending}", self.phenomenon.name())
    }

    /// The weakest level that rules it out.
    pub fn level(&self) -> Level {
        self.phenomenon.level(self.order)
    }
}
