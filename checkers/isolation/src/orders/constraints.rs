//! Ordering constraints: known edges and undecided pairs of writes.

use duress_checker_api::isolation::Order;

use super::OrderRule;
use crate::facts::{self, Dependencies, HistoryFacts};
use crate::graph::{DependencyKind, Edges, Graph};
use crate::history::{NONE, TransactionOutcome};

/// Two writes of one key, one of which must come first. Numbers are those of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WritePair {
    pub(crate) one: u32,
    pub(crate) other: u32,
    /// The versions that they wrote.
    pub(crate) versions: (u32, u32),
}

/// The constraints that an order must satisfy.
pub(crate) struct OrderConstraints<'f, 'h> {
    pub(crate) facts: &'f HistoryFacts<'h>,
    pub(crate) rule: OrderRule,
    /// The node count: transactions (a begin and a commit node each for snapshots), proxies and real-time points.
    pub(crate) nodes: usize,
    /// Known precedence edges.
    pub(crate) edges: Vec<(u32, u32)>,
    /// The start of each version's range in `readers`.
    first_reader: Vec<u32>,
    readers: Vec<u32>,
}

impl<'f, 'h> OrderConstraints<'f, 'h> {
    pub(crate) fn new(facts: &'f HistoryFacts<'h>, rule: OrderRule, order: Order) -> Self {
        let history = facts.history;
        let size = match rule {
            OrderRule::Serial | OrderRule::Dependent => 1,
            OrderRule::Snapshot => 2,
        };
        let (first_reader, readers) = readers(facts);
        let nodes = facts.nodes() * size;
        let mut constraints = OrderConstraints { facts, rule, nodes, edges: Vec::new(), first_reader, readers };
        if rule == OrderRule::Snapshot {
            constraints.edges.extend((0..history.len() as u32).map(|at| (at * 2, at * 2 + 1)));
        }
        Dependencies(facts).each(|from, to, kind| {
            if from != to && (kind != DependencyKind::Session || order == Order::Session) {
                constraints.add_dependency(from, to, kind);
            }
        });
        if order == Order::RealTime {
            constraints.add_realtime_edges();
        }
        constraints
    }

    /// A transaction's begin node.
    #[inline]
    pub(crate) fn begin(&self, transaction: u32) -> u32 {
        match self.rule {
            OrderRule::Serial | OrderRule::Dependent => transaction,
            OrderRule::Snapshot => transaction * 2,
        }
    }

    /// A transaction's commit node.
    #[inline]
    pub(crate) fn commit(&self, transaction: u32) -> u32 {
        match self.rule {
            OrderRule::Serial | OrderRule::Dependent => transaction,
            OrderRule::Snapshot => transaction * 2 + 1,
        }
    }

    /// The transaction that a node belongs to, if any.
    #[inline]
    pub(crate) fn transaction(&self, node: u32) -> Option<u32> {
        let transaction = if self.rule == OrderRule::Snapshot { node / 2 } else { node };
        Some(transaction).filter(|transaction| (*transaction as usize) < self.facts.history.len())
    }

    /// Nodes as their transactions.
    pub(crate) fn transactions(&self, nodes: &[u32]) -> Vec<u32> {
        let committed = |transaction: &u32| self.facts.committed[*transaction as usize];
        nodes.iter().filter_map(|node| self.transaction(*node)).filter(committed).collect()
    }

    fn add_dependency(&mut self, from: u32, to: u32, kind: DependencyKind) {
        match (self.rule, kind) {
            (OrderRule::Dependent, DependencyKind::Anti) => {}
            (OrderRule::Serial | OrderRule::Dependent, _) => self.edges.push((from, to)),
            (OrderRule::Snapshot, DependencyKind::Anti) => self.edges.push((from * 2, to * 2 + 1)),
            (OrderRule::Snapshot, DependencyKind::Via) => {
                self.edges.extend([(from * 2, to * 2), (from * 2 + 1, to * 2 + 1)])
            }
            (OrderRule::Snapshot, _) => self.edges.push((from * 2 + 1, to * 2)),
        }
    }

