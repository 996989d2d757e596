//! Derives reads, writes, version orders and non-cycle anomalies from the micro-operations.
//!
//! List reads reveal the version order (Kingsbury and Alvaro, *Elle*, VLDB 2020, §4.2): it is the longest list read of
//! a key, and every other read must be a prefix. Unread appends form an unordered tail after it. Register reads reveal
//! no order, so all register versions are in the tail.

mod overwrites;

use duress_checker_api::isolation::Phenomenon;

use crate::anomaly::AnomalyEvidence;
use crate::facts::{AccessRows, HistoryFacts, KeyVersion, UNREAD, UnorderedTail};
use crate::history::{NONE, StepOp, TransactionHistory, TransactionKind, TransactionOutcome, TransactionStep};
use crate::keys;
use crate::prefetch::{BLOCK, prefetch};

/// The longest list read of a key, as a range of elements, and its reader.
#[derive(Clone, Copy)]
struct LongestRead {
    from: u32,
    length: u32,
    reader: u32,
}

/// The current transaction's accesses to one key.
#[derive(Clone, Copy)]
struct KeyAccessState {
    transaction: u32,
    /// The transaction's last written version.
    own: u32,
    /// The index of that write in `HistoryFacts::writes`.
    position: u32,
    /// The last version read before the first write, or [`UNREAD`].
    read: u32,
}

impl<'h> HistoryFacts<'h> {
    /// Analyzes a history. O(micro-operations + elements).
    pub(crate) fn new(history: &'h TransactionHistory) -> HistoryFacts<'h> {
        let mut facts = HistoryFacts {
            history,
            committed: history
                .transactions
                .iter()
                .map(|transaction| transaction.end == TransactionOutcome::Committed)
                .collect(),
            reads: AccessRows::with_capacity(history.len(), history.micro_operations() / 2),
            writes: AccessRows::with_capacity(history.len(), history.micro_operations() / 2),
            next: vec![NONE; history.writer.len()],
            first: vec![NONE; history.keys as usize],
            sources: Vec::new(),
            tails: Vec::new(),
            positions: Vec::new(),
            witness: Vec::new(),
            assumed: Vec::new(),
            anomalies: Vec::new(),
        };
        let longest = longest(history);
        facts.witness = longest.iter().map(|longest| longest.reader).collect();
        let mut pass = AccessPass {
            positions: vec![NONE; history.writer.len()],
            facts: &mut facts,
            longest,
            updates: Vec::new(),
            overwriters: Vec::new(),
        };
        match history.kind {
            TransactionKind::ListAppend => pass.order(),
            TransactionKind::Register => pass.check_register_reads(),
        }
        pass.collect_accesses();
        pass.build_tails();
        let AccessPass { positions, mut overwriters, .. } = pass;
        facts.positions = positions;
        facts.sources =
            facts.reads.all().iter().map(|read| facts.committed_writer(read.version).unwrap_or(NONE)).collect();
        if history.kind == TransactionKind::Register {
            overwriters.dedup();
            facts.anomalies.extend(overwrites::write_cycle(&facts, &overwriters));
            keys::assume(&mut facts);
        }
        facts
    }
}

fn longest(history: &TransactionHistory) -> Vec<LongestRead> {
    let mut longest = vec![LongestRead { from: 0, length: 0, reader: NONE }; history.keys as usize];
    if history.kind == TransactionKind::Register {
        return longest;
    }
    for transaction in 0..history.len() as u32 {
        for step in history.steps(transaction) {
            if let StepOp::List { from, length } = step.what
                && length > longest[step.key as usize].length
            {
                longest[step.key as usize] = LongestRead { from, length, reader: transaction };
            }
        }
    }
    longest
}

struct AccessPass<'f, 'h> {
    facts: &'f mut HistoryFacts<'h>,
    longest: Vec<LongestRead>,
    /// Each version's position in its key's order, or [`NONE`].
    positions: Vec<u32>,
    /// Read-modify-writes, as (version written, version read).
    updates: Vec<(u32, u32)>,
    /// Transactions that may have written a key after reading another transaction's version of it, ascending.
    overwriters: Vec<u32>,
}

impl AccessPass<'_, '_> {
    /// Returns whether a version may legally be read, and records an anomaly if not.
    fn check_read(&mut self, reader: u32, version: u32) -> bool {
        let history = self.facts.history;
        let writer = history.writer[version as usize];
        if writer == NONE {
            self.facts.record_anomaly(Phenomenon::GarbageRead, || AnomalyEvidence::Read { reader, version });
            return false;
        }
        if self.facts.committed[writer as usize] {
            return true;
        }
        if history.transactions[writer as usize].end == TransactionOutcome::Aborted {
            self.facts.record_anomaly(Phenomenon::G1a, || AnomalyEvidence::Read { reader, version });
            return false;
        }
        self.facts.committed[writer as usize] = true;
        true
    }

