//! An ordered map, stored as a list of sorted chunks.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::{Bound, Index, RangeBounds};
use std::{mem, vec};

/// A chunk splits in half when it reaches this many entries.
const MAX_CHUNK: usize = 128;

/// A search scans this many entries in order, which is faster than halving them.
const MAX_SCAN: usize = 6;

/// A chunk and an index in it. Invariant: the index is within the chunk, except at the end of the map.
type Position = (usize, usize);

/// An ordered map whose methods behave as those of `BTreeMap`.
///
/// A lookup is two binary searches, and an update moves part of one chunk. A split also moves part of the list of
/// chunks, which costs less than the search up to millions of entries.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    /// All chunks but the last. Invariant: none is empty, and keys ascend across chunks.
    chunks: Vec<Vec<(K, V)>>,
    /// The last chunk, which may be empty. A small map needs no other allocation.
    tail: Vec<(K, V)>,
    len: usize,
}

impl<K, V> SortedMap<K, V> {
    pub const fn new() -> Self {
        SortedMap { chunks: Vec::new(), tail: Vec::new(), len: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { map: self, front: (0, 0), back: self.end() }
    }

    pub fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = (&K, &mut V)> {
        self.chunks.iter_mut().chain([&mut self.tail]).flatten().map(|(key, value)| (&*key, value))
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.len = 0;
        for chunk in self.chunks.iter_mut().chain([&mut self.tail]) {
            chunk.retain_mut(|(key, value)| keep(key, value));
            self.len += chunk.len();
        }
        self.chunks.retain(|chunk| !chunk.is_empty());
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (!self.is_empty()).then(|| self.remove_at((0, 0)))
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.search(key).ok().map(|(chunk, index)| &self.chunk(chunk)[index].1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.search(key).ok().map(|at| self.value_mut(at))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.search(key).ok().map(|at| self.remove_at(at).1)
    }

    /// The position of `key`, or else of the first greater key.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let compare = |(other, _): &(K, V)| other.borrow().cmp(key);
        // Keys often arrive in ascending order.
        if !self.chunks.is_empty() && self.tail.last().is_some_and(|last| compare(last).is_lt()) {
            return Err(self.end());
        }
        let (Ok(chunk) | Err(chunk)) = bisect(&self.chunks, |chunk| compare(&chunk[chunk.len() - 1]));
        bisect(self.chunk(chunk), compare).map(|index| (chunk, index)).map_err(|index| (chunk, index))
    }

    fn end(&self) -> Position {
        (self.chunks.len(), self.tail.len())
    }

    fn next(&self, (chunk, index): Position) -> Position {
        match self.chunks.get(chunk) {
            Some(entries) if index + 1 == entries.len() => (chunk + 1, 0),
            _ => (chunk, index + 1),
        }
    }

    fn chunk(&self, chunk: usize) -> &[(K, V)] {
        self.chunks.get(chunk).unwrap_or(&self.tail)
    }

    fn chunk_mut(&mut self, chunk: usize) -> &mut Vec<(K, V)> {
        self.chunks.get_mut(chunk).unwrap_or(&mut self.tail)
    }

    fn value_mut(&mut self, (chunk, index): Position) -> &mut V {
        &mut self.chunk_mut(chunk)[index].1
    }

    /// Inserts an entry and returns its position.
    #[inline(never)]
    fn insert_at(&mut self, (chunk, index): Position, entry: (K, V)) -> Position {
        const HALF: usize = MAX_CHUNK / 2;
        self.len += 1;
        let entries = self.chunk_mut(chunk);
        entries.insert(index, entry);
        if entries.len() < MAX_CHUNK {
            return (chunk, index);
        }
        let upper = entries.split_off(HALF);
        let mut lower = mem::replace(entries, upper);
        lower.shrink_to_fit();
        self.chunks.insert(chunk, lower);
        (chunk + index / HALF, index % HALF)
    }

    fn remove_at(&mut self, (chunk, index): Position) -> (K, V) {
        self.len -= 1;
        let entry = self.chunk_mut(chunk).remove(index);
        if self.chunks.get(chunk).is_some_and(Vec::is_empty) {
            self.chunks.remove(chunk);
        }
        entry
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { position: self.search(&key), map: self, key }
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(at) => Some(mem::replace(self.value_mut(at), value)),
            Err(at) => {
                self.insert_at(at, (key, value));
                None
            }
        }
    }

    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let before = |key| self.search(key).unwrap_or_else(|at| at);
        let after = |key| self.search(key).map_or_else(|at| at, |at| self.next(at));
        let front = match range.start_bound() {
            Bound::Included(key) => before(key),
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => (0, 0),
        };
        let back = match range.end_bound() {
            Bound::Included(key) => after(key),
            Bound::Excluded(key) => before(key),
            Bound::Unbounded => self.end(),
        };
        Iter { map: self, front, back: back.max(front) }
    }
}

