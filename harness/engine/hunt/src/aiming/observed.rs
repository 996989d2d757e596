//! The events of one round of a run, and the situations in which they occurred.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_fault::{Fault, FaultTransition, Kind, TimedFault};

use super::EventClass;
use super::fault_space::Victim;

/// An event follows a situation if it comes before the next start or end of a fault, and within this fraction of the round.
const HORIZON_DIVISOR: u32 = 3;
/// A fault that lasts no longer than this was abandoned.
const INSTANT: Duration = Duration::from_micros(100);

/// The times of a fault. Those of the start-up are zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Span {
    pub start: Duration,
    /// `None` if the fault lasted to the end of the main phase.
    pub end: Option<Duration>,
}

impl Span {
    /// The same times, counted from a later `origin`.
    pub fn since(self, origin: Duration) -> Span {
        Span { start: self.start.saturating_sub(origin), end: self.end.map(|end| end.saturating_sub(origin)) }
    }
}

/// The faults and the events of one round. Times count from its start.
#[derive(Clone, Debug, Default)]
pub struct ObservedRound {
    /// The length of the round.
    pub duration: Duration,
    /// The script.
    pub faults: Vec<TimedFault>,
    /// The faults that started or were abandoned, by number.
    pub spans: BTreeMap<u64, Span>,
    /// The faults that hit the node whose event fired their trigger.
    pub hits: BTreeSet<u64>,
    /// The events before the main phase, if this is the first round.
    pub startup: Vec<EventClass>,
    /// The role changes, disk operations and rare code of the round, in the order of their times.
    pub events: Vec<(Duration, EventClass)>,
}

/// A situation from which a fault waits for an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Situation {
    Startup,
    Calm,
    After(Kind, Victim, FaultTransition),
}

impl Situation {
    pub(super) fn after(fault: &Fault, transition: FaultTransition) -> Situation {
        Situation::After(fault.kind(), Victim::of(fault), transition)
    }
}

/// A period in which a situation held.
pub(super) struct Occurrence {
    pub(super) situation: Situation,
    pub(super) start: Duration,
    pub(super) length: Duration,
}

impl ObservedRound {
    /// The situations of the round. It is calm in the second half of each gap between faults.
    pub(super) fn occurrences(&self) -> Vec<Occurrence> {
        let transitions = self.transitions();
        let mut all = Vec::new();
        let mut active = 0;
        self.add_calm(&mut all, Duration::ZERO, transitions.first().map_or(self.duration, |first| first.0));
        for (index, &(start, change, situation)) in transitions.iter().enumerate() {
            let next = transitions.get(index + 1).map_or(self.duration, |next| next.0);
            all.push(Occurrence { situation, start, length: next.saturating_sub(start).min(self.horizon()) });
            active += change;
            if active == 0 {
                self.add_calm(&mut all, (start + next) / 2, next);
            }
        }
        all
    }

    /// The events of an occurrence, each with the time since its start.
    pub(super) fn events_of(&self, occurrence: &Occurrence) -> impl Iterator<Item = (Duration, &EventClass)> {
        let first = self.events.partition_point(|(at, _)| *at < occurrence.start);
        let end = self.events.partition_point(|(at, _)| *at < occurrence.start + occurrence.length);
        self.events[first..end].iter().map(|(at, class)| (*at - occurrence.start, class))
    }

    fn horizon(&self) -> Duration {
        (self.duration / HORIZON_DIVISOR).max(INSTANT)
    }

    /// The starts and the ends of faults in the order of time, each with its change to the number of active faults.
    fn transitions(&self) -> Vec<(Duration, i32, Situation)> {
        let mut transitions = Vec::new();
        for timed in &self.faults {
            let Some(&Span { start, end }) = self.spans.get(&timed.number) else { continue };
            let is_background = timed.when.is_none() && timed.at.is_zero() && timed.duration >= self.duration;
            if is_background || end.is_some_and(|end| end <= start + INSTANT) {
                continue;
            }
            transitions.push((start, 1, Situation::after(&timed.fault, FaultTransition::Starts)));
            if let Some(end) = end {
                transitions.push((end, -1, Situation::after(&timed.fault, FaultTransition::Ends)));
            }
        }
        transitions.sort_unstable();
        transitions
    }

    fn add_calm(&self, all: &mut Vec<Occurrence>, mut start: Duration, end: Duration) {
        while start < end {
            all.push(Occurrence { situation: Situation::Calm, start, length: (end - start).min(self.horizon()) });
            start += self.horizon();
        }
    }
}