    /// Puts each list's versions in order.
    fn order(&mut self) {
        let history = self.facts.history;
        for key in 0..history.keys {
            let LongestRead { from, length, reader } = self.longest[key as usize];
            // The last committed version, and the writer of any aborted version since.
            let mut last = NONE;
            let mut aborted = NONE;
            for (position, version) in history.list(from, length).iter().copied().enumerate() {
                if std::mem::replace(&mut self.positions[version as usize], position as u32) != NONE {
                    self.facts
                        .record_anomaly(Phenomenon::DuplicateElements, || AnomalyEvidence::Read { reader, version });
                    continue;
                }
                let writer = history.writer[version as usize];
                if !self.check_read(reader, version) {
                    aborted = writer;
                    continue;
                }
                if aborted != NONE {
                    let evidence = || AnomalyEvidence::Pair { first: aborted, second: writer, key };
                    self.facts.record_anomaly(Phenomenon::DirtyUpdate, evidence);
                    aborted = NONE;
                }
                match last {
                    NONE => self.facts.first[key as usize] = version,
                    last => self.facts.next[last as usize] = version,
                }
                last = version;
            }
        }
    }

    /// Finds illegal register reads, and marks indeterminate transactions as committed if their writes were read.
    fn check_register_reads(&mut self) {
        let history = self.facts.history;
        let is_committed = |version: u32| self.facts.committed_writer(version).is_some();
        let doubtful: Vec<bool> = (0..history.writer.len() as u32).map(|version| !is_committed(version)).collect();
        if !doubtful.contains(&true) {
            return;
        }
        for reader in 0..history.len() as u32 {
            for step in history.steps(reader) {
                if let StepOp::Read(version) = step.what
                    && doubtful.get(version as usize) == Some(&true)
                {
                    self.check_read(reader, version);
                }
            }
        }
    }

    /// Reports a list that is not a prefix of its key's order.
    fn report_incompatible(&mut self, reader: u32, key: u32, list: &[u32]) {
        let first = self.longest[key as usize].reader;
        let evidence = || AnomalyEvidence::Pair { first, second: reader, key };
        self.facts.record_anomaly(Phenomenon::IncompatibleOrder, evidence);
        for version in list {
            if self.positions[*version as usize] == NONE {
                self.check_read(reader, *version);
            }
        }
    }

