//! Prefix sums of counts.

/// A binary indexed tree (Fenwick, *A New Data Structure for Cumulative Frequency Tables*, 1994).
pub(crate) struct Counts(Vec<usize>);

impl Counts {
    pub(crate) fn new(places: usize) -> Counts {
        Counts(vec![0; places + 1])
    }

    pub(crate) fn add(&mut self, place: usize) {
        let mut at = place + 1;
        while at < self.0.len() {
            self.0[at] += 1;
            at += at & at.wrapping_neg();
        }
    }

    /// The sum of the counts before `index`.
    pub(crate) fn before(&self, place: usize) -> usize {
        let (mut at, mut sum) = (place, 0);
        while at > 0 {
            sum += self.0[at];
            at -= at & at.wrapping_neg();
        }
        sum
    }
}
