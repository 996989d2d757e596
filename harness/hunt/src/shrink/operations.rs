//! Leaving out operations, so that those that stay are asked when they were.
//!
//! One that just vanishes lets all later ones of its slot come sooner, and where a client's next step depends on its
//! last, as with locks, they are other ones, too. So it leaves a [`Gap`].

use std::collections::{BTreeMap, BTreeSet};

use super::Shrinker;
use crate::{Case, Done, Gap};

/// Leaves one out, and a gap in its place. Only a client with a pace of its own is told that it succeeded: others would
/// learn of values that nobody has written.
pub(super) fn leave_out(case: &mut Case, done: &Done) {
    let ok = done.gap.ok && case.scenario.workload.has_own_pace();
    case.operations.skipped.insert(done.which);
    case.operations.gaps.insert(done.which, Gap { ok, ..done.gap });
}

impl Shrinker<'_> {
    /// Leaves out all that are alike at once: the reads, what was refused.
    pub(super) fn sorts_of_operations(&mut self) {
        self.fewer_operations(|done| (done.f.to_string(), done.gap.ok), leave_out);
    }

    /// Leaves out single ones, with their gaps and then without.
    pub(super) fn operations(&mut self) {
        self.fewer_operations(|done| (done.gap.until, done.which), leave_out);
        self.fewer_operations(
            |done| done.which,
            |case, done| {
                case.operations.skipped.insert(done.which);
            },
        );
    }

    /// Delta debugging over groups of operations. What comes after the last that a slot is left with is not asked for.
    fn fewer_operations<G: Clone + Ord>(&mut self, group: impl Fn(&Done) -> G, skip: impl Fn(&mut Case, &Done)) {
        let all = self.crew.operations(&self.best);
        let groups: BTreeSet<G> = all.iter().map(&group).collect();
        let mut base = self.best.clone();
        // Nothing else takes the place of what is left out.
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

/// Has each slot end with the last of these that is its own.
fn end_with(case: &mut Case, done: &[Done]) {
    let slots = usize::from(case.scenario.workload.concurrency());
    let mut limits: BTreeMap<usize, u64> = (0..slots).map(|slot| (slot, 0)).collect();
    limits.extend(done.iter().map(|done| (done.which.0, done.which.1 + 1)));
    let within = |(slot, number): &(usize, u64)| limits.get(slot).is_some_and(|limit| number < limit);
    case.operations.skipped.retain(within);
    case.operations.gaps.retain(|which, _| within(which));
    case.operations.limits = limits;
}
