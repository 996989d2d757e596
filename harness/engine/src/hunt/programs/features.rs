//! Reads the events of a run of programs: the roles in its history and, if it was simulated, its log lines, calls
//! on files, messages and new code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::history::{Event, EventKind, FaultEvent, Host, NodeReport, Stage};
use duress_fault::{Kind, TriggerRole};
use duress_hunt::aiming::{EventClass, EventCoverage, ObservedRound};
use duress_hunt::checklist::Traffic;
use duress_hunt::guided::Feature;
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use super::clock::ScheduleClock;
use super::landmarks::FaultTimes;
use super::pin::schedule;
use super::{events, traffic};
use crate::program_sim::{BlockBurst, TimelineEntry};
use crate::{RunDir, node_logs};

/// The maximum number of features of one run, which bounds a line of the journal.
const MAX_FEATURES: usize = 1_000;

/// The coverage of one run.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct RunFeatures {
    /// One feature for each class of events and each mark that the run has reached. Older journals have other data as `reached`.
    #[serde(rename = "hashes")]
    pub(super) reached: BTreeSet<Feature>,
    /// The names of the scenario's marks that a log line matched.
    pub(super) marks: BTreeSet<String>,
    /// The times from a fault on the leader to the election of another, in milliseconds.
    pub(super) failovers: Vec<u32>,
    /// The events that no earlier run had, and those at which faults struck.
    #[serde(skip_serializing_if = "EventCoverage::is_empty")]
    pub(super) aimed: EventCoverage,
    /// Present if a simulated project has started and passed its first commands without a fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) traffic: Option<Traffic>,
}

impl RunFeatures {
    pub(super) fn add(&mut self, feature: Feature) {
        if self.reached.len() < MAX_FEATURES {
            self.reached.insert(feature);
        }
    }

    /// Adds the marks in the logs of a run. Real processes have no timeline, so their log lines come from there too.
    fn read_logs(&mut self, scenario: &Scenario, directory: &RunDir, has_timeline: bool) {
        let marks = &scenario.log_patterns.marks;
        if has_timeline && marks.is_empty() {
            return;
        }
        for record in node_logs::records(directory) {
            for (name, pattern) in marks {
                if !self.marks.contains(name) && pattern.matches_record(&record) {
                    self.add(Feature::of_mark(name));
                    self.marks.insert(name.clone());
                }
            }
            if !has_timeline && let Some(class) = EventClass::log(record.first().headline()) {
                self.add(Feature::of_class(&class));
            }
        }
    }
}

/// The records of a finished run.
pub(super) struct RunRecords<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) history: &'a [Event],
    /// Present if the run was simulated.
    pub(super) timeline: Option<&'a [TimelineEntry]>,
    pub(super) bursts: &'a [BlockBurst],
    pub(super) directory: Option<&'a RunDir>,
}

impl RunRecords<'_> {
    /// The features of the run, and the events of each round. With `startup_nodes`, the events of the start-up are those
    /// that no other node had.
    pub(super) fn read(&self, startup_nodes: Option<&[Host]>) -> (RunFeatures, Vec<ObservedRound>) {
        let clock = ScheduleClock::new(self.history, self.scenario.rounds());
        let mut reader = Reader::new(self.scenario, &clock);
        self.history.iter().for_each(|event| reader.event(event));
        self.bursts.iter().for_each(|burst| reader.burst(burst));
        self.timeline.into_iter().flatten().for_each(|entry| reader.entry(entry));
        reader.rounds[0].startup = reader.startup_events(startup_nodes);

        let Reader { mut features, mut rounds, .. } = reader;
        let times = FaultTimes::new(self.history, &clock);
        let schedules = clock.rounds.split(&schedule(self.scenario));
        for (number, (round, faults)) in rounds.iter_mut().zip(schedules).enumerate() {
            round.events.sort_by_key(|(at, _)| *at);
            round.duration = clock.rounds.duration(number);
            for timed in &faults {
                if let Some(span) = times.spans.get(&timed.number) {
                    round.spans.insert(timed.number, span.since(clock.rounds.start(number)));
                }
            }
            round.hits.clone_from(&times.hits);
            round.faults = faults;
        }
        if self.scenario.workload.runs_project_tests() {
            features.traffic = self.timeline.and_then(|timeline| traffic::measure(self.history, timeline, &clock));
        }
        if let Some(directory) = self.directory {
            features.read_logs(self.scenario, directory, self.timeline.is_some());
        }
        (features, rounds)
    }
}

