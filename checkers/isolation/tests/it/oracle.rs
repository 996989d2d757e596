//! Every level by its definition, on tiny histories. Only the history's representation is shared with the engine.
//!
//! A level holds if some commit order satisfies its axioms, and all commit orders are tried.
//!
//! - Read uncommitted, read committed, cursor stability: Adya, *Weak Consistency*, 1999, chapters 3 and 4.
//! - Monotonic atomic view to causal: Biswas and Enea, OOPSLA 2019, §2.2. Each level defines the transactions that
//!   are visible to a read, and the read must reflect all of them.
//! - Consistent view and above: Cerone, Bernardi and Gotsman, CONCUR 2015, §3 (NOCONFLICT, TRANSVIS, PREFIX).

use std::collections::{BTreeMap, BTreeSet};

use duress_isolation::{Level, Levels, NONE, Order, StepOp, TransactionHistory, TransactionKind, TransactionOutcome};

/// A set of transactions, one bit each.
type Set = u32;

fn set(transactions: impl IntoIterator<Item = usize>) -> Set {
    transactions.into_iter().fold(0, |set, transaction| set | 1 << transaction)
}

fn has(set: Set, transaction: usize) -> bool {
    set & 1 << transaction != 0
}

/// A read by a committed transaction.
struct Read {
    reader: usize,
    key: u32,
    /// The versions returned: a list's elements, or at most one for a register.
    returned: Vec<u32>,
    /// The other transactions that wrote any of those versions.
    observed: Set,
    /// The reader's writes of the key before this read.
    own: Vec<u32>,
    /// Whether the reader writes the key after this read.
    overwritten: bool,
}

struct Oracle<'h> {
    history: &'h TransactionHistory,
    /// In program order within each reader.
    reads: Vec<Read>,
    /// Per transaction and key: the versions written, in program order.
    writes: Vec<BTreeMap<u32, Vec<u32>>>,
}

/// The levels that hold.
pub(crate) fn levels(history: &TransactionHistory) -> Levels {
    let oracle = Oracle::new(history);
    if !oracle.reads.iter().all(|read| oracle.is_well_formed(read)) {
        return Levels::default();
    }
    let clean = oracle.reads.iter().all(|read| oracle.is_clean(read));
    let mut holds = Levels::default();
    // Cursor stability constrains each key separately, so each may have its own order.
    let mut stable_keys = BTreeSet::new();
    permutations(&mut oracle.committed(), 0, &mut |order| {
        if !holds.contains(Level::ReadUncommitted) && oracle.orders_writes(order) {
            holds = holds.union(Levels::single(Level::ReadUncommitted));
        }
        if !clean {
            return;
        }
        stable_keys.extend((0..history.keys).filter(|key| oracle.loses_no_update(*key, order)));
        if oracle.reads.iter().all(|read| oracle.reads_the_past(read, order)) {
            for level in Level::ALL {
                if !holds.contains(level) && oracle.satisfies(level, order) {
                    holds = holds.union(Levels::single(level));
                }
            }
        }
    });
    if holds.contains(Level::ReadCommitted) && stable_keys.len() == history.keys as usize {
        holds = holds.union(Levels::single(Level::CursorStability));
    }
    holds
}

fn permutations(items: &mut Vec<usize>, from: usize, each: &mut dyn FnMut(&[usize])) {
    if from == items.len() {
        return each(items);
    }
    for at in from..items.len() {
        items.swap(from, at);
        permutations(items, from + 1, each);
        items.swap(from, at);
    }
}

/// The transactions that commit before one.
fn prefix(order: &[usize], transaction: usize) -> &[usize] {
    &order[..order.iter().position(|other| *other == transaction).expect("the transaction is committed")]
}

