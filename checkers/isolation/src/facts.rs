//! Facts derived from a history: external reads, final writes and each key's version order.

use std::ops::Range;

use duress_checker_api::isolation::{Order, Phenomenon};

use crate::anomaly::{Anomaly, AnomalyEvidence};
use crate::graph::{DependencyKind, Edges};
use crate::history::{NONE, StepOp, TransactionHistory, TransactionOutcome};

/// One key and one of its versions; of a read, [`NONE`] is the state before the first write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyVersion {
    pub(crate) key: u32,
    pub(crate) version: u32,
}

/// Marks a key that a transaction did not read.
pub(crate) const UNREAD: u32 = NONE - 1;

/// The accesses of each transaction, in compressed rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct AccessRows {
    first: Vec<u32>,
    accesses: Vec<KeyVersion>,
}

impl AccessRows {
    pub(crate) fn with_capacity(rows: usize, accesses: usize) -> AccessRows {
        let mut first = Vec::with_capacity(rows + 1);
        first.push(0);
        AccessRows { first, accesses: Vec::with_capacity(accesses) }
    }

    #[inline]
    pub(crate) fn push(&mut self, access: KeyVersion) {
        self.accesses.push(access);
    }

    /// The index of the next entry.
    #[inline]
    pub(crate) fn position(&self) -> u32 {
        self.accesses.len() as u32
    }

    /// Replaces the version of an entry.
    #[inline]
    pub(crate) fn replace(&mut self, position: u32, version: u32) {
        self.accesses[position as usize].version = version;
    }

    /// The entries of all transactions.
    pub(crate) fn all(&self) -> &[KeyVersion] {
        &self.accesses
    }

    #[inline]
    pub(crate) fn end(&mut self) {
        self.first.push(self.accesses.len() as u32);
    }

    /// Ends the current row and sorts it by key.
    #[inline]
    pub(crate) fn end_sorted(&mut self) {
        let from = self.first.last().map_or(0, |first| *first as usize);
        if self.accesses.len() - from > 1 {
            self.accesses[from..].sort_unstable_by_key(|access| access.key);
        }
        self.end();
    }

    /// The range of [`AccessRows::all`] that covers up to `count` transactions from `first`.
    #[inline]
    pub(crate) fn range(&self, first: u32, count: usize) -> Range<usize> {
        let end = (first as usize + count).min(self.first.len() - 1);
        self.first[first as usize] as usize..self.first[end] as usize
    }

    #[inline]
    pub(crate) fn row(&self, transaction: u32) -> &[KeyVersion] {
        let from = self.first[transaction as usize];
        let to = self.first[transaction as usize + 1];
        &self.accesses[from as usize..to as usize]
    }
}

/// Committed writes of a key whose relative order is unknown. Two proxy nodes represent them in the graph: the first
/// leads to all writers except `updater`, the second to `updater`.
#[derive(Clone, Debug)]
pub(crate) struct UnorderedTail {
    pub(crate) key: u32,
    /// The last version that was read; [`NONE`] if the key was never seen with one.
    pub(crate) after: u32,
    /// The versions. Each is its transaction's final write of the key.
    pub(crate) versions: Vec<u32>,
    /// A version whose writer read `after`. Kept separate so that the writer gets no anti-dependency on itself.
    pub(crate) updater: u32,
}

/// The facts derived from one history.
#[derive(Clone, Debug)]
pub(crate) struct HistoryFacts<'h> {
    pub(crate) history: &'h TransactionHistory,
    /// Whether each transaction is known to have committed.
    pub(crate) committed: Vec<bool>,
    /// The external reads of committed transactions.
    pub(crate) reads: AccessRows,
    /// Parallel to `reads`: the writer of the version read; [`NONE`] if there is none or it did not commit.
    pub(crate) sources: Vec<u32>,
    /// The final write of each key by each committed transaction.
    pub(crate) writes: AccessRows,
    /// The committed successor of each version, if known.
    pub(crate) next: Vec<u32>,
    /// The first committed version of each key, where that is known.
    pub(crate) first: Vec<u32>,
    /// Sorted by key.
    pub(crate) tails: Vec<UnorderedTail>,
    /// Sorted pairs of an earlier and a later version that follow from the history's [`KeyOrder`](duress_checker_api::isolation::KeyOrder).
    pub(crate) assumed: Vec<(u32, u32)>,
    /// Each version's position in the longest list read of its key; [`NONE`] if it is in no such list.
    pub(crate) positions: Vec<u32>,
    /// The reader of each key's longest list, which proves its order, or [`NONE`].
    pub(crate) witness: Vec<u32>,
    /// Anomalies found without the main cycle search.
    pub(crate) anomalies: Vec<Anomaly>,
}

