//! A set of updates that is cheap to compare and to hash.

use std::fmt;
use std::hash::{Hash, Hasher};

use duress_core::seed::Seed;
use serde::{Deserialize, Serialize};

/// A value, and the round in which a client submitted it.
pub(super) type Update = (i64, u64);

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Updates {
    /// Sorted by value.
    sorted: Vec<Update>,
    pub(super) digest: u64,
}

impl Updates {
    pub(super) fn insert(&mut self, update @ (value, _): Update) {
        if let Err(position) = self.sorted.binary_search_by_key(&value, |(value, _)| *value) {
            self.sorted.insert(position, update);
            self.digest ^= Seed(0).decide(&[value as u64]).bits();
        }
    }

    pub(super) fn values(&self) -> impl ExactSizeIterator<Item = i64> {
        self.sorted.iter().map(|(value, _)| *value)
    }

    /// The updates that only `other` has.
    pub(super) fn missing(&self, other: &Updates) -> Vec<Update> {
        let mut missing = Vec::new();
        let mut next = 0;
        for update in &other.sorted {
            while next < self.sorted.len() && self.sorted[next].0 < update.0 {
                next += 1;
            }
            if next == self.sorted.len() || self.sorted[next].0 != update.0 {
                missing.push(*update);
            }
        }
        missing
    }
}

impl Hash for Updates {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.digest, self.sorted.len()).hash(state);
    }
}

impl fmt::Debug for Updates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.values()).finish()
    }
}
