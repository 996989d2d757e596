//! Removes operations without changing the start times of the others.
//!
//! Simply dropping an operation would make the later ones of its slot start sooner. In workloads such as locks, where
//! each step depends on the last, it would also change them. A removed operation therefore leaves a [`Gap`].

use std::collections::{BTreeMap, BTreeSet};

use super::Shrinker;
use crate::{Case, ExecutedOp, Gap};

/// Replaces an operation with a gap. Only self-paced workloads see it as successful; others would learn of values that
/// were never written.
pub(super) fn replace_with_gap(case: &mut Case, executed: &ExecutedOp) {
    let ok = executed.gap.ok && case.scenario.workload.has_own_pace();
    case.operations.skipped.insert(executed.id);
    case.operations.gaps.insert(executed.id, Gap { ok, ..executed.gap });
}

impl Shrinker<'_> {
    /// Removes whole classes of operations, such as all reads or all failed writes.
    pub(super) fn remove_operation_classes(&mut self) {
        self.fewer_operations(|executed| (executed.f.to_string(), executed.gap.ok), replace_with_gap);
    }

    /// Removes single operations, first with gaps and then without.
    pub(super) fn remove_operations(&mut self) {
        self.fewer_operations(|executed| (executed.gap.until, executed.id), replace_with_gap);
        self.fewer_operations(
            |executed| executed.id,
            |case, executed| {
                case.operations.skipped.insert(executed.id);
            },
        );
    }

    /// Runs delta debugging over groups of operations, then ends each slot after its last remaining operation.
    fn fewer_operations<G: Clone + Ord>(
        &mut self,
        group: impl Fn(&ExecutedOp) -> G,
        skip: impl Fn(&mut Case, &ExecutedOp),
    ) {
        let all = self.workers.operations(&self.best);
        let groups: BTreeSet<G> = all.iter().map(&group).collect();
        let mut base = self.best.clone();
        // Prevent new operations from replacing the removed ones.
        truncate_slots(&mut base, &all);
        self.minimize(&Vec::from_iter(groups), |kept| {
            let mut candidate = base.clone();
            let removed = all.iter().filter(|executed| kept.binary_search(&group(executed)).is_err());
            removed.for_each(|executed| skip(&mut candidate, executed));
            candidate
        });
        let left = self.workers.operations(&self.best);
        self.attempt(|case| truncate_slots(case, &left));
    }
}

/// Limits each slot to end with its last operation in `executed`.
fn truncate_slots(case: &mut Case, executed: &[ExecutedOp]) {
    let slots = case.scenario.slots();
    let mut limits: BTreeMap<usize, u64> = (0..slots).map(|slot| (slot, 0)).collect();
    limits.extend(executed.iter().map(|executed| (executed.id.0, executed.id.1 + 1)));
    let within = |(slot, number): &(usize, u64)| limits.get(slot).is_some_and(|limit| number < limit);
    case.operations.skipped.retain(within);
    case.operations.gaps.retain(|id, _| within(id));
    case.operations.limits = limits;
}
