//! Finds the operations that justify each edge of a cycle.

use std::collections::{BTreeSet, VecDeque};

use duress_checker_api::isolation::{Order, Phenomenon};

use crate::anomaly::{AnomalyEvidence, CycleEdge, EdgeEvidence};
use crate::cycles::Cycle;
use crate::facts::HistoryFacts;
use crate::graph::DependencyKind;
use crate::history::{NONE, StepOp, TransactionKind, TransactionOutcome};
use crate::weak::Forced;
use crate::weak::causal::CausalPast;

/// Converts a cycle to edges with evidence, omitting proxy nodes.
pub(crate) fn links(facts: &HistoryFacts<'_>, forced: &[Forced], cycle: &Cycle) -> Vec<CycleEdge> {
    let transactions = facts.history.len() as u32;
    let steps: Vec<(u32, DependencyKind)> = cycle.iter().copied().filter(|(node, _)| *node < transactions).collect();
    let on_cycle: BTreeSet<u32> = steps.iter().map(|(node, _)| *node).collect();
    let mut forced: Vec<Forced> = forced.iter().copied().filter(|forced| on_cycle.contains(&forced.from)).collect();
    forced.sort_by_key(|forced| (forced.from, forced.to));
    let link = |(at, (from, kind)): (usize, &(u32, DependencyKind))| {
        let to = steps[(at + 1) % steps.len()].0;
        CycleEdge { from: *from, to, because: evidence(facts, &forced, *from, to, *kind) }
    };
    steps.iter().enumerate().map(link).collect()
}

/// The evidence for an edge of the given kind. `forced` must be sorted by (from, to).
fn evidence(facts: &HistoryFacts<'_>, forced: &[Forced], from: u32, to: u32, kind: DependencyKind) -> EdgeEvidence {
    let found = match kind {
        DependencyKind::Write | DependencyKind::Via => overwrote(facts, from, to),
        DependencyKind::Read => read(facts, from, to),
        DependencyKind::Anti => missed(facts, from, to),
        DependencyKind::Session => Some(EdgeEvidence::Session),
        DependencyKind::RealTime => Some(EdgeEvidence::RealTime),
        DependencyKind::Forced => {
            let same = forced.get(forced.partition_point(|forced| (forced.from, forced.to) < (from, to)));
            same.map(|forced| EdgeEvidence::Forced { by: forced.by, version: forced.version })
        }
    };
    let Some(evidence) = found else { unreachable!("no operation shows that {from} comes before {to} ({kind:?})") };
    evidence
}

fn overwrote(facts: &HistoryFacts<'_>, from: u32, to: u32) -> Option<EdgeEvidence> {
    facts.history.steps(from).iter().find_map(|step| {
        let StepOp::Write(earlier) = step.what else { return None };
        if let Some(later) = facts.assumed_after(earlier).find(|later| facts.writer(*later) == to) {
            let was_read = facts.reads.row(to).iter().any(|read| read.version == earlier);
            return Some(EdgeEvidence::Overwrote { earlier, later, seen_by: if was_read { to } else { NONE } });
        }
        let next = facts.next[earlier as usize];
        let later = match next {
            NONE => in_tail(facts, step.key, earlier, to)?,
            next => Some(next).filter(|next| facts.writer(*next) == to)?,
        };
        Some(EdgeEvidence::Overwrote { earlier, later, seen_by: witness(facts, step.key, earlier) })
    })
}

/// The reader that proves a version was overwritten, or [`NONE`] if only commit timestamps do.
fn witness(facts: &HistoryFacts<'_>, key: u32, earlier: u32) -> u32 {
    let history = facts.history;
    let longest = facts.witness[key as usize];
    let saw = |reader: u32| {
        history.steps(reader).iter().filter(|step| step.key == key).any(|step| match step.what {
            StepOp::List { from, length } => history.list(from, length).contains(&earlier),
            StepOp::Read(version) => version == earlier,
            _ => false,
        })
    };
    if history.commits.is_empty() || (longest != NONE && saw(longest)) { longest } else { NONE }
}

fn read(facts: &HistoryFacts<'_>, from: u32, to: u32) -> Option<EdgeEvidence> {
    let elements = facts.observed_lists(to).flat_map(|(_, list)| list.iter().rev().copied());
    let mut versions = facts.reads.row(to).iter().map(|read| read.version).chain(elements);
    let version = versions.find(|version| *version != NONE && facts.writer(*version) == from)?;
    Some(EdgeEvidence::Read { version })
}

