//! Searches for prohibited anomalies that do not correspond to a [`Level`].

use duress_checker_api::isolation::rules::{Anomalies, ORDERS};
use duress_checker_api::isolation::{Level, Levels, Order, Phenomenon};

use super::Undecided;
use crate::anomaly::{Anomaly, AnomalyEvidence};
use crate::check::{IsolationReport, check_within};
use crate::components::NodeTimes;
use crate::cycles::{CycleShape, CyclicSubgraph, MAX_EDGE_VISITS, OutOfTime};
use crate::facts::{FixedDependencies, HistoryFacts};
use crate::graph::Graph;
use crate::history::TransactionHistory;
use crate::justify;
use crate::limits::Bounds;

/// A prohibited anomaly that is not allowed and that the levels of `report` do not rule out.
pub(super) fn find(
    history: &TransactionHistory,
    report: &IsolationReport,
    prohibited: Anomalies,
    allowed: Anomalies,
    bounds: Bounds,
) -> Result<Option<Anomaly>, Undecided> {
    let wanted = |phenomenon: Phenomenon, order: Order| {
        prohibited.contains(phenomenon, order)
            && !allowed.contains(phenomenon, order)
            && !report.holds.contains(phenomenon.level(order))
    };
    let shapes = [(CycleShape::Writes, Phenomenon::G0), (CycleShape::Dependencies, Phenomenon::G1c)];
    let cycles = ORDERS.into_iter().flat_map(|order| shapes.map(|(shape, phenomenon)| (shape, phenomenon, order)));
    let cycles: Vec<_> = cycles.filter(|(_, phenomenon, order)| wanted(*phenomenon, *order)).collect();
    if !cycles.is_empty() {
        let facts = HistoryFacts::new(history);
        let (begins, ends) = facts.times();
        let graph = Graph::new(history.len(), &FixedDependencies(&facts));
        let nodes = (0..history.len() as u32).collect();
        let cyclic = CyclicSubgraph::new(&graph, nodes, NodeTimes { begins: &begins, ends: &ends }, bounds.until);
        for (shape, _, order) in cycles {
            if order == Order::RealTime && !history.timed {
                return Err(Undecided::NoTimes);
            }
            let groups = cyclic.groups(shape, order, &|_| true).map_err(|OutOfTime| Undecided::Time)?;
            let smallest = groups.iter().min_by_key(|group| group.len());
            let mut effort = MAX_EDGE_VISITS;
            let Some(cycle) = smallest.and_then(|group| cyclic.smallest(group, shape, order, &mut effort)) else {
                continue;
            };
            let links = justify::links(&facts, &[], &cycle);
            let (phenomenon, order) = justify::classify(&links);
            if allowed.contains(phenomenon, order) {
                return Err(Undecided::Masked);
            }
            return Ok(Some(Anomaly {
                phenomenon,
                order,
                count: groups.len(),
                evidence: AnomalyEvidence::Cycle(links),
            }));
        }
    }
    let is_open = report.holds.contains(Level::ReadAtomic) && !report.holds.contains(Level::ConsistentView);
    if is_open && wanted(Phenomenon::CausalityViolation, Order::Free) {
        return causality_without_sessions(history, bounds);
    }
    Ok(None)
}

/// Causal consistency as in Cerone, Bernardi and Gotsman (CONCUR 2015): visibility is transitive, and sessions play no
/// part. The history must be read atomic.
fn causality_without_sessions(history: &TransactionHistory, bounds: Bounds) -> Result<Option<Anomaly>, Undecided> {
    // The check takes time proportional to the number of sessions, so the real sessions are tried first.
    if history.satisfies(Level::Causal, bounds.until) {
        return Ok(None);
    }
    let mut detached = history.clone();
    detached.transactions.iter_mut().zip(0..).for_each(|(transaction, own)| transaction.session = own);
    detached.sessions = history.len() as u32;
    let report = check_within(&detached, Levels::single(Level::Causal), bounds, false);
    match report.anomalies.into_iter().find(|anomaly| anomaly.phenomenon == Phenomenon::CausalityViolation) {
        Some(anomaly) => Ok(Some(Anomaly { order: Order::Free, ..anomaly })),
        None if report.holds.contains(Level::Causal) => Ok(None),
        None => Err(Undecided::Time),
    }
}
