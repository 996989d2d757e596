//! Decides the levels below snapshot isolation without a known version order.
//!
//! Each level defines when a reader that observed a transaction must not read versions older than that transaction's.
//! This forces edges between transactions, and the level holds exactly if they are acyclic (Biswas and Enea, *On the
//! complexity of checking transactional consistency*, OOPSLA 2019, §3). The sufficient edges and the bounds, O(n^1.5)
//! for views and O(n · sessions) for causality, are from Møldrup and Pavlogiannis, *AWDIT: An optimal weak database
//! isolation tester*, PLDI 2025, §3 to §5.
//!
//! A register read observes one writer. A list read observes the writer of every element, including the elements in
//! front of the reader's own appends.

pub(crate) mod causal;
pub(crate) mod deadline;

use std::time::Instant;

use duress_checker_api::isolation::Level;

use self::deadline::Deadline;
use crate::components::Components;
use crate::facts::{Dependencies, HistoryFacts, KeyVersion};
use crate::graph::{DependencyKind, EdgeMask, Edges, Graph, Reversed};
use crate::history::{NONE, TransactionHistory, TransactionKind, TransactionOutcome};
use crate::prefetch::{BLOCK, prefetch};

/// The visibility rule of a weak level, apart from session order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VisibilityRule {
    Monotonic,
    Atomic,
    Causal,
}

/// `from` must come before `to`: `by` saw `from`, which wrote the key of `version`, and read that version
/// of `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Forced {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) by: u32,
    pub(crate) version: u32,
}

/// The result of checking a weak level.
#[derive(Clone, Debug)]
pub(crate) enum WeakLevelResult {
    Holds,
    /// `reader` observed `writer` but read the initial state of a key that `writer` wrote.
    Missed {
        reader: u32,
        writer: u32,
        key: u32,
    },
    /// The known and forced edges contain a cycle.
    Cyclic {
        graph: Graph,
        forced: Vec<Forced>,
    },
    /// The deadline passed.
    OutOfTime,
}

/// Known edges and forced ones.
struct KnownAndForcedEdges<'a, 'f, 'h> {
    known: &'a Dependencies<'f, 'h>,
    sessions: bool,
    forced: &'a [Forced],
}

impl Edges for KnownAndForcedEdges<'_, '_, '_> {
    fn each(&self, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        self.known.each_fixed(self.sessions, &mut emit);
        self.forced.iter().for_each(|forced| emit(forced.from, forced.to, DependencyKind::Forced));
    }
}

impl TransactionHistory {
    /// Whether the history provably satisfies [`Level::Causal`], [`Level::CursorStability`] or a level that they
    /// imply. Cheaper than [`check_levels`](crate::check_levels), because it explains nothing. `false` proves
    /// nothing: it is also the answer for stronger levels and after the deadline.
    pub fn satisfies(&self, level: Level, until: Option<Instant>) -> bool {
        proves(&HistoryFacts::new(self), level, until)
    }
}

/// [`TransactionHistory::satisfies`] for facts that are already collected.
pub(crate) fn proves(facts: &HistoryFacts<'_>, level: Level, until: Option<Instant>) -> bool {
    let implied = level.implied();
    if facts.anomalies.iter().any(|anomaly| implied.contains(anomaly.level())) {
        return false;
    }
    let outcome = match level {
        Level::ReadUncommitted | Level::ReadCommitted | Level::CursorStability => order(facts, false, Vec::new()),
        Level::MonotonicAtomicView => decide(facts, VisibilityRule::Monotonic, false, until),
        Level::SessionMonotonicAtomicView => decide(facts, VisibilityRule::Monotonic, true, until),
        Level::ReadAtomic => decide(facts, VisibilityRule::Atomic, false, until),
        Level::SessionReadAtomic => decide(facts, VisibilityRule::Atomic, true, until),
        Level::Causal => decide(facts, VisibilityRule::Causal, true, until),
        _ => return false,
    };
    matches!(outcome, WeakLevelResult::Holds)
}

/// Decides a level. `sessions`: whether each sees its own transactions in order.
pub(crate) fn decide(
    facts: &HistoryFacts<'_>,
    view: VisibilityRule,
    sessions: bool,
    until: Option<Instant>,
) -> WeakLevelResult {
    let mut search = ForcedEdgeSearch { facts, forced: Vec::new(), deadline: Deadline::new(until) };
    let found = match view {
        VisibilityRule::Monotonic => search.views(true),
        VisibilityRule::Atomic => search.views(false).and_then(|()| if sessions { search.own() } else { Ok(()) }),
        VisibilityRule::Causal => search.causal(),
    };
    match found {
        Ok(()) => order(facts, sessions, search.forced),
        Err(outcome) => outcome,
    }
}

