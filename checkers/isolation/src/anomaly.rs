//! Isolation anomalies and their evidence.

use duress_checker_api::isolation::{Level, Order, Phenomenon};

use crate::graph::Why;
use crate::history;

/// An edge of a dependency cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// The earlier transaction.
    pub from: u32,
    /// The later transaction.
    pub to: u32,
    /// The evidence for the edge.
    pub because: Because,
}

/// The evidence that an edge's source precedes its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Because {
    /// The source wrote `earlier`, and the target overwrote it or appended after it.
    Overwrote {
        /// The source's version.
        earlier: u32,
        /// The target's version.
        later: u32,
        /// A reader that saw `earlier` with `later` after it or absent. [`crate::NONE`] if no reader is needed.
        seen_by: u32,
    },
    /// The target read a version that the source wrote.
    Read {
        /// The version.
        version: u32,
    },
    /// The source read a version older than the target's write.
    Missed {
        /// The version read, or [`crate::NONE`] for the initial state.
        seen: u32,
        /// The target's version.
        missed: u32,
    },
    /// The source precedes the target in their session.
    Session,
    /// The source completed before the target began.
    RealTime,
    /// A reader observed the source but read the target's version of a key that both wrote.
    Forced {
        /// The reader.
        by: u32,
        /// The target's version.
        version: u32,
    },
}

impl Because {
    /// The kind of edge.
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

/// The evidence for an anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// A dependency cycle.
    Cycle(Vec<Link>),
    /// An illegal read.
    Read {
        /// The reading transaction.
        reader: u32,
        /// The version read.
        version: u32,
    },
    /// Conflicting accesses to a key by two transactions, which may be the same.
    Pair {
        /// The first transaction.
        first: u32,
        /// The second transaction.
        second: u32,
        /// The key.
        key: u32,
    },
    /// Transactions that no order explains. The set is minimal unless minimizing it ran out of time.
    Together(Vec<u32>),
}

impl Evidence {
    /// The transactions involved, ascending.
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
    /// The kind of anomaly.
    pub phenomenon: Phenomenon,
    /// The session or real-time order that the anomaly relies on.
    pub order: Order,
    /// The number of occurrences. For cycles: the strongly connected components in which this is the worst anomaly.
    pub count: usize,
    /// The smallest instance that was found.
    pub evidence: Evidence,
}

impl Anomaly {
    /// The name, with Elle's `-process` or `-realtime` suffix.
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
