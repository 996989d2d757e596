//! Stable sorts that order indices, so that all element types share one copy of the algorithm.

use std::cmp::Ordering;

/// Stable sorts for slices. They allocate up to 32 bytes per element, so inner loops should use the standard ones.
pub trait SharedSort<T> {
    /// Sorts by a number that is computed once per element. This is about as fast as `sort_by_key`.
    fn sort_by_number(&mut self, key: impl Fn(&T) -> u64);

    /// Like `sort_by_key`, with an indirect call per comparison.
    fn shared_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);

    /// Like `sort`, with an indirect call per comparison.
    fn shared_sort(&mut self)
    where
        T: Ord;
}

impl<T> SharedSort<T> for [T] {
    fn sort_by_number(&mut self, key: impl Fn(&T) -> u64) {
        permute(order_of_numbers(self.iter().map(key).collect()), self);
    }

    fn shared_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        permute(order(self.len(), &|a, b| key(&self[a]).cmp(&key(&self[b]))), self);
    }

    fn shared_sort(&mut self)
    where
        T: Ord,
    {
        permute(order(self.len(), &|a, b| self[a].cmp(&self[b])), self);
    }
}

/// The indices of `keys` in ascending order of key, or no indices if that is their order already.
fn order_of_numbers(keys: Vec<u64>) -> Vec<usize> {
    if keys.is_sorted() {
        return Vec::new();
    }
    let mut keyed: Vec<(u64, usize)> = keys.into_iter().zip(0..).collect();
    keyed.sort_by_key(|(key, _)| *key);
    keyed.into_iter().map(|(_, index)| index).collect()
}

fn order(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..length).collect();
    order.sort_by(|a, b| compare(*a, *b));
    order
}

/// Moves `items[order[i]]` to position `i`, one cycle of the permutation at a time.
#[inline(never)]
fn permute<T>(mut order: Vec<usize>, items: &mut [T]) {
    for start in 0..order.len() {
        let mut at = start;
        while order[at] != start {
            let from = std::mem::replace(&mut order[at], at);
            items.swap(at, from);
            at = from;
        }
        order[at] = at;
    }
}
