//! The event queue, ordered by time and then by insertion.

/// A priority queue built on hierarchical timing wheels (Varghese and Lauck, "Hashed and hierarchical timing wheels",
/// 1987, scheme 7).
///
/// A time is split into digits of [`DIGIT`] bits. An event is stored on the wheel of the highest digit in which its
/// time differs from the current time, in the slot for that digit's value. The next event is therefore in the first
/// occupied slot of the lowest occupied wheel. A slot with one event is popped directly; a fuller one cascades to the
/// lower wheels. An event moves once or twice in practice, and at most once per digit. Events with equal times always
/// share a slot, which preserves their order.
#[derive(Clone, Debug)]
pub(crate) struct EventQueue<T> {
    /// The time of the last popped event.
    now: u64,
    wheels: [Wheel; WHEELS],
    /// A bitmap of the occupied wheels.
    used: u32,
    /// The entries, linked into one list per slot and a free list.
    entries: Vec<QueueEntry<T>>,
    free: u32,
}

const DIGIT: u32 = 6;
const WHEELS: usize = u64::BITS.div_ceil(DIGIT) as usize;
/// The null entry index.
const NONE: u32 = u32::MAX;

#[derive(Clone, Debug)]
struct QueueEntry<T> {
    at: u64,
    next: u32,
    event: Option<T>,
}

#[derive(Clone, Copy, Debug)]
struct Wheel {
    /// A bitmap of the occupied slots.
    used: u64,
    slots: [Slot; 1 << DIGIT],
}

/// The head and tail of an occupied slot's list.
#[derive(Clone, Copy, Debug)]
struct Slot {
    first: u32,
    last: u32,
}

impl<T> Default for EventQueue<T> {
    fn default() -> Self {
        let wheel = Wheel { used: 0, slots: [Slot { first: NONE, last: NONE }; 1 << DIGIT] };
        EventQueue { now: 0, wheels: [wheel; WHEELS], used: 0, entries: Vec::new(), free: NONE }
    }
}

impl<T> EventQueue<T> {
    /// Empties the queue, keeping its allocations.
    pub(crate) fn clear(&mut self) {
        self.now = 0;
        self.wheels.iter_mut().for_each(|wheel| wheel.used = 0);
        self.used = 0;
        self.entries.clear();
        self.free = NONE;
    }

    /// Schedules an event. A time in the past is treated as the current time.
    pub(crate) fn push(&mut self, at: u64, event: T) {
        let at = at.max(self.now);
        let entry = self.free;
        match self.entries.get_mut(entry as usize) {
            Some(free) => {
                self.free = free.next;
                *free = QueueEntry { at, next: NONE, event: Some(event) };
                self.insert(at, entry);
            }
            None => {
                assert!(self.entries.len() < NONE as usize, "too many pending events");
                self.entries.push(QueueEntry { at, next: NONE, event: Some(event) });
                self.insert(at, self.entries.len() as u32 - 1);
            }
        }
    }

    /// The wheel and the slot for a time.
    #[inline]
    fn locate(&self, at: u64) -> (u32, usize) {
        let level = ((at ^ self.now) | 1).ilog2() / DIGIT;
        (level, (at >> (level * DIGIT)) as usize % (1 << DIGIT))
    }

    /// Whether an event is scheduled for exactly this time.
    pub(crate) fn contains(&self, at: u64) -> bool {
        let (level, digit) = self.locate(at);
        let wheel = &self.wheels[level as usize];
        let first = if wheel.used >> digit & 1 == 0 { NONE } else { wheel.slots[digit].first };
        std::iter::successors(self.entries.get(first as usize), |entry| self.entries.get(entry.next as usize))
            .any(|entry| entry.at == at)
    }

    /// Appends an entry to the slot for its time.
    fn insert(&mut self, at: u64, entry: u32) {
        let (level, digit) = self.locate(at);
        let wheel = &mut self.wheels[level as usize];
        let slot = &mut wheel.slots[digit];
        if wheel.used >> digit & 1 == 0 {
            *slot = Slot { first: entry, last: entry };
            wheel.used |= 1 << digit;
            self.used |= 1 << level;
        } else {
            self.entries[slot.last as usize].next = entry;
            slot.last = entry;
        }
    }