impl<'h> HistoryFacts<'h> {
    /// The writer of a version.
    #[inline]
    pub(crate) fn writer(&self, version: u32) -> u32 {
        self.history.writer[version as usize]
    }

    /// The version that follows one of a key.
    #[inline]
    pub(crate) fn after(&self, access: KeyVersion) -> u32 {
        match access.version {
            NONE => self.first[access.key as usize],
            version => self.next[version as usize],
        }
    }

    /// The versions that are assumed to be later than `version`.
    pub(crate) fn assumed_after(&self, version: u32) -> impl Iterator<Item = u32> {
        let rest = &self.assumed[self.assumed.partition_point(|(earlier, _)| *earlier < version)..];
        rest.iter().take_while(move |(earlier, _)| *earlier == version).map(|(_, later)| *later)
    }

    /// The last version of `key` that a committed transaction wrote.
    pub(crate) fn final_write(&self, transaction: u32, key: u32) -> Option<u32> {
        let writes = self.writes.row(transaction);
        writes.binary_search_by_key(&key, |write| write.key).ok().map(|at| writes[at].version)
    }

    /// When each node of the graph begins and ends. Only committed transactions are ordered by real time.
    pub(crate) fn times(&self) -> (Vec<u32>, Vec<u32>) {
        let span = |node: usize| match self.history.transactions.get(node) {
            Some(transaction) if self.committed[node] => (transaction.invoked, transaction.completed),
            _ => (0, NONE),
        };
        (0..self.nodes()).map(span).unzip()
    }

    /// The writer of a version, if there is one and it committed.
    #[inline]
    pub(crate) fn committed_writer(&self, version: u32) -> Option<u32> {
        let writer = *self.history.writer.get(version as usize)?;
        (*self.committed.get(writer as usize)?).then_some(writer)
    }

    /// The entries of `sources` for one transaction's reads.
    #[inline]
    pub(crate) fn sources_of(&self, reader: u32) -> &[u32] {
        &self.sources[self.reads.range(reader, 1)]
    }

    /// Every list that a transaction read, without its own appends at the end. The reader observed the writers
    /// of all these elements. Each list comes with the number of external reads that precede it.
    pub(crate) fn observed_lists(&self, reader: u32) -> impl Iterator<Item = (u32, &'h [u32])> {
        let history = self.history;
        let reads = self.reads.row(reader);
        let mut external = 0;
        history.steps(reader).iter().filter_map(move |step| {
            let StepOp::List { from, length } = step.what else { return None };
            let list = history.list(from, length);
            let before = external as u32;
            let access = KeyVersion { key: step.key, version: list.last().copied().unwrap_or(NONE) };
            external += usize::from(reads.get(external) == Some(&access));
            let own = list.iter().rev().take_while(|version| history.writer[**version as usize] == reader).count();
            Some((before, &list[..list.len() - own]))
        })
    }

    /// Counts an anomaly; the first instance of each kind is kept.
    pub(crate) fn record_anomaly(&mut self, phenomenon: Phenomenon, evidence: impl FnOnce() -> AnomalyEvidence) {
        match self.anomalies.iter_mut().find(|anomaly| anomaly.phenomenon == phenomenon) {
            Some(anomaly) => anomaly.count += 1,
            None => {
                let evidence = evidence();
                self.anomalies.push(Anomaly { phenomenon, order: Order::Free, count: 1, evidence });
            }
        }
    }

    /// How many nodes the graph has: transactions, and two for each tail.
    pub(crate) fn nodes(&self) -> usize {
        self.history.len() + self.tails.len() * 2
    }

    /// Emits session-order edges. Indeterminate transactions have no successor, since they may take effect later.
    pub(crate) fn each_session(&self, mut emit: impl FnMut(u32, u32)) {
        let mut last = vec![NONE; self.history.sessions as usize];
        for (at, transaction) in self.history.transactions.iter().enumerate() {
            if !self.committed[at] {
                continue;
            }
            let last = &mut last[transaction.session as usize];
            if *last != NONE {
                emit(*last, at as u32);
            }
            if transaction.end == TransactionOutcome::Committed {
                *last = at as u32;
            }
        }
    }
}

/// The dependencies of a history whose versions' order is known, and its sessions.
pub(crate) struct Dependencies<'f, 'h>(pub(crate) &'f HistoryFacts<'h>);

/// Session edges and the dependencies that hold under every version order. These suffice for levels up to causal.
pub(crate) struct FixedDependencies<'f, 'h>(pub(crate) &'f HistoryFacts<'h>);

impl Edges for FixedDependencies<'_, '_> {
    fn each(&self, emit: impl FnMut(u32, u32, DependencyKind)) {
        Dependencies(self.0).each_fixed(true, emit);
    }
}

