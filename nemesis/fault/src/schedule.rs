//! A timed list of faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::{Fault, FaultTransition, Kind, Trigger, TriggerWatcher};

/// A fault with its timing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TimedFault {
    /// Identifies the fault within its run and keys all its random decisions. The number is stable when other faults
    /// are removed.
    pub number: u64,
    /// The injection time, relative to the start of the main phase or to the trigger.
    pub at: Duration,
    /// The time from injection to heal. Zero means no duration, which only [some kinds](crate::Kind::needs_duration)
    /// allow: the fault ends as soon as it is verified.
    pub duration: Duration,
    pub fault: Fault,
    /// The trigger to wait for, if any.
    pub when: Option<Trigger>,
    /// The adjustments allowed if the fault has no target.
    pub leeway: Leeway,
}

/// The aspects of a fault that a plan drew at random, and that the scheduler may therefore change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Leeway {
    /// No adjustment: the fault is abandoned if no target appears in time.
    None,
    /// The fault may be postponed while other faults keep all its candidates down.
    Time,
    /// The fault may also be redirected to [any node](Fault::on_any_node) if no leader appears in time.
    TimeAndTarget,
}

impl TimedFault {
    /// A fault that waits for no trigger and has no leeway.
    pub fn new(number: u64, at: Duration, duration: Duration, fault: Fault) -> TimedFault {
        TimedFault { number, at, duration, fault, when: None, leeway: Leeway::None }
    }

    /// Whether the fault is never undone.
    pub fn is_permanent(&self) -> bool {
        let kind = self.fault.kind();
        kind.is_permanent() || (self.duration.is_zero() && matches!(kind, Kind::Action | Kind::RemoveNode))
    }

    /// The shortest time from the start of the main phase, or from the awaited faults, to the injection.
    pub fn min_wait(&self) -> Duration {
        self.at.saturating_add(self.when.as_ref().and_then(Trigger::window).map_or(Duration::ZERO, |one| one.delay))
    }

    /// Whether the trigger has a timeout. Such a fault has no fixed time, so it waits for a safe moment as planned ones do.
    pub fn has_timeout(&self) -> bool {
        self.when.as_ref().and_then(Trigger::window).is_some_and(|window| window.timeout.is_some())
    }

    /// The time of the fault, or the opening of its window, if that counts from the start of the main phase.
    pub fn fixed_time(&self) -> Option<Duration> {
        match &self.when {
            None => Some(self.at),
            Some(when) if when.awaited().is_none() => when.window().map(|window| window.delay),
            Some(_) => None,
        }
    }

    /// The [fixed time](Self::fixed_time), for a change.
    pub fn fixed_time_mut(&mut self) -> Option<&mut Duration> {
        self.fixed_time()?;
        match &mut self.when {
            Some(Trigger::Within(window)) => Some(&mut window.delay),
            _ => Some(&mut self.at),
        }
    }

    /// The heal time, relative to the start of the main phase or to the trigger.
    pub fn end(&self) -> Duration {
        self.at.saturating_add(self.duration)
    }
}

/// Faults in the order of their injection. They may overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Schedule {
    faults: Vec<TimedFault>,
}

impl TriggerWatcher {
    /// Creates a watcher for the triggers of these faults.
    pub fn for_faults(faults: &[TimedFault]) -> TriggerWatcher {
        TriggerWatcher::new(faults.iter().filter_map(|timed| Some((timed.number, timed.when.as_ref()?))))
    }
}

impl Schedule {
    /// A schedule of these faults, put in the order of their injection.
    pub fn new(mut faults: Vec<TimedFault>) -> Schedule {
        faults.sort_by_key(|timed| (timed.at, timed.number));
        Schedule { faults }
    }

    /// The faults, in the order of their injection.
    pub fn faults(&self) -> &[TimedFault] {
        &self.faults
    }

    /// The heal time of the last fault, assuming that all triggers fire immediately.
    pub fn end(&self) -> Duration {
        self.faults.iter().map(TimedFault::end).max().unwrap_or_default()
    }

    /// The earliest start of each fault, by number. Assumes that cluster events occur at the start of the main phase
    /// and that faults are injected and healed on time. Faults that wait for each other in a cycle are omitted.
    ///
    /// Takes time quadratic in the number of faults.
    pub fn earliest(&self) -> BTreeMap<u64, Duration> {
        let mut watcher = TriggerWatcher::for_faults(&self.faults);
        watcher.begin();
        let by_number: BTreeMap<u64, &TimedFault> = self.faults.iter().map(|timed| (timed.number, timed)).collect();
        // The pending events: time, transition and fault number.
        let mut pending: BTreeSet<(Duration, FaultTransition, u64)> = BTreeSet::new();
        for timed in &self.faults {
            let window = timed.when.as_ref().and_then(Trigger::window);
            if window.map_or(!matches!(timed.when, Some(Trigger::Faults { .. })), |window| window.since.is_none()) {
                pending.insert((timed.min_wait(), FaultTransition::Starts, timed.number));
            }
        }
        let mut earliest = BTreeMap::new();
        while let Some((now, transition, number)) = pending.pop_first() {
            if transition == FaultTransition::Starts {
                earliest.insert(number, now);
                let duration = by_number.get(&number).map_or(Duration::ZERO, |timed| timed.duration);
                pending.insert((now.saturating_add(duration), FaultTransition::Ends, number));
            }
            for fired in watcher.fault(number, transition) {
                let after = by_number.get(&fired).map_or(Duration::ZERO, |timed| timed.min_wait());
                pending.insert((now.saturating_add(after), FaultTransition::Starts, fired));
            }
        }
        earliest
    }

    /// The faults renumbered by position starting at 1, with their triggers updated. A trigger that refers only to
    /// absent faults is removed.
    pub fn renumbered(&self) -> Vec<TimedFault> {
        let numbers: BTreeMap<u64, u64> =
            self.faults.iter().zip(1..).map(|(timed, number)| (timed.number, number)).collect();
        let renumber = |timed: &TimedFault| {
            let mut timed = timed.clone();
            timed.number = numbers[&timed.number];
            if let Some(waited) = timed.when.as_mut().and_then(Trigger::awaited_mut) {
                *waited = waited.iter().filter_map(|number| numbers.get(number).copied()).collect();
                if waited.is_empty() {
                    timed.when = None;
                }
            }
            timed
        };
        self.faults.iter().map(renumber).collect()
    }
}