/// Sorts the events of a run into classes and rounds.
struct Reader<'a> {
    clock: &'a ScheduleClock,
    nodes: Vec<Host>,
    has_leader: bool,
    features: RunFeatures,
    /// Invariant: there is at least one.
    rounds: Vec<ObservedRound>,
    /// The events before the main phase, with their nodes.
    startup: Vec<(Host, EventClass)>,
    /// The time at which the first fault started.
    first_fault: Option<u64>,
    /// Each node's latest report of its role.
    roles: BTreeMap<&'a Host, &'a NodeReport>,
    /// The most recently elected node.
    leader: Option<&'a Host>,
    /// The number of the first active fault on that node, and its start.
    fault_on_leader: Option<(u64, u64)>,
}

impl<'a> Reader<'a> {
    fn new(scenario: &Scenario, clock: &'a ScheduleClock) -> Reader<'a> {
        Reader {
            clock,
            nodes: scenario.node_names(),
            has_leader: scenario.target.has_leader(),
            features: RunFeatures::default(),
            rounds: vec![ObservedRound::default(); clock.begun_rounds().max(1)],
            startup: Vec::new(),
            first_fault: None,
            roles: BTreeMap::new(),
            leader: None,
            fault_on_leader: None,
        }
    }

    fn startup_events(&self, wanted: Option<&[Host]>) -> Vec<EventClass> {
        let mut elsewhere = BTreeSet::new();
        for (node, class) in &self.startup {
            if wanted.is_some_and(|wanted| !wanted.contains(node)) {
                elsewhere.insert(class);
            }
        }
        self.startup.iter().map(|(_, class)| class).filter(|class| !elsewhere.contains(class)).cloned().collect()
    }

    /// Notes an event on a host. No trigger can wait for one between two rounds.
    fn add(&mut self, time: u64, host: &str, class: EventClass) {
        if !self.nodes.iter().any(|node| node == host) {
            return;
        }
        if self.clock.is_startup(time) {
            self.startup.push((host.into(), class));
        } else if let Some(round) = self.clock.round_at(time) {
            self.features.add(Feature::of_class(&class));
            // Faults at these events find no more bugs than faults at random times.
            if matches!(class, EventClass::Log(_) | EventClass::Message(..)) {
                return;
            }
            let at = self.clock.on_schedule(time) - self.clock.rounds.start(round);
            self.rounds[round].events.push((at, class));
        }
    }

    fn event(&mut self, Event { time, kind }: &'a Event) {
        match kind {
            EventKind::Observation(report) if report.role.is_some() => self.report(time.0, report),
            EventKind::Fault(fault) => self.fault(time.0, fault),
            _ => {}
        }
    }

    fn report(&mut self, time: u64, report: &'a NodeReport) {
        let previous = self.roles.insert(&report.node, report);
        let has_same_role = previous.is_some_and(|previous| previous.role == report.role);
        // Only a leader changes its role by entering a new term.
        if has_same_role && (!report.leads || previous.is_some_and(|previous| previous.term == report.term)) {
            return;
        }
        let role = match report.leads {
            true => Some(TriggerRole::Leader),
            false => report.role.as_deref().and_then(|role| TriggerRole::from_report(role, false)),
        };
        if let Some(role) = role.filter(|role| role.fits(self.has_leader) && !self.clock.is_startup(time)) {
            self.add(time, &report.node, EventClass::Role(role));
        }
        if !report.leads {
            return;
        }
        if let Some((_, since)) = self.fault_on_leader.take()
            && self.leader != Some(&report.node)
        {
            self.features.failovers.push(Duration::from_nanos(time - since).as_millis() as u32);
        }
        self.leader = Some(&report.node);
    }

    fn fault(&mut self, time: u64, fault: &FaultEvent) {
        if fault.stage == Stage::End {
            self.fault_on_leader.take_if(|(number, _)| *number == fault.fault);
            return;
        }
        self.first_fault.get_or_insert(time);
        let Some(leader) = self.leader else { return };
        let stops =
            matches!(Kind::named(&fault.kind), Some(Kind::Partition | Kind::Kill | Kind::Pause | Kind::PowerLoss));
        if stops && (fault.hosts.contains(leader) || fault.links.iter().any(|(from, _)| from == leader)) {
            self.fault_on_leader.get_or_insert((fault.fault, time));
        }
    }

    /// Code that first runs without any fault is the usual path, and far too much to try block by block.
    fn burst(&mut self, burst: &BlockBurst) {
        let follows_fault = self.first_fault.is_some_and(|fault| fault <= burst.at_ns);
        if let Some(place) = &burst.place
            && follows_fault
            && !self.clock.is_startup(burst.at_ns)
        {
            self.add(burst.at_ns, &burst.host, EventClass::Code(place.into()));
        }
    }

    fn entry(&mut self, entry: &TimelineEntry) {
        let (host, classes) = events::classify(entry);
        for class in classes {
            self.add(entry.at_ns, host, class);
        }
    }
}
