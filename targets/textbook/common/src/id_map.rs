//! The table of a node's open calls or alarms.

use std::hash::{Hash, Hasher};

/// A map in the order of its IDs, which are mostly inserted in that order.
///
/// Every system compiles its own instances of this type, and a `BTreeMap` takes much longer to compile.
#[derive(Clone)]
pub(crate) struct IdMap<T> {
    /// Invariant: sorted by ID, and at most half of the entries are removed ones.
    entries: Vec<(u32, Option<T>)>,
    /// The number of entries that are not removed.
    len: usize,
}

impl<T> IdMap<T> {
    pub(crate) fn new() -> Self {
        IdMap { entries: Vec::new(), len: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds a value with an ID that has not been used.
    pub(crate) fn insert(&mut self, id: u32, value: T) {
        let index = self.entries.partition_point(|(other, _)| *other < id);
        self.entries.insert(index, (id, Some(value)));
        self.len += 1;
    }

    pub(crate) fn get_mut(&mut self, id: u32) -> Option<&mut T> {
        self.slot(id)?.as_mut()
    }

    pub(crate) fn remove(&mut self, id: u32) -> Option<T> {
        let value = self.slot(id)?.take()?;
        self.len -= 1;
        // Closing the gaps only now keeps the cost of a removal constant on average.
        if 2 * self.len < self.entries.len() {
            self.entries.retain(|(_, value)| value.is_some());
        }
        Some(value)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (u32, &mut T)> {
        self.entries.iter_mut().filter_map(|(id, value)| Some((*id, value.as_mut()?)))
    }

    fn slot(&mut self, id: u32) -> Option<&mut Option<T>> {
        let index = self.entries.binary_search_by_key(&id, |(id, _)| *id).ok()?;
        Some(&mut self.entries[index].1)
    }
}

/// Removed entries do not count, so that the model checker recognizes equal states.
impl<T: Hash> Hash for IdMap<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len.hash(state);
        for (id, value) in &self.entries {
            if let Some(value) = value {
                (id, value).hash(state);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::hash::Hash;

    use duress_core::seed::Seed;

    use super::IdMap;
    use crate::bytes::bytes_of;

    #[test]
    fn agrees_with_a_b_tree_while_the_ids_wrap_around() {
        let mut map = IdMap::new();
        let mut oracle = BTreeMap::new();
        let mut last = u32::MAX - 200;
        for step in 0..2000 {
            let choice = Seed(1).decide(&[step]).below(24) as u32;
            if choice >= 18 {
                last = last.wrapping_add(1);
                map.insert(last, step);
                oracle.insert(last, step);
            } else {
                let id = last.wrapping_sub(choice);
                assert_eq!(map.get_mut(id), oracle.get_mut(&id));
                assert_eq!(map.remove(id), oracle.remove(&id));
            }
            assert!(map.iter_mut().eq(oracle.iter_mut().map(|(id, value)| (*id, value))));
            assert_eq!(map.is_empty(), oracle.is_empty());
            assert!(map.entries.len() <= 2 * oracle.len());
            assert!(bytes_of(&|bytes| map.hash(bytes)) == bytes_of(&|bytes| oracle.hash(bytes)));
        }
        assert!(last < 1000);
    }
}
