//! Ordering constraints: known edges and undecided pairs of writes.

use duress_checker_api::isolation::Order;

use super::Rule;
use crate::facts::{self, Dependencies, Facts};
use crate::graph::{Edges, Graph, Why};
use crate::history::{End, NONE};

/// Two writes of one key, one of which must come first. Numbers are those of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) one: u32,
    pub(crate) other: u32,
    /// The versions that they wrote.
    pub(crate) versions: (u32, u32),
}

/// The constraints that an order must satisfy.
pub(crate) struct Puzzle<'f, 'h> {
    pub(crate) facts: &'f Facts<'h>,
    pub(crate) rule: Rule,
    /// The node count: transactions (a begin and a commit node each for snapshots), proxies and real-time points.
    pub(crate) nodes: usize,
    /// Known precedence edges.
    pub(crate) edges: Vec<(u32, u32)>,
    /// The start of each version's range in `readers`.
    first_reader: Vec<u32>,
    readers: Vec<u32>,
}

impl<'f, 'h> Puzzle<'f, 'h> {
    pub(crate) fn new(facts: &'f Facts<'h>, rule: Rule, order: Order) -> Self {
        let history = facts.history;
        let size = match rule {
            Rule::Serial | Rule::Dependent => 1,
            Rule::Snapshot => 2,
        };
        let (first_reader, readers) = readers(facts);
        let nodes = facts.nodes() * size;
        let mut puzzle = Puzzle { facts, rule, nodes, edges: Vec::new(), first_reader, readers };
        if rule == Rule::Snapshot {
            puzzle.edges.extend((0..history.len() as u32).map(|at| (at * 2, at * 2 + 1)));
        }
        Dependencies(facts).each(|from, to, why| {
            if from != to && (why != Why::Session || order == Order::Session) {
                puzzle.tell(from, to, why);
            }
        });
        if order == Order::RealTime {
            puzzle.moments();
        }
        puzzle
    }

    /// A transaction's begin node.
    #[inline]
    pub(crate) fn begin(&self, transaction: u32) -> u32 {
        match self.rule {
            Rule::Serial | Rule::Dependent => transaction,
            Rule::Snapshot => transaction * 2,
        }
    }

    /// A transaction's commit node.
    #[inline]
    pub(crate) fn commit(&self, transaction: u32) -> u32 {
        match self.rule {
            Rule::Serial | Rule::Dependent => transaction,
            Rule::Snapshot => transaction * 2 + 1,
        }
    }

    /// The transaction that a node belongs to, if any.
    #[inline]
    pub(crate) fn transaction(&self, node: u32) -> Option<u32> {
        let transaction = if self.rule == Rule::Snapshot { node / 2 } else { node };
        Some(transaction).filter(|transaction| (*transaction as usize) < self.facts.history.len())
    }

    /// Nodes as their transactions.
    pub(crate) fn transactions(&self, nodes: &[u32]) -> Vec<u32> {
        let committed = |transaction: &u32| self.facts.committed[*transaction as usize];
        nodes.iter().filter_map(|node| self.transaction(*node)).filter(committed).collect()
    }

    fn tell(&mut self, from: u32, to: u32, why: Why) {
        match (self.rule, why) {
            (Rule::Dependent, Why::Anti) => {}
            (Rule::Serial | Rule::Dependent, _) => self.edges.push((from, to)),
            (Rule::Snapshot, Why::Anti) => self.edges.push((from * 2, to * 2 + 1)),
            (Rule::Snapshot, Why::Via) => self.edges.extend([(from * 2, to * 2), (from * 2 + 1, to * 2 + 1)]),
            (Rule::Snapshot, _) => self.edges.push((from * 2 + 1, to * 2)),
        }
    }

    /// Encodes real time as a chain of nodes, with edges from completions and to invocations.
    fn moments(&mut self) {
        let history = self.facts.history;
        let mut entries: Vec<(u32, bool, u32)> = Vec::with_capacity(history.len() * 2);
        for (at, transaction) in history.transactions.iter().enumerate().filter(|(at, _)| self.facts.committed[*at]) {
            entries.push((transaction.invoked, false, at as u32));
            if transaction.end == End::Committed && transaction.completed != NONE {
                entries.push((transaction.completed, true, at as u32));
            }
        }
        entries.sort_unstable();
        let (mut moment, mut left) = (NONE, true);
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
    pub(crate) fn follows(&self, earlier: u32, version: u32, later: u32, mut tell: impl FnMut(u32, u32, bool)) {
        tell(self.commit(earlier), self.begin(later), true);
        for reader in self.readers(version).iter().filter(|reader| **reader != later) {
            tell(self.begin(*reader), self.commit(later), self.rule != Rule::Dependent);
        }
    }

    /// Every pair of writes of which the order is open.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = Pair> + use<'f, 'h> {
        let facts = self.facts;
        facts.tails.iter().flat_map(move |tail| {
            tail.versions.iter().enumerate().flat_map(move |(at, first)| {
                tail.versions[at + 1..].iter().map(move |second| Pair {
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
    pub(crate) fn open(&self) -> u64 {
        let pairs = |tail: &facts::Tail| tail.versions.len() as u64 * (tail.versions.len() as u64 - 1) / 2;
        self.facts.tails.iter().map(pairs).sum()
    }

    /// The known edges as a graph.
    pub(crate) fn graph(&self) -> Graph {
        Graph::new(self.nodes, &Plain(&self.edges))
    }
}

/// Edges that all have the same kind.
struct Plain<'a>(&'a [(u32, u32)]);

impl Edges for Plain<'_> {
    fn each(&self, mut tell: impl FnMut(u32, u32, Why)) {
        self.0.iter().for_each(|(from, to)| tell(*from, *to, Why::Forced));
    }
}

/// The distinct readers of each version, in compressed rows.
fn readers(facts: &Facts<'_>) -> (Vec<u32>, Vec<u32>) {
    let mut all: Vec<(u32, u32)> = Vec::with_capacity(facts.reads.all().len());
    for reader in 0..facts.history.len() as u32 {
        let reads = facts.reads.of(reader).iter().filter(|read| read.version != NONE);
        all.extend(reads.map(|read| (read.version, reader)));
    }
    all.sort_unstable();
    all.dedup();
    let mut first = vec![0u32; facts.history.writer.len() + 1];
    all.iter().for_each(|(version, _)| first[*version as usize + 1] += 1);
    (1..first.len()).for_each(|at| first[at] += first[at - 1]);
    (first, all.into_iter().map(|(_, reader)| reader).collect())
}
