//! What can be wrong with a history, by the names that the field has for it.

use crate::graph::Why;
use crate::level::{Level, Order};

/// A kind of anomaly. Names are Adya's and Elle's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phenomenon {
    /// A value was read that nobody wrote.
    GarbageRead,
    /// A list holds an element twice that was appended once.
    DuplicateElements,
    /// A list was read in an order that another read of it, or who appended to it, contradicts: somebody saw
    /// what was undone later.
    IncompatibleOrder,
    /// A transaction read a key that it had written, and didn't find what it wrote.
    Internal,
    /// A committed transaction read what an aborted one wrote.
    G1a,
    /// What an aborted transaction wrote was built upon by a committed one.
    DirtyUpdate,
    /// A transaction read what another one wrote and then wrote over.
    G1b,
    /// Two transactions read the same version of a key, and both wrote the key.
    LostUpdate,
    /// A transaction read a key twice and found different versions.
    NonRepeatableRead,
    /// A transaction saw something of another, and afterwards what was there before it.
    NonMonotonicView,
    /// A transaction saw something of another, and also what was there before it.
    FracturedRead,
    /// A transaction saw one, but not what that one could have seen.
    CausalityViolation,
    /// A cycle of write dependencies.
    G0,
    /// A cycle of write and read dependencies.
    G1c,
    /// A cycle with just one anti-dependency.
    GSingle,
    /// A cycle with several anti-dependencies, never two in a row.
    GNonadjacent,
    /// A cycle with anti-dependencies in a row, as in a write skew.
    G2Item,
    /// Whatever the order of the writes, some transaction missed something of one that it depends on.
    NoVersionOrder,
    /// No order of the writes, and so no cycle either: whatever the order, some transaction can't have read
    /// from a snapshot.
    NoSnapshots,
    /// The same of transactions that run one after the other.
    NoSerialOrder,
}

use Phenomenon::*;

impl Phenomenon {
    /// Every kind.
    pub const ALL: [Phenomenon; 20] = [
        GarbageRead,
        DuplicateElements,
        IncompatibleOrder,
        Internal,
        G1a,
        DirtyUpdate,
        G1b,
        LostUpdate,
        NonRepeatableRead,
        NonMonotonicView,
        FracturedRead,
        CausalityViolation,
        G0,
        G1c,
        GSingle,
        GNonadjacent,
        G2Item,
        NoVersionOrder,
        NoSnapshots,
        NoSerialOrder,
    ];

    /// Its name.
    pub const fn name(self) -> &'static str {
        match self {
            GarbageRead => "garbage-read",
            DuplicateElements => "duplicate-elements",
            IncompatibleOrder => "incompatible-order",
            Internal => "internal",
            G1a => "G1a",
            DirtyUpdate => "dirty-update",
            G1b => "G1b",
            LostUpdate => "lost-update",
            NonRepeatableRead => "non-repeatable-read",
            NonMonotonicView => "non-monotonic-view",
            FracturedRead => "fractured-read",
            CausalityViolation => "causality-violation",
            G0 => "G0",
            G1c => "G1c",
            GSingle => "G-single",
            GNonadjacent => "G-nonadjacent",
            G2Item => "G2-item",
            NoVersionOrder => "no-version-order",
            NoSnapshots => "no-snapshots",
            NoSerialOrder => "no-serial-order",
        }
    }

    /// What it is, in words.
    pub const fn about(self) -> &'static str {
        match self {
            GarbageRead => "a value was read that nobody wrote",
            DuplicateElements => "an element that was appended once is there twice",
            IncompatibleOrder => "a list was read in an order that others contradict",
            Internal => "a transaction didn't find what it had written itself",
            G1a => "an aborted write was read",
            DirtyUpdate => "a committed write was built upon an aborted one",
            G1b => "an intermediate write was read",
            LostUpdate => "two transactions updated the same version of a key",
            NonRepeatableRead => "a key was read twice and had changed",
            NonMonotonicView => "a transaction was seen, and then what was there before it",
            FracturedRead => "a transaction was seen in parts",
            CausalityViolation => "a transaction was seen, but not what it could have seen",
            G0 => "writes are interleaved",
            G1c => "information flows in a circle",
            GSingle => "a transaction depends on one of which it missed something",
            GNonadjacent => "transactions saw others in different orders (a long fork)",
            G2Item => "transactions missed what each other wrote (a write skew)",
            NoVersionOrder => "whatever order the writes had, one of these missed something that it depends on",
            NoSnapshots => "whatever order the writes had, these can't have read from snapshots",
            NoSerialOrder => "whatever order the writes had, these can't have run one after the other",
        }
    }

    /// The weakest level that rules it out, where nothing is asked of the order of transactions.
    const fn rules_out(self) -> Level {
        match self {
            GarbageRead | DuplicateElements | G0 => Level::ReadUncommitted,
            IncompatibleOrder | Internal | G1a | DirtyUpdate | G1b | G1c => Level::ReadCommitted,
            LostUpdate => Level::CursorStability,
            NonMonotonicView => Level::MonotonicAtomicView,
            NonRepeatableRead | FracturedRead => Level::ReadAtomic,
            CausalityViolation => Level::Causal,
            GSingle | NoVersionOrder => Level::ConsistentView,
            GNonadjacent | NoSnapshots => Level::SnapshotIsolation,
            G2Item | NoSerialOrder => Level::Serializable,
        }
    }

    /// The weakest level of all that rules it out, if it needs this order.
    pub const fn level(self, order: Order) -> Level {
        match (order, self.rules_out()) {
            (Order::Free, level) => level,
            (Order::Session, Level::Serializable) => Level::SessionSerializable,
            (Order::Session, Level::SnapshotIsolation) => Level::SessionSnapshotIsolation,
            (Order::Session, Level::ConsistentView) => Level::ParallelSnapshotIsolation,
            (Order::Session, Level::ReadAtomic) => Level::SessionReadAtomic,
            (Order::Session, Level::Causal) => Level::Causal,
            (Order::Session, _) => Level::SessionMonotonicAtomicView,
            (Order::RealTime, Level::Serializable) => Level::StrictSerializable,
            (Order::RealTime, _) => Level::StrongSnapshotIsolation,
        }
    }
}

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
        all.retain(|transaction| *transaction != crate::NONE);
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