    /// Encodes real time as a chain of nodes, with edges from completions and to invocations.
    fn add_realtime_edges(&mut self) {
        let history = self.facts.history;
        let mut entries: Vec<(u32, bool, u32)> = Vec::with_capacity(history.len() * 2);
        for (at, transaction) in history.transactions.iter().enumerate().filter(|(at, _)| self.facts.committed[*at]) {
            entries.push((transaction.invoked, false, at as u32));
            if transaction.end == TransactionOutcome::Committed && transaction.completed != NONE {
                entries.push((transaction.completed, true, at as u32));
            }
        }
        entries.sort_unstable();
        let mut moment = NONE;
        let mut left = true;
        for (_, ends, transaction) in entries {
            if !ends {
                if moment != NONE {
                    self.edges.push((moment, self.begin(transaction)));
                }
                left = true;
                continue;
            }
            if left {
                let next = self.nodes as u32;
                self.nodes += 1;
                if moment != NONE {
                    self.edges.push((moment, next));
                }
                (moment, left) = (next, false);
            }
            self.edges.push((self.commit(transaction), moment));
        }
    }

    /// The readers of a version.
    #[inline]
    pub(crate) fn readers(&self, version: u32) -> &[u32] {
        let version = version as usize;
        &self.readers[self.first_reader[version] as usize..self.first_reader[version + 1] as usize]
    }

    /// Emits the edges implied by ordering one write before another. The flag is true if the edge joins the order, and
    /// false if the order must merely not contradict it.
    #[inline]
    pub(crate) fn implied_edges(&self, earlier: u32, version: u32, later: u32, mut emit: impl FnMut(u32, u32, bool)) {
        emit(self.commit(earlier), self.begin(later), true);
        for reader in self.readers(version).iter().filter(|reader| **reader != later) {
            emit(self.begin(*reader), self.commit(later), self.rule != OrderRule::Dependent);
        }
    }

    /// Every pair of writes of which the order is open.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = WritePair> + use<'f, 'h> {
        let facts = self.facts;
        facts.tails.iter().flat_map(move |tail| {
            tail.versions.iter().enumerate().flat_map(move |(at, first)| {
                tail.versions[at + 1..].iter().map(move |second| WritePair {
                    one: facts.writer(*first),
                    other: facts.writer(*second),
                    versions: (*first, *second),
                })
            })
        })
    }

    /// The nodes that stand for all writers of a key. Their edges lead only to transactions.
    pub(crate) fn proxies(&self) -> std::ops::Range<u32> {
        self.begin(self.facts.history.len() as u32)..self.begin(self.facts.nodes() as u32)
    }

    /// The number of unordered pairs of writes.
    pub(crate) fn pair_count(&self) -> u64 {
        let pairs = |tail: &facts::UnorderedTail| tail.versions.len() as u64 * (tail.versions.len() as u64 - 1) / 2;
        self.facts.tails.iter().map(pairs).sum()
    }

    /// The known edges as a graph.
    pub(crate) fn graph(&self) -> Graph {
        Graph::new(self.nodes, &ForcedEdges(&self.edges))
    }
}

/// Edges that all have the same kind.
struct ForcedEdges<'a>(&'a [(u32, u32)]);

impl Edges for ForcedEdges<'_> {
    fn each(&self, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        self.0.iter().for_each(|(from, to)| emit(*from, *to, DependencyKind::Forced));
    }
}

/// The distinct readers of each version, in compressed rows.
fn readers(facts: &HistoryFacts<'_>) -> (Vec<u32>, Vec<u32>) {
    let mut all: Vec<(u32, u32)> = Vec::with_capacity(facts.reads.all().len());
    for reader in 0..facts.history.len() as u32 {
        let reads = facts.reads.row(reader).iter().filter(|read| read.version != NONE);
        all.extend(reads.map(|read| (read.version, reader)));
    }
    all.sort_unstable();
    all.dedup();
    let mut first = vec![0u32; facts.history.writer.len() + 1];
    all.iter().for_each(|(version, _)| first[*version as usize + 1] += 1);
    (1..first.len()).for_each(|at| first[at] += first[at - 1]);
    (first, all.into_iter().map(|(_, reader)| reader).collect())
}
