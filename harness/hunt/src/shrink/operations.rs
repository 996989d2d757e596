//! Removes operations without changing the start times of the others.
//!
//! Simply dropping an operation would make the later ones of its slot start sooner. In workloads such as locks, where
//! each step depends on the last, it would also change them. A removed operation therefore leaves a [`Gap`].

use std::collections::{BTreeMap, BTreeSet};

use super::Shrinker;
use crate::{Case, Done, Gap};

/// Replaces an operation with a gap. Only self-paced workloads see it as successful; others would learn of values that
/// were never written.
pub(super) fn leave_out(case: &mut Case, done: &Done) {
    let ok = done.gap.ok && case.scenario.workload.has_own_pace();
    case.operations.skipped.insert(done.which);
    case.operations.gaps.insert(done.which, Gap { ok, ..done.gap });
}

impl Shrinker<'_> {
    /// Removes whole classes of operations, such as all reads or all failed writes.
    pub(super) fn sorts_of_operations(&mut self) {
        self.fewer_operations(|done| (done.f.to_string(), done.gap.ok), leave_out);
    }

    /// Removes single operations, first with gaps and then without.
    pub(super) fn operations(&mut self) {
        self.fewer_operations(|done| (done.gap.until, done.which), leave_out);
        self.fewer_operations(
            |done| done.which,
            |case, done| {
                case.operations.skipped.insert(done.which);
            },
        );
    }

    /// Runs delta debugging over groups of operations, then ends each slot after its last remaining operation.
    fn fewer_operations<G: Clone + Ord>(&mut self, group: impl Fn(&Done) -> G, skip: impl Fn(&mut Case, &Done)) {
        let all = self.crew.operations(&self.best);
        let groups: BTreeSet<G> = all.iter().map(&group).collect();
        let mut base = self.best.clone();
        // Prevent new operations from replacing the removed ones.
        end_with(&mut base, &all);
        self.minimise(&Vec::from_iter(groups), |kept| {
            let mut candidate = base.clone();
            let gone = all.iter().filter(|done| kept.binary_search(&group(done)).is_err());
            gone.for_each(|done| skip(&mut candidate, done));
            candidate
        });
        let left = self.crew.operations(&self.best);
        self.attempt(|case| end_with(case, &left));
    }
}

/// Limits each slot to end with its last operation in `executed`.
fn end_with(case: &mut Case, done: &[Done]) {
    let slots = usize::from(case.scenario.workload.concurrency());
    let mut limits: BTreeMap<usize, u64> = (0..slots).map(|slot| (slot, 0)).collect();
    limits.extend(done.iter().map(|done| (done.which.0, done.which.1 + 1)));
    let within = |(slot, number): &(usize, u64)| limits.get(slot).is_some_and(|limit| number < limit);
    case.operations.skipped.retain(within);
    case.operations.gaps.retain(|which, _| within(which));
    case.operations.limits = limits;
}
