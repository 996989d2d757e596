//! G0 on registers: write cycles in the version order that reads force.
//!
//! A transaction that reads a version and then writes the same key installs a later version ("writes follow
//! reads": Kingsbury and Alvaro, *Elle*, VLDB 2020). No other pair of operations orders versions at read
//! uncommitted, because a read may be stale: neither two reads of a key, nor a read after the reader's own write.
//!
//! Each of these write dependencies runs parallel to a read dependency, so stronger levels need none of them.

use duress_checker_api::isolation::{Order, Phenomenon};

use crate::anomaly::{Anomaly, AnomalyEvidence, CycleEdge, EdgeEvidence};
use crate::components::Components;
use crate::cycles::{CycleClosure, CycleSearch};
use crate::facts::HistoryFacts;
use crate::graph::{DependencyKind, EdgeMask, Graph};
use crate::history::{NONE, StepOp};

/// How many edges may be followed to shorten the cycle.
const MAX_EFFORT: u64 = 1_000_000;

/// The G0 anomaly of a register history, if it has one. Only `candidates`, in ascending order, may have
/// overwritten a version that they read.
pub(super) fn write_cycle(facts: &HistoryFacts<'_>, candidates: &[u32]) -> Option<Anomaly> {
    let links = overwrites(facts, candidates);
    if links.len() < 2 {
        return None;
    }
    let edges: Vec<(u32, u32, DependencyKind)> =
        links.iter().map(|link| (link.from, link.to, DependencyKind::Write)).collect();
    let graph = Graph::new(facts.history.len(), &edges);
    let mask = EdgeMask::from_kinds(&[DependencyKind::Write]);
    let components = Components::new(&graph, mask, None);
    if components.cycles == 0 {
        return None;
    }
    let starts = components.cyclic_nodes(&graph, mask, None);
    let mut effort = MAX_EFFORT;
    let closes = |start: u32, node: u32| (start == node).then_some(CycleClosure::AtStart);
    let cycle = CycleSearch::new(&graph, mask, &starts, &mut effort).shortest(closes)?;
    let link = |at: usize| {
        let from = cycle[at].0;
        let to = cycle[(at + 1) % cycle.len()].0;
        links[links.partition_point(|link| link.to < to)..].iter().find(|link| link.from == from).copied()
    };
    let evidence = AnomalyEvidence::Cycle((0..cycle.len()).map(link).collect::<Option<_>>()?);
    Some(Anomaly { phenomenon: Phenomenon::G0, order: Order::Free, count: components.cycles, evidence })
}

/// Every overwrite of a version that the overwriter had read, ordered by overwriter.
fn overwrites(facts: &HistoryFacts<'_>, candidates: &[u32]) -> Vec<CycleEdge> {
    let history = facts.history;
    let mut links = Vec::new();
    // Per key: the last transaction that wrote it in this backward scan, and the version.
    let mut next_write = vec![(NONE, NONE); history.keys as usize];
    for to in candidates.iter().copied().filter(|to| facts.committed[*to as usize]) {
        for step in history.steps(to).iter().rev() {
            let (writer, later) = next_write[step.key as usize];
            match step.what {
                StepOp::Write(version) => next_write[step.key as usize] = (to, version),
                StepOp::Read(earlier) if writer == to => {
                    let Some(from) = facts.committed_writer(earlier).filter(|from| *from != to) else { continue };
                    // Only a transaction's final write of a key has a place in the version order.
                    let writes = facts.writes.row(from);
                    let found = writes.binary_search_by_key(&step.key, |write| write.key);
                    if found.is_ok_and(|found| writes[found].version == earlier) {
                        links.push(CycleEdge {
                            from,
                            to,
                            because: EdgeEvidence::Overwrote { earlier, later, seen_by: to },
                        });
                    }
                }
                _ => {}
            }
        }
    }
    links
}
