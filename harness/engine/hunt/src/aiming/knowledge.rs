//! Learns from runs which events follow each situation, and counts the faults that were aimed at each.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Fault, FaultTransition, Kind, TimedFault, Trigger, TriggerRole};
use serde::{Deserialize, Serialize};

use super::events::CATEGORIES;
use super::moves::{Victim, is_background};
use super::{EventClass, EventCoverage};
use crate::Tuning;
use crate::recipe::random::Random;

/// The maximum number of classes in each category. Further ones are not tracked.
const MAX_CLASSES: usize = 300;
/// An event follows a situation if it comes before the next start or end of a fault, and within this fraction of the run.
const HORIZON: u32 = 3;
/// The number of runs whose operations decide the length of the rests.
const RECENT_RUNS: usize = 20;
/// A class that faults have missed is tried this many more times than the others.
const RETRIES: u32 = 2;
/// A fault that lasts no longer than this was abandoned.
const INSTANT: Duration = Duration::from_micros(100);

/// The times of a fault, since the start of the main phase. Those of the start-up are zero.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct Span {
    pub start: Duration,
    /// `None` if the fault lasted to the end of the main phase.
    pub end: Option<Duration>,
}

/// The events of one run.
#[derive(Debug, Default)]
pub struct Course {
    /// The events before the main phase.
    pub startup: Vec<EventClass>,
    /// The events of the main phase, in the order of their times.
    pub events: Vec<(Duration, EventClass)>,
    /// The faults that started or were abandoned, by number.
    pub spans: BTreeMap<u64, Span>,
    /// The faults that hit the node whose event fired their trigger.
    pub hits: BTreeSet<u64>,
    /// The numbers of the successful operations of the main phase, and of the others.
    pub operations: (u32, u32),
}

/// The arguments of [`Knowledge::learn`], for a search that learns in the order of its jobs.
#[derive(Debug)]
pub struct Lesson {
    pub(crate) script: Vec<TimedFault>,
    pub(crate) time: Duration,
    pub(crate) course: Course,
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

/// The events that followed the occurrences of a situation.
#[derive(Clone, Default)]
struct Followers {
    /// The time for which each occasion lasted, in ascending order.
    lengths: Vec<Duration>,
    sums: BTreeMap<EventClass, Sums>,
}

#[derive(Clone, Default)]
struct Sums {
    /// The occasions on which the class occurred.
    occasions: u32,
    /// The times until its first event.
    wait: Duration,
    events: u32,
}

/// A class of events that can be expected. The numbers are means over the occasions on which it occurred.
pub(super) struct Prospect {
    pub(super) class: EventClass,
    pub(super) wait: Duration,
    pub(super) events: u32,
}

/// The default knows no run. A copy is cheap unless it has aimed faults.
#[derive(Clone, Default)]
pub struct Knowledge {
    classes: Arc<[BTreeSet<EventClass>; CATEGORIES.len()]>,
    followers: Arc<BTreeMap<Situation, Followers>>,
    attempts: BTreeMap<EventClass, BTreeMap<Kind, u32>>,
    pairs: BTreeMap<(Situation, Kind), u32>,
    coverage: Arc<EventCoverage>,
    /// The number of runs that it has learned from.
    pub(crate) runs: usize,
    /// The share of the operations that succeeded, in the latest runs with faults.
    successes: VecDeque<f64>,
}

impl Knowledge {
    /// Learns from a run of `schedule` that lasted for `time`. Returns its new classes, and those at which it had faults.
    pub fn learn(&mut self, schedule: &[TimedFault], time: Duration, course: &Course) -> EventCoverage {
        let mut coverage = EventCoverage::default();
        // The set-up of a database alone can have hundreds of classes.
        let startup = course.startup.iter().map(|class| (class, MAX_CLASSES / 2));
        for (class, max) in startup.chain(course.events.iter().map(|(_, class)| (class, MAX_CLASSES))) {
            let known = &mut Arc::make_mut(&mut self.classes)[class.category()];
            if known.len() < max && !known.contains(class) {
                known.insert(class.clone());
                coverage.insert(class, None);
            }
        }
        for timed in schedule.iter().filter(|timed| timed.at.is_zero() && course.hits.contains(&timed.number)) {
            self.awaited(timed).into_iter().for_each(|class| coverage.insert(class, Some(timed.fault.kind())));
        }
        // A fault in the start-up causes events that an ordinary one lacks.
        if !schedule.iter().any(|timed| matches!(timed.when, Some(Trigger::Logs { .. } | Trigger::Program { .. }))) {
            self.observe(Situation::Startup, time, course.startup.iter().map(|class| (Duration::ZERO, class)));
        }
        for (at, length, situation) in situations(schedule, time, &course.spans) {
            let later = &course.events[course.events.partition_point(|(own, _)| *own < at)..];
            let waits = later.iter().map(|(own, class)| (own.saturating_sub(at), class));
            self.observe(situation, length, waits.take_while(|(wait, _)| *wait < length));
        }
        let (ok, others) = course.operations;
        if ok + others > 0 && !schedule.is_empty() {
            self.successes.push_front(f64::from(ok) / f64::from(ok + others));
            self.successes.truncate(RECENT_RUNS);
        }
        self.runs += 1;
        Arc::make_mut(&mut self.coverage).add(coverage.clone());
        coverage
    }

