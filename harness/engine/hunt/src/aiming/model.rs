//! Learns from runs which events follow each situation, and counts the faults that were aimed at each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_fault::{FaultTransition, Kind, TimedFault, Trigger, TriggerRole};

use super::events::CATEGORIES;
use super::fault_space::Victim;
use super::observed::Situation;
use super::{EventClass, EventCoverage, ObservedRound};

/// The maximum number of classes in each category, which is more than a hunt can try. The start-up may take only half,
/// because the set-up of a database alone can have hundreds.
const MAX_CLASSES: usize = 300;

/// The events that followed the occurrences of one situation.
#[derive(Default)]
struct Followers {
    /// The length of each occurrence, in ascending order.
    lengths: Vec<Duration>,
    sums: BTreeMap<EventClass, Sums>,
}

/// Totals over the occurrences of a situation that had an event of one class.
#[derive(Default)]
struct Sums {
    /// Invariant: at least 1.
    occurrences: u32,
    /// The times until the first event.
    wait: Duration,
    events: u32,
}

/// A class of events that is likely to follow a situation. The numbers are means over the occurrences that had it.
pub(super) struct ExpectedEvent {
    pub(super) class: EventClass,
    /// The time until the first event.
    pub(super) wait: Duration,
    /// The number of events.
    pub(super) count: u32,
}

/// The default has seen no run.
#[derive(Default)]
pub struct EventModel {
    /// The classes of each category, with the earliest time at which a round has had each.
    classes: [BTreeMap<EventClass, Duration>; CATEGORIES.len()],
    followers: BTreeMap<Situation, Followers>,
    /// The number of faults of each kind that were aimed at each class.
    attempts: BTreeMap<EventClass, BTreeMap<Kind, u32>>,
    coverage: EventCoverage,
}

impl EventModel {
    /// Learns from a round. Returns its new classes, and those at which it had faults.
    pub fn learn(&mut self, round: &ObservedRound) -> EventCoverage {
        let mut coverage = EventCoverage::default();
        for class in &round.startup {
            self.add_class(class, Duration::MAX, MAX_CLASSES / 2, &mut coverage);
        }
        for (at, class) in &round.events {
            self.add_class(class, *at, MAX_CLASSES, &mut coverage);
        }
        for timed in round.faults.iter().filter(|timed| timed.at.is_zero() && round.hits.contains(&timed.number)) {
            if let Some(class) = self.awaited(timed) {
                coverage.insert(class, Some(timed.fault.kind()));
            }
        }
        // A fault in the start-up causes events that an ordinary one lacks.
        let has_startup_fault =
            round.faults.iter().any(|timed| matches!(timed.when, Some(Trigger::Logs { .. } | Trigger::Program { .. })));
        if !round.startup.is_empty() && !has_startup_fault {
            self.observe(Situation::Startup, round.duration, round.startup.iter().map(|class| (Duration::ZERO, class)));
        }
        for occurrence in round.occurrences() {
            self.observe(occurrence.situation, occurrence.length, round.events_of(&occurrence));
        }
        self.coverage.add(coverage.clone());
        coverage
    }

    fn add_class(&mut self, class: &EventClass, at: Duration, max: usize, coverage: &mut EventCoverage) {
        let known = &self.classes[class.category()];
        match known.get(class) {
            Some(earliest) if *earliest <= at => return,
            Some(_) => {}
            None if known.len() >= max => return,
            None => coverage.insert(class, None),
        }
        self.classes[class.category()].insert(class.clone(), at);
    }

    /// Counts one occurrence of a situation, with the time from its start to each of its events.
    fn observe<'a>(
        &mut self,
        situation: Situation,
        length: Duration,
        events: impl Iterator<Item = (Duration, &'a EventClass)>,
    ) {
        // The time of the first event of each class, and their number.
        let mut firsts: BTreeMap<&EventClass, (Duration, u32)> = BTreeMap::new();
        for (wait, class) in events {
            firsts.entry(class).or_insert((wait, 0)).1 += 1;
        }
        let followers = self.followers.entry(situation).or_default();
        followers.lengths.insert(followers.lengths.partition_point(|other| *other < length), length);
        for (class, (wait, count)) in firsts {
            if self.classes[class.category()].contains_key(class) {
                let sums = followers.sums.entry(class.clone()).or_default();
                sums.occurrences += 1;
                sums.wait += wait;
                sums.events = sums.events.saturating_add(count);
            }
        }
    }

