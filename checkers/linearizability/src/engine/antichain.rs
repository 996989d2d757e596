//! Search configurations, and sets of them with dominated members removed.

use super::mask::Mask;
use super::pending::PendingOps;

/// A possible state of the search: the register's value and the status of each in-flight operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Configuration<const N: usize> {
    pub(super) value: u32,
    /// The consumed pending operations, as a multiset ID of [`PendingOps`].
    pub(super) used: u32,
    /// Slots whose operation has taken effect.
    pub(super) done: Mask<N>,
    /// Slots whose write is now optional: another write took effect while it was in flight, so it can be linearized
    /// unobserved just before that write.
    pub(super) absorbed: Mask<N>,
    /// The path to this configuration, for the certificate. Not part of its identity.
    pub(super) trail: u32,
    /// Whether a later member of the [`Antichain`] dominates this one.
    dominated: bool,
}

impl<const N: usize> Configuration<N> {
    /// A configuration with no in-flight or consumed pending operations.
    pub(super) fn new(value: u32, trail: u32) -> Configuration<N> {
        Configuration { value, used: 0, done: Mask::EMPTY, absorbed: Mask::EMPTY, trail, dominated: false }
    }
}

/// The occupied slots, by operation kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlotKinds<const N: usize> {
    pub(super) reads: Mask<N>,
    pub(super) writes: Mask<N>,
    pub(super) cas: Mask<N>,
}

/// Whether `a` can simulate `b`: the values and applied CAS operations are equal; every read applied in `b` is applied
/// in `a`; each write has the same status or is absorbed in `a`; and `a` has consumed no more of any pending class.
#[inline]
fn dominates<const N: usize>(
    a: &Configuration<N>,
    b: &Configuration<N>,
    kinds: &SlotKinds<N>,
    pending: &PendingOps,
) -> bool {
    let done = a.done.xor(b.done);
    let writes = done.or(a.absorbed.xor(b.absorbed)).and(kinds.writes).without(a.absorbed);
    let reads = b.done.without(a.done).and(kinds.reads);
    a.value == b.value && done.and(kinds.cas).or(reads).or(writes).is_empty() && pending.is_subset(a.used, b.used)
}

/// Up to this many configurations are compared with all others.
const LINEAR_SCAN_LIMIT: usize = 16;

/// The maximum number of configurations that a new one is tested to dominate.
const MAX_COMPARISONS: usize = 4096;

const NONE: u32 = u32::MAX;

/// A set of configurations of which none (within the limits of [`MAX_COMPARISONS`]) dominates another.
pub(super) struct Antichain<const N: usize> {
    items: Vec<Configuration<N>>,
    /// Hash chains for large sets: each bucket's last item, and each item's predecessor.
    buckets: Vec<Bucket>,
    previous: Vec<u32>,
    /// Buckets of other rounds are empty.
    round: u32,
    /// Comparisons since the last budget check. They dominate the running time.
    pub(super) work: u64,
}

#[derive(Clone, Copy, Default)]
struct Bucket {
    round: u32,
    last: u32,
}

impl<const N: usize> Antichain<N> {
    pub(super) fn new() -> Self {
        Antichain { items: Vec::new(), buckets: Vec::new(), previous: Vec::new(), round: 0, work: 0 }
    }

    #[inline]
    pub(super) fn clear(&mut self) {
        self.items.clear();
        self.previous.clear();
    }

    /// Estimated bytes in use. Depends on the contents, not on retained capacity.
    pub(super) fn bytes(&self) -> usize {
        self.items.len() * (2 * size_of::<Configuration<N>>() + 4 * size_of::<Bucket>() + 8)
    }

    /// Frees large allocations.
    pub(super) fn release(&mut self) {
        if self.items.capacity() > 1 << 14 {
            *self = Antichain::new();
        }
    }

    /// The configuration at insertion index `at`: `None` if out of range, `Some(None)` if dominated.
    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<Option<Configuration<N>>> {
        self.items.get(at).map(|configuration| (!configuration.dominated).then_some(*configuration))
    }

    /// Moves the undominated configurations into `to`, replacing its contents.
    #[inline]
    pub(super) fn take_into(&mut self, to: &mut Vec<Configuration<N>>) {
        std::mem::swap(&mut self.items, to);
        if to.len() > 1 {
            to.retain(|configuration| !configuration.dominated);
        }
        self.clear();
    }

    /// Adds a configuration unless it is dominated. Returns whether it was added.
    #[inline]
    pub(super) fn add(&mut self, new: Configuration<N>, kinds: &SlotKinds<N>, pending: &PendingOps) -> bool {
        if self.items.len() < LINEAR_SCAN_LIMIT {
            for item in self.items.iter_mut().filter(|item| item.value == new.value && !item.dominated) {
                if dominates(item, &new, kinds, pending) {
                    return false;
                }
                item.dominated = dominates(&new, item, kinds, pending);
            }
            self.items.push(new);
            return true;
        }
        self.add_indexed(new, kinds, pending)
    }

    fn add_indexed(&mut self, new: Configuration<N>, kinds: &SlotKinds<N>, pending: &PendingOps) -> bool {
        if self.previous.len() * 2 >= self.buckets.len() || self.previous.is_empty() {
            self.index(kinds);
        }
        let slot = bucket(&new, kinds) & (self.buckets.len() - 1);
        let Bucket { round, last } = self.buckets[slot];
        let last = if round == self.round { last } else { NONE };
        let mut at = last;
        let mut compared = 0;
        while at != NONE {
            let item = &mut self.items[at as usize];
            if !item.dominated {
                if dominates(item, &new, kinds, pending) {
                    self.work += compared;
                    return false;
                }
                item.dominated = compared < MAX_COMPARISONS as u64 && dominates(&new, item, kinds, pending);
            }
            compared += 1;
            at = self.previous[at as usize];
        }
        self.work += compared;
        self.buckets[slot] = Bucket { round: self.round, last: self.items.len() as u32 };
        self.previous.push(last);
        self.items.push(new);
        true
    }

    /// Rebuilds the hash index with at least twice as many buckets as items.
    fn index(&mut self, kinds: &SlotKinds<N>) {
        let size = (self.items.len() * 4).next_power_of_two().max(256);
        self.round = self.round.wrapping_add(1);
        if size > self.buckets.len() || self.round == 0 {
            self.buckets = vec![Bucket::default(); size.max(self.buckets.len())];
            self.round = 1;
        }
        self.previous.clear();
        let mask = self.buckets.len() - 1;
        for (at, item) in self.items.iter().enumerate() {
            let slot = &mut self.buckets[bucket(item, kinds) & mask];
            self.previous.push(if slot.round == self.round { slot.last } else { NONE });
            *slot = Bucket { round: self.round, last: at as u32 };
        }
    }
}

/// A hash that is equal for any two configurations of which one dominates the other.
#[inline]
fn bucket<const N: usize>(configuration: &Configuration<N>, kinds: &SlotKinds<N>) -> usize {
    let mixed =
        configuration.done.and(kinds.cas).mix() ^ u64::from(configuration.value).wrapping_mul(0xD6E8_FEB8_6659_FD93);
    (mixed.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as usize
}