    /// The class for which a fault waits.
    pub(super) fn awaited(&self, timed: &TimedFault) -> Option<&EventClass> {
        let trigger = timed.when.as_ref()?;
        self.classes.iter().flatten().find(|class| class.is_awaited_by(trigger))
    }

    /// The factor by which rests are longer, so that most operations succeed.
    pub fn room(&self, tuning: &Tuning) -> f64 {
        let wanted = tuning.success_share * self.successes.len() as f64;
        let shortfall = wanted / self.successes.iter().sum::<f64>().max(f64::EPSILON);
        shortfall.powi(4).clamp(1.0, tuning.max_room.max(1.0))
    }

    /// The coverage of all runs so far.
    pub fn coverage(&self) -> &EventCoverage {
        &self.coverage
    }

    fn observe<'a>(
        &mut self,
        situation: Situation,
        length: Duration,
        events: impl Iterator<Item = (Duration, &'a EventClass)>,
    ) {
        let mut firsts: BTreeMap<&EventClass, (Duration, u32)> = BTreeMap::new();
        events.for_each(|(wait, class)| firsts.entry(class).or_insert((wait, 0)).1 += 1);
        let followers = Arc::make_mut(&mut self.followers).entry(situation).or_default();
        followers.lengths.insert(followers.lengths.partition_point(|other| *other < length), length);
        for (class, (wait, events)) in firsts.into_iter().filter(|(one, _)| self.classes[one.category()].contains(one))
        {
            let sums = followers.sums.entry(class.clone()).or_default();
            *sums = Sums {
                occasions: sums.occasions + 1,
                wait: sums.wait + wait,
                events: sums.events.saturating_add(events),
            };
        }
    }

    /// The classes that follow a situation with at least this likelihood. Before any run has shown the situation, a lost
    /// leader is expected to cause an election, which takes one `failover`.
    pub(super) fn prospects(&self, situation: Situation, likelihood: f64, failover: Duration) -> Vec<Prospect> {
        let Some(Followers { lengths, sums }) = self.followers.get(&situation) else {
            let stops = |kind| matches!(kind, Kind::Partition | Kind::Crash | Kind::PowerLoss | Kind::Pause);
            let elects =
                matches!(situation, Situation::After(kind, Victim::Leader, FaultTransition::Starts) if stops(kind));
            let roles = [TriggerRole::Primary, TriggerRole::Candidate].into_iter().filter(|_| elects);
            return roles.map(|role| Prospect { class: EventClass::Role(role), wait: failover, events: 1 }).collect();
        };
        // An occasion that ended before the usual wait says nothing about the class.
        let chances =
            |sums: &Sums| lengths.len() - lengths.partition_point(|length| *length < sums.wait / sums.occasions);
        // Coverage reports a block only once, so its likelihood is not known.
        let likely = sums.iter().filter(|(class, sums)| {
            matches!(class, EventClass::Code(_)) || f64::from(sums.occasions) >= likelihood * chances(sums) as f64
        });
        let prospect = |(class, sums): (&EventClass, &Sums)| Prospect {
            class: class.clone(),
            wait: sums.wait / sums.occasions,
            events: sums.events / sums.occasions,
        };
        likely.map(prospect).collect()
    }

