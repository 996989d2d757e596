//! Isolation levels, and which of them follow from which.
//!
//! Names and phenomena are Adya's (*Weak Consistency*, PhD thesis, MIT 1999, chapters 3 and 4), where
//! he has them; the others are cited at each level. Three things may be asked of an order of
//! transactions: nothing, that each session sees its own transactions in order (`strong-session-…`,
//! Daudjee and Salem, *Lazy database replication with ordering guarantees*, ICDE 2004), and that who
//! begins after another's end comes after it (`strong-…`, `strict-serializable`).

use std::fmt;

use self::Level::*;

/// An isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Level {
    /// PL-1: writes of different transactions are not interleaved (no G0).
    ReadUncommitted,
    /// PL-2: only committed, final values are read, and information flows one way (no G1).
    ReadCommitted,
    /// PL-CS: and no update of one key is lost. Histories don't show cursors: whoever reads a key
    /// and then writes it is taken to have held one.
    CursorStability,
    /// Who saw something of a transaction sees all of it from then on (Bailis et al., *Highly
    /// Available Transactions*, VLDB 2014, §5.1.2).
    MonotonicAtomicView,
    /// Who sees something of a transaction sees all of it: no fractured reads (Bailis et al.,
    /// *Scalable Atomic Visibility with RAMP Transactions*, SIGMOD 2014).
    ReadAtomic,
    /// PL-2+: whoever depends on a transaction misses nothing of it (no G-single).
    ConsistentView,
    /// PL-SI: reads come from one snapshot, and of two that write the same key one sees the other
    /// (Cerone and Gotsman, *Analysing Snapshot Isolation*, PODC 2016, theorem 10).
    SnapshotIsolation,
    /// PL-3: as if one transaction ran after the other. As transactions here have no predicates,
    /// repeatable read (PL-2.99) is the same.
    Serializable,
    /// [`Level::MonotonicAtomicView`] with sessions: what Biswas and Enea (*On the complexity of checking
    /// transactional consistency*, OOPSLA 2019), Plume and AWDIT call read committed.
    SessionMonotonicAtomicView,
    /// [`Level::ReadAtomic`] with sessions: what those call read atomic.
    SessionReadAtomic,
    /// Who sees a transaction sees all that it could have seen (Biswas and Enea, §2.2).
    Causal,
    /// [`Level::ConsistentView`] with sessions (Cerone, Bernardi and Gotsman, *A framework for
    /// transactional consistency models with atomic visibility*, CONCUR 2015). Elle's `parallel-snapshot-isolation` has
    /// no session order, so that name means [`Level::ConsistentView`].
    ParallelSnapshotIsolation,
    /// [`Level::SnapshotIsolation`] with sessions.
    SessionSnapshotIsolation,
    /// [`Level::Serializable`] with sessions.
    SessionSerializable,
    /// Snapshots are no older than the transaction that reads them.
    StrongSnapshotIsolation,
    /// Serializable in an order that real time agrees with.
    StrictSerializable,
}

/// What may be asked of the order of transactions, beside what they saw of each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Order {
    /// Nothing.
    Free,
    /// Sessions.
    Session,
    /// Real time, which sessions are part of.
    RealTime,
}

impl Level {
    /// Every level: a weaker one never stands after one that it follows from.
    pub const ALL: [Level; 16] = [
        ReadUncommitted,
        ReadCommitted,
        CursorStability,
        MonotonicAtomicView,
        ReadAtomic,
        SessionMonotonicAtomicView,
        SessionReadAtomic,
        Causal,
        ConsistentView,
        ParallelSnapshotIsolation,
        SnapshotIsolation,
        SessionSnapshotIsolation,
        StrongSnapshotIsolation,
        Serializable,
        SessionSerializable,
        StrictSerializable,
    ];