    /// Removes the next event and returns it with its time.
    pub(crate) fn pop(&mut self) -> Option<(u64, T)> {
        loop {
            let level = self.used.trailing_zeros();
            let wheel = self.wheels.get_mut(level as usize)?;
            let digit = wheel.used.trailing_zeros();
            let slot = &mut wheel.slots[digit as usize];
            let Slot { first, last } = *slot;
            let entry = &mut self.entries[first as usize];
            if first != last && level > 0 {
                self.cascade(level, digit);
                continue;
            }
            slot.first = entry.next;
            if first == last {
                wheel.used &= wheel.used - 1;
                self.used ^= u32::from(wheel.used == 0) << level;
            }
            self.now = entry.at;
            entry.next = self.free;
            self.free = first;
            return entry.event.take().map(|event| (self.now, event));
        }
    }

    /// Advances to the start of a slot's time range and moves its events to the lower wheels.
    fn cascade(&mut self, level: u32, digit: u32) {
        let wheel = &mut self.wheels[level as usize];
        let mut next = wheel.slots[digit as usize].first;
        wheel.used &= !(1 << digit);
        self.used ^= u32::from(wheel.used == 0) << level;
        if let Some(entry) = self.entries.get(next as usize) {
            self.now = entry.at >> (level * DIGIT) << (level * DIGIT);
        }
        while let Some(entry) = self.entries.get_mut(next as usize) {
            let at = entry.at;
            let this = next;
            next = std::mem::replace(&mut entry.next, NONE);
            self.insert(at, this);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    use duress_core::seed::Seed;

    #[test]
    fn orders_by_time_then_insertion() {
        let mut queue = EventQueue::default();
        for (at, name) in [(5, 'd'), (1, 'a'), (5, 'e'), (1, 'b'), (3, 'c')] {
            queue.push(at, name);
        }
        assert_eq!(queue.pop(), Some((1, 'a')));
        queue.push(5, 'f');
        queue.push(1, 'A');
        let rest: String = std::iter::from_fn(|| queue.pop()).map(|(_, name)| name).collect();
        assert_eq!(rest, "bAcdef");
    }

    #[test]
    fn matches_ordered_map() {
        let mut queue = EventQueue::default();
        for seed in 0..200 {
            let decide = |topic: u64, number: u64| Seed(seed).decide(&[topic, number]);
            queue.clear();
            let mut oracle = BTreeMap::new();
            let mut now = 0;
            for number in 0..300 {
                if decide(0, number).chance(0.55) {
                    // Mix near, far and equal times.
                    let ahead = decide(1, number).bits() >> decide(2, number).below(64).max(2);
                    assert_eq!(queue.contains(now + ahead), oracle.keys().any(|(at, _)| *at == now + ahead));
                    queue.push(now + ahead, number);
                    assert!(oracle.keys().all(|(at, _)| queue.contains(*at)), "seed {seed}");
                    oracle.insert((now + ahead, number), ());
                } else {
                    let expected = oracle.pop_first().map(|((at, number), ())| (at, number));
                    assert_eq!(queue.pop(), expected, "seed {seed}");
                    now = expected.map_or(now, |(at, _)| at);
                }
                if now > u64::MAX / 2 {
                    break;
                }
            }
            while let Some(((at, number), ())) = oracle.pop_first() {
                assert_eq!(queue.pop(), Some((at, number)), "seed {seed}");
            }
            assert_eq!(queue.pop(), None);
        }
    }

    #[test]
    fn overdue_event_pops_next() {
        let mut queue = EventQueue::default();
        queue.push(10, 'a');
        queue.push(20, 'c');
        assert_eq!(queue.pop(), Some((10, 'a')));
        queue.push(3, 'b');
        assert_eq!(queue.pop(), Some((10, 'b')));
        assert_eq!(queue.pop(), Some((20, 'c')));
    }
}
