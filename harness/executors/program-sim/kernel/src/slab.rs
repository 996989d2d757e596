//! Containers of a fixed capacity that hold no pointers. All zeros are an empty container, so unused pages stay
//! unallocated.
#![expect(unsafe_code, reason = "slots beyond the high-water mark are uninitialized")]

use core::marker::PhantomData;
use core::mem::MaybeUninit;
use core::num::NonZeroU32;
use core::ops::{Deref, Index, IndexMut};

use crate::Shared;
use crate::shared::shared;

/// The key of a value in a slab. It is reused once the value has been removed.
#[repr(transparent)]
pub struct Id<T>(NonZeroU32, PhantomData<fn() -> T>);

impl<T> Id<T> {
    /// The inverse of [`number`](Self::number).
    pub fn new(number: u32) -> Option<Self> {
        Some(Self(NonZeroU32::new(number)?, PhantomData))
    }

    /// A positive number that identifies the key.
    pub fn number(self) -> u32 {
        self.0.get()
    }

    pub(crate) fn index(self) -> usize {
        self.0.get() as usize - 1
    }
}

impl<T> Clone for Id<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Id<T> {}

impl<T> PartialEq for Id<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<T> Eq for Id<T> {}

impl<T> PartialOrd for Id<T> {
    fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Id<T> {
    fn cmp(&self, other: &Self) -> core::cmp::Ordering {
        self.0.cmp(&other.0)
    }
}

impl<T> core::fmt::Debug for Id<T> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        self.0.fmt(f)
    }
}

// SAFETY: `NonZeroU32` is laid out as an integer.
unsafe impl<T> Shared for Id<T> {
    const IS_ZEROABLE: bool = false;
}

// SAFETY: `Option` guarantees that `None` is 0 for a transparent wrapper of `NonZeroU32`.
unsafe impl<T> Shared for Option<Id<T>> {
    const IS_ZEROABLE: bool = true;
}

// SAFETY: the representation is fixed, the fields are shared, and no slot of an empty slab is read.
unsafe impl<T: Shared, const N: usize> Shared for Slab<T, N> {
    const IS_ZEROABLE: bool = true;
}

// SAFETY: the representation is fixed, the fields are shared, and no item of an empty list is read.
unsafe impl<T: Shared, const N: usize> Shared for List<T, N> {
    const IS_ZEROABLE: bool = true;
}

// SAFETY: the representation is fixed, and the fields are integers.
unsafe impl<T, const N: usize> Shared for Ranking<T, N> {
    const IS_ZEROABLE: bool = true;
}

/// Up to `N` values, in the order of their insertion.
#[repr(C)]
pub(crate) struct List<T, const N: usize> {
    length: u32,
    items: [MaybeUninit<T>; N],
}

impl<T: Copy, const N: usize> List<T, N> {
    /// Returns `None` if the list is full.
    pub(crate) fn push(&mut self, item: T) -> Option<()> {
        self.items.get_mut(self.length as usize)?.write(item);
        self.length += 1;
        Some(())
    }

    pub(crate) fn clear(&mut self) {
        self.length = 0;
    }
}

impl<T, const N: usize> Deref for List<T, N> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        // SAFETY: `push` has written these items.
        unsafe { self.items[..self.length as usize].assume_init_ref() }
    }
}

shared! {
    enum Slot<T> {
        Used(T),
        /// Links to the next free slot.
        Free(Option<Id<T>>),
    }
}

/// Up to `N` values.
#[repr(C)]
pub(crate) struct Slab<T, const N: usize> {
    /// The number of initialized slots.
    initialized: u32,
    free: Option<Id<T>>,
    slots: [MaybeUninit<Slot<T>>; N],
}

impl<T, const N: usize> Slab<T, N> {
    fn slots(&self) -> &[Slot<T>] {
        // SAFETY: `insert` has written these slots.
        unsafe { self.slots[..self.initialized as usize].assume_init_ref() }
    }

    fn slots_mut(&mut self) -> &mut [Slot<T>] {
        // SAFETY: `insert` has written these slots.
        unsafe { self.slots[..self.initialized as usize].assume_init_mut() }
    }

    /// Returns `None` if the slab is full.
    pub(crate) fn insert(&mut self, value: T) -> Option<Id<T>> {
        let Some(id) = self.free else {
            self.slots.get_mut(self.initialized as usize)?.write(Slot::Used(value));
            self.initialized += 1;
            return Id::new(self.initialized);
        };
        let Slot::Free(next) = self.slots()[id.index()] else { panic!("a used slot is in the free list") };
        (self.slots_mut()[id.index()], self.free) = (Slot::Used(value), next);
        Some(id)
    }

    pub(crate) fn remove(&mut self, id: Id<T>) {
        assert!(self.get(id).is_some(), "a slot is freed twice");
        self.slots_mut()[id.index()] = Slot::Free(self.free.replace(id));
    }

    pub(crate) fn get(&self, id: Id<T>) -> Option<&T> {
        match self.slots().get(id.index())? {
            Slot::Used(value) => Some(value),
            Slot::Free(_) => None,
        }
    }

    /// All keys that have been used so far, including free ones.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Id<T>> + use<T, N> {
        (1..=self.initialized).filter_map(Id::new)
    }
}

impl<T, const N: usize> Index<Id<T>> for Slab<T, N> {
    type Output = T;

    fn index(&self, id: Id<T>) -> &T {
        self.get(id).expect("a key outlives its value")
    }
}

impl<T, const N: usize> IndexMut<Id<T>> for Slab<T, N> {
    fn index_mut(&mut self, id: Id<T>) -> &mut T {
        match &mut self.slots_mut()[id.index()] {
            Slot::Used(value) => value,
            Slot::Free(_) => panic!("a key outlives its value"),
        }
    }
}

/// A priority queue of up to `N` keys. Most insertions are near the front, so a sorted array beats a heap.
#[repr(C)]
pub(crate) struct Ranking<T, const N: usize> {
    length: usize,
    /// Ranks and the numbers of keys, in descending order.
    entries: [[u64; 2]; N],
    keys: PhantomData<Id<T>>,
}

impl<T, const N: usize> Ranking<T, N> {
    fn position(&self, entry: [u64; 2]) -> usize {
        self.entries[..self.length].partition_point(|other| *other > entry)
    }

    pub(crate) fn insert(&mut self, rank: u64, id: Id<T>) {
        let position = self.position([rank, id.number().into()]);
        self.length += 1;
        let mut moved = [rank, id.number().into()];
        self.entries[position..self.length].iter_mut().for_each(|entry| core::mem::swap(entry, &mut moved));
    }

    pub(crate) fn remove(&mut self, rank: u64, id: Id<T>) {
        let position = self.position([rank, id.number().into()]);
        assert!(
            self.entries[..self.length][position] == [rank, id.number().into()],
            "a thread is missing from its queue"
        );
        self.entries.copy_within(position + 1..self.length, position);
        self.length -= 1;
    }

    /// The entry with the lowest rank.
    pub(crate) fn first(&self) -> Option<(u64, Id<T>)> {
        let [rank, number] = *self.entries[..self.length].last()?;
        Some((rank, Id::new(number as u32)?))
    }
}