fn missed(facts: &HistoryFacts<'_>, from: u32, to: u32) -> Option<EdgeEvidence> {
    facts.reads.row(from).iter().find_map(|read| {
        if let Some(missed) = facts.assumed_after(read.version).find(|later| facts.writer(*later) == to) {
            return Some(EdgeEvidence::Missed { seen: read.version, missed });
        }
        let missed = match facts.after(*read) {
            NONE => in_tail(facts, read.key, read.version, to)?,
            next => Some(next).filter(|next| facts.writer(*next) == to)?,
        };
        Some(EdgeEvidence::Missed { seen: read.version, missed })
    })
}

/// The version that a transaction left in a key's tail, if that comes after another version.
fn in_tail(facts: &HistoryFacts<'_>, key: u32, after: u32, writer: u32) -> Option<u32> {
    let tail = facts.tails.binary_search_by_key(&key, |tail| tail.key).ok();
    let tail = tail.map(|at| &facts.tails[at]).filter(|tail| tail.after == after)?;
    let version = facts.final_write(writer, tail.key)?;
    (facts.positions[version as usize] == NONE).then_some(version)
}

/// The phenomenon of a cycle, and the order that it relies on.
pub(crate) fn classify(links: &[CycleEdge]) -> (Phenomenon, Order) {
    let reasons: Vec<DependencyKind> = links.iter().map(|link| link.because.kind()).collect();
    let has = |kind: DependencyKind| reasons.contains(&kind);
    let anti = reasons.iter().filter(|kind| **kind == DependencyKind::Anti).count();
    let in_a_row = (0..reasons.len()).any(|at| {
        reasons[at] == DependencyKind::Anti
            && reasons[(at + 1) % reasons.len()] == DependencyKind::Anti
            && reasons.len() > 1
    });
    let phenomenon = match anti {
        0 if has(DependencyKind::Read) => Phenomenon::G1c,
        0 => Phenomenon::G0,
        1 => Phenomenon::GSingle,
        _ if in_a_row => Phenomenon::G2Item,
        _ => Phenomenon::GNonadjacent,
    };
    let order = match () {
        () if has(DependencyKind::RealTime) => Order::RealTime,
        () if has(DependencyKind::Session) => Order::Session,
        () => Order::Free,
    };
    (phenomenon, order)
}

/// The evidence that a reader observed a writer but read the initial state of a key that it wrote.
pub(crate) fn stale_initial_read(
    facts: &HistoryFacts<'_>,
    reader: u32,
    writer: u32,
    key: u32,
    path: Cycle,
) -> AnomalyEvidence {
    let missed = facts.writes.row(writer).iter().find(|write| write.key == key).map_or(NONE, |write| write.version);
    let path =
        if facts.history.kind == TransactionKind::ListAppend { through_lists(facts, writer, reader) } else { path };
    let mut links = vec![CycleEdge { from: reader, to: writer, because: EdgeEvidence::Missed { seen: NONE, missed } }];
    for (at, (from, kind)) in path.iter().enumerate() {
        let to = path.get(at + 1).map_or(reader, |(to, _)| *to);
        links.push(CycleEdge { from: *from, to, because: evidence(facts, &[], *from, to, *kind) });
    }
    AnomalyEvidence::Cycle(links)
}

/// A path from `writer` to `reader` of session steps and observed list elements. A direct observation is
/// preferred, then the reader's own session: the weaker levels allow nothing else.
fn through_lists(facts: &HistoryFacts<'_>, writer: u32, reader: u32) -> Cycle {
    let transactions = &facts.history.transactions;
    if read(facts, writer, reader).is_some() {
        return vec![(writer, DependencyKind::Read)];
    }
    let earlier = transactions[writer as usize];
    if writer < reader
        && earlier.session == transactions[reader as usize].session
        && earlier.end == TransactionOutcome::Committed
    {
        return vec![(writer, DependencyKind::Session)];
    }
    // Breadth-first into the past. Each node records the transaction that depends on it, and how.
    let graph = CausalPast { facts, sessions: true }.graph();
    let mut successor = vec![(NONE, DependencyKind::Via); graph.nodes()];
    let mut queue = VecDeque::from([reader]);
    while let Some(node) = queue.pop_front() {
        for edge in graph.from(node) {
            if successor[edge.to() as usize].0 == NONE {
                let is_list = edge.kind() == DependencyKind::Via;
                successor[edge.to() as usize] = if is_list { successor[node as usize] } else { (node, edge.kind()) };
                // Only transactions count towards the length of the path.
                match edge.to() as usize >= transactions.len() {
                    true => queue.push_front(edge.to()),
                    false => queue.push_back(edge.to()),
                }
            }
        }
    }
    let step = |node: u32| successor.get(node as usize).filter(|_| node != reader).map(|(_, kind)| (node, *kind));
    std::iter::successors(step(writer), |(node, _)| step(successor[*node as usize].0)).collect()
}