/// Checks that one commit order can contain both the known and the forced edges.
fn order(facts: &HistoryFacts<'_>, sessions: bool, forced: Vec<Forced>) -> WeakLevelResult {
    let all = KnownAndForcedEdges { known: &Dependencies(facts), sessions, forced: &forced };
    // Most edges are listed by their target, so the reversed graph is built sequentially.
    let graph = Graph::new(facts.history.len(), &Reversed(&all));
    match Components::new(&graph, ALL_KINDS, None).cycles {
        0 => WeakLevelResult::Holds,
        _ => WeakLevelResult::Cyclic { graph: Graph::new(facts.history.len(), &all), forced },
    }
}

/// All edge kinds that this module uses.
pub(crate) const ALL_KINDS: EdgeMask = EdgeMask::from_kinds(&[
    DependencyKind::Write,
    DependencyKind::Read,
    DependencyKind::Session,
    DependencyKind::Forced,
]);

struct ForcedEdgeSearch<'f, 'h> {
    facts: &'f HistoryFacts<'h>,
    forced: Vec<Forced>,
    deadline: Deadline,
}

/// A transaction's next read of a key.
#[derive(Clone, Copy)]
struct NextRead {
    transaction: u32,
    at: u32,
}

impl ForcedEdgeSearch<'_, '_> {
    /// Records that `reader` observed `writer`, which wrote version `written` of the key of `read`.
    #[inline]
    fn force(&mut self, writer: u32, written: u32, reader: u32, read: KeyVersion) -> Result<(), WeakLevelResult> {
        let facts = self.facts;
        if read.version == NONE {
            return Err(WeakLevelResult::Missed { reader, writer, key: read.key });
        }
        // A list that contains the write already orders the two transactions.
        let position = |version: u32| facts.positions[version as usize];
        if facts.history.kind == TransactionKind::ListAppend && position(written) <= position(read.version) {
            return Ok(());
        }
        if let Some(to) = facts.committed_writer(read.version).filter(|to| *to != writer) {
            self.forced.push(Forced { from: writer, to, by: reader, version: read.version });
        }
        Ok(())
    }

    /// Lists the transactions that `reader` observed, in order, each with the index of the first external read
    /// that must reflect it. `last_reader` marks the writers that are already listed.
    fn sources(
        &mut self,
        reader: u32,
        last_reader: &mut [u32],
        sources: &mut Vec<(u32, u32)>,
    ) -> Result<(), WeakLevelResult> {
        let facts = self.facts;
        sources.clear();
        let mut observe = |writer: u32, at: u32| {
            if writer != NONE
                && writer != reader
                && std::mem::replace(&mut last_reader[writer as usize], reader) != reader
            {
                sources.push((writer, at));
            }
        };
        match facts.history.kind {
            TransactionKind::Register => {
                facts.sources_of(reader).iter().zip(0..).for_each(|(writer, at)| observe(*writer, at))
            }
            TransactionKind::ListAppend => {
                for (at, list) in facts.observed_lists(reader) {
                    self.deadline.spend(list.len())?;
                    list.iter()
                        .filter_map(|version| facts.committed_writer(*version))
                        .for_each(|writer| observe(writer, at));
                }
            }
        }
        Ok(())
    }

