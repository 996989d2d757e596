//! Infers the edges that causal consistency forces, using vector clocks over chains of transactions.
//!
//! As in Møldrup and Pavlogiannis, *AWDIT*, PLDI 2025, §5, only each session's last visible write of a key matters.
//! Chains are processed in batches, so memory does not grow with the number of sessions. O(micro-operations × chains)
//! at worst.

use super::Outcome;
use super::deadline::Deadline;
use crate::components::Components;
use crate::facts::{Facts, Touch};
use crate::graph::{Edges, Graph, Mask, Why};
use crate::history::{End, Kind, NONE};
use crate::prefetch::{BLOCK, prefetch};

/// How many chains have clocks at a time.
const TOGETHER: usize = 32;

/// Up to this many writes of a key are scanned; more are searched chain by chain.
const MAX_SCANNED: usize = 96;

/// Per chain in a batch: the number of its transactions in a node's causal past, including the node.
type Clock = [u32; TOGETHER];

/// A write of a key.
#[derive(Clone, Copy, Default)]
struct Write {
    /// Its transaction's chain, as an index into a [`Clock`].
    chain: u32,
    /// The transaction's position in its chain, starting at 1.
    place: u32,
    transaction: u32,
}

/// The causal order, with edges that point into the past.
///
/// For lists there is one more node per version, which stands for the list that ends with that version. It points
/// to the version's writer and to the list one shorter, so a read observes all elements through a single edge.
pub(crate) struct Past<'f, 'h> {
    pub(crate) facts: &'f Facts<'h>,
    pub(crate) sessions: bool,
}

impl Past<'_, '_> {
    pub(crate) fn graph(&self) -> Graph {
        let history = self.facts.history;
        let lists = if history.kind == Kind::ListAppend { history.writer.len() } else { 0 };
        Graph::new(history.len() + lists, self)
    }

    /// The node that a read of `writer`'s `version` observes.
    #[inline]
    fn node(&self, version: u32, writer: u32) -> u32 {
        let history = self.facts.history;
        if history.kind == Kind::ListAppend { history.len() as u32 + version } else { writer }
    }

    /// The node that a read of `version` observes, unless the version was never committed.
    fn observed(&self, version: u32) -> Option<u32> {
        Some(self.node(version, self.facts.committed_writer(version)?))
    }
}

impl Edges for Past<'_, '_> {
    fn each(&self, mut tell: impl FnMut(u32, u32, Why)) {
        let facts = self.facts;
        let lists = facts.history.kind == Kind::ListAppend;
        for reader in 0..facts.history.len() as u32 {
            let observe = |node: u32| tell(reader, node, Why::Read);
            if lists {
                facts.observed_lists(reader).filter_map(|(_, list)| self.observed(*list.last()?)).for_each(observe);
            } else {
                facts.sources_of(reader).iter().copied().filter(|source| *source != NONE).for_each(observe);
            }
        }
        for version in (0..facts.next.len() as u32).filter(|_| lists) {
            let Some(list) = self.observed(version) else { continue };
            tell(list, facts.writer(version), Why::Via);
            if let Some(longer) = self.observed(facts.next[version as usize]) {
                tell(longer, list, Why::Via);
            }
        }
        if self.sessions {
            facts.each_session(|earlier, later| tell(later, earlier, Why::Session));
        }
    }
}

/// Each transaction's chain and 1-based position. A chain is a session, split after every indeterminate transaction.
fn chains(facts: &Facts<'_>) -> Vec<(u32, u32)> {
    let history = facts.history;
    let mut chain_of = vec![(NONE, 0); history.sessions as usize];
    let mut chains = 0;
    let mut places = vec![(NONE, 0); history.len()];
    for (at, transaction) in history.transactions.iter().enumerate().filter(|(at, _)| facts.committed[*at]) {
        let (chain, place) = &mut chain_of[transaction.session as usize];
        if *chain == NONE {
            (*chain, *place) = (chains, 0);
            chains += 1;
        }
        *place += 1;
        places[at] = (*chain, *place);
        if transaction.end != End::Committed {
            *chain = NONE;
        }
    }
    places
}

/// The writes of up to [`TOGETHER`] chains, ordered by key, chain and position.
struct Writes {
    /// Where each key's writes begin; one more than there are keys.
    first: Vec<u32>,
    writes: Vec<Write>,
}