    /// Collects external reads and final writes.
    fn collect_accesses(&mut self) {
        let history = self.facts.history;
        let new = KeyAccessState { transaction: NONE, own: NONE, position: 0, read: UNREAD };
        let mut states = vec![new; history.keys as usize];
        // Versions that their own transaction replaced.
        let mut replaced: Vec<bool> = Vec::new();
        for transaction in 0..history.len() as u32 {
            if history.kind == TransactionKind::Register && (transaction as usize).is_multiple_of(BLOCK) {
                let steps = (transaction..history.len() as u32).take(BLOCK).flat_map(|next| history.steps(next));
                prefetch(steps.map(|step| match step.what {
                    StepOp::Read(version) | StepOp::Write(version) => {
                        *history.writer.get(version as usize).unwrap_or(&0)
                    }
                    _ => 0,
                }));
            }
            let committed = self.facts.committed[transaction as usize];
            for TransactionStep { key, what: op } in history.steps(transaction).iter().copied() {
                let state = &mut states[key as usize];
                if state.transaction != transaction {
                    *state = KeyAccessState { transaction, ..new };
                }
                let last = match op {
                    StepOp::Write(version) if state.own == NONE => {
                        state.own = version;
                        state.position = self.facts.writes.position();
                        if committed {
                            self.facts.writes.push(KeyVersion { key, version });
                            if state.read != UNREAD {
                                let read = state.read;
                                self.update(transaction, key, version, read);
                            }
                        }
                        continue;
                    }
                    StepOp::Write(version) => {
                        let earlier = self.positions[state.own as usize];
                        let later = self.positions[version as usize];
                        // Unread versions follow all versions with a position.
                        if committed && later != NONE && earlier > later {
                            let first = self.longest[key as usize].reader;
                            let evidence = || AnomalyEvidence::Pair { first, second: transaction, key };
                            self.facts.record_anomaly(Phenomenon::IncompatibleOrder, evidence);
                        }
                        replaced.resize(history.writer.len(), false);
                        replaced[state.own as usize] = true;
                        state.own = version;
                        if committed {
                            self.facts.writes.replace(state.position, version);
                        }
                        continue;
                    }
                    StepOp::Unseen => continue,
                    StepOp::Read(version) => version,
                    StepOp::List { from, length } => {
                        let list = history.list(from, length);
                        let order = self.longest[key as usize];
                        if from != order.from && *list != history.list(order.from, order.length)[..list.len()] {
                            self.report_incompatible(transaction, key, list);
                            continue;
                        }
                        list.last().copied().unwrap_or(NONE)
                    }
                };
                let early = state.own == NONE && last != NONE && history.writer[last as usize] == transaction;
                if state.own != NONE || early {
                    if last != state.own {
                        let evidence = || AnomalyEvidence::Pair { first: transaction, second: transaction, key };
                        self.facts.record_anomaly(Phenomenon::Internal, evidence);
                        self.overwriters.push(transaction);
                    }
                    continue;
                }
                if state.read != UNREAD && state.read != last {
                    let evidence = || AnomalyEvidence::Pair { first: transaction, second: transaction, key };
                    self.facts.record_anomaly(Phenomenon::NonRepeatableRead, evidence);
                }
                state.read = last;
                if last == NONE || history.writer[last as usize] != NONE {
                    self.facts.reads.push(KeyVersion { key, version: last });
                }
            }
            self.facts.reads.end();
            self.facts.writes.end_sorted();
        }
        if replaced.is_empty() {
            return;
        }
        for reader in 0..history.len() as u32 {
            for at in 0..self.facts.reads.row(reader).len() {
                let version = self.facts.reads.row(reader)[at].version;
                if version != NONE && replaced[version as usize] {
                    self.facts.record_anomaly(Phenomenon::G1b, || AnomalyEvidence::Read { reader, version });
                }
            }
        }
    }

    /// A transaction writes a key that it had read. If others wrote it in between, an update is lost.
    fn update(&mut self, transaction: u32, key: u32, version: u32, read: u32) {
        self.overwriters.push(transaction);
        let next = self.facts.after(KeyVersion { key, version: read });
        if next != NONE && self.facts.writer(next) != transaction {
            let first = self.facts.writer(next);
            self.facts.record_anomaly(Phenomenon::LostUpdate, || AnomalyEvidence::Pair {
                first,
                second: transaction,
                key,
            });
        } else if next == NONE {
            self.updates.push((version, read));
        }
    }

