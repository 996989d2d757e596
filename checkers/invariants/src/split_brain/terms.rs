//! Summarizes the replies of each node in each term, so that a run without deposed leaders is read only once.

use std::collections::BTreeMap;

use duress_checker_api::RunView;
use duress_checker_api::groups::Groups;
use duress_core::history::{Host, Outcome, Time};

use super::shards::Shard;

/// A reply attributed to a node and a term.
#[derive(Clone, Copy)]
pub(super) struct TermAck<'r> {
    pub(super) operation: usize,
    pub(super) node: &'r Host,
    pub(super) term: u64,
    pub(super) invoked: usize,
    pub(super) completed: usize,
    pub(super) at: Time,
}

impl<'r> TermAck<'r> {
    /// The reply to an operation, if it names a node and a term.
    #[inline(always)]
    pub(super) fn new(run: &RunView<'r>, operation: usize) -> Option<TermAck<'r>> {
        let one = run.operation(operation);
        let span = run.span(operation);
        let node = one.node?;
        let term = one.term?;
        let at = one.completed_at()?;
        Some(TermAck { operation, node, term, invoked: span.invoked, completed: span.completed?, at })
    }
}

/// The successful replies of one node in one term.
#[derive(Default)]
struct Service<'r> {
    first_write: Option<TermAck<'r>>,
    /// The number of writes other than probes.
    writes: usize,
    /// The positions of the last invocations.
    last_write: Option<usize>,
    last_read: Option<usize>,
}

/// The successful replies of a shard's nodes that carry a term.
pub(super) struct Terms<'r> {
    /// The first acknowledged write of each node in each term, in completion order.
    pub(super) firsts: Vec<TermAck<'r>>,
    /// The number of acknowledged writes other than probes.
    pub(super) writes: usize,
    /// Each node and term with a successful read.
    pub(super) readers: Vec<(&'r Host, u64)>,
    /// Whether a write, or a read, was invoked after a write in a higher term had been acknowledged.
    pub(super) has_late_write: bool,
    pub(super) has_late_read: bool,
}

impl<'r> Terms<'r> {
    pub(super) fn new(shard: &Shard<'r>) -> Terms<'r> {
        let services = services(shard);
        let mut firsts: Vec<_> = services.iter().filter_map(|(_, service)| service.first_write).collect();
        firsts.sort_by_key(|ack| (ack.completed, ack.operation));
        let mut highest: Vec<u64> = firsts.iter().map(|ack| ack.term).collect();
        (1..highest.len()).for_each(|at| highest[at] = highest[at].max(highest[at - 1]));
        let is_late = |term: u64, invoked: usize| {
            highest[..firsts.partition_point(|ack| ack.completed < invoked)].last().is_some_and(|high| *high > term)
        };
        let has_late = |last: fn(&Service<'_>) -> Option<usize>| {
            services.iter().any(|((_, term), service)| last(service).is_some_and(|invoked| is_late(*term, invoked)))
        };
        Terms {
            writes: services.iter().map(|(_, service)| service.writes).sum(),
            readers: services.iter().filter_map(|(server, service)| service.last_read.map(|_| *server)).collect(),
            has_late_write: has_late(|service| service.last_write),
            has_late_read: has_late(|service| service.last_read),
            firsts,
        }
    }
}

fn services<'r>(shard: &Shard<'r>) -> Vec<((&'r Host, u64), Service<'r>)> {
    let mut services = Vec::new();
    let mut indices = BTreeMap::new();
    // For each node: the term of its latest reply, and the index of that service.
    let mut latest: Groups<'r, Host, Option<(u64, usize)>> = Groups::default();
    for at in 0..shard.run.operation_count() {
        let operation = shard.run.operation(at);
        let Some(ack) = TermAck::new(shard.run, at).filter(|_| operation.outcome == Outcome::Ok) else { continue };
        let index = match latest.entry(Some(ack.node)) {
            Some((term, index)) if *term == ack.term => *index,
            latest => {
                let index = *indices.entry((ack.node, ack.term)).or_insert_with_key(|server| {
                    services.push((*server, Service::default()));
                    services.len() - 1
                });
                latest.insert((ack.term, index)).1
            }
        };
        let service: &mut Service<'r> = &mut services[index].1;
        if operation.op.f.is_read() {
            service.last_read = Some(ack.invoked);
        }
        if shard.acknowledged(operation) {
            service.writes += usize::from(!operation.op.is_probe());
            service.last_write = Some(ack.invoked);
            if service.first_write.is_none_or(|first| ack.completed < first.completed) {
                service.first_write = Some(ack);
            }
        }
    }
    services.retain(|((node, _), _)| shard.contains(node));
    services
}