impl Edges for Dependencies<'_, '_> {
    fn each(&self, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        let facts = self.0;
        for (version, next) in facts.next.iter().enumerate().filter(|(_, next)| **next != NONE) {
            emit(facts.writer(version as u32), facts.writer(*next), DependencyKind::Write);
        }
        self.each_assumed(&mut emit);
        for at in (0..facts.history.len() as u32).filter(|at| facts.committed[*at as usize]) {
            for read in facts.reads.row(at) {
                facts.assumed_after(read.version).for_each(|later| emit(at, facts.writer(later), DependencyKind::Anti));
                if read.version != NONE && facts.committed[facts.writer(read.version) as usize] {
                    emit(facts.writer(read.version), at, DependencyKind::Read);
                }
                let next = facts.after(*read);
                if next != NONE {
                    emit(at, facts.writer(next), DependencyKind::Anti);
                }
            }
        }
        for (number, tail) in facts.tails.iter().enumerate() {
            let others = (facts.history.len() + number * 2) as u32;
            let updater = match tail.updater {
                NONE => NONE,
                version => facts.writer(version),
            };
            for version in &tail.versions {
                let writer = facts.writer(*version);
                emit(if writer == updater { others + 1 } else { others }, writer, DependencyKind::Via);
            }
            if tail.after != NONE {
                let writer = facts.writer(tail.after);
                if tail.versions.iter().any(|version| facts.writer(*version) == writer) {
                    // The writer is also in the tail, so the proxies would create a self-cycle.
                    tail.versions
                        .iter()
                        .for_each(|version| emit(writer, facts.writer(*version), DependencyKind::Write));
                } else {
                    emit(writer, others, DependencyKind::Write);
                    emit(writer, others + 1, DependencyKind::Write);
                }
            }
        }
        if !facts.tails.is_empty() {
            self.readers_of_tails(&mut emit);
        }
        facts.each_session(|earlier, later| emit(earlier, later, DependencyKind::Session));
    }
}

impl Dependencies<'_, '_> {
    /// Emits the read and write dependencies that hold under every version order.
    pub(crate) fn each_fixed(&self, sessions: bool, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        let facts = self.0;
        for (version, next) in facts.next.iter().enumerate().filter(|(_, next)| **next != NONE) {
            emit(facts.writer(version as u32), facts.writer(*next), DependencyKind::Write);
        }
        self.each_assumed(&mut emit);
        for at in 0..facts.history.len() as u32 {
            for source in facts.sources_of(at).iter().filter(|source| **source != NONE) {
                emit(*source, at, DependencyKind::Read);
            }
        }
        for tail in facts.tails.iter().filter(|tail| tail.after != NONE) {
            let after = facts.writer(tail.after);
            tail.versions.iter().for_each(|version| emit(after, facts.writer(*version), DependencyKind::Write));
        }
        if sessions {
            facts.each_session(|earlier, later| emit(earlier, later, DependencyKind::Session));
        }
    }

    fn each_assumed(&self, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        for (earlier, later) in &self.0.assumed {
            emit(self.0.writer(*earlier), self.0.writer(*later), DependencyKind::Write);
        }
    }

    /// Emits anti-dependencies from readers of a key's last ordered version to its tail.
    fn readers_of_tails(&self, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        let facts = self.0;
        let mut tail_of = vec![NONE; facts.history.keys as usize];
        for (number, tail) in facts.tails.iter().enumerate() {
            tail_of[tail.key as usize] = number as u32;
        }
        // The latest transaction scanned that writes each tail's key.
        let mut writes = vec![NONE; facts.tails.len()];
        for at in (0..facts.history.len() as u32).filter(|at| facts.committed[*at as usize]) {
            for write in facts.writes.row(at) {
                if let Some(writes) = writes.get_mut(tail_of[write.key as usize] as usize) {
                    *writes = at;
                }
            }
            for read in facts.reads.row(at) {
                let Some(tail) = facts.tails.get(tail_of[read.key as usize] as usize) else { continue };
                if read.version != tail.after {
                    continue;
                }
                let others = (facts.history.len() + tail_of[read.key as usize] as usize * 2) as u32;
                if tail.updater != NONE && facts.writer(tail.updater) == at {
                    emit(at, others, DependencyKind::Anti);
                } else if writes[tail_of[read.key as usize] as usize] == at {
                    // A second updater of the same version, already reported as a lost update.
                    if tail.updater != NONE {
                        emit(at, others + 1, DependencyKind::Anti);
                    }
                } else {
                    emit(at, others, DependencyKind::Anti);
                    emit(at, others + 1, DependencyKind::Anti);
                }
            }
        }
    }
}