    /// Orders unread committed writes after all versions with a position.
    fn build_tails(&mut self) {
        let history = self.facts.history;
        // If two transactions update the same version, one update is lost in either order.
        let mut updates = std::mem::take(&mut self.updates);
        updates.sort_unstable_by_key(|(version, read)| (*read, history.key_of[*version as usize], *version));
        for pair in updates.windows(2) {
            let key = history.key_of[pair[0].0 as usize];
            if pair[0].1 == pair[1].1 && key == history.key_of[pair[1].0 as usize] {
                let first = self.facts.writer(pair[0].0);
                let second = self.facts.writer(pair[1].0);
                self.facts.record_anomaly(Phenomenon::LostUpdate, || AnomalyEvidence::Pair { first, second, key });
            }
        }
        let mut tail_of = vec![NONE; history.keys as usize];
        let mut tails: Vec<UnorderedTail> = Vec::new();
        let is_unplaced = |touch: &&KeyVersion| {
            history.kind == TransactionKind::Register || self.positions[touch.version as usize] == NONE
        };
        let mut sizes = vec![0u32; history.keys as usize];
        self.facts.writes.all().iter().filter(is_unplaced).for_each(|touch| sizes[touch.key as usize] += 1);
        for touch in self.facts.writes.all().iter().filter(is_unplaced) {
            let tail = &mut tail_of[touch.key as usize];
            if *tail == NONE {
                *tail = tails.len() as u32;
                let after = self.last(touch.key);
                let versions = Vec::with_capacity(sizes[touch.key as usize] as usize);
                tails.push(UnorderedTail { key: touch.key, after, versions, updater: NONE });
            }
            tails[*tail as usize].versions.push(touch.version);
        }
        for (version, read) in updates.iter().copied() {
            let tail = tail_of[history.key_of[version as usize] as usize];
            if let Some(tail) = tails.get_mut(tail as usize).filter(|tail| tail.after == read) {
                tail.updater = version;
            }
        }
        tails.sort_unstable_by_key(|tail| tail.key);
        for mut tail in tails {
            if tail.versions.len() > 1 && !self.sort_by_commit(&mut tail.versions) {
                self.facts.tails.push(tail);
                continue;
            }
            let mut last = tail.after;
            for version in tail.versions {
                match last {
                    NONE => self.facts.first[tail.key as usize] = version,
                    last => self.facts.next[last as usize] = version,
                }
                last = version;
            }
        }
        if !history.commits.is_empty() {
            self.find_lost_updates(&updates);
        }
    }

    /// Sorts a key's versions by commit timestamp. Returns `false` unless the timestamps order all of them.
    fn sort_by_commit(&self, versions: &mut [u32]) -> bool {
        let history = self.facts.history;
        if history.commits.is_empty() {
            return false;
        }
        versions.sort_by_key(|version| history.commits.get(self.facts.writer(*version) as usize));
        versions.windows(2).all(|pair| history.committed_before(self.facts.writer(pair[0]), self.facts.writer(pair[1])))
    }

    /// Finds lost updates that only the commit timestamps reveal.
    fn find_lost_updates(&mut self, updates: &[(u32, u32)]) {
        let mut sorted = updates.to_vec();
        sorted.sort_unstable();
        for (version, read) in updates.iter().copied() {
            let key = self.facts.history.key_of[version as usize];
            let next = self.facts.after(KeyVersion { key, version: read });
            // Two updates of one version were already reported.
            let reported = sorted.binary_search(&(next, read)).is_ok();
            if next != NONE && !reported && self.facts.writer(next) != self.facts.writer(version) {
                let first = self.facts.writer(next);
                let second = self.facts.writer(version);
                self.facts.record_anomaly(Phenomenon::LostUpdate, || AnomalyEvidence::Pair { first, second, key });
            }
        }
    }

    /// The last committed version in a key's longest list.
    fn last(&self, key: u32) -> u32 {
        let LongestRead { from, length, .. } = self.longest[key as usize];
        let counts = |version: &u32| {
            let writer = self.facts.history.writer[*version as usize];
            writer != NONE && self.facts.history.transactions[writer as usize].end != TransactionOutcome::Aborted
        };
        self.facts.history.list(from, length).iter().copied().rev().find(counts).unwrap_or(NONE)
    }
}