    /// The number of faults of a kind that were aimed at a class.
    pub(super) fn attempts(&mut self, kind: Kind, class: &EventClass) -> &mut u32 {
        self.attempts.entry(class.clone()).or_default().entry(kind).or_default()
    }

    /// The number of faults of a kind that were chosen to come in a situation.
    pub(super) fn pairs(&mut self, situation: Situation, kind: Kind) -> &mut u32 {
        self.pairs.entry((situation, kind)).or_default()
    }

    /// The number of faults of any kind that were aimed at a class, and more if one has struck there.
    fn effort(&self, class: &EventClass) -> u32 {
        let attempts = self.attempts.get(class).map_or(0, |kinds| kinds.values().sum());
        attempts + if self.coverage.has_fault(class) { RETRIES } else { 0 }
    }

    /// Whether a class is one of those that are tracked.
    pub fn has(&self, class: &EventClass) -> bool {
        self.classes[class.category()].contains(class)
    }

    /// The least tried of `classes` in a random category. A category weighs less the more often that class was tried.
    pub fn least_tried<'a>(
        &self,
        classes: impl Iterator<Item = &'a EventClass>,
        tuning: &Tuning,
        seed: Seed,
    ) -> Option<&'a EventClass> {
        let (mut random, mut best) = (Random::new(seed), [None; CATEGORIES.len()]);
        for class in classes {
            let (own, best) = ((self.effort(class), random.next().bits(), class), &mut best[class.category()]);
            *best = Some(best.map_or(own, |other| own.min(other)));
        }
        let weight =
            |(attempts, _, class): (u32, _, &EventClass)| class.weight(tuning) / f64::from(attempts + 1).powi(2);
        best[random.weighted(&best.map(|one| one.map_or(0.0, weight)))?].map(|(.., class)| class)
    }
}

/// The situations of a run, each with its time and its length. It is calm in the second half of each gap between faults.
fn situations(
    schedule: &[TimedFault],
    time: Duration,
    spans: &BTreeMap<u64, Span>,
) -> Vec<(Duration, Duration, Situation)> {
    let injected = schedule.iter().filter(|timed| !is_background(timed, time));
    let injected = injected.filter_map(|timed| Some((spans.get(&timed.number)?, &timed.fault)));
    let mut changes = Vec::new();
    for (Span { start, end }, fault) in
        injected.filter(|(span, _)| span.end.is_none_or(|end| end > span.start + INSTANT))
    {
        changes.push((*start, 1, Situation::after(fault, FaultTransition::Starts)));
        changes.extend(end.map(|end| (end, -1, Situation::after(fault, FaultTransition::Ends))));
    }
    changes.sort_unstable();
    let (mut situations, mut active, horizon) = (Vec::new(), 0, time / HORIZON);
    for index in 0..=changes.len() {
        let (previous, next) =
            (index.checked_sub(1).map(|index| changes[index]), changes.get(index).map_or(time, |next| next.0));
        let mut calm = Duration::ZERO;
        if let Some((at, change, situation)) = previous {
            (active, calm) = (active + change, (at + next) / 2);
            situations.push((at, next.saturating_sub(at).min(horizon), situation));
        }
        while active == 0 && calm < next {
            situations.push((calm, (next - calm).min(horizon), Situation::Calm));
            calm += horizon;
        }
    }
    situations
}
