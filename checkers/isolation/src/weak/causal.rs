//! Infers the edges that causal consistency forces, using vector clocks over chains of transactions.
//!
//! As in Møldrup and Pavlogiannis, *AWDIT*, PLDI 2025, §5, only each session's last visible write of a key matters.
//! Chains are processed in batches, so memory does not grow with the number of sessions. O(micro-operations × chains)
//! at worst.

use super::WeakLevelResult;
use super::deadline::Deadline;
use crate::components::Components;
use crate::facts::{HistoryFacts, KeyVersion};
use crate::graph::{DependencyKind, EdgeMask, Edges, Graph};
use crate::history::{NONE, TransactionKind, TransactionOutcome};
use crate::prefetch::{BLOCK, prefetch};

/// How many chains have clocks at a time.
const CHAINS_PER_BATCH: usize = 32;

/// Up to this many writes of a key are scanned; more are searched chain by chain.
const MAX_SCANNED: usize = 96;

/// Per chain in a batch: the number of its transactions in a node's causal past, including the node.
type Clock = [u32; CHAINS_PER_BATCH];

/// A write of a key.
#[derive(Clone, Copy, Default)]
struct Write {
    /// Its transaction's chain, as an index into a [`Clock`].
    chain: u32,
    /// The transaction's position in its chain, starting at 1.
    position: u32,
    transaction: u32,
}

/// The causal order, with edges that point into the past.
///
/// For lists there is one more node per version, which stands for the list that ends with that version. It points
/// to the version's writer and to the list one shorter, so a read observes all elements through a single edge.
pub(crate) struct CausalPast<'f, 'h> {
    pub(crate) facts: &'f HistoryFacts<'h>,
    pub(crate) sessions: bool,
}

impl CausalPast<'_, '_> {
    pub(crate) fn graph(&self) -> Graph {
        let history = self.facts.history;
        let lists = if history.kind == TransactionKind::ListAppend { history.writer.len() } else { 0 };
        Graph::new(history.len() + lists, self)
    }

    /// The node that a read of `writer`'s `version` observes.
    #[inline]
    fn node(&self, version: u32, writer: u32) -> u32 {
        let history = self.facts.history;
        if history.kind == TransactionKind::ListAppend { history.len() as u32 + version } else { writer }
    }

    /// The node that a read of `version` observes, unless the version was never committed.
    fn observed(&self, version: u32) -> Option<u32> {
        Some(self.node(version, self.facts.committed_writer(version)?))
    }
}

impl Edges for CausalPast<'_, '_> {
    fn each(&self, mut emit: impl FnMut(u32, u32, DependencyKind)) {
        let facts = self.facts;
        let lists = facts.history.kind == TransactionKind::ListAppend;
        for reader in 0..facts.history.len() as u32 {
            let observe = |node: u32| emit(reader, node, DependencyKind::Read);
            if lists {
                facts.observed_lists(reader).filter_map(|(_, list)| self.observed(*list.last()?)).for_each(observe);
            } else {
                facts.sources_of(reader).iter().copied().filter(|source| *source != NONE).for_each(observe);
            }
        }
        for version in (0..facts.next.len() as u32).filter(|_| lists) {
            let Some(list) = self.observed(version) else { continue };
            emit(list, facts.writer(version), DependencyKind::Via);
            if let Some(longer) = self.observed(facts.next[version as usize]) {
                emit(longer, list, DependencyKind::Via);
            }
        }
        if self.sessions {
            facts.each_session(|earlier, later| emit(later, earlier, DependencyKind::Session));
        }
    }
}

/// Each transaction's chain and 1-based position. A chain is a session, split after every indeterminate transaction.
fn chains(facts: &HistoryFacts<'_>) -> Vec<(u32, u32)> {
    let history = facts.history;
    let mut chain_of = vec![(NONE, 0); history.sessions as usize];
    let mut chains = 0;
    let mut positions = vec![(NONE, 0); history.len()];
    for (at, transaction) in history.transactions.iter().enumerate().filter(|(at, _)| facts.committed[*at]) {
        let (chain, position) = &mut chain_of[transaction.session as usize];
        if *chain == NONE {
            (*chain, *position) = (chains, 0);
            chains += 1;
        }
        *position += 1;
        positions[at] = (*chain, *position);
        if transaction.end != TransactionOutcome::Committed {
            *chain = NONE;
        }
    }
    positions
}

/// The writes of up to [`CHAINS_PER_BATCH`] chains, ordered by key, chain and position.
struct Writes {
    /// Where each key's writes begin; one more than there are keys.
    first: Vec<u32>,
    writes: Vec<Write>,
}

impl Writes {
    /// Counting sort by key. `members`: the transactions of the chains, ordered by chain and position.
    fn new(facts: &HistoryFacts<'_>, members: &[u32], positions: &[(u32, u32)]) -> Writes {
        let mut first = vec![0u32; facts.history.keys as usize + 1];
        members.iter().flat_map(|member| facts.writes.row(*member)).for_each(|write| first[write.key as usize] += 1);
        (1..first.len()).for_each(|key| first[key] += first[key - 1]);
        let mut writes = vec![Write::default(); first[first.len() - 1] as usize];
        for transaction in members.iter().rev().copied() {
            let (chain, position) = positions[transaction as usize];
            for write in facts.writes.row(transaction) {
                let slot = &mut first[write.key as usize];
                *slot -= 1;
                writes[*slot as usize] = Write { chain: chain % CHAINS_PER_BATCH as u32, position, transaction };
            }
        }
        Writes { first, writes }
    }

