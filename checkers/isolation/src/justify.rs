//! Finds the operations that justify each edge of a cycle.

use std::collections::{BTreeSet, VecDeque};

use duress_checker_api::isolation::{Order, Phenomenon};

use crate::anomaly::{Because, Evidence, Link};
use crate::cycles::Cycle;
use crate::facts::Facts;
use crate::graph::Why;
use crate::history::{End, Kind, NONE, What};
use crate::weak::Forced;
use crate::weak::causal::Past;

/// Converts a cycle to edges with evidence, omitting proxy nodes.
pub(crate) fn links(facts: &Facts<'_>, forced: &[Forced], cycle: &Cycle) -> Vec<Link> {
    let transactions = facts.history.len() as u32;
    let steps: Vec<(u32, Why)> = cycle.iter().copied().filter(|(node, _)| *node < transactions).collect();
    let on_cycle: BTreeSet<u32> = steps.iter().map(|(node, _)| *node).collect();
    let mut forced: Vec<Forced> = forced.iter().copied().filter(|forced| on_cycle.contains(&forced.from)).collect();
    forced.sort_by_key(|forced| (forced.from, forced.to));
    let link = |(at, (from, why)): (usize, &(u32, Why))| {
        let to = steps[(at + 1) % steps.len()].0;
        Link { from: *from, to, because: because(facts, &forced, *from, to, *why) }
    };
    steps.iter().enumerate().map(link).collect()
}

/// The evidence for an edge of the given kind. `forced` must be sorted by (from, to).
fn because(facts: &Facts<'_>, forced: &[Forced], from: u32, to: u32, why: Why) -> Because {
    let found = match why {
        Why::Write | Why::Via => overwrote(facts, from, to),
        Why::Read => read(facts, from, to),
        Why::Anti => missed(facts, from, to),
        Why::Session => Some(Because::Session),
        Why::RealTime => Some(Because::RealTime),
        Why::Forced => {
            let same = forced.get(forced.partition_point(|forced| (forced.from, forced.to) < (from, to)));
            same.map(|forced| Because::Forced { by: forced.by, version: forced.version })
        }
    };
    let Some(because) = found else { unreachable!("no operation shows that {from} comes before {to} ({why:?})") };
    because
}

fn overwrote(facts: &Facts<'_>, from: u32, to: u32) -> Option<Because> {
    facts.history.steps(from).iter().find_map(|step| {
        let What::Write(earlier) = step.what else { return None };
        if let Some(later) = facts.assumed_after(earlier).find(|later| facts.writer(*later) == to) {
            let was_read = facts.reads.of(to).iter().any(|read| read.version == earlier);
            return Some(Because::Overwrote { earlier, later, seen_by: if was_read { to } else { NONE } });
        }
        let next = facts.next[earlier as usize];
        let later = match next {
            NONE => in_tail(facts, step.key, earlier, to)?,
            next => Some(next).filter(|next| facts.writer(*next) == to)?,
        };
        Some(Because::Overwrote { earlier, later, seen_by: witness(facts, step.key, earlier) })
    })
}

/// The reader that proves a version was overwritten, or [`NONE`] if only commit timestamps do.
fn witness(facts: &Facts<'_>, key: u32, earlier: u32) -> u32 {
    let (history, longest) = (facts.history, facts.witness[key as usize]);
    let saw = |reader: u32| {
        history.steps(reader).iter().filter(|step| step.key == key).any(|step| match step.what {
            What::List { from, length } => history.list(from, length).contains(&earlier),
            What::Read(version) => version == earlier,
            _ => false,
        })
    };
    if history.commits.is_empty() || (longest != NONE && saw(longest)) { longest } else { NONE }
}

fn read(facts: &Facts<'_>, from: u32, to: u32) -> Option<Because> {
    let elements = facts.observed_lists(to).flat_map(|(_, list)| list.iter().rev().copied());
    let mut versions = facts.reads.of(to).iter().map(|read| read.version).chain(elements);
    let version = versions.find(|version| *version != NONE && facts.writer(*version) == from)?;
    Some(Because::Read { version })
}

