//! Prefix sums of counts.

/// A binary indexed tree (Fenwick, *A New Data Structure for Cumulative Frequency Tables*, 1994).
pub(crate) struct FenwickTree(Vec<usize>);

impl FenwickTree {
    pub(crate) fn new(len: usize) -> FenwickTree {
        FenwickTree(vec![0; len + 1])
    }

    pub(crate) fn add(&mut self, index: usize) {
        let mut at = index + 1;
        while at < self.0.len() {
            self.0[at] += 1;
            at += at & at.wrapping_neg();
        }
    }

    /// The sum of the counts before `index`.
    pub(crate) fn before(&self, index: usize) -> usize {
        let mut at = index;
        let mut sum = 0;
        while at > 0 {
            sum += self.0[at];
            at -= at & at.wrapping_neg();
        }
        sum
    }
}
