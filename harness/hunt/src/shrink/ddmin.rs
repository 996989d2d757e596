//! Delta debugging.

/// Finds a small subset of `all` that still fails. `first` receives candidate subsets and returns the index of the
/// first failing one; it may test several in parallel. The empty subset is tried first, because it often suffices.
///
/// A. Zeller and R. Hildebrandt, "Simplifying and isolating failure-inducing input", IEEE TSE 2002. Only complements
/// are tested, which is faster when most elements are irrelevant. It takes O(n²) tests at worst, and about 2 k log n to
/// keep k of n elements.
pub(crate) fn minimize<T: Clone>(
    all: &[T],
    mut first: impl FnMut(&mut dyn Iterator<Item = Vec<T>>) -> Option<usize>,
) -> Vec<T> {
    if all.is_empty() || first(&mut [Vec::new()].into_iter()).is_some() {
        return Vec::new();
    }
    let mut kept = all.to_vec();
    let mut chunks = 2;
    while kept.len() >= 2 {
        let size = kept.len().div_ceil(chunks);
        let (mut start, mut reduced) = (0, false);
        while start < kept.len() {
            let without = |from: usize| {
                let mut rest = kept.clone();
                rest.drain(from..(from + size).min(kept.len()));
                rest
            };
            let Some(index) = first(&mut (start..kept.len()).step_by(size).map(without)) else { break };
            start += index * size;
            kept.drain(start..(start + size).min(kept.len()));
            reduced = true;
        }
        if size == 1 && !reduced {
            break;
        }
        chunks = (chunks * 2).min(kept.len().max(2));
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first<T>(parts: &mut dyn Iterator<Item = Vec<T>>, mut fails: impl FnMut(&[T]) -> bool) -> Option<usize> {
        parts.enumerate().find(|(_, part)| fails(part)).map(|(index, _)| index)
    }

    #[test]
    fn a_minimal_part_is_found() {
        let all: Vec<u32> = (0..100).collect();
        for wanted in [vec![], vec![7], vec![0, 99], vec![3, 4, 50, 51, 98]] {
            let mut tests = 0;
            let kept = minimize(&all, |parts| {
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
        assert_eq!(minimize(&[1, 2, 3], |parts| first(parts, |part| part.len() == 3)), [1, 2, 3]);
        assert_eq!(minimize(&[1], |parts| first(parts, |part| part.len() == 1)), [1]);
    }

    #[test]
    fn the_result_is_one_minimal() {
        for seed in 0..200u64 {
            let all: Vec<u64> = (0..30).collect();
            // The predicate is not monotonic.
            let fails =
                |part: &[u64]| part.len() == 30 || part.iter().sum::<u64>() % 7 < 3 + seed % 4 && part.len() > 2;
            let kept = minimize(&all, |parts| first(parts, fails));
            assert!(fails(&kept));
            for at in 0..kept.len() {
                let mut less = kept.clone();
                less.remove(at);
                assert!(!fails(&less), "{kept:?} without {at}");
            }
        }
    }
}