fn missed(facts: &Facts<'_>, from: u32, to: u32) -> Option<Because> {
    facts.reads.of(from).iter().find_map(|read| {
        if let Some(missed) = facts.assumed_after(read.version).find(|later| facts.writer(*later) == to) {
            return Some(Because::Missed { seen: read.version, missed });
        }
        let missed = match facts.after(*read) {
            NONE => in_tail(facts, read.key, read.version, to)?,
            next => Some(next).filter(|next| facts.writer(*next) == to)?,
        };
        Some(Because::Missed { seen: read.version, missed })
    })
}

/// The version that a transaction left in a key's tail, if that comes after another version.
fn in_tail(facts: &Facts<'_>, key: u32, after: u32, writer: u32) -> Option<u32> {
    let tail = facts.tails.binary_search_by_key(&key, |tail| tail.key).ok();
    let tail = tail.map(|at| &facts.tails[at]).filter(|tail| tail.after == after)?;
    let version = facts.final_write(writer, tail.key)?;
    (facts.positions[version as usize] == NONE).then_some(version)
}

/// The phenomenon of a cycle, and the order that it relies on.
pub(crate) fn name(links: &[Link]) -> (Phenomenon, Order) {
    let reasons: Vec<Why> = links.iter().map(|link| link.because.why()).collect();
    let has = |why: Why| reasons.contains(&why);
    let anti = reasons.iter().filter(|why| **why == Why::Anti).count();
    let in_a_row = (0..reasons.len())
        .any(|at| reasons[at] == Why::Anti && reasons[(at + 1) % reasons.len()] == Why::Anti && reasons.len() > 1);
    let phenomenon = match anti {
        0 if has(Why::Read) => Phenomenon::G1c,
        0 => Phenomenon::G0,
        1 => Phenomenon::GSingle,
        _ if in_a_row => Phenomenon::G2Item,
        _ => Phenomenon::GNonadjacent,
    };
    let order = match () {
        () if has(Why::RealTime) => Order::RealTime,
        () if has(Why::Session) => Order::Session,
        () => Order::Free,
    };
    (phenomenon, order)
}

/// The evidence that a reader observed a writer but read the initial state of a key that it wrote.
pub(crate) fn before_all(facts: &Facts<'_>, reader: u32, writer: u32, key: u32, way: Cycle) -> Evidence {
    let missed = facts.writes.of(writer).iter().find(|write| write.key == key).map_or(NONE, |write| write.version);
    let way = if facts.history.kind == Kind::ListAppend { through_lists(facts, writer, reader) } else { way };
    let mut links = vec![Link { from: reader, to: writer, because: Because::Missed { seen: NONE, missed } }];
    for (at, (from, why)) in way.iter().enumerate() {
        let to = way.get(at + 1).map_or(reader, |(to, _)| *to);
        links.push(Link { from: *from, to, because: because(facts, &[], *from, to, *why) });
    }
    Evidence::Cycle(links)
}

/// A path from `writer` to `reader` of session steps and observed list elements. A direct observation is
/// preferred, then the reader's own session: the weaker levels allow nothing else.
fn through_lists(facts: &Facts<'_>, writer: u32, reader: u32) -> Cycle {
    let transactions = &facts.history.transactions;
    if read(facts, writer, reader).is_some() {
        return vec![(writer, Why::Read)];
    }
    let earlier = transactions[writer as usize];
    if writer < reader && earlier.session == transactions[reader as usize].session && earlier.end == End::Committed {
        return vec![(writer, Why::Session)];
    }
    // Breadth-first into the past. Each node records the transaction that depends on it, and how.
    let graph = Past { facts, sessions: true }.graph();
    let mut successor = vec![(NONE, Why::Via); graph.nodes()];
    let mut queue = VecDeque::from([reader]);
    while let Some(node) = queue.pop_front() {
        for edge in graph.from(node) {
            if successor[edge.to() as usize].0 == NONE {
                let is_list = edge.why() == Why::Via;
                successor[edge.to() as usize] = if is_list { successor[node as usize] } else { (node, edge.why()) };
                // Only transactions count towards the length of the path.
                match edge.to() as usize >= transactions.len() {
                    true => queue.push_front(edge.to()),
                    false => queue.push_back(edge.to()),
                }
            }
        }
    }
    let step = |node: u32| successor.get(node as usize).filter(|_| node != reader).map(|(_, why)| (node, *why));
    std::iter::successors(step(writer), |(node, _)| step(successor[*node as usize].0)).collect()
}
