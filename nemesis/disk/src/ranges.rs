//! A set of file offsets, stored as disjoint ranges.

use std::collections::BTreeMap;
use std::ops::Range;

/// The end of each range by its start. Invariant: the ranges are non-empty, and neither overlap nor touch.
#[derive(Clone, Debug, Default)]
pub(crate) struct RangeSet(BTreeMap<u64, u64>);

impl RangeSet {
    pub(crate) fn insert(&mut self, range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        let Range { mut start, mut end } = range;
        while let Some((&from, &to)) = self.0.range(..=end).next_back().filter(|(_, to)| **to >= start) {
            self.0.remove(&from);
            (start, end) = (start.min(from), end.max(to));
        }
        self.0.insert(start, end);
    }

    pub(crate) fn remove(&mut self, range: Range<u64>) {
        while !range.is_empty()
            && let Some((&from, &to)) = self.0.range(..range.end).next_back().filter(|(_, to)| **to > range.start)
        {
            self.0.remove(&from);
            self.0.extend([(from, range.start), (range.end, to)].into_iter().filter(|(from, to)| from < to));
        }
    }

    /// The first offset from `at` on that is not in the set.
    pub(crate) fn next_gap(&self, at: u64) -> u64 {
        self.0.range(..=at).next_back().map_or(at, |(_, end)| at.max(*end))
    }

    pub(crate) fn overlaps(&self, range: &Range<u64>) -> bool {
        self.0.range(..range.end).next_back().is_some_and(|(_, end)| *end > range.start)
    }

    pub(crate) fn covers(&self, range: &Range<u64>) -> bool {
        self.next_gap(range.start) >= range.end
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::RangeSet;

    proptest! {
        #[test]
        fn matches_a_bit_map(steps in prop::collection::vec((any::<bool>(), 0..30_usize, 0..8_usize), 0..30)) {
            let mut set = RangeSet::default();
            let mut bits = [false; 40];
            for (inserts, start, length) in steps {
                let range = start as u64..(start + length) as u64;
                if inserts { set.insert(range) } else { set.remove(range) }
                bits[start..start + length].fill(inserts);
                for at in 0..bits.len() {
                    prop_assert_eq!(Some(set.next_gap(at as u64) as usize), (at..40).find(|at| !bits[*at]));
                }
            }
        }
    }
}