    /// Its name.
    pub const fn name(self) -> &'static str {
        match self {
            ReadUncommitted => "read-uncommitted",
            ReadCommitted => "read-committed",
            CursorStability => "cursor-stability",
            MonotonicAtomicView => "monotonic-atomic-view",
            ReadAtomic => "read-atomic",
            ConsistentView => "consistent-view",
            SnapshotIsolation => "snapshot-isolation",
            Serializable => "serializable",
            SessionMonotonicAtomicView => "strong-session-monotonic-atomic-view",
            SessionReadAtomic => "strong-session-read-atomic",
            Causal => "causal",
            ParallelSnapshotIsolation => "strong-session-parallel-snapshot-isolation",
            SessionSnapshotIsolation => "strong-session-snapshot-isolation",
            SessionSerializable => "strong-session-serializable",
            StrongSnapshotIsolation => "strong-snapshot-isolation",
            StrictSerializable => "strict-serializable",
        }
    }

    /// The level of a name, of a short name (`si`, `rc`, …), or of another name that people use for it, as
    /// they type it: `:snapshot-isolation`, `READ COMMITTED`, `repeatable_read`.
    ///
    /// A model of Elle that is no [`Level`] gives the level that Elle checks for it. [`super::Levels::named`] knows them all.
    pub fn named(name: &str) -> Option<Level> {
        let name = normalize(name);
        Some(match name.as_str() {
            "ru" | "pl-1" => ReadUncommitted,
            "rc" | "pl-2" | "monotonic-view" | "pl-2l" | "monotonic-snapshot-read" | "pl-msr" => ReadCommitted,
            "cs" | "pl-cs" => CursorStability,
            "mav" => MonotonicAtomicView,
            "ra" | "causal-cerone" | "prefix" => ReadAtomic,
            "pl-2+" | "forward-consistent-view" | "pl-fcv" | "update-serializable" | "pl-3u" => ConsistentView,
            "parallel-snapshot-isolation" | "psi" | "parallel-si" => ConsistentView,
            "si" | "pl-si" | "snapshot" => SnapshotIsolation,
            "ser" | "pl-3" | "repeatable-read" | "rr" | "pl-2.99" | "serialisable" => Serializable,
            "conflict-serializable" | "view-serializable" | "1sr" => Serializable,
            "cc" | "causal-consistency" | "transactional-causal-consistency" => Causal,
            "strong-session-psi" => ParallelSnapshotIsolation,
            "session-serializable" | "sequential" => SessionSerializable,
            "linearizable" => StrictSerializable,
            "strong-session-si" => SessionSnapshotIsolation,
            "strong-session-ser" => SessionSerializable,
            "strong-si" => StrongSnapshotIsolation,
            "strong-serializable" | "strict" | "strict-ser" | "strict-serialisable" | "pl-ss" => StrictSerializable,
            _ => return Level::ALL.into_iter().find(|level| level.name() == name),
        })
    }

    /// What it promises, in words.
    pub const fn about(self) -> &'static str {
        match self {
            ReadUncommitted => "writes of different transactions are not interleaved",
            ReadCommitted => "only committed, final values are read",
            CursorStability => "and no update of a key is lost",
            MonotonicAtomicView => "who saw something of a transaction sees all of it from then on",
            ReadAtomic => "who sees something of a transaction sees all of it",
            ConsistentView => "who depends on a transaction misses nothing of it",
            SnapshotIsolation => "reads come from one snapshot; of two that write one key, one saw the other",
            Serializable => "as if one transaction ran after the other",
            SessionMonotonicAtomicView => "monotonic-atomic-view, sessions in order",
            SessionReadAtomic => "read-atomic, and sessions see what they wrote",
            Causal => "who sees a transaction sees all that it could have seen",
            ParallelSnapshotIsolation => "as snapshot isolation, but far transactions may be seen in different orders",
            SessionSnapshotIsolation => "snapshot-isolation, and sessions see what they wrote",
            SessionSerializable => "serializable, sessions in order",
            StrongSnapshotIsolation => "snapshot-isolation, and snapshots are never stale",
            StrictSerializable => "serializable in the order of real time",
        }
    }

    /// The order that it asks for.
    pub const fn order(self) -> Order {
        match self {
            SessionMonotonicAtomicView
            | SessionReadAtomic
            | Causal
            | ParallelSnapshotIsolation
            | SessionSnapshotIsolation
            | SessionSerializable => Order::Session,
            StrongSnapshotIsolation | StrictSerializable => Order::RealTime,
            _ => Order::Free,
        }
    }

    /// Its place among [`Level::ALL`].
    pub fn rank(self) -> usize {
        Level::ALL.into_iter().position(|level| level == self).unwrap_or(0)
    }
}

/// A name in lower case, with hyphens and without a leading colon.
pub(crate) fn normalize(name: &str) -> String {
    let plain = |letter: char| if matches!(letter, ' ' | '_') { '-' } else { letter.to_ascii_lowercase() };
    name.trim().trim_start_matches(':').chars().map(plain).collect()
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