/// Like `binary_search_by`, but with branches, which let the processor load the next key before this one arrives.
fn bisect<T>(items: &[T], compare: impl Fn(&T) -> Ordering) -> Result<usize, usize> {
    let (mut low, mut high) = (0, items.len());
    while low < high {
        let middle = if high - low <= MAX_SCAN { low } else { low.midpoint(high) };
        match compare(&items[middle]) {
            Ordering::Less => low = middle + 1,
            Ordering::Equal => return Ok(middle),
            Ordering::Greater => high = middle,
        }
    }
    Err(low)
}

/// The place of a key, which may be vacant.
pub struct Entry<'m, K, V> {
    map: &'m mut SortedMap<K, V>,
    key: K,
    position: Result<Position, Position>,
}

impl<'m, K, V> Entry<'m, K, V> {
    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'m mut V {
        let at = self.position.unwrap_or_else(|at| self.map.insert_at(at, (self.key, value())));
        self.map.value_mut(at)
    }

    pub fn or_insert(self, value: V) -> &'m mut V {
        self.or_insert_with(|| value)
    }

    pub fn or_default(self) -> &'m mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    pub fn and_modify(self, modify: impl FnOnce(&mut V)) -> Self {
        if let Ok(at) = self.position {
            modify(self.map.value_mut(at));
        }
        self
    }
}

/// The entries from `front` up to `back`.
pub struct Iter<'m, K, V> {
    map: &'m SortedMap<K, V>,
    front: Position,
    back: Position,
}

impl<'m, K, V> Iterator for Iter<'m, K, V> {
    type Item = (&'m K, &'m V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front == self.back {
            return None;
        }
        let (key, value) = &self.map.chunk(self.front.0)[self.front.1];
        self.front = self.map.next(self.front);
        Some((key, value))
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.back = match self.back {
            back if back == self.front => return None,
            (chunk, 0) => (chunk - 1, self.map.chunk(chunk - 1).len() - 1),
            (chunk, index) => (chunk, index - 1),
        };
        let (key, value) = &self.map.chunk(self.back.0)[self.back.1];
        Some((key, value))
    }
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Iter { ..*self }
    }
}

impl<'m, K, V> IntoIterator for &'m SortedMap<K, V> {
    type Item = (&'m K, &'m V);
    type IntoIter = Iter<'m, K, V>;

    fn into_iter(self) -> Iter<'m, K, V> {
        self.iter()
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = vec::IntoIter<(K, V)>;

    fn into_iter(mut self) -> Self::IntoIter {
        if self.chunks.is_empty() {
            return self.tail.into_iter();
        }
        let mut entries = Vec::with_capacity(self.len);
        for chunk in self.chunks.iter_mut().chain([&mut self.tail]) {
            entries.append(chunk);
        }
        entries.into_iter()
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K: Borrow<Q>, V, Q: Ord + ?Sized> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("no entry found for key")
    }
}