impl Writes {
    /// Counting sort by key. `members`: the transactions of the chains, ordered by chain and position.
    fn new(facts: &Facts<'_>, members: &[u32], places: &[(u32, u32)]) -> Writes {
        let mut first = vec![0u32; facts.history.keys as usize + 1];
        members.iter().flat_map(|member| facts.writes.of(*member)).for_each(|write| first[write.key as usize] += 1);
        (1..first.len()).for_each(|key| first[key] += first[key - 1]);
        let mut writes = vec![Write::default(); first[first.len() - 1] as usize];
        for transaction in members.iter().rev().copied() {
            let (chain, place) = places[transaction as usize];
            for write in facts.writes.of(transaction) {
                let slot = &mut first[write.key as usize];
                *slot -= 1;
                writes[*slot as usize] = Write { chain: chain % TOGETHER as u32, place, transaction };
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
        let visible = |write: &Write, chain: u32| write.chain == chain && write.place <= clock[chain as usize];
        if rest.len() <= MAX_SCANNED {
            for (at, write) in rest.iter().enumerate() {
                let chain = write.chain as usize % TOGETHER;
                // `known < position <= clock` as one comparison, which is rarely true and so predicts well.
                if clock[chain].wrapping_sub(write.place) < clock[chain].saturating_sub(known[chain])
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
            found.extend(last.filter(|last| last.place > known[chain as usize]).map(|last| last.transaction));
            rest = others;
        }
    }
}

/// Reports each pair that must be ordered: a writer, a reader with that writer in its causal past, and the
/// reader's read of the same key. Pairs that causality already orders are left out.
pub(crate) fn force(
    facts: &Facts<'_>,
    deadline: &mut Deadline,
    mut tell: impl FnMut(u32, u32, Touch) -> Result<(), Outcome>,
) -> Result<(), Outcome> {
    let past = Past { facts, sessions: true };
    let graph = past.graph();
    deadline.spend(graph.size())?;
    let components = Components::new(&graph, Mask::of(&[Why::Read, Why::Session]), None);
    if components.cycles > 0 {
        // Nothing more needs to be forced: the cycle is there already.
        return Ok(());
    }
    // Edges point into the past, so this puts the oldest nodes first.
    let mut order = components.order();
    order.reverse();
    drop(components);
    let places = chains(facts);
    let mut members: Vec<u32> = (0..places.len() as u32).filter(|at| facts.committed[*at as usize]).collect();
    members.sort_by_key(|member| places[*member as usize].0);
    let batch_of = |member: u32| places[member as usize].0 / TOGETHER as u32;
    let mut clocks: Vec<Clock> = vec![[0; TOGETHER]; graph.nodes()];
    let mut writers = Vec::new();
    for batch in members.chunk_by(|a, b| batch_of(*a) == batch_of(*b)) {
        let writes = Writes::new(facts, batch, &places);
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
                        .map(|clock| clock[0] ^ clock[TOGETHER / 2] ^ clock[TOGETHER - 1]),
                );
                let reads = block.filter(|node| (*node as usize) < places.len()).flat_map(|node| facts.reads.of(node));
                prefetch(
                    reads
                        .flat_map(|read| writes.of(read.key).iter().take(MAX_SCANNED).step_by(5))
                        .map(|write| write.place),
                );
            }
            deadline.spend(graph.from(node).len())?;
            let mut clock = [0; TOGETHER];
            for edge in graph.from(node) {
                let other = &clocks[edge.to() as usize];
                clock.iter_mut().zip(other).for_each(|(own, other)| *own = (*own).max(*other));
            }
            if let Some((chain, place)) = places.get(node as usize).copied().filter(|(chain, _)| *chain != NONE) {
                for (read, source) in facts.reads.of(node).iter().zip(facts.sources_of(node)) {
                    let known = match (read.version, *source) {
                        (NONE, _) => &[0; TOGETHER],
                        (_, NONE) => continue,
                        (version, writer) => &clocks[past.node(version, writer) as usize],
                    };
                    writes.latest(read.key, known, &clock, &mut writers);
                    writers.drain(..).try_for_each(|writer| tell(writer, node, *read))?;
                }
                if batch_of(node) == batch_of(batch[0]) {
                    clock[chain as usize % TOGETHER] = place;
                }
            }
            clocks[node as usize] = clock;
        }
    }
    Ok(())
}