    /// The class for which a fault waits.
    pub(super) fn awaited(&self, timed: &TimedFault) -> Option<&EventClass> {
        let trigger = timed.when.as_ref()?;
        self.classes.iter().flat_map(BTreeMap::keys).find(|class| class.is_awaited_by(trigger))
    }

    /// The coverage of all runs so far.
    pub fn coverage(&self) -> &EventCoverage {
        &self.coverage
    }

    /// The classes that follow a situation with at least this likelihood.
    pub(super) fn expected(&self, situation: Situation, likelihood: f64, failover: Duration) -> Vec<ExpectedEvent> {
        let Some(Followers { lengths, sums }) = self.followers.get(&situation) else {
            return expected_without_evidence(situation, failover);
        };
        let mut expected = Vec::new();
        for (class, sums) in sums {
            let wait = sums.wait / sums.occurrences;
            // An occurrence that ended before the usual wait says nothing about the class.
            let long_enough = lengths.len() - lengths.partition_point(|length| *length < wait);
            // Coverage reports a block only once, so its likelihood is not known.
            if matches!(class, EventClass::Code(_)) || f64::from(sums.occurrences) >= likelihood * long_enough as f64 {
                expected.push(ExpectedEvent { class: class.clone(), wait, count: sums.events / sums.occurrences });
            }
        }
        expected
    }

    /// The classes that have occurred within this time of a round, but not with this likelihood while it was calm.
    pub(super) fn rare_classes(&self, within: Duration, likelihood: f64) -> BTreeSet<EventClass> {
        let mut classes = BTreeSet::new();
        for (class, earliest) in self.classes.iter().flatten() {
            if *earliest < within {
                classes.insert(class.clone());
            }
        }
        for common in self.expected(Situation::Calm, likelihood, Duration::ZERO) {
            if !matches!(common.class, EventClass::Code(_)) {
                classes.remove(&common.class);
            }
        }
        classes
    }

    pub(super) fn has_occurred_while_calm(&self, class: &EventClass) -> bool {
        self.followers.get(&Situation::Calm).is_some_and(|calm| calm.sums.contains_key(class))
    }

    /// Whether the start-up has a class at which no fault has been aimed.
    pub(super) fn has_untried_startup_event(&self) -> bool {
        let Some(followers) = self.followers.get(&Situation::Startup) else { return false };
        followers.sums.keys().any(|class| self.attempts_of_any_kind(class) == 0)
    }

    pub(super) fn attempts(&self, kind: Kind, class: &EventClass) -> u32 {
        self.attempts.get(class).and_then(|kinds| kinds.get(&kind)).copied().unwrap_or(0)
    }

    pub(super) fn attempts_of_any_kind(&self, class: &EventClass) -> u32 {
        self.attempts.get(class).map_or(0, |kinds| kinds.values().sum())
    }

    pub(super) fn count_attempt(&mut self, kind: Kind, class: &EventClass) {
        *self.attempts.entry(class.clone()).or_default().entry(kind).or_default() += 1;
    }
}

/// Before any run has shown a situation, a lost leader is expected to cause an election, which takes one `failover`.
fn expected_without_evidence(situation: Situation, failover: Duration) -> Vec<ExpectedEvent> {
    let Situation::After(kind, Victim::Leader, FaultTransition::Starts) = situation else { return Vec::new() };
    if !matches!(kind, Kind::Partition | Kind::Kill | Kind::PowerLoss | Kind::Pause) {
        return Vec::new();
    }
    let roles = [TriggerRole::Leader, TriggerRole::Candidate];
    roles.map(|role| ExpectedEvent { class: EventClass::Role(role), wait: failover, count: 1 }).into()
}
