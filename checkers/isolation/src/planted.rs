//! One small history per anomaly, for planting in generated histories and for tests.

use duress_checker_api::isolation::Level;

/// An anomaly that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planted {
    /// The anomaly's name.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// The weakest level violated on lists, and on registers if they can show the anomaly.
    pub violates: (Level, Option<Level>),
    /// The transactions, in the notation of [`crate::notation`].
    pub transactions: &'static str,
}

/// All plantable anomalies, most severe first.
pub const PLANTED: &[Planted] = &[
    Planted {
        name: "garbage-read",
        about: "a read returns a value that was never written",
        violates: (Level::ReadUncommitted, Some(Level::ReadUncommitted)),
        transactions: "a 0-1: x+1
                       b 2-3: x=[9]",
    },
    Planted {
        name: "dirty-write",
        about: "two transactions write two keys in opposite orders (G0)",
        violates: (Level::ReadUncommitted, None),
        transactions: "a 0-2: x+1 y+1
                       b 1-3: x+2 y+2
                       c 4-5: x=[1 2] y=[2 1]",
    },
    Planted {
        name: "aborted-read",
        about: "an aborted write is read (G1a)",
        violates: (Level::ReadCommitted, Some(Level::ReadCommitted)),
        transactions: "a 0-2!: x+1
                       b 1-3: x=[1]",
    },
    Planted {
        name: "intermediate-read",
        about: "an intermediate write is read (G1b)",
        violates: (Level::ReadCommitted, Some(Level::ReadCommitted)),
        transactions: "a 0-2: x+1 x+2
                       b 1-3: x=[1]",
    },
    Planted {
        name: "circular-flow",
        about: "two transactions read each other's writes (G1c)",
        violates: (Level::ReadCommitted, Some(Level::ReadCommitted)),
        transactions: "a 0-2: x+1 y=[1]
                       b 1-3: y+1 x=[1]",
    },
    Planted {
        name: "lost-update",
        about: "two transactions update the same version of a key",
        violates: (Level::CursorStability, Some(Level::CursorStability)),
        transactions: "a 0-2: x=[] x+1
                       b 1-3: x=[] x+2
                       c 4-5: x=[1 2]",
    },
    Planted {
        name: "non-monotonic-view",
        about: "a transaction reads a write, then a state from before that write",
        violates: (Level::MonotonicAtomicView, Some(Level::MonotonicAtomicView)),
        transactions: "a 0-2: x+1 y+1
                       b 1-3: x=[1] y=[]",
    },
    Planted {
        name: "non-repeatable-read",
        about: "a transaction reads a key twice and finds different versions",
        violates: (Level::ReadAtomic, Some(Level::ReadAtomic)),
        transactions: "a 0-2: x+1
                       b 1-3: x=[] x=[1]",
    },
    Planted {
        name: "fractured-read",
        about: "a transaction sees only some of another's writes",
        violates: (Level::ReadAtomic, Some(Level::ReadAtomic)),
        transactions: "a 0-2: x+1 y+1
                       b 1-3: x=[] y=[1]",
    },
    Planted {
        name: "missed-own-write",
        about: "a session misses its own earlier write",
        violates: (Level::SessionReadAtomic, Some(Level::SessionReadAtomic)),
        transactions: "a 0-1: x+1
                       a 2-3: x=[]",
    },
    Planted {
        name: "causality-violation",
        about: "a write is visible without its causal dependency",
        violates: (Level::Causal, Some(Level::Causal)),
        transactions: "a 0-3: x+1
                       b 1-4: x=[1] y+1
                       c 2-5: y=[1] x=[]",
    },
    Planted {
        name: "read-skew",
        about: "a transaction misses a write that it transitively depends on (G-single)",
        violates: (Level::ConsistentView, None),
        transactions: "a 0-3: x+1 z+1
                       b 1-4: z+2 y+1
                       c 2-5: y=[1] x=[]
                       d 6-7: z=[1 2]",
    },
    Planted {
        name: "long-fork",
        about: "two readers see two writes in opposite orders (G-nonadjacent)",
        violates: (Level::SnapshotIsolation, Some(Level::SnapshotIsolation)),
        transactions: "a 0-4: x+1
                       b 1-5: y+1
                       c 2-6: x=[1] y=[]
                       d 3-7: x=[] y=[1]",
    },
    Planted {
        name: "stale-snapshot",
        about: "a transaction misses a write that completed before it began",
        violates: (Level::StrongSnapshotIsolation, Some(Level::StrongSnapshotIsolation)),
        transactions: "a 0-1: x+1
                       b 2-3: x=[]",
    },
    Planted {
        name: "write-skew",
        about: "two transactions each miss the other's write (G2-item)",
        violates: (Level::Serializable, Some(Level::Serializable)),
        transactions: "a 0-2: x=[] y+1
                       b 1-3: y=[] x+1",
    },
];
