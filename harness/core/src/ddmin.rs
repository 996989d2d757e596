//! Delta debugging, for every counterexample that Duress minimizes.
//!
//! A. Zeller and R. Hildebrandt, "Simplifying and isolating failure-inducing input", IEEE TSE 2002. Only complements
//! are tested, which is faster when most items are irrelevant. It takes O(n²) tests at worst, and about 2 k log n to
//! keep k of n items.

use std::ops::Range;

/// A candidate: the remaining items without one chunk.
pub struct Cut<'a, T> {
    items: &'a [T],
    chunk: Range<usize>,
}

impl<'a, T: Clone> Cut<'a, T> {
    /// The items that the candidate leaves out.
    pub fn removed(&self) -> &'a [T] {
        &self.items[self.chunk.clone()]
    }

    /// The items that the candidate keeps.
    pub fn rest(&self) -> Vec<T> {
        [&self.items[..self.chunk.start], &self.items[self.chunk.end..]].concat()
    }
}

/// The candidates that are left in one pass, from the front of the list to its back.
pub struct Cuts<'a, T> {
    items: &'a [T],
    start: usize,
    size: usize,
}

impl<'a, T> Iterator for Cuts<'a, T> {
    type Item = Cut<'a, T>;

    fn next(&mut self) -> Option<Cut<'a, T>> {
        let chunk = self.start..(self.start + self.size).min(self.items.len());
        self.start += self.size;
        (!chunk.is_empty()).then_some(Cut { items: self.items, chunk })
    }
}

/// Finds a small subset of `items` that still fails. `first` returns the index of the first candidate that fails; it
/// may test several in parallel. Once its time is up, it ends the search by returning `None` without a test. The empty
/// subset is tried first, because it often suffices.
pub fn minimize<T>(mut items: Vec<T>, mut first: impl FnMut(Cuts<'_, T>) -> Option<usize>) -> Vec<T> {
    if items.is_empty() || first(Cuts { items: &items, start: 0, size: items.len() }).is_some() {
        return Vec::new();
    }
    let mut chunks = 2;
    while items.len() >= 2 {
        let size = items.len().div_ceil(chunks);
        let before = items.len();
        let mut start = 0;
        while start < items.len() {
            let Some(index) = first(Cuts { items: &items, start, size }) else { break };
            start += index * size;
            items.drain(start..(start + size).min(items.len()));
        }
        if size == 1 && items.len() == before {
            break;
        }
        chunks = (chunks * 2).min(items.len().max(2));
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first<T: Clone>(mut cuts: Cuts<'_, T>, mut fails: impl FnMut(&[T]) -> bool) -> Option<usize> {
        cuts.position(|cut| fails(&cut.rest()))
    }

    #[test]
    fn a_minimal_part_is_found() {
        let all: Vec<u32> = (0..100).collect();
        for wanted in [vec![], vec![7], vec![0, 99], vec![3, 4, 50, 51, 98]] {
            let mut tests = 0;
            let kept = minimize(all.clone(), |parts| {
                first(parts, |part| {
                    tests += 1;
                    wanted.iter().all(|one| part.contains(one))
                })
            });
            assert_eq!(kept, wanted);
            assert!(tests < 250, "{tests} tests for {wanted:?}");
        }
    }

    #[test]
    fn keeps_an_input_that_is_already_minimal() {
        assert_eq!(minimize(vec![1, 2, 3], |parts| first(parts, |part| part.len() == 3)), [1, 2, 3]);
        assert_eq!(minimize(vec![1], |parts| first(parts, |part| part.len() == 1)), [1]);
    }

    #[test]
    fn the_result_is_one_minimal() {
        for seed in 0..200u64 {
            let all: Vec<u64> = (0..30).collect();
            // The predicate is not monotonic.
            let fails =
                |part: &[u64]| part.len() == 30 || part.iter().sum::<u64>() % 7 < 3 + seed % 4 && part.len() > 2;
            let kept = minimize(all.clone(), |parts| first(parts, fails));
            assert!(fails(&kept));
            for at in 0..kept.len() {
                let mut less = kept.clone();
                less.remove(at);
                assert!(!fails(&less), "{kept:?} without {at}");
            }
        }
    }
}
