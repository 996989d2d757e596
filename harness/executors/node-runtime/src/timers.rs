//! The timers that a machine has set, on the node's monotonic clock.

use std::time::Duration;

/// The deadlines of a machine's timers. The caller keeps the name of the timer in each slot, so that this code is
/// compiled once. A machine has few timers, so a vector suffices.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    /// Each slot's deadline and sequence number, or `None` if it is free.
    slots: Vec<Option<(Duration, u64)>>,
    count: u64,
}

impl Timers {
    /// Sets or reschedules a timer, which `holds` recognizes by its slot. Returns the new slot: a free or the next one.
    pub(crate) fn set(&mut self, holds: &dyn Fn(usize) -> bool, deadline: Duration) -> usize {
        self.cancel(holds);
        self.count += 1;
        let slot = self.slots.iter().position(Option::is_none).unwrap_or(self.slots.len());
        self.slots.resize(self.slots.len().max(slot + 1), None);
        self.slots[slot] = Some((deadline, self.count));
        slot
    }

    /// Cancels a timer, if it is set.
    pub(crate) fn cancel(&mut self, holds: &dyn Fn(usize) -> bool) {
        if let Some(slot) = (0..self.slots.len()).find(|slot| self.slots[*slot].is_some() && holds(*slot)) {
            self.slots[slot] = None;
        }
    }

    /// The deadline and slot of the earliest timer. Ties go to the timer that was set first.
    pub(crate) fn first(&self) -> Option<(Duration, usize)> {
        let set = self.slots.iter().enumerate().filter_map(|(slot, timer)| Some(((*timer)?, slot)));
        set.min().map(|((deadline, _), slot)| (deadline, slot))
    }

    /// Frees and returns the slot of the earliest timer if it has expired by `now`.
    pub(crate) fn pop(&mut self, now: Duration) -> Option<usize> {
        let (_, slot) = self.first().filter(|(deadline, _)| *deadline <= now)?;
        self.slots[slot] = None;
        Some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_once_in_order_and_can_be_moved_and_cancelled() {
        let at = Duration::from_millis;
        let mut timers = Timers::default();
        let mut names = ['-'; 3];
        for (name, deadline) in [('a', 30), ('b', 10), ('c', 20), ('a', 10)] {
            let slot = timers.set(&|slot| names[slot] == name, at(deadline));
            names[slot] = name;
        }
        for name in ['c', 'd'] {
            timers.cancel(&|slot| names[slot] == name);
        }
        assert_eq!(timers.first(), Some((at(10), 1)));
        let fired = [9, 10, 10, 100].map(|now| timers.pop(at(now)).map(|slot| names[slot]));
        assert_eq!(fired, [None, Some('b'), Some('a'), None]);
        assert_eq!(timers.first(), None);
    }
}
