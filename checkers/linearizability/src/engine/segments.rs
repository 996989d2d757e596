//! Splits a long single-register history at points where the value is known, for parallel checking.
//!
//! Consider a read that overlaps only reads of the same value. In every linearization the register holds that value
//! throughout, and those reads can take effect then. The history is therefore linearizable exactly if the prefix up to
//! the read is, and the suffix is when started from that value. No such read exists after an indeterminate write.

use duress_checker_api::Deadline;
use duress_core::history::registers::{Action, History, PENDING};
use rayon::prelude::*;

use super::key_search::{KeyChecker, map_indices};
use super::{KeyAnswer, MEMORY_SHARES};
use crate::search::Outcome;

/// The minimum number of operations per segment, chosen so that the search data fits in the CPU cache.
pub(super) const MIN_LENGTH: usize = 2_048;

/// A segment's start index and initial value.
#[derive(Clone, Copy)]
struct SegmentStart {
    at: usize,
    value: u32,
}

/// Checks a single-key history without producing a linearization. Segments of at least `length` operations are searched
/// in parallel. From the first that is not found valid, the rest is searched as one with the full memory budget.
pub(super) fn check(history: &History, length: usize, deadline: Deadline, memory_bytes: usize) -> KeyAnswer {
    let operations = &history.operations;
    let cuts = cuts(history, length);
    let is_valid = |checker: &mut KeyChecker, ends: &[SegmentStart]| {
        let answer = checker.operations(ends[0].value, &operations[ends[0].at..=ends[1].at]);
        matches!(answer.outcome, Outcome::Linearizable { .. })
    };
    let new_checker = || KeyChecker::new(deadline, memory_bytes / MEMORY_SHARES, false);
    let SegmentStart { at, value } = cuts[match cuts.len() - 1 {
        // Not worth starting threads.
        0 | 1 => 0,
        last => cuts.par_windows(2).map_init(new_checker, is_valid).position_first(|valid| !valid).unwrap_or(last),
    }];
    let mut answer = KeyChecker::new(deadline, memory_bytes, false).operations(value, &operations[at..]);
    let completed = operations[..at].iter().filter(|operation| operation.returned != PENDING).count();
    map_indices(&mut answer.outcome, |op| at + op);
    answer.completed += completed;
    if let Outcome::Unknown { valid_up_to, .. } = &mut answer.outcome {
        *valid_up_to += completed;
    }
    answer
}

/// The beginning, and reads at which the history can be cut. O(n).
fn cuts(history: &History, length: usize) -> Vec<SegmentStart> {
    let operations = &history.operations;
    let mut cuts = vec![SegmentStart { at: 0, value: history.initial }];
    if !operations.is_sorted_by_key(|operation| operation.invoked) {
        return cuts;
    }
    // Iterate over runs of identical actions, tracking the latest return before each run.
    let mut from = 0;
    let mut returned = 0;
    let mut earliest = length;
    for same in operations.chunk_by(|one, next| one.action == next.action) {
        let next = operations.get(from + same.len()).map_or(PENDING, |next| next.invoked);
        if from >= earliest
            && let Action::Read(value) = same[0].action
            && let Some(alone) = same.iter().position(|read| returned < read.invoked && read.returned < next)
        {
            cuts.push(SegmentStart { at: from + alone, value });
            earliest = from + alone + length;
        }
        returned = same.iter().map(|operation| operation.returned).fold(returned, u32::max);
        from += same.len();
    }
    cuts
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use duress_core::seed::Seed;

    use super::*;
    use duress_synth::{RegisterOptions, registers};

    #[test]
    fn segmenting_preserves_verdicts() {
        let deadline = Deadline::after(Duration::from_secs(600));
        let mut cut = [0, 0];
        for seed in 0..20_000 {
            let indeterminate = [0.0, 0.03][seed as usize % 2];
            let clients = [2, 3, 4][seed as usize % 3];
            let options = RegisterOptions {
                operations: 80,
                clients,
                indeterminate,
                values: Some(3),
                ..RegisterOptions::default()
            };
            let mut history = registers(Seed(seed), &options).history;
            let draw = |key, below: usize| Seed(seed).decide(&[key]).below(below as u64) as usize;
            let victim = draw(0, history.operations.len());
            let value = draw(1, 4) as u32;
            history.operations[victim].action = [Action::Read, Action::Write, Action::Differs][draw(2, 3)](value);

            let whole = |operations| KeyChecker::new(deadline, 1 << 30, false).operations(history.initial, operations);
            let expected = whole(&history.operations);
            let answer = check(&history, 1, deadline, 1 << 30);
            assert_eq!(answer.completed, expected.completed, "seed {seed}");
            let Outcome::NotLinearizable { stuck } = answer.outcome else {
                assert_eq!(answer.outcome, expected.outcome, "seed {seed}");
                cut[0] += usize::from(cuts(&history, 1).len() > 2);
                continue;
            };
            // The prefix up to the reported return must be invalid even with its in-flight operations pending.
            let end = history.operations[stuck].returned;
            let mut prefix: Vec<_> = history.operations.iter().filter(|op| op.invoked < end).copied().collect();
            prefix.iter_mut().filter(|op| op.returned > end).for_each(|op| op.returned = PENDING);
            assert!(matches!(whole(&prefix).outcome, Outcome::NotLinearizable { .. }), "seed {seed}");
            cut[1] += usize::from(cuts(&history, 1).len() > 2);
        }
        assert!(cut.iter().all(|count| *count > 1_000), "too few valid and invalid histories were segmented: {cut:?}");
    }
}
