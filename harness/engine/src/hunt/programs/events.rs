//! The events of a simulated run at which a fault can be aimed, with their times.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::history::Host;
use duress_core::seed::Seed;
use duress_fault::DiskCall;
use duress_hunt::aiming::EventClass;
use duress_scenario::Scenario;

use super::clock::ScheduleClock;
use super::landmarks::FaultTimes;
use crate::program_sim::{TIMELINE_FILE, TimelineEntry, TimelineEvent};
use crate::{RunDir, RunResults, files};

/// Reads and deletes the timeline of a run, if it has one.
pub(super) fn take_timeline(directory: &RunDir, checked: &RunResults) -> Option<Vec<TimelineEntry>> {
    let path = directory.path().join(TIMELINE_FILE);
    let entries: Option<Vec<TimelineEntry>> = files::read_json(&path);
    let _ = std::fs::remove_file(path);
    let mut entries = entries?;
    // Triggers and coverage would show the words of a line with a credential.
    entries.retain(|entry| !matches!(&entry.event, TimelineEvent::Log(line) if checked.mask.identifier(line) != *line));
    Some(entries)
}

/// The host on which a trigger sees an event, and the event's classes.
pub(super) fn classify(entry: &TimelineEntry) -> (&str, Vec<EventClass>) {
    let TimelineEntry { host, event, site, .. } = entry;
    match event {
        TimelineEvent::Log(line) => (host, Vec::from_iter(EventClass::log(line))),
        TimelineEvent::Write(file) => (host, EventClass::disk(DiskCall::Write, file, *site).into()),
        TimelineEvent::Sync(file) => (host, EventClass::disk(DiskCall::Sync, file, *site).into()),
        TimelineEvent::Rename(file) => (host, EventClass::disk(DiskCall::Rename, file, *site).into()),
        TimelineEvent::Message { to, ports, bytes } => (to, vec![EventClass::message(*ports, *bytes)]),
    }
}

/// The class that a call has in every build.
pub(super) fn without_site(class: &EventClass) -> EventClass {
    match class {
        EventClass::Disk(call, files, completed, _) => EventClass::Disk(*call, files.clone(), *completed, None),
        other => other.clone(),
    }
}

/// The hash that a run has if it has events of a class from at least this many call sites.
pub(super) fn class_hash(class: &EventClass, sites: usize) -> u32 {
    Seed(sites as u64).derive(&without_site(class).to_string()).0 as u32
}

/// The events on the nodes, up to the end of the main phase.
#[derive(Debug)]
pub(super) struct RunEvents {
    clock: ScheduleClock,
    /// The ascending times of the events of each class, in nanoseconds on the clock of the history.
    times: BTreeMap<(Host, EventClass), Vec<u64>>,
    pub(super) faults: FaultTimes,
}

impl RunEvents {
    pub(super) fn new(timeline: &[TimelineEntry], checked: &RunResults, scenario: &Scenario) -> RunEvents {
        let clock = ScheduleClock::new(checked.events(), scenario.rounds());
        let nodes = scenario.node_names();
        let mut times: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for entry in timeline.iter().filter(|entry| entry.at_ns < clock.end()) {
            let (host, classes) = classify(entry);
            let Some(node) = nodes.iter().find(|node| *node == host) else { continue };
            for class in classes {
                times.entry((node.clone(), class)).or_default().push(entry.at_ns);
            }
        }
        RunEvents { faults: FaultTimes::new(checked.events(), &clock), clock, times }
    }

    /// The number of call sites of each class. Other events than calls have one.
    pub(super) fn sites(&self) -> BTreeMap<EventClass, usize> {
        let mut sites = BTreeMap::new();
        for class in self.times.keys().map(|(_, class)| class).collect::<BTreeSet<_>>() {
            *sites.entry(without_site(class)).or_default() += 1;
        }
        sites
    }

    /// All [hashes](class_hash) of the run.
    pub(super) fn hashes(&self) -> BTreeSet<u32> {
        let mut hashes = BTreeSet::new();
        for (class, sites) in self.sites() {
            // The return of a call says no more than its start.
            if !matches!(class, EventClass::Disk(_, _, true, _)) {
                hashes.extend((1..=sites).map(|count| class_hash(&class, count)));
            }
        }
        hashes
    }

    /// Counts the events of each class on one node, or on all, between two times of the main phase. Without `from`, the
    /// start-up counts too.
    pub(super) fn count(
        &self,
        node: Option<&Host>,
        from: Option<Duration>,
        until: Option<Duration>,
    ) -> BTreeMap<EventClass, u32> {
        let period = from.map_or(0, |from| self.clock.on_history(from))
            ..until.map_or(u64::MAX, |until| self.clock.on_history(until));
        let mut counts = BTreeMap::new();
        for ((host, class), times) in &self.times {
            let count = times.iter().filter(|time| period.contains(time)).count();
            if count > 0 && node.is_none_or(|node| node == host) {
                *counts.entry(class.clone()).or_default() += count as u32;
            }
        }
        counts
    }

    /// The class and the start of the last call on a file that a node has made in the main phase, before `until`.
    pub(super) fn last_call(&self, node: &Host, until: Duration) -> Option<(EventClass, Duration)> {
        let mut last = None;
        let end = self.clock.on_history(until);
        for ((host, class), times) in &self.times {
            if host == node && matches!(class, EventClass::Disk(_, _, true, _)) {
                let time = times.iter().rfind(|time| **time < end && self.clock.round_at(**time).is_some());
                last = last.max(time.map(|time| (*time, class)));
            }
        }
        last.map(|(time, class)| (class.clone(), self.clock.on_schedule(time)))
    }
}
