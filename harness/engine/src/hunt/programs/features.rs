//! The features of a run of programs: the roles in its history, the lines in its logs and, if it was simulated, its syncs,
//! the messages between its nodes and the code that it reached first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::history::{Event, EventKind, Fact, FaultEvent, Host, NodeReport, Outcome, Phase, Stage};
use duress_core::seed::Seed;
use duress_fault::TriggerRole;
use duress_hunt::aiming::{Course, EventClass, EventCoverage, Landmark, Span};
use duress_hunt::guided::{Feature, Moment, ProgramFeature};
use duress_scenario::Scenario;
use duress_scheduler::ObservedValues;
use serde::{Deserialize, Serialize};

use super::events;
use super::landmarks::FaultTimes;
use crate::program_sim::{BlockBurst, TimelineEntry, TimelineEvent};
use crate::{RunDir, RunResults, node_logs};

/// The maximum number of features of each kind in one run.
const MAX_FEATURES: usize = 150;

/// The coverage of one run.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct RunFeatures {
    sightings: Vec<Sighting>,
    /// The names of the scenario's marks that a log line matched.
    pub(super) marks: BTreeSet<String>,
    /// The times from a fault on the leader to the election of another, in milliseconds.
    pub(super) failovers: Vec<u32>,
    /// The events that no earlier run had, and those at which faults struck.
    #[serde(skip_serializing_if = "EventCoverage::is_empty")]
    pub(super) aimed: EventCoverage,
    /// The times of the faults.
    pub(super) spans: BTreeMap<u64, Span>,
    /// The time and the node of the first event of each class in the main phase.
    #[serde(skip)]
    pub(super) firsts: BTreeMap<EventClass, (Duration, usize)>,
    /// The class of the event behind each sighting. Without it, a branch aims at the time alone.
    #[serde(skip)]
    classes: Vec<Option<EventClass>>,
}

/// The first occurrence of a feature in the main phase: its kind and hash, the time in microseconds, the node, and the
/// receiver and port of a message. The log lines of real processes have no time.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
struct Sighting(ProgramFeature, u32, Option<u64>, usize, Option<(usize, u16)>);

impl RunFeatures {
    /// The features of a run, and all events at which faults can be aimed. With `startup_nodes`, the events of the start-up
    /// are those that no other node had.
    pub(super) fn new(
        scenario: &Scenario,
        checked: &RunResults,
        (timeline, bursts): (Option<&[TimelineEntry]>, &[BlockBurst]),
        directory: Option<&RunDir>,
        startup_nodes: Option<&[Host]>,
    ) -> (RunFeatures, Course) {
        let events = checked.events();
        let leads = scenario.target.has_leader();
        let mut reader = Reader { nodes: scenario.node_names(), leads, ..Reader::default() };
        let (mut entries, mut bursts) = (timeline.into_iter().flatten().peekable(), bursts.iter().peekable());
        for event in events {
            while let Some(entry) = entries.next_if(|entry| entry.at_ns < event.time.0) {
                while let Some(burst) = bursts.next_if(|burst| burst.at_ns <= entry.at_ns) {
                    reader.burst(burst);
                }
                reader.entry(entry);
            }
            while let Some(burst) = bursts.next_if(|burst| burst.at_ns < event.time.0) {
                reader.burst(burst);
            }
            reader.event(event);
        }
        let marks = &scenario.log_patterns.marks;
        let logs = directory.filter(|_| timeline.is_none() || !marks.is_empty());
        for record in logs.into_iter().flat_map(node_logs::records) {
            for (name, pattern) in marks {
                if !reader.features.marks.contains(name) && pattern.matches_record(&record) {
                    reader.add(ProgramFeature::LogLine, name, None, (0, None));
                    reader.features.marks.insert(name.clone());
                }
            }
            if timeline.is_none() {
                reader.add(ProgramFeature::LogLine, &EventClass::shape(record.first().headline()), None, (0, None));
            }
        }
        reader.course.startup = reader.startup_events(startup_nodes);
        let FaultTimes { spans, hits, .. } = FaultTimes::new(events);
        (RunFeatures { spans: spans.clone(), ..reader.features }, Course { spans, hits, ..reader.course })
    }

    /// Adds a situation that the program says it has reached, at an unknown time.
    pub(super) fn add_assertion(&mut self, name: &str) {
        self.sightings.push(Sighting(ProgramFeature::LogLine, Seed(0).derive(name).0 as u32, None, 0, None));
    }

    /// The features with their moments in a run of this length. One without a time gets an arbitrary moment.
    pub(super) fn moments(&self, length: Duration) -> Vec<(Feature, Moment)> {
        let moment = |&Sighting(kind, hash, at, ..): &Sighting| {
            let micros = at.unwrap_or_else(|| u64::from(hash) % (length.as_micros() as u64).max(1));
            (Feature::of_program(kind, hash), Moment { at: Duration::from_micros(micros), events: micros / 1_000 })
        };
        self.sightings.iter().map(moment).collect()
    }