impl<'h> Oracle<'h> {
    fn new(history: &'h TransactionHistory) -> Oracle<'h> {
        let mut oracle = Oracle { history, reads: Vec::new(), writes: vec![BTreeMap::new(); history.len()] };
        for reader in 0..history.len() {
            for step in history.steps(reader as u32) {
                let key = step.key;
                let returned = match step.what {
                    StepOp::Write(version) => {
                        oracle.writes[reader].entry(key).or_default().push(version);
                        let earlier = oracle.reads.iter_mut().filter(|read| (read.reader, read.key) == (reader, key));
                        earlier.for_each(|read| read.overwritten = true);
                        continue;
                    }
                    StepOp::Unseen => continue,
                    StepOp::Read(NONE) => Vec::new(),
                    StepOp::Read(version) => vec![version],
                    StepOp::List { from, length } => history.list(from, length).to_vec(),
                };
                let writers = returned.iter().map(|version| oracle.writer(*version));
                let observed = set(writers.filter(|writer| *writer != reader && *writer != NONE as usize));
                let own = oracle.written(reader, key).to_vec();
                oracle.reads.push(Read { reader, key, returned, observed, own, overwritten: false });
            }
        }
        oracle
    }

    fn writer(&self, version: u32) -> usize {
        self.history.writer[version as usize] as usize
    }

    fn written(&self, transaction: usize, key: u32) -> &[u32] {
        self.writes[transaction].get(&key).map_or(&[], Vec::as_slice)
    }

    fn end(&self, transaction: usize) -> TransactionOutcome {
        self.history.transactions[transaction].end
    }

    /// An indeterminate transaction committed if it was observed. Otherwise it may as well have aborted.
    fn committed(&self) -> Vec<usize> {
        let committed = |at: &usize| match self.end(*at) {
            TransactionOutcome::Committed => true,
            TransactionOutcome::Aborted => false,
            TransactionOutcome::Unknown => self.reads.iter().any(|read| has(read.observed, *at)),
        };
        (0..self.history.len()).filter(committed).collect()
    }

    fn reads_of(&self, reader: usize) -> impl Iterator<Item = &Read> {
        self.reads.iter().filter(move |read| read.reader == reader)
    }

    /// Every version returned was written, and is returned once.
    fn is_well_formed(&self, read: &Read) -> bool {
        let distinct: BTreeSet<&u32> = read.returned.iter().collect();
        distinct.len() == read.returned.len() && distinct.iter().all(|version| self.writer(**version) != NONE as usize)
    }

    /// No G1a, no G1b, and the read ends with the reader's latest write if there is one (INT).
    fn is_clean(&self, read: &Read) -> bool {
        read.returned.iter().all(|version| self.end(self.writer(*version)) != TransactionOutcome::Aborted)
            && match (read.own.last(), read.returned.last()) {
                (None, None) => true,
                (None, Some(last)) => self.writer(*last) != read.reader && self.is_final(*last, read.key),
                (own, last) => own == last,
            }
    }

    fn is_final(&self, version: u32, key: u32) -> bool {
        self.written(self.writer(version), key).last() == Some(&version)
    }

    /// No G0: the commit order contains the version order of every key, as far as reads reveal it.
    fn orders_writes(&self, order: &[usize]) -> bool {
        let position = |version: &u32| order.iter().position(|other| *other == self.writer(*version));
        if self.history.kind == TransactionKind::Register {
            // A version that a transaction read precedes the version that it writes afterwards.
            return self.reads.iter().filter(|read| read.overwritten).all(|read| {
                let installed = read.returned.iter().filter(|version| self.is_final(**version, read.key));
                installed.filter_map(position).all(|at| at <= prefix(order, read.reader).len())
            });
        }
        (0..self.history.keys).all(|key| {
            // The first of the longest lists is the version order. Appends that it lacks came later.
            let lists = self.reads.iter().rev().filter(|read| read.key == key).map(|read| &read.returned);
            let Some(longest) = lists.max_by_key(|list| list.len()) else { return true };
            let finals = order.iter().filter_map(|transaction| self.written(*transaction, key).last());
            longest.iter().chain(finals.filter(|version| !longest.contains(version))).filter_map(position).is_sorted()
        })
    }

    /// All versions of a key that some transactions write, in their order.
    fn log(&self, transactions: &[usize], key: u32) -> Vec<u32> {
        transactions.iter().flat_map(|transaction| self.written(*transaction, key)).copied().collect()
    }

    /// Whether a read returns the state that some transactions leave, with the reader's own writes on top.
    fn returns_state(&self, read: &Read, transactions: &[usize]) -> bool {
        let state = [self.log(transactions, read.key), read.own.clone()].concat();
        match self.history.kind {
            TransactionKind::ListAppend => state == read.returned,
            TransactionKind::Register => state.last() == read.returned.last(),
        }
    }

    /// No G1c: the read returns a state from before the reader's commit. An append takes its place in the list
    /// at once, so a read behind one shows every earlier append.
    fn reads_the_past(&self, read: &Read, order: &[usize]) -> bool {
        let past = prefix(order, read.reader);
        let oldest = if read.own.is_empty() { 0 } else { past.len() };
        (oldest..=past.len()).any(|length| self.returns_state(read, &past[..length]))
    }

    /// No other write of the key comes between a transaction's first write and its last read before that.
    fn loses_no_update(&self, key: u32, order: &[usize]) -> bool {
        let log = self.log(order, key);
        let mut lists =
            self.reads.iter().filter(|read| read.key == key && self.history.kind == TransactionKind::ListAppend);
        lists.all(|read| log.starts_with(&read.returned))
            && order.iter().all(|reader| {
                let cursor = self.reads_of(*reader).filter(|read| read.key == key && read.own.is_empty()).last();
                cursor.is_none_or(|read| !read.overwritten || self.returns_state(read, prefix(order, *reader)))
            })
    }

    /// The transactions that session order or real time puts before one.
    fn predecessors(&self, required: Order, later: usize) -> Set {
        let all = &self.history.transactions;
        let precedes = |earlier: &usize| match required {
            Order::Free => false,
            Order::Session => *earlier < later && all[*earlier].session == all[later].session,
            Order::RealTime => all[*earlier].completed < all[later].invoked,
        };
        set((0..all.len()).filter(|earlier| self.end(*earlier) == TransactionOutcome::Committed).filter(precedes))
    }

    /// The earlier transactions that write a key that this one writes.
    fn conflicts(&self, order: &[usize], later: usize) -> Set {
        let conflicts = |earlier: &usize| self.writes[*earlier].keys().any(|key| self.writes[later].contains_key(key));
        set(prefix(order, later).iter().copied().filter(conflicts))
    }

    /// EXT: the read returns a state that includes every visible transaction that wrote its key.
    fn reflects(&self, read: &Read, visible: Set, order: &[usize]) -> bool {
        let past = prefix(order, read.reader);
        let last = past.iter().rposition(|other| has(visible, *other) && !self.written(*other, read.key).is_empty());
        (last.map_or(0, |last| last + 1)..=past.len()).any(|length| self.returns_state(read, &past[..length]))
    }

    /// Whether a commit order without G0 and G1 satisfies a level above read committed.
    fn satisfies(&self, level: Level, order: &[usize]) -> bool {
        use Level::*;
        // Per transaction: everything that is transitively visible to it.
        let mut closure: Vec<Set> = vec![0; self.history.len()];
        order.iter().enumerate().all(|(at, transaction)| {
            let past = &order[..at];
            let reads = || self.reads_of(*transaction);
            let required = self.predecessors(level.order(), *transaction);
            if required & !set(past.iter().copied()) != 0 {
                return false;
            }
            let direct = reads().fold(required, |all, read| all | read.observed);
            match level {
                ReadUncommitted | CursorStability => false,
                ReadCommitted => true,
                MonotonicAtomicView | SessionMonotonicAtomicView => {
                    let mut so_far = 0;
                    reads().all(|read| {
                        so_far |= read.observed;
                        self.reflects(read, so_far, order)
                    })
                }
                ReadAtomic | SessionReadAtomic => reads().all(|read| self.reflects(read, direct, order)),
                Causal | ConsistentView | ParallelSnapshotIsolation => {
                    let direct = direct | if level == Causal { 0 } else { self.conflicts(order, *transaction) };
                    let inherited = past.iter().filter(|other| has(direct, **other)).map(|other| closure[*other]);
                    closure[*transaction] = inherited.fold(direct, |all, more| all | more);
                    reads().all(|read| self.reflects(read, closure[*transaction], order))
                }
                SnapshotIsolation | SessionSnapshotIsolation | StrongSnapshotIsolation => {
                    let needed = required | self.conflicts(order, *transaction);
                    (0..=at).map(|length| &past[..length]).any(|snapshot| {
                        needed & !set(snapshot.iter().copied()) == 0
                            && reads().all(|read| self.returns_state(read, snapshot))
                    })
                }
                Serializable | SessionSerializable | StrictSerializable => {
                    reads().all(|read| self.returns_state(read, past))
                }
            }
        })
    }
}