    #[inline]
    fn of(&self, key: u32) -> &[Write] {
        &self.writes[self.first[key as usize] as usize..self.first[key as usize + 1] as usize]
    }

    /// Finds, for each chain, the last writer of `key` within `clock`, unless it is also within `known`.
    #[inline]
    fn latest(&self, key: u32, known: &Clock, clock: &Clock, found: &mut Vec<u32>) {
        let mut rest = self.of(key);
        let visible = |write: &Write, chain: u32| write.chain == chain && write.position <= clock[chain as usize];
        if rest.len() <= MAX_SCANNED {
            for (at, write) in rest.iter().enumerate() {
                let chain = write.chain as usize % CHAINS_PER_BATCH;
                // `known < position <= clock` as one comparison, which is rarely true and so predicts well.
                if clock[chain].wrapping_sub(write.position) < clock[chain].saturating_sub(known[chain])
                    && !rest.get(at + 1).is_some_and(|next| visible(next, write.chain))
                {
                    found.push(write.transaction);
                }
            }
            return;
        }
        while let Some(Write { chain, .. }) = rest.first().copied() {
            let (same, others) = rest.split_at(rest.partition_point(|write| write.chain == chain));
            let last = same[..same.partition_point(|write| visible(write, chain))].last();
            found.extend(last.filter(|last| last.position > known[chain as usize]).map(|last| last.transaction));
            rest = others;
        }
    }
}

/// Reports each pair that must be ordered: a writer, a reader with that writer in its causal past, and the
/// reader's read of the same key. Pairs that causality already orders are left out.
pub(crate) fn force(
    facts: &HistoryFacts<'_>,
    deadline: &mut Deadline,
    mut emit: impl FnMut(u32, u32, KeyVersion) -> Result<(), WeakLevelResult>,
) -> Result<(), WeakLevelResult> {
    let past = CausalPast { facts, sessions: true };
    let graph = past.graph();
    deadline.spend(graph.size())?;
    let components =
        Components::new(&graph, EdgeMask::from_kinds(&[DependencyKind::Read, DependencyKind::Session]), None);
    if components.cycles > 0 {
        // Nothing more needs to be forced: the cycle is there already.
        return Ok(());
    }
    // Edges point into the past, so this puts the oldest nodes first.
    let mut order = components.order();
    order.reverse();
    drop(components);
    let positions = chains(facts);
    let mut members: Vec<u32> = (0..positions.len() as u32).filter(|at| facts.committed[*at as usize]).collect();
    members.sort_by_cached_key(|member| positions[*member as usize].0);
    let batch_of = |member: u32| positions[member as usize].0 / CHAINS_PER_BATCH as u32;
    let mut clocks: Vec<Clock> = vec![[0; CHAINS_PER_BATCH]; graph.nodes()];
    let mut writers = Vec::new();
    for batch in members.chunk_by(|a, b| batch_of(*a) == batch_of(*b)) {
        let writes = Writes::new(facts, batch, &positions);
        if writes.writes.is_empty() {
            continue;
        }
        for (at, node) in order.iter().copied().enumerate() {
            if at.is_multiple_of(BLOCK) {
                let block = order[at..].iter().take(BLOCK).copied();
                let sources = block.clone().flat_map(|node| graph.from(node)).map(|edge| edge.to());
                prefetch(
                    sources
                        .chain(block.clone())
                        .map(|node| clocks[node as usize])
                        .map(|clock| clock[0] ^ clock[CHAINS_PER_BATCH / 2] ^ clock[CHAINS_PER_BATCH - 1]),
                );
                let reads =
                    block.filter(|node| (*node as usize) < positions.len()).flat_map(|node| facts.reads.row(node));
                prefetch(
                    reads
                        .flat_map(|read| writes.of(read.key).iter().take(MAX_SCANNED).step_by(5))
                        .map(|write| write.position),
                );
            }
            deadline.spend(graph.from(node).len())?;
            let mut clock = [0; CHAINS_PER_BATCH];
            for edge in graph.from(node) {
                let other = &clocks[edge.to() as usize];
                clock.iter_mut().zip(other).for_each(|(own, other)| *own = (*own).max(*other));
            }
            if let Some((chain, position)) = positions.get(node as usize).copied().filter(|(chain, _)| *chain != NONE) {
                for (read, source) in facts.reads.row(node).iter().zip(facts.sources_of(node)) {
                    let known = match (read.version, *source) {
                        (NONE, _) => &[0; CHAINS_PER_BATCH],
                        (_, NONE) => continue,
                        (version, writer) => &clocks[past.node(version, writer) as usize],
                    };
                    writes.latest(read.key, known, &clock, &mut writers);
                    writers.drain(..).try_for_each(|writer| emit(writer, node, *read))?;
                }
                if batch_of(node) == batch_of(batch[0]) {
                    clock[chain as usize % CHAINS_PER_BATCH] = position;
                }
            }
            clocks[node as usize] = clock;
        }
    }
    Ok(())
}
