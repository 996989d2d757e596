//! Shards: groups of nodes that each have their own leader, terms and log.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::RunView;
use duress_core::history::observed::SHARD;
use duress_core::history::{EventKind, Host, NodeReport, OpRef, OperationRef, Outcome, Time, Value};

use super::reports;

/// The nodes of a run that compete for one leadership.
pub(super) struct Shard<'r> {
    pub(super) run: &'r RunView<'r>,
    /// The shard's name; `None` for the nodes that belong to no declared shard.
    pub(super) name: Option<&'r Value>,
    /// The shard of every node that has one.
    membership: BTreeMap<&'r Host, &'r Value>,
    is_update: &'r dyn Fn(OpRef<'_>) -> bool,
}

impl<'r> Shard<'r> {
    /// The shards that the history declares, and one for all remaining nodes. A node's last declaration counts.
    pub(super) fn all(run: &'r RunView<'r>, is_update: &'r dyn Fn(OpRef<'_>) -> bool) -> Vec<Shard<'r>> {
        let declarations = run.events.iter().filter_map(|event| match &event.kind {
            EventKind::Fact(fact) if fact.what == SHARD => Some((&fact.node, &fact.value)),
            _ => None,
        });
        let membership: BTreeMap<&Host, &Value> = declarations.collect();
        let names: BTreeSet<Option<&Value>> = membership.values().copied().map(Some).chain([None]).collect();
        names.into_iter().map(|name| Shard { run, name, membership: membership.clone(), is_update }).collect()
    }

    /// Whether an operation is an acknowledged write.
    #[inline(always)]
    pub(super) fn acknowledged(&self, operation: OperationRef<'_>) -> bool {
        operation.outcome == Outcome::Ok && (self.is_update)(operation.op)
    }

    pub(super) fn contains(&self, node: &Host) -> bool {
        self.membership.get(node).copied() == self.name
    }

    /// The observations of the shard's nodes, in order.
    pub(super) fn reports(&self) -> impl Iterator<Item = (Time, &'r NodeReport)> {
        reports(self.run).filter(|(_, report)| self.contains(&report.node))
    }
}
