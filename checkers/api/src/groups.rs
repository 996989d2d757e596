//! Groups the operations of a history by a part, such as their key, function or node.

use std::hash::Hash;

use foldhash::HashMap;

/// The number of addresses that are remembered. It is prime, so that the entries of any table spread evenly.
const RECENT: usize = 251;

/// A map that keeps its keys in order of first appearance.
///
/// The operations of a packed history share their parts, so most lookups only compare an address.
pub struct Groups<'a, K, V> {
    entries: Vec<(Option<&'a K>, V)>,
    indices: HashMap<Option<&'a K>, usize>,
    /// By address, modulo the length: that address, and the index of its entry.
    recent: [(usize, usize); RECENT],
}

impl<K, V> Default for Groups<'_, K, V> {
    fn default() -> Self {
        Groups { entries: Vec::new(), indices: HashMap::default(), recent: [(usize::MAX, 0); RECENT] }
    }
}

impl<'a, K: Eq + Hash, V> Groups<'a, K, V> {
    /// The index of a key's group, which `new` makes if the key appears for the first time.
    #[inline(always)]
    pub fn index(&mut self, key: Option<&'a K>, new: impl FnOnce() -> V) -> usize {
        let address = key.map_or(0, |key| std::ptr::from_ref(key).addr());
        let recent = &mut self.recent[address % RECENT];
        if recent.0 != address {
            *recent = (address, *self.indices.entry(key).or_insert(self.entries.len()));
            if recent.1 == self.entries.len() {
                self.entries.push((key, new()));
            }
        }
        recent.1
    }

    /// The group of a key, which `new` makes if the key appears for the first time.
    #[inline(always)]
    pub fn get_or_insert_with(&mut self, key: Option<&'a K>, new: impl FnOnce() -> V) -> &mut V {
        let index = self.index(key, new);
        &mut self.entries[index].1
    }

    /// The group of a key, which starts as the default.
    #[inline(always)]
    pub fn entry(&mut self, key: Option<&'a K>) -> &mut V
    where
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }

    /// The keys and their groups.
    pub fn into_entries(self) -> Vec<(Option<&'a K>, V)> {
        self.entries
    }
}
