//! The unsynced writes of a file, as disjoint byte ranges.

use std::collections::BTreeMap;
use std::ops::Range;

/// A sparse map from file offsets to bytes. Each operation is logarithmic in the number of ranges, and linear in the
/// size of those that it touches.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overlay {
    /// The ranges by start offset. Invariant: they are non-empty and disjoint.
    ranges: BTreeMap<u64, Vec<u8>>,
    bytes: u64,
}

impl Overlay {
    /// The total number of bytes stored.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Stores `data` at `offset`, replacing any overlap.
    pub(crate) fn write(&mut self, offset: u64, data: &[u8]) {
        if data.is_empty() {
            return;
        }
        let end = offset + data.len() as u64;
        if let Some((start, range)) = self.ranges.range_mut(..=offset).next_back()
            && end <= start + range.len() as u64
        {
            let at = (offset - start) as usize;
            range[at..at + data.len()].copy_from_slice(data);
            return;
        }
        self.cut(offset, end);
        self.bytes += data.len() as u64;
        match self.ranges.range_mut(..offset).next_back() {
            // Appending is the common case.
            Some((start, range)) if start + range.len() as u64 == offset => range.extend_from_slice(data),
            _ => drop(self.ranges.insert(offset, data.to_vec())),
        }
    }

    /// Removes the bytes in `from..to`.
    pub(crate) fn cut(&mut self, from: u64, to: u64) {
        if from >= to {
            return;
        }
        if let Some((start, range)) = self.ranges.range_mut(..from).next_back()
            && start + range.len() as u64 > from
        {
            let rest = range.split_off((from - start) as usize);
            self.bytes -= rest.len() as u64;
            self.keep_tail(from, rest, to);
        }
        while let Some((&start, _)) = self.ranges.range(from..to).next() {
            if let Some(range) = self.ranges.remove(&start) {
                self.bytes -= range.len() as u64;
                self.keep_tail(start, range, to);
            }
        }
    }

    /// Reinserts the part from `to` onwards of a range that began at `start`.
    fn keep_tail(&mut self, start: u64, mut range: Vec<u8>, to: u64) {
        if start + range.len() as u64 > to {
            let tail = range.split_off((to - start) as usize);
            self.bytes += tail.len() as u64;
            self.ranges.insert(to, tail);
        }
    }

    /// Copies the stored bytes at `offset` into `out`, leaving gaps unchanged.
    pub(crate) fn read(&self, offset: u64, out: &mut [u8]) {
        for (at, data) in self.within(offset..offset + out.len() as u64) {
            out[(at - offset) as usize..][..data.len()].copy_from_slice(data);
        }
    }

    /// The stored bytes in a range, in offset order.
    pub(crate) fn within(&self, range: Range<u64>) -> impl Iterator<Item = (u64, &[u8])> {
        let first = self.ranges.range(..=range.start).next_back().map_or(range.start, |(start, _)| *start);
        self.ranges.range(first..range.end.max(first)).filter_map(move |(&start, data)| {
            let from = start.max(range.start);
            let to = (start + data.len() as u64).min(range.end);
            (from < to).then(|| (from, &data[(from - start) as usize..(to - start) as usize]))
        })
    }

    /// Whether any byte in a range is stored.
    pub(crate) fn overlaps(&self, range: Range<u64>) -> bool {
        self.within(range).next().is_some()
    }

    /// Moves the bytes in a range to another overlay, where they replace any overlap.
    pub(crate) fn move_to(&mut self, other: &mut Overlay, range: Range<u64>) {
        self.within(range.clone()).for_each(|(at, data)| other.write(at, data));
        self.cut(range.start, range.end);
    }

    /// The ranges in offset order.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (u64, &[u8])> {
        self.ranges.iter().map(|(start, range)| (*start, range.as_slice()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[derive(Clone, Debug)]
    enum Step {
        Write(u64, Vec<u8>),
        Cut(u64, u64),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            (0..40_u64, prop::collection::vec(1..=255_u8, 0..12)).prop_map(|(at, data)| Step::Write(at, data)),
            (0..40_u64, 0..50_u64).prop_map(|(a, b)| Step::Cut(a.min(b), a.max(b))),
        ]
    }

    proptest! {
        #[test]
        fn matches_a_naive_byte_map(steps in prop::collection::vec(step(), 0..40)) {
            let mut overlay = Overlay::default();
            let mut naive = [None; 64];
            for step in steps {
                match step {
                    Step::Write(at, data) => {
                        overlay.write(at, &data);
                        for (place, byte) in naive[at as usize..].iter_mut().zip(data) {
                            *place = Some(byte);
                        }
                    }
                    Step::Cut(from, to) => {
                        overlay.cut(from, to);
                        naive[from as usize..to as usize].fill(None);
                    }
                }
                let mut seen = [0; 64];
                overlay.read(0, &mut seen);
                prop_assert_eq!(seen, naive.map(Option::unwrap_or_default));
                let mut part = [0; 9];
                overlay.read(7, &mut part);
                prop_assert_eq!(&part[..], &seen[7..16]);
                for (at, byte) in naive.iter().enumerate() {
                    prop_assert_eq!(overlay.overlaps(at as u64..at as u64 + 1), byte.is_some());
                }
                prop_assert_eq!(overlay.bytes(), naive.iter().flatten().count() as u64);
            }
        }
    }
}
