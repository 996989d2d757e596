//! A long history of one register, cut where its value is certain, so that all cores can work on it.
//!
//! Take a read that overlaps nothing but reads of the same value. In every order the register holds that value all the
//! while, and those reads may as well take effect then. So the history has an order if and only if the operations up to
//! that read have one, and those from that read on have one that begins with its value. After a write of unknown outcome
//! there is no such read any more.

use duress_checker_api::Deadline;
use duress_core::history::registers::{Action, History, PENDING};
use rayon::prelude::*;

use super::key_search::{Judge, rename};
use super::{KeyAnswer, MEMORY_SHARES};
use crate::search::Outcome;

/// How many operations a piece has at least. What is made of so many stays in the processor's cache.
pub(super) const LENGTH: usize = 2_048;

/// Where a piece begins, and with which value.
#[derive(Clone, Copy)]
struct Cut {
    at: usize,
    value: u32,
}

/// Judges a history of one key, and gives no order. Pieces of at least `length` operations are searched in parallel;
/// from the first that is not found valid the rest is searched as one, with all the memory.
pub(super) fn judge(history: &History, length: usize, deadline: Deadline, memory_bytes: usize) -> KeyAnswer {
    let (operations, cuts) = (&history.operations, cuts(history, length));
    let is_valid = |judge: &mut Judge, ends: &[Cut]| {
        let answer = judge.operations(ends[0].value, &operations[ends[0].at..=ends[1].at]);
        matches!(answer.outcome, Outcome::Linearizable { .. })
    };
    let judge = || Judge::new(deadline, memory_bytes / MEMORY_SHARES, false);
    let Cut { at, value } = cuts[match cuts.len() - 1 {
        // Not worth starting threads.
        0 | 1 => 0,
        last => cuts.par_windows(2).map_init(judge, is_valid).position_first(|valid| !valid).unwrap_or(last),
    }];
    let mut answer = Judge::new(deadline, memory_bytes, false).operations(value, &operations[at..]);
    let completed = operations[..at].iter().filter(|operation| operation.returned != PENDING).count();
    rename(&mut answer.outcome, |op| at + op);
    answer.completed += completed;
    if let Outcome::Unknown { valid_up_to, .. } = &mut answer.outcome {
        *valid_up_to += completed;
    }
    answer
}

/// The beginning, and reads at which the history can be cut. O(n).
fn cuts(history: &History, length: usize) -> Vec<Cut> {
    let operations = &history.operations;
    let mut cuts = vec![Cut { at: 0, value: history.initial }];
    if !operations.is_sorted_by_key(|operation| operation.invoked) {
        return cuts;
    }
    // Operations that do the same, one after the other; and the last return before them.
    let (mut from, mut returned, mut earliest) = (0, 0, length);
    for same in operations.chunk_by(|one, next| one.action == next.action) {
        let next = operations.get(from + same.len()).map_or(PENDING, |next| next.invoked);
        if from >= earliest
            && let Action::Read(value) = same[0].action
            && let Some(alone) = same.iter().position(|read| returned < read.invoked && read.returned < next)
        {
            cuts.push(Cut { at: from + alone, value });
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
    use duress_synth::{Options, registers};

    #[test]
    fn cutting_changes_no_verdict() {
        let deadline = Deadline::after(Duration::from_secs(600));
        let mut cut = [0, 0];
        for seed in 0..20_000 {
            let indeterminate = [0.0, 0.03][seed as usize % 2];
            let clients = [2, 3, 4][seed as usize % 3];
            let options = Options { operations: 80, clients, indeterminate, values: Some(3), ..Options::default() };
            let mut history = registers(Seed(seed), &options).history;
            let draw = |key, below: usize| Seed(seed).decide(&[key]).below(below as u64) as usize;
            let (victim, value) = (draw(0, history.operations.len()), draw(1, 4) as u32);
            history.operations[victim].action = [Action::Read, Action::Write, Action::Differs][draw(2, 3)](value);

            let whole = |operations| Judge::new(deadline, 1 << 30, false).operations(history.initial, operations);
            let (expected, answer) = (whole(&history.operations), judge(&history, 1, deadline, 1 << 30));
            assert_eq!(answer.completed, expected.completed, "seed {seed}");
            let Outcome::NotLinearizable { stuck } = answer.outcome else {
                assert_eq!(answer.outcome, expected.outcome, "seed {seed}");
                cut[0] += usize::from(cuts(&history, 1).len() > 2);
                continue;
            };
            // What was called by the return that is blamed has no order, even if the rest of it never returns.
            let end = history.operations[stuck].returned;
            let mut so_far: Vec<_> = history.operations.iter().filter(|op| op.invoked < end).copied().collect();
            so_far.iter_mut().filter(|op| op.returned > end).for_each(|op| op.returned = PENDING);
            assert!(matches!(whole(&so_far).outcome, Outcome::NotLinearizable { .. }), "seed {seed}");
            cut[1] += usize::from(cuts(&history, 1).len() > 2);
        }
        assert!(cut.iter().all(|count| *count > 1_000), "too few valid and invalid ones were cut: {cut:?}");
    }
}