    /// The event behind a feature at this time, and the times of the faults.
    pub(super) fn branch_point(&self, at: Duration) -> Option<(Landmark, BTreeMap<u64, Span>)> {
        let index = self.sightings.iter().position(|sighting| sighting.2.map(Duration::from_micros) == Some(at))?;
        let (Sighting(.., sender, receiver), class) =
            (self.sightings[index], self.classes.get(index).cloned().flatten());
        Some((Landmark { at, node: receiver.map_or(sender, |(node, _)| node), class }, self.spans.clone()))
    }
}

/// Follows a run in the order of time.
#[derive(Default)]
struct Reader<'a> {
    nodes: Vec<Host>,
    /// Whether the target has a leader.
    leads: bool,
    features: RunFeatures,
    course: Course,
    /// The events before the main phase, with their nodes.
    startup: Vec<(usize, EventClass)>,
    /// The class of the current event.
    class: Option<EventClass>,
    /// Whether a fault has started.
    is_disturbed: bool,
    /// Whether the main phase is over.
    has_ended: bool,
    seen: BTreeMap<ProgramFeature, BTreeSet<u32>>,
    /// The start of the main phase, while it lasts.
    began: Option<u64>,
    /// Each node's latest report, and the time at which its role or term changed.
    roles: BTreeMap<usize, (&'a NodeReport, u64)>,
    faults: BTreeMap<u64, &'a FaultEvent>,
    /// The shape of each node's latest log line.
    lines: BTreeMap<usize, String>,
    values: BTreeMap<usize, ObservedValues>,
    /// The most recently elected node.
    leader: Option<&'a Host>,
    /// The first active fault on that node, and its start.
    deposing: Option<(u64, u64)>,
}

