//! The monitor for LIFO stacks.
//!
//! At a gap between the elements' presence intervals the stack can be empty, so both sides are checked separately:
//! calls that span the gap take effect on their own side. Without a gap, a bottom element must be present throughout:
//! its push is invoked before any other returns, and its pop returns after every other is invoked. Such an element
//! blocks no other and is removed, which opens new gaps. If none exists, the history is not linearizable.
//!
//! Each element is visited a constant number of times, at O(log n) each.

use super::ElementSpan;

/// Finds a gapless group of elements with no possible bottom element.
pub(super) fn contradiction(items: &[ElementSpan]) -> Option<(Vec<usize>, &'static str)> {
    let present: Vec<&ElementSpan> = items.iter().filter(|item| item.is_definitely_present()).collect();
    let mut edges: Vec<u64> = present.iter().flat_map(|item| [item.insert_to, item.remove_from]).collect();
    edges.sort_unstable();
    edges.dedup();
    let edge_index = |moment: u64| edges.partition_point(|edge| *edge < moment);
    // Cell k is the time between edge k and edge k + 1.
    let spans: Vec<(usize, usize)> =
        present.iter().map(|item| (edge_index(item.insert_to), edge_index(item.remove_from))).collect();
    let mut cover = CoverTree::new(edges.len().saturating_sub(1), &spans);
    // Bottom candidates by starting cell: those whose push is still too late (earliest first), and those whose push
    // qualifies but whose pop is too early (latest first).
    let mut late_pushes = MaxTree::new(edges.len());
    let mut early_pops = MaxTree::new(edges.len());
    let mut at_edge = vec![u32::MAX; edges.len()];
    for (at, (from, _)) in spans.iter().enumerate() {
        at_edge[*from] = at as u32;
        late_pushes.set(*from, !present[at].insert_from);
    }
    let mut work = vec![(0, edges.len().saturating_sub(1))];
    while let Some((from, to)) = work.pop() {
        if from >= to {
            continue;
        }
        if let Some(gap) = cover.gap(from, to) {
            cover.close(gap);
            work.push((from, gap));
            work.push((gap + 1, to));
            continue;
        }
        // The stack is non-empty throughout this range.
        while let Some((cell, push)) = late_pushes.best(from, to) {
            if !push >= edges[from] {
                break;
            }
            late_pushes.clear(cell);
            early_pops.set(cell, present[at_edge[cell] as usize].remove_to);
        }
        let mut removed = false;
        while let Some((cell, pop)) = early_pops.best(from, to) {
            if pop < edges[to] {
                break;
            }
            early_pops.clear(cell);
            cover.add(spans[at_edge[cell] as usize], -1);
            removed = true;
        }
        if !removed {
            let inside = spans.iter().zip(&present).filter(|((start, _), _)| (from..to).contains(start));
            let still = inside.filter(|((start, _), _)| late_pushes.has(*start) || early_pops.has(*start));
            let calls = still.flat_map(|(_, item)| item.calls()).collect();
            return Some((calls, "elements were popped out of LIFO order"));
        }
        work.push((from, to));
    }
    None
}

/// A segment tree (range add, range minimum) that counts the definitely present elements per cell.
struct CoverTree {
    leaves: usize,
    cells: usize,
    /// The amount added to all cells below each node.
    added: Vec<i32>,
    /// The minimum over each node's cells, excluding amounts added at its ancestors.
    minimum: Vec<i32>,
}

/// More than any number of elements, and far from overflow.
const CLOSED: i32 = i32::MAX / 2;

impl CoverTree {
    fn new(cells: usize, spans: &[(usize, usize)]) -> CoverTree {
        let leaves = cells.next_power_of_two().max(1);
        let mut cover = CoverTree { leaves, cells, added: vec![0; leaves * 2], minimum: vec![0; leaves * 2] };
        let mut change = vec![0; cells + 1];
        for (from, to) in spans {
            change[*from] += 1;
            change[*to] -= 1;
        }
        let mut inside = 0;
        for cell in 0..leaves {
            inside += change.get(cell).copied().unwrap_or(0);
            cover.minimum[leaves + cell] = if cell < cells { inside } else { CLOSED };
        }
        for node in (1..leaves).rev() {
            cover.minimum[node] = cover.minimum[node * 2].min(cover.minimum[node * 2 + 1]);
        }
        cover
    }

    fn add(&mut self, (from, to): (usize, usize), amount: i32) {
        let mut left = from + self.leaves;
        let mut right = to + self.leaves;
        let first = left;
        let last = right - 1;
        while left < right {
            for (node, taken) in [(left, left % 2 == 1), (right - 1, right % 2 == 1)] {
                if taken {
                    self.minimum[node] += amount;
                    self.added[node] += amount;
                }
            }
            (left, right) = (left.div_ceil(2), right / 2);
        }
        for leaf in [first, last] {
            let mut node = leaf / 2;
            while node > 0 {
                self.minimum[node] = self.minimum[node * 2].min(self.minimum[node * 2 + 1]) + self.added[node];
                node /= 2;
            }
        }
    }

    /// Takes a cell out of the search for gaps.
    fn close(&mut self, cell: usize) {
        self.add((cell, cell + 1), CLOSED);
    }

    /// The first cell in a range with no definitely present element.
    fn gap(&self, from: usize, to: usize) -> Option<usize> {
        self.find(1, 0, self.leaves, from, to.min(self.cells), 0)
    }

    fn find(&self, node: usize, low: usize, high: usize, from: usize, to: usize, above: i32) -> Option<usize> {
        if high <= from || to <= low || self.minimum[node] + above > 0 {
            return None;
        }
        if node >= self.leaves {
            return Some(low);
        }
        let middle = (low + high) / 2;
        let above = above + self.added[node];
        self.find(node * 2, low, middle, from, to, above)
            .or_else(|| self.find(node * 2 + 1, middle, high, from, to, above))
    }
}

/// A range-maximum tree with at most one number per cell.
struct MaxTree {
    leaves: usize,
    /// Zero marks an empty cell.
    largest: Vec<u64>,
}

impl MaxTree {
    fn new(cells: usize) -> MaxTree {
        let leaves = cells.next_power_of_two().max(1);
        MaxTree { leaves, largest: vec![0; leaves * 2] }
    }

    fn set(&mut self, cell: usize, number: u64) {
        let mut node = cell + self.leaves;
        self.largest[node] = number;
        while node > 1 {
            node /= 2;
            self.largest[node] = self.largest[node * 2].max(self.largest[node * 2 + 1]);
        }
    }

    fn clear(&mut self, cell: usize) {
        self.set(cell, 0);
    }

    fn has(&self, cell: usize) -> bool {
        self.largest[cell + self.leaves] != 0
    }

    /// The largest number in a range of cells, and its cell.
    fn best(&self, from: usize, to: usize) -> Option<(usize, u64)> {
        let mut left = from + self.leaves;
        let mut right = to + self.leaves;
        let mut best = (0, 0);
        while left < right {
            for (node, taken) in [(left, left % 2 == 1), (right - 1, right % 2 == 1)] {
                if taken && self.largest[node] > best.1 {
                    best = (node, self.largest[node]);
                }
            }
            (left, right) = (left.div_ceil(2), right / 2);
        }
        let (mut node, number) = best;
        if number == 0 {
            return None;
        }
        while node < self.leaves {
            node = if self.largest[node * 2] == number { node * 2 } else { node * 2 + 1 };
        }
        Some((node - self.leaves, number))
    }
}
