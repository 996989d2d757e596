//! The timers that a machine has set, on the node's monotonic clock.

use std::time::Duration;

/// Named timers, each set at most once. A machine has few, so a vector suffices.
#[derive(Debug)]
pub(crate) struct Timers<T> {
    /// Each timer's name, deadline and sequence number.
    set: Vec<(T, Duration, u64)>,
    count: u64,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Timers { set: Vec::new(), count: 0 }
    }
}

impl<T: Copy + Eq> Timers<T> {
    /// Sets or reschedules a timer.
    pub(crate) fn set(&mut self, timer: T, deadline: Duration) {
        self.cancel(timer);
        self.count += 1;
        self.set.push((timer, deadline, self.count));
    }

    /// Cancels a timer, if it is set.
    pub(crate) fn cancel(&mut self, timer: T) {
        if let Some(at) = self.set.iter().position(|(name, ..)| *name == timer) {
            self.set.swap_remove(at);
        }
    }

    /// The index and deadline of the earliest timer. Ties go to the timer that was set first.
    fn first(&self) -> Option<(usize, Duration)> {
        let mut first: Option<(usize, (Duration, u64))> = None;
        for (at, (_, deadline, count)) in self.set.iter().enumerate() {
            if first.is_none_or(|(_, earliest)| (*deadline, *count) < earliest) {
                first = Some((at, (*deadline, *count)));
            }
        }
        first.map(|(at, (deadline, _))| (at, deadline))
    }

    /// The earliest deadline.
    pub(crate) fn next(&self) -> Option<Duration> {
        self.first().map(|(_, deadline)| deadline)
    }

    /// Removes the earliest timer if it has expired by `now`.
    pub(crate) fn pop(&mut self, now: Duration) -> Option<T> {
        let (at, deadline) = self.first()?;
        (deadline <= now).then(|| self.set.swap_remove(at).0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_once_in_order_and_can_be_moved_and_cancelled() {
        let at = Duration::from_millis;
        let mut timers = Timers::default();
        timers.set('a', at(30));
        timers.set('b', at(10));
        timers.set('c', at(20));
        timers.set('a', at(10));
        timers.cancel('c');
        timers.cancel('d');
        assert_eq!(timers.next(), Some(at(10)));
        assert_eq!(timers.pop(at(9)), None);
        assert_eq!(timers.pop(at(10)), Some('b'));
        assert_eq!(timers.pop(at(10)), Some('a'));
        assert_eq!(timers.pop(at(100)), None);
        assert_eq!(timers.next(), None);
    }
}