impl<'a> Reader<'a> {
    fn node(&self, host: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node == host)
    }

    fn startup_events(&self, wanted: Option<&[Host]>) -> Vec<EventClass> {
        let mut elsewhere = BTreeSet::new();
        for (node, class) in &self.startup {
            if wanted.is_some_and(|wanted| self.nodes.get(*node).is_none_or(|name| !wanted.contains(name))) {
                elsewhere.insert(class);
            }
        }
        self.startup.iter().map(|(_, class)| class).filter(|class| !elsewhere.contains(class)).cloned().collect()
    }

    fn role(&self, node: usize) -> &str {
        self.roles.get(&node).and_then(|(report, _)| report.role.as_deref()).unwrap_or_default()
    }

    fn add(&mut self, kind: ProgramFeature, text: &str, time: Option<u64>, site: (usize, Option<(usize, u16)>)) {
        let (hash, seen) = (Seed(0).derive(text).0 as u32, self.seen.entry(kind).or_default());
        let at = time.zip(self.began).map(|(time, began)| time.saturating_sub(began) / 1_000);
        if at.is_some() == time.is_some() && seen.len() < MAX_FEATURES && seen.insert(hash) {
            self.features.sightings.push(Sighting(kind, hash, at, site.0, site.1));
            self.features.classes.push(self.class.clone());
        }
    }

    /// Notes the classes of the current event, and the node on which a trigger would see it.
    fn classify(&mut self, (time, node): (u64, usize), classes: impl IntoIterator<Item = EventClass>) {
        self.class = None;
        for class in classes.into_iter().filter(|_| !self.has_ended) {
            match self.began {
                Some(began) => {
                    // Scenario files have microseconds.
                    let at = Duration::from_micros(time.saturating_sub(began) / 1_000);
                    self.features.firsts.entry(class.clone()).or_insert((at, node));
                    self.course.events.push((at, class.clone()));
                }
                None => self.startup.push((node, class.clone())),
            }
            self.class.get_or_insert(class);
        }
    }

    fn event(&mut self, Event { time, kind }: &'a Event) {
        self.class = None;
        let host = match kind {
            EventKind::Phase { phase } => {
                self.has_ended |= self.began.is_some();
                return self.began = (*phase == Phase::Main).then_some(time.0);
            }
            EventKind::Complete(done) if self.began.is_some() => {
                let (ok, others) = &mut self.course.operations;
                return *(if done.outcome == Outcome::Ok { ok } else { others }) += 1;
            }
            EventKind::Fact(fact) => return self.fact(time.0, fact),
            EventKind::Observation(report) if report.role.is_some() => {
                let Some(node) = self.node(&report.node) else { return };
                let is_same =
                    |(known, _): &(&NodeReport, u64)| (&known.role, known.term) == (&report.role, report.term);
                if self.roles.get(&node).is_some_and(is_same) {
                    return;
                }
                let role = if report.leads {
                    Some(TriggerRole::Primary)
                } else {
                    report.role.as_deref().and_then(TriggerRole::named)
                };
                let is_change = report.leads || self.role(node) != report.role.as_deref().unwrap_or_default();
                let role = role.filter(|role| is_change && role.fits(self.leads) && self.began.is_some());
                self.classify((time.0, node), role.map(EventClass::Role));
                self.roles.insert(node, (report, time.0));
                if report.leads {
                    let failover = self.deposing.take().map(|(_, since)| ((time.0 - since) / 1_000_000) as u32);
                    self.features.failovers.extend(failover.filter(|_| self.leader != Some(&report.node)));
                    self.leader = Some(&report.node);
                }
                Some(&report.node)
            }
            EventKind::Fault(fault) if fault.stage == Stage::Start => {
                let hits = |leader| fault.hosts.contains(leader) || fault.links.iter().any(|(from, _)| from == leader);
                let disrupts = ["partition", "crash", "pause", "power-loss"].contains(&fault.kind.as_str());
                if disrupts && self.leader.is_some_and(hits) {
                    self.deposing.get_or_insert((fault.fault, time.0));
                }
                self.faults.insert(fault.fault, fault);
                self.is_disturbed = true;
                fault.hosts.first()
            }
            EventKind::Fault(fault) => {
                self.deposing.take_if(|(number, _)| *number == fault.fault);
                self.faults.remove(&fault.fault);
                fault.hosts.first()
            }
            _ => return,
        };
        let node = host.and_then(|host| self.node(host)).unwrap_or_default();
        self.add(ProgramFeature::ClusterState, &self.state(), Some(time.0), (node, None));
    }

    /// A number that falls or leaps, as after a restart or a snapshot, is rarer than one that counts up.
    fn fact(&mut self, time: u64, fact: &Fact) {
        let Some(node) = self.node(&fact.node) else { return };
        for (name, readings) in self.values.entry(node).or_default().update(fact) {
            if self.began.is_some() && name != "role" {
                let [old, new] = readings.map(|text| text.parse::<u32>().ok());
                let step = old.zip(new).map(|(old, new)| new.checked_sub(old).and_then(|step| step.checked_ilog(4)));
                let text = format!("{} {name} {step:?}", self.role(node));
                self.classify((time, node), [EventClass::Value(name)]);
                self.add(ProgramFeature::Value, &text, Some(time), (node, None));
            }
        }
    }

    /// The nodes' roles, how far their terms lag, and the kinds of faults on them. Nodes are interchangeable.
    fn state(&self) -> String {
        let newest = self.roles.values().filter_map(|(report, _)| report.term).max().unwrap_or_default();
        let node = |(index, host): (usize, &Host)| {
            let term = self.roles.get(&index).and_then(|(report, _)| report.term).unwrap_or(newest);
            let hits = self.faults.values().filter(|fault| fault.hosts.contains(host));
            (self.role(index), (newest - term).min(2), hits.map(|fault| &fault.kind).collect::<BTreeSet<_>>())
        };
        let mut state: Vec<_> = self.nodes.iter().enumerate().map(node).collect();
        state.sort();
        let is_partitioned = self.faults.values().any(|fault| fault.kind == "partition");
        format!("{state:?} {is_partitioned}")
    }

    /// Code that first runs without any fault is the usual path, and far too much to try block by block.
    fn burst(&mut self, BlockBurst { at_ns, first, host, place, .. }: &BlockBurst) {
        let Some(node) = self.node(host) else { return };
        let place = place.as_deref().filter(|_| self.is_disturbed && self.began.is_some());
        self.classify((*at_ns, node), place.map(|place| EventClass::Code(place.into())));
        self.add(ProgramFeature::Code, &first.to_string(), Some(*at_ns), (node, None));
    }

    fn entry(&mut self, entry: &TimelineEntry) {
        let TimelineEntry { at_ns, host, event, .. } = entry;
        let (subject, classes) = events::classify(entry);
        match self.node(subject) {
            Some(node) => self.classify((*at_ns, node), classes),
            None => self.class = None,
        }
        let Some(node) = self.node(host) else { return };
        let (time, role) = (Some(*at_ns), self.role(node).to_owned());
        // The first actions in a role differ from the steady state.
        let age = self.roles.get(&node).map(|(_, since)| (at_ns.saturating_sub(*since) / 5_000_000).checked_ilog10());
        let age = age.flatten().map(|magnitude| magnitude.min(1));
        match event {
            TimelineEvent::Log(line) => {
                let line = EventClass::shape(line);
                self.add(ProgramFeature::LogLine, &format!("{role} {line}"), time, (node, None));
                let previous = self.lines.insert(node, line.clone()).unwrap_or_default();
                self.add(ProgramFeature::LogSequence, &format!("{previous}\n{line}"), time, (node, None));
            }
            TimelineEvent::Write(_) | TimelineEvent::Sync(_) | TimelineEvent::Rename(_) => {
                self.add(ProgramFeature::Sync, &format!("{role} {age:?} {:?}", self.class), time, (node, None));
            }
            TimelineEvent::Message { to, ports, bytes } => {
                let Some(peer) = self.node(to) else { return };
                // Ephemeral ports are higher than those that servers usually listen on.
                let (server, client) = (ports.0.min(ports.1), ports.0.max(ports.1));
                let size = bytes.pow(2).checked_ilog2().min(Some(20));
                let text = format!("{role} {age:?} {} {server} {size:?}", self.role(peer));
                self.add(ProgramFeature::Message, &text, time, (node, Some((peer, client))));
            }
        }
    }
}
