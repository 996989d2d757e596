//! Priority queues: the smallest is taken first.

use duress_checker_api::values;

use super::{ElementSpan, cover};

/// Checks, in ascending order, that each element can be removed at a time when no smaller one is definitely present.
/// This suffices: the largest element blocks no other, so its removal behaves like an empty result in the history of
/// the smaller elements.
pub(super) fn contradiction(items: &[ElementSpan]) -> Option<(Vec<usize>, &'static str)> {
    let mut ascending: Vec<&ElementSpan> = items.iter().collect();
    ascending.sort_unstable_by_key(|item| item.value);
    let mut edges: Vec<u64> = items
        .iter()
        .filter(|item| item.is_definitely_present())
        .flat_map(|item| [item.insert_to, item.remove_from])
        .collect();
    edges.sort_unstable();
    edges.dedup();
    // Cell k is the time between edge k - 1 and edge k.
    let mut free = FreeCells::new(edges.len() + 1);
    for (rank, item) in ascending.iter().enumerate() {
        if item.remove != values::NONE {
            let earliest = item.insert_from.max(item.remove_from);
            let first = edges.partition_point(|edge| *edge <= earliest);
            let last = edges.partition_point(|edge| *edge < item.remove_to);
            if free.at_or_after(first) > last {
                let smaller: Vec<ElementSpan> = ascending[..rank].iter().map(|item| **item).collect();
                let blocking = cover::chain(&smaller, earliest, item.remove_to);
                let calls = blocking.iter().flat_map(ElementSpan::calls).chain(item.calls()).collect();
                return Some((calls, "an element was removed while a smaller one was present"));
            }
        }
        if item.is_definitely_present() {
            let from = edges.partition_point(|edge| *edge < item.insert_to) + 1;
            let to = edges.partition_point(|edge| *edge < item.remove_from);
            free.cover(from, to);
        }
    }
    None
}

/// A union-find structure that links each covered cell to the next uncovered one.
struct FreeCells {
    next: Vec<u32>,
}

impl FreeCells {
    fn new(cells: usize) -> FreeCells {
        FreeCells { next: (0..=cells as u32).collect() }
    }

    /// The first free cell at or after `cell`, or the cell count if there is none.
    fn at_or_after(&mut self, cell: usize) -> usize {
        let mut root = cell.min(self.next.len() - 1);
        while self.next[root] as usize != root {
            root = self.next[root] as usize;
        }
        let mut at = cell.min(self.next.len() - 1);
        while self.next[at] as usize != root {
            let up = self.next[at] as usize;
            self.next[at] = root as u32;
            at = up;
        }
        root
    }

    /// Covers the cells `from..=to`.
    fn cover(&mut self, from: usize, to: usize) {
        let mut at = self.at_or_after(from);
        while at <= to && at + 1 < self.next.len() {
            self.next[at] = at as u32 + 1;
            at = self.at_or_after(at + 1);
        }
    }
}