    /// Forces reads to reflect every observed transaction. With `monotonic`, this applies only from the observation
    /// onwards.
    fn views(&mut self, monotonic: bool) -> Result<(), WeakLevelResult> {
        let facts = self.facts;
        let mut next_reads = vec![NextRead { transaction: NONE, at: NONE }; facts.history.keys as usize];
        let mut others: Vec<u32> = Vec::new();
        let mut sources: Vec<(u32, u32)> = Vec::new();
        let mut last_reader = vec![NONE; facts.history.len()];
        // A single register read cannot contradict itself.
        let min_reads = if facts.history.kind == TransactionKind::Register { 2 } else { 1 };
        for reader in 0..facts.history.len() as u32 {
            let reads = facts.reads.row(reader);
            self.deadline.spend(reads.len())?;
            if (reader as usize).is_multiple_of(BLOCK) {
                let writers = facts.sources[facts.reads.range(reader, BLOCK)].iter().filter(|writer| **writer != NONE);
                prefetch(
                    writers
                        .clone()
                        .map(|writer| last_reader[*writer as usize] ^ facts.writes.range(*writer, 1).start as u32),
                );
                prefetch(writers.map(|writer| facts.writes.row(*writer).first().map_or(0, |write| write.key)));
            }
            if reads.len() < min_reads {
                continue;
            }
            self.sources(reader, &mut last_reader, &mut sources)?;
            if monotonic {
                sources.retain(|(_, at)| (*at as usize) < reads.len());
            }
            // Scan backwards, linking each read to the next read of its key with a different version.
            others.clear();
            others.resize(reads.len(), NONE);
            for (at, read) in reads.iter().enumerate().rev() {
                let next_read = &mut next_reads[read.key as usize];
                if next_read.transaction == reader {
                    let next = next_read.at as usize;
                    others[at] = if reads[next].version == read.version { others[next] } else { next_read.at };
                }
                *next_read = NextRead { transaction: reader, at: at as u32 };
                while let Some((writer, _)) = sources.pop_if(|(_, seen)| monotonic && *seen == at as u32) {
                    self.seen(reader, writer, &reads[at..], at as u32, &next_reads, &others)?;
                }
            }
            if !monotonic {
                for (writer, _) in &sources {
                    self.seen(reader, *writer, reads, 0, &next_reads, &others)?;
                }
            }
        }
        Ok(())
    }

    /// Applies `reader`'s observation of `writer` to the reads from `first` on. Per key, the first read from another
    /// writer must return a later version. Subsequent reads follow transitively.
    fn seen(
        &mut self,
        reader: u32,
        writer: u32,
        reads: &[KeyVersion],
        first: u32,
        next_reads: &[NextRead],
        others: &[u32],
    ) -> Result<(), WeakLevelResult> {
        let facts = self.facts;
        let writes = facts.writes.row(writer);
        self.deadline.spend(writes.len().min(reads.len()))?;
        let mut shared = |at: u32, written: u32| {
            let read = reads[(at - first) as usize];
            let own = read.version != NONE && facts.writer(read.version) == writer;
            match if own { others[at as usize] } else { at } {
                NONE => Ok(()),
                other => self.force(writer, written, reader, reads[(other - first) as usize]),
            }
        };
        if writes.len() <= reads.len() * 4 {
            for write in writes {
                let next_read = next_reads[write.key as usize];
                if next_read.transaction == reader {
                    shared(next_read.at, write.version)?;
                }
            }
            return Ok(());
        }
        for (at, read) in (first..).zip(reads) {
            let is_first = next_reads[read.key as usize].at == at;
            if is_first && let Ok(found) = writes.binary_search_by_key(&read.key, |write| write.key) {
                shared(at, writes[found].version)?;
            }
        }
        Ok(())
    }

    /// Forces reads to reflect their session's last write of the key.
    fn own(&mut self) -> Result<(), WeakLevelResult> {
        let facts = self.facts;
        let history = facts.history;
        let mut order: Vec<u32> = (0..history.len() as u32).filter(|at| facts.committed[*at as usize]).collect();
        order.sort_by_cached_key(|at| history.transactions[*at as usize].session);
        // key → session, its last writer, and the version written
        let mut last = vec![(NONE, NONE, NONE); history.keys as usize];
        for transaction in order {
            let Some(info) = history.transactions.get(transaction as usize) else { continue };
            self.deadline.spend(facts.reads.row(transaction).len())?;
            for read in facts.reads.row(transaction) {
                let (session, writer, written) = last[read.key as usize];
                if session == info.session {
                    self.force(writer, written, transaction, *read)?;
                }
            }
            if info.end == TransactionOutcome::Committed {
                for write in facts.writes.row(transaction) {
                    last[write.key as usize] = (info.session, transaction, write.version);
                }
            }
        }
        Ok(())
    }

    /// Forces reads to reflect their whole causal past.
    fn causal(&mut self) -> Result<(), WeakLevelResult> {
        causal::force(self.facts, &mut self.deadline, |writer, reader, read| {
            if read.version == NONE {
                return Err(WeakLevelResult::Missed { reader, writer, key: read.key });
            }
            let to = self.facts.writer(read.version);
            self.forced.push(Forced { from: writer, to, by: reader, version: read.version });
            Ok(())
        })
    }
}
